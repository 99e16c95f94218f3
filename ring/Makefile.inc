# ring/: tokens, members and placement
noinst_LTLIBRARIES += libring.la
libring_la_LIBADD =
libring_la_SOURCES = \
	ring/allocate.c \
	ring/change.c \
	ring/dc_name.h \
	ring/members.h \
	ring/moves.c \
	ring/placement.c \
	ring/recover.c \
	ring/ring.c \
	ring/ring.h \
	ring/ring_private.h \
	ring/state.c
EXTRA_DIST += ring/README.md
