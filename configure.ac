dnl One configure for the library, the extension, the program, the tests and the benchmarks.
AC_PREREQ([2.71])
AC_INIT([ringlet], [0.9.0], [], [ringlet], [])
AC_CONFIG_SRCDIR([base/bytes.h])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIRS([m4])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects parallel-tests color-tests no-dist-gzip dist-xz -Wall -Wno-portability])
AM_SILENT_RULES([yes])
AC_PROG_CC
AM_PROG_AR
LT_INIT([disable-static pic-only])
LIBTOOL='$(top_srcdir)/m4/quick-libtool'

AC_ARG_ENABLE([asan], [AS_HELP_STRING([--enable-asan], [build with the address sanitizer])])
AC_ARG_ENABLE([tsan], [AS_HELP_STRING([--enable-tsan], [build with the thread sanitizer])])
AC_ARG_ENABLE([ubsan], [AS_HELP_STRING([--enable-ubsan], [build with the undefined-behaviour sanitizer])])
AC_ARG_ENABLE([fuzzers], [AS_HELP_STRING([--enable-fuzzers], [build the libFuzzer targets (needs clang)])])
AC_ARG_ENABLE([slow-tests], [AS_HELP_STRING([--enable-slow-tests], [also run the slow tests in make check, as ./runtests does])])
AC_ARG_ENABLE([werror], [AS_HELP_STRING([--enable-werror], [treat warnings as errors (CI)])])
AC_ARG_WITH([rocksdb], [AS_HELP_STRING([--with-rocksdb=DIR], [compare with the RocksDB release build that is installed in DIR in the benchmarks])])

SAN=""
AS_IF([test "x$enable_asan" = xyes], [SAN="$SAN -fsanitize=address"])
AS_IF([test "x$enable_tsan" = xyes], [SAN="$SAN -fsanitize=thread"])
AS_IF([test "x$enable_ubsan" = xyes], [SAN="$SAN -fsanitize=undefined -fno-sanitize-recover=undefined"])
AS_IF([test "x$enable_fuzzers" = xyes], [SAN="$SAN -fsanitize=fuzzer-no-link"])
AS_IF([test -n "$SAN"], [SAN="$SAN -fno-omit-frame-pointer"])
AM_CONDITIONAL([SANITIZED], [test -n "$SAN"])
AM_CONDITIONAL([FUZZERS], [test "x$enable_fuzzers" = xyes])
AM_CONDITIONAL([SLOW_TESTS], [test "x$enable_slow_tests" = xyes])
AM_CONDITIONAL([ROCKSDB], [test -n "$with_rocksdb"])
AC_SUBST([ROCKSDB_DIR], [$with_rocksdb])
AC_SUBST([SAN])

WARN="-Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes"
AS_IF([test "x$enable_werror" = xyes], [WARN="$WARN -Werror"])
AC_SUBST([WARN])

PKG_PROG_PKG_CONFIG
PKG_CHECK_MODULES([SQLITE], [sqlite3 >= 3.40])
PKG_CHECK_MODULES([LMDB], [lmdb])
PKG_CHECK_MODULES([CURL], [libcurl])
PKG_CHECK_MODULES([MHD], [libmicrohttpd])
PKG_CHECK_MODULES([GNUTLS], [gnutls])
PKG_CHECK_MODULES([LZ4], [liblz4])
PKG_CHECK_MODULES([ZSTD], [libzstd])
PKG_CHECK_MODULES([XXHASH], [libxxhash])
PKG_CHECK_MODULES([UTF8PROC], [libutf8proc])
PKG_CHECK_MODULES([PCRE2], [libpcre2-8 >= 10.32])
PKG_CHECK_MODULES([YAML], [yaml-0.1])
PKG_CHECK_MODULES([EDIT], [libedit])
PKG_CHECK_MODULES([EXPAT], [expat])
PKG_CHECK_MODULES([SODIUM], [libsodium >= 1.0.14])
dnl Only the tests need Check. If it is missing now, make looks for it again when it builds a test.
PKG_CHECK_MODULES([CHECK], [check >= 0.15], [], [
    CHECK_CFLAGS='$(shell $(PKG_CONFIG) --cflags "check >= 0.15")'
    CHECK_LIBS='$(shell $(PKG_CONFIG) --libs "check >= 0.15")'])
AC_CHECK_HEADERS([gmp.h nettle/nettle-meta.h snappy-c.h sys/epoll.h zlib.h], [], [AC_MSG_ERROR([a required header is missing: run ./quickstart or see docs/dependencies.md])])
AC_CHECK_PROGS([RE2C], [re2c])
AC_CHECK_PROGS([LEMON], [lemon])
AS_IF([test -z "$RE2C" || test -z "$LEMON"], [AC_MSG_ERROR([re2c and lemon are required: apt install re2c lemon])])
AC_CHECK_PROGS([SQLITE3], [sqlite3])
AC_PROG_CXX

AC_CONFIG_FILES([Makefile])
AC_OUTPUT
