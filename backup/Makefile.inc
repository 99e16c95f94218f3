# backup/: snapshots, backups and restores
noinst_LTLIBRARIES += libbackup.la
libbackup_la_SOURCES = \
	backup/local/backup.c \
	backup/local/backup.h \
	backup/local/checkpoint.c \
	backup/local/checkpoint.h \
	backup/local/copy.c \
	backup/local/copy.h \
	backup/local/import.c \
	backup/local/load.c \
	backup/local/load.h \
	backup/local/load_tables.c \
	backup/local/replication.c \
	backup/local/replication.h \
	backup/local/snapshot_files.c \
	backup/local/snapshot_files.h \
	backup/local/snapshots.c \
	backup/local/snapshots.h
# Only the program has these directories, so that the extension does not depend on Expat.
noinst_LTLIBRARIES += librepository.la
librepository_la_SOURCES = \
	backup/objects/directory.c \
	backup/objects/objects.c \
	backup/objects/objects.h \
	backup/objects/s3.c \
	backup/repository/backup.h \
	backup/repository/backup_private.h \
	backup/repository/coverage.c \
	backup/repository/create.c \
	backup/repository/lock.c \
	backup/repository/manifest.c \
	backup/repository/prune.c \
	backup/repository/repository.c \
	backup/repository/verify.c \
	backup/repository/write.h \
	backup/restore/fetch.c \
	backup/restore/read.c \
	backup/restore/restore.h \
	backup/restore/restore_private.h \
	backup/restore/staging.c \
	backup/s3/client.c \
	backup/s3/errors.c \
	backup/s3/objects.c \
	backup/s3/request.c \
	backup/s3/s3.h \
	backup/s3/s3_private.h \
	backup/s3/upload.c \
	backup/s3/xml.c
librepository_la_CPPFLAGS = $(AM_CPPFLAGS) $(EXPAT_CFLAGS)
librepository_la_LIBADD = $(EXPAT_LIBS)
EXTRA_DIST += \
	backup/README.md \
	backup/local/README.md \
	backup/repository/README.md \
	backup/restore/README.md \
	backup/s3/README.md
