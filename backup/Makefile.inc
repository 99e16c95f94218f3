# backup/: snapshots, backups and restores
noinst_LTLIBRARIES += libbackup.la
libbackup_la_SOURCES = \
	backup/backup.h \
	backup/local/shared.c \
	backup/local/shared.h \
	backup/local/checkpoint.c \
	backup/local/checkpoint.h \
	backup/local/copy.c \
	backup/local/copy.h \
	backup/local/deletions.c \
	backup/local/import.c \
	backup/local/load.c \
	backup/local/load.h \
	backup/local/load_tables.c \
	backup/local/marks.c \
	backup/local/marks.h \
	backup/local/protection.c \
	backup/local/protection.h \
	backup/local/replication.c \
	backup/local/replication.h \
	backup/local/snapshot_files.c \
	backup/local/snapshot_files.h \
	backup/local/snapshots.c \
	backup/local/snapshots.h
# Only the program has these directories, so that the extension does not link Expat, libsodium or SQLite.
noinst_LTLIBRARIES += librepository.la
librepository_la_SOURCES = \
	backup/copy/column.c \
	backup/copy/copy.h \
	backup/copy/copy_private.h \
	backup/copy/difference.c \
	backup/copy/history.c \
	backup/copy/parts.c \
	backup/copy/passes.c \
	backup/copy/row.c \
	backup/copy/schema.c \
	backup/copy/written.c \
	backup/objects/directory.c \
	backup/objects/keys.c \
	backup/objects/keys.h \
	backup/objects/objects.c \
	backup/objects/objects.h \
	backup/objects/sealed.c \
	backup/repository/repository.h \
	backup/repository/backup_private.h \
	backup/repository/coverage.c \
	backup/repository/create.c \
	backup/repository/lock.c \
	backup/repository/manifest.c \
	backup/repository/points.c \
	backup/repository/prune.c \
	backup/repository/repository.c \
	backup/repository/verify.c \
	backup/restore/fetch.c \
	backup/restore/read.c \
	backup/restore/restore.h \
	backup/restore/restore_private.h \
	backup/restore/staging.c \
	backup/s3/client.c \
	backup/s3/errors.c \
	backup/s3/objects.c \
	backup/s3/request.c \
	backup/s3/s3_private.h \
	backup/s3/upload.c \
	backup/s3/xml.c \
	backup/source/follow.c \
	backup/source/members.c \
	backup/source/source.h \
	backup/source/source_private.h \
	backup/source/steps.c \
	backup/source/streams.c \
	backup/target/losses.c \
	backup/target/names.c \
	backup/target/replication.c \
	backup/target/roles.c \
	backup/target/schema.c \
	backup/target/selection.c \
	backup/target/steps.c \
	backup/target/target.h \
	backup/target/target_private.h
librepository_la_CPPFLAGS = $(AM_CPPFLAGS) $(EXPAT_CFLAGS) $(SODIUM_CFLAGS) $(SQLITE_CFLAGS)
librepository_la_LIBADD = $(EXPAT_LIBS) $(SODIUM_LIBS) $(SQLITE_LIBS)
EXTRA_DIST += \
	backup/README.md \
	backup/copy/README.md \
	backup/local/README.md \
	backup/repository/README.md \
	backup/restore/README.md \
	backup/s3/README.md \
	backup/target/README.md
