# driver/: a client of the native protocol
noinst_LTLIBRARIES += libdriver.la
libdriver_la_LIBADD =
libdriver_la_SOURCES = \
	driver/client.c \
	driver/client.h \
	driver/cluster.c \
	driver/cluster.h \
	driver/control.c \
	driver/control.h \
	driver/probes.c \
	driver/probes.h \
	driver/retry.c \
	driver/retry.h \
	driver/server_error.c \
	driver/server_error.h \
	driver/token_map.c \
	driver/token_map.h \
	driver/token_map_load.c
EXTRA_DIST += driver/README.md
