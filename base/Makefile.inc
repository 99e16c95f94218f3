# base/: the foundation that all other modules use
noinst_LTLIBRARIES += libbase.la
libbase_la_SOURCES = \
	base/arena.c \
	base/arena.h \
	base/assert.h \
	base/assert_locked.h \
	base/base64.c \
	base/base64.h \
	base/budget.c \
	base/budget.h \
	base/bytes.c \
	base/bytes.h \
	base/c_locale.c \
	base/c_locale.h \
	base/checksum.c \
	base/checksum.h \
	base/clock.h \
	base/compress.c \
	base/compress.h \
	base/consistency.c \
	base/consistency.h \
	base/digest.c \
	base/digits.c \
	base/digits.h \
	base/err.c \
	base/err.h \
	base/quote.c \
	base/quote.h \
	base/executor.h \
	base/fs.h \
	base/hex.c \
	base/hex.h \
	base/json.c \
	base/json.h \
	base/json_write.c \
	base/log.c \
	base/log.h \
	base/message.h \
	base/pager.h \
	base/scoped.h \
	base/container/arena_array.h \
	base/container/compare.h \
	base/container/hash_table.c \
	base/container/hash_table.h \
	base/container/histogram.c \
	base/container/histogram.h \
	base/container/meter.c \
	base/container/meter.h \
	base/container/listing.c \
	base/container/listing.h \
	base/container/timer_heap.c \
	base/container/timer_heap.h \
	base/health/degraded.c \
	base/health/degraded.h \
	base/redact/redact.c \
	base/redact/redact.h \
	base/timestamp/timestamp.h \
	base/timestamp/trusted_time.h
libbase_la_LIBADD = $(LZ4_LIBS) $(ZSTD_LIBS) $(XXHASH_LIBS) -lsnappy -lz -lnettle -lm
EXTRA_DIST += \
	base/README.md \
	base/container/README.md \
	base/gdb.py \
	base/timestamp/README.md
