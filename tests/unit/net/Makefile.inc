# tests/unit/net: loop, HTTP, token
check_PROGRAMS += tests/unit/net/net_test
TESTS += tests/unit/net/net_test
threaded_tests_more += tests/unit/net/net_test
tests_unit_net_net_test_SOURCES = tests/unit/net/net_test.c
tests_unit_net_net_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_net_net_test_LDADD = libnet.la libmodel.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/net/loan_test
TESTS += tests/unit/net/loan_test
threaded_tests_more += tests/unit/net/loan_test
tests_unit_net_loan_test_SOURCES = tests/unit/net/loan_test.c
tests_unit_net_loan_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_net_loan_test_LDADD = libnet.la libmodel.la libbase.la $(CHECK_LIBS)
# Peers over HTTP.
check_PROGRAMS += tests/unit/net/internode/internode_test
TESTS += tests/unit/net/internode/internode_test
tests_unit_net_internode_internode_test_SOURCES = tests/unit/net/internode/internode_test.c tests/unit/net/internode/peers.c tests/unit/net/internode/peers.h
tests_unit_net_internode_internode_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_net_internode_internode_test_LDADD = libnet.la libmodel.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/net/internode/duplex_test
TESTS += tests/unit/net/internode/duplex_test
tests_unit_net_internode_duplex_test_SOURCES = tests/unit/net/internode/duplex_test.c tests/unit/net/internode/peers.c tests/unit/net/internode/peers.h tests/unit/net/raw.c tests/unit/net/raw.h
tests_unit_net_internode_duplex_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_net_internode_duplex_test_LDADD = libnet.la libmodel.la libbase.la $(CHECK_LIBS)
# TLS between peers.
check_PROGRAMS += tests/unit/net/tls_test
TESTS += tests/unit/net/tls_test
tests_unit_net_tls_test_SOURCES = tests/unit/net/certs.c tests/unit/net/certs.h tests/unit/net/internode/peers.c tests/unit/net/internode/peers.h tests/unit/net/tls_test.c
tests_unit_net_tls_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_net_tls_test_LDADD = libnet.la libmodel.la libbase.la $(CHECK_LIBS)
# HTTP clients other than peers.
check_PROGRAMS += tests/unit/net/internode/hostile_client_test
TESTS += tests/unit/net/internode/hostile_client_test
tests_unit_net_internode_hostile_client_test_SOURCES = tests/unit/net/internode/hostile_client_test.c tests/unit/net/internode/peers.c tests/unit/net/internode/peers.h tests/unit/net/raw.c tests/unit/net/raw.h
tests_unit_net_internode_hostile_client_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_net_internode_hostile_client_test_LDADD = libnet.la libmodel.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/net/internode/hostile_server_test
TESTS += tests/unit/net/internode/hostile_server_test
tests_unit_net_internode_hostile_server_test_SOURCES = tests/unit/net/internode/hostile_server_test.c tests/unit/net/internode/peers.c tests/unit/net/internode/peers.h tests/unit/net/raw.c tests/unit/net/raw.h
tests_unit_net_internode_hostile_server_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_net_internode_hostile_server_test_LDADD = libnet.la libmodel.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/net/memory_test
TESTS += tests/unit/net/memory_test
tests_unit_net_memory_test_SOURCES = tests/unit/net/memory_test.c tests/unit/net/internode/peers.c tests/unit/net/internode/peers.h
tests_unit_net_memory_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_net_memory_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_ALLOC)
tests_unit_net_memory_test_LDADD = libnet.la libmodel.la libbase.la tests/lib/liballoc_fault.la $(CHECK_LIBS)
