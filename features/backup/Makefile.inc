# features/backup/: snapshots, backups and restores
noinst_LTLIBRARIES += libbackup.la
libbackup_la_SOURCES = \
	features/backup/backup.h \
	features/backup/local/shared.c \
	features/backup/local/shared.h \
	features/backup/local/checkpoint.c \
	features/backup/local/checkpoint.h \
	features/backup/local/copy.c \
	features/backup/local/copy.h \
	features/backup/local/deletions.c \
	features/backup/local/import.c \
	features/backup/local/load.c \
	features/backup/local/load.h \
	features/backup/local/load_tables.c \
	features/backup/local/marks.c \
	features/backup/local/marks.h \
	features/backup/local/protection.c \
	features/backup/local/protection.h \
	features/backup/local/replication.c \
	features/backup/local/replication.h \
	features/backup/local/snapshot_files.c \
	features/backup/local/snapshot_files.h \
	features/backup/local/snapshots.c \
	features/backup/local/snapshots.h
# Only the program has these directories, so that the extension does not link Expat, libsodium or SQLite.
noinst_LTLIBRARIES += librepository.la
librepository_la_SOURCES = \
	features/backup/copy/column.c \
	features/backup/copy/copy.h \
	features/backup/copy/copy_private.h \
	features/backup/copy/difference.c \
	features/backup/copy/history.c \
	features/backup/copy/omissions.c \
	features/backup/copy/parts.c \
	features/backup/copy/passes.c \
	features/backup/copy/roles.c \
	features/backup/copy/row.c \
	features/backup/copy/scan.c \
	features/backup/copy/schema.c \
	features/backup/copy/written.c \
	features/backup/objects/directory.c \
	features/backup/objects/keys.c \
	features/backup/objects/keys.h \
	features/backup/objects/objects.c \
	features/backup/objects/objects.h \
	features/backup/objects/sealed.c \
	features/backup/repository/repository.h \
	features/backup/repository/backup_private.h \
	features/backup/repository/coverage.c \
	features/backup/repository/create.c \
	features/backup/repository/lock.c \
	features/backup/repository/manifest.c \
	features/backup/repository/points.c \
	features/backup/repository/prune.c \
	features/backup/repository/repository.c \
	features/backup/repository/verify.c \
	features/backup/restore/fetch.c \
	features/backup/restore/read.c \
	features/backup/restore/restore.h \
	features/backup/restore/restore_private.h \
	features/backup/restore/staging.c \
	features/backup/s3/client.c \
	features/backup/s3/errors.c \
	features/backup/s3/objects.c \
	features/backup/s3/profile.c \
	features/backup/s3/request.c \
	features/backup/s3/s3_private.h \
	features/backup/s3/upload.c \
	features/backup/s3/xml.c \
	features/backup/source/follow.c \
	features/backup/source/members.c \
	features/backup/source/source.h \
	features/backup/source/source_private.h \
	features/backup/source/steps.c \
	features/backup/source/streams.c \
	features/backup/target/losses.c \
	features/backup/target/names.c \
	features/backup/target/replication.c \
	features/backup/target/roles.c \
	features/backup/target/schema.c \
	features/backup/target/selection.c \
	features/backup/target/steps.c \
	features/backup/target/target.h \
	features/backup/target/target_private.h
librepository_la_CPPFLAGS = $(AM_CPPFLAGS) $(EXPAT_CFLAGS) $(SODIUM_CFLAGS) $(SQLITE_CFLAGS)
librepository_la_LIBADD = $(EXPAT_LIBS) $(SODIUM_LIBS) $(SQLITE_LIBS)
EXTRA_DIST += \
	features/backup/README.md \
	features/backup/copy/README.md \
	features/backup/local/README.md \
	features/backup/objects/README.md \
	features/backup/repository/README.md \
	features/backup/restore/README.md \
	features/backup/s3/README.md \
	features/backup/source/README.md \
	features/backup/target/README.md
