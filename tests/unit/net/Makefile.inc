# The unit tests of net/.
c_tests += \
	tests/unit/net/internode/duplex_test \
	tests/unit/net/internode/hostile_client_test \
	tests/unit/net/internode/hostile_server_test \
	tests/unit/net/internode/internode_test \
	tests/unit/net/loan_test \
	tests/unit/net/memory_test \
	tests/unit/net/net_test \
	tests/unit/net/tls_test
test_helpers += \
	tests/unit/net/certs.c \
	tests/unit/net/certs.h \
	tests/unit/net/internode/peers.c \
	tests/unit/net/internode/peers.h \
	tests/unit/net/raw.c \
	tests/unit/net/raw.h
threaded_tests += \
	tests/unit/net/loan_test \
	tests/unit/net/net_test
