# features/auth/: roles, permissions and the audit log
noinst_LTLIBRARIES += libauth.la
libauth_la_SOURCES = \
	features/auth/auth.h \
	features/auth/auth_private.h \
	features/auth/authorize.c \
	features/auth/directory.c \
	features/auth/directory.h \
	features/auth/failures.c \
	features/auth/grants.c \
	features/auth/list.c \
	features/auth/login.c \
	features/auth/lookup.c \
	features/auth/password.c \
	features/auth/restore.c \
	features/auth/rights.c \
	features/auth/rights.h \
	features/auth/roles.c \
	features/auth/sweep.c \
	features/auth/watch.c \
	features/auth/audit/audit.h \
	features/auth/audit/audit_private.h \
	features/auth/audit/events.c \
	features/auth/audit/files.c \
	features/auth/audit/files.h \
	features/auth/audit/queue.c \
	features/auth/audit/record.c \
	features/auth/audit/service.c \
	features/auth/audit/slow_queries.c \
	features/auth/audit/statements.c
libauth_la_LIBADD = -lcrypt
EXTRA_DIST += \
	features/auth/README.md \
	features/auth/audit/README.md
