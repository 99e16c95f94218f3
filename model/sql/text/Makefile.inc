# model/sql/text/: the text of SQL definitions and statements.
noinst_LTLIBRARIES += libsql.la
libsql_la_SOURCES = \
	model/sql/text/alter.h \
	model/sql/text/checks.c \
	model/sql/text/columns.c \
	model/sql/text/defaults.c \
	model/sql/text/definition.c \
	model/sql/text/definition.h \
	model/sql/text/options.c \
	model/sql/text/parser.c \
	model/sql/text/parser.h \
	model/sql/text/pushed.c \
	model/sql/text/pushed.h \
	model/sql/text/rewrite.c \
	model/sql/text/statement.c \
	model/sql/text/stored.c \
	model/sql/text/times.c \
	model/sql/text/times.h \
	model/sql/text/token.c \
	model/sql/text/token.h \
	model/sql/text/types.c
EXTRA_DIST += model/sql/text/README.md
