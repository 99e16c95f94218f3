/* The open files of the VFS (vfs.h). */
#ifndef VTAB_PAGES_PAGES_PRIVATE_H
#define VTAB_PAGES_PAGES_PRIVATE_H

#include "features/pages/client.h"
#include "features/pages/protocol/scratch.h"
#include "vtab/pages/vfs.h"

SQLITE_EXTENSION_INIT3

/* The children of the interior page of a B-tree that SQLite has read last. */
struct vtabi_scan {
    uint32_t pages[1024];
    size_t count;
    size_t visited;   /* how many have been read since, in order */
    size_t announced; /* the end of those that have been announced */
};

/* What a file shows under its latest lock. Only names.c chooses the last two. */
enum vtabi_view {
    VTABI_VIEW_SNAPSHOT,
    VTABI_VIEW_BLANK,  /* an empty database */
    VTABI_VIEW_SEALED, /* a header without contents, followed by a page that cannot be read */
};
enum { VTABI_SEALED_SIZE = 2 * 65536 }; /* at least two pages of any size */

/* Pages that hide those of a snapshot (overlay.c). It is zero while it has none. */
struct vtabi_overlay {
    struct vtabi_overlay_page *pages;
    uint64_t size;     /* of the file with these pages, in bytes */
    uint64_t sequence; /* of the snapshot */
    enum {
        VTABI_OVERLAY_SHOWN,
        VTABI_OVERLAY_WRITTEN, /* it takes the writes of a transaction that has nothing to store */
        VTABI_OVERLAY_STORED,  /* its pages are among the writes of the transaction */
    } state;
};

struct vtabi_file {
    const char *path; /* SQLite's own string, which the parameters of the URI follow */
    const char *name; /* the same, or for a link its URL with the parameters of both */
    struct vtabi_file *_Atomic next_link; /* in the list of vfs.c */
    struct base_err link_error;           /* why the link cannot be used, which xOpen cannot say */
    sqlite3 **db; /* the connection that is using the file; NULL while SQLite opens it */
    struct {
        int (*invoke)(void *arg);
        void *arg;
    } busy_handler;
    bool is_read_only;
    bool is_past;                     /* the URI has at= or commit= */
    struct pages_point point;         /* the number of that commit, once it has been found */
    bool is_restricted;               /* see vtabi_file_restrict() */
    struct pages_client *client;      /* NULL until the file is connected */
    struct pages_store_config config; /* of `client`, which holds the reference to the node */
    sqlite3_file *handle;             /* SQLite's, which owns this struct */

    int lock; /* SQLITE_LOCK_* */
    enum vtabi_view view;
    bool may_have_stale_names; /* SQLite has loaded a schema that the majority did not confirm */
    bool has_failed_check;     /* the latest SHARED lock found no majority while no statement ran */
    bool was_refused;          /* the latest lock was RESERVED, and SQLite may try it again */
    bool is_retry;             /* that was so when it took the SHARED lock */
    bool is_timing;            /* the busy handler is counting this wait for the turn */
    bool has_stopped_check;    /* its interrupt of an integrity check may still be pending */
    bool has_committed;        /* since SQLite took the RESERVED lock */
    bool has_failed;           /* its turn has ended with an error since then */
    bool has_committed_rows;   /* see vtabi_file_note_committed_rows() */
    vtabi_check_fn *check;     /* may be NULL */
    vtabi_new_names_fn *has_new_names; /* may be NULL */
    /* When the turn began, the file had this header, or was empty. */
    uint8_t first_header[100];
    bool was_empty;
    bool defers_turn; /* SQLite has the RESERVED lock, but no turn has been taken (file.c) */
    /* SQLite's cache has pages that the file lacks, or lacks some that it has. */
    bool has_stale_cache;
    bool is_polled;       /* the application reads PRAGMA data_version */
    bool was_shown_empty; /* the latest SHARED lock showed no pages */
    bool has_first_pages; /* a later one has shown some, and no write has begun since */
    bool is_in_check; /* the reads come from the private connections of `check`, not from `db` */
    bool has_written; /* xWrite sets it, so that a commit can tell whether its check has written */
    bool is_only_creating; /* no statement but CREATE VIRTUAL TABLE has written the open journal */
    struct pages_scratch journal; /* the contents of the open journal */
    struct vtabi_overlay overlay;
    struct vtabi_scan scan;
    struct base_err error; /* of the latest failure */
    unsigned error_count;
    int64_t claimed_minutes[2]; /* since 1970, of the latest claims of a read and of a write */

    uint64_t began_ns;          /* monotonic: when SQLite asked for the SHARED lock */
    unsigned timed_error_count; /* error_count before the statement that is being timed */
    bool is_profiled; /* the profile callback has reported a statement of this transaction */
};

/* What SQLite allocates for a replicated database, and for a journal. Both are much smaller than
 * the files of its own VFS, whose memory they use. */
struct vtabi_file_handle {
    sqlite3_file base;
    struct vtabi_file *file;
};
struct vtabi_journal {
    sqlite3_file base;
    struct vtabi_file *file; /* NULL for a super-journal, which stores nothing */
    uint64_t size;
};

/* The functions that take no base_err return SQLite result codes. */

/* vfs.c */

/* Implements pages_callbacks.open_temporary with SQLite's temporary files. */
BASE_MUST int vtabi_vfs_open_temporary(struct base_file **out, struct base_err *err);
vtabi_resolve_fn *vtabi_vfs_get_resolver(void);
/* Writes to SQLite's log. Under `ringlet run` it also writes to stderr, because an unmodified
 * application reports only SQLite's text for the code. */
void vtabi_vfs_log(int code, const char *message);
/* Sets file->name from the text of a link, and hides the journals of file->path from SQLite until
 * the second function is called. */
int vtabi_vfs_add_link(struct vtabi_file *file, const char *text);
void vtabi_vfs_remove_link(struct vtabi_file *file);

/* file.c */

/* `link` is the text of the file if it is a link, or else NULL. */
int vtabi_file_open(const char *name, const char *link, int flags,
                    struct vtabi_file_handle *handle);
/* Connects an attached file at its first use. */
BASE_MUST int vtabi_file_ensure_connected(struct vtabi_file *file, struct base_err *err);
/* Implements vtabi_replicated_ops.sleep. */
bool vtabi_file_sleep(int microseconds);
/* Records the error unless `rc` is BASE_OK, and returns SQLite's code for it. */
int vtabi_file_report(struct vtabi_file *file, int rc, const struct base_err *err);
/* These methods serve both kinds of file. */
int vtabi_file_skip_sync(sqlite3_file *handle, int flags);
int vtabi_file_get_sector_size(sqlite3_file *handle);
int vtabi_file_get_characteristics(sqlite3_file *handle);

/* journal.c */

void vtabi_journal_open(struct vtabi_file *file, struct vtabi_journal *journal);

/* names.c. Call these while a connected file takes its SHARED lock. */

/* Returns true if SQLite wants the lock only to load the schema. The second function then takes a
 * snapshot, which may be stale or blank. */
bool vtabi_names_is_loading(const struct vtabi_file *file);
BASE_MUST int vtabi_names_take_snapshot(struct vtabi_file *file, struct base_err *err);
/* Returns true if SQLite may want the lock in order to look for a new partitioned table. The second
 * function then takes a current snapshot, or else seals the file and records the cause. */
bool vtabi_names_is_checking(const struct vtabi_file *file);
BASE_MUST int vtabi_names_begin_check(struct vtabi_file *file, struct base_err *err);
/* Reads from a sealed file. Returns false if `offset` is beyond the header. */
bool vtabi_names_read_sealed(uint64_t offset, void *out, size_t len);

/* overlay.c */

/* Adds or replaces a page, and extends the size to include it. Returns NOMEM on failure. */
BASE_MUST int vtabi_overlay_write(struct vtabi_overlay *overlay, uint64_t offset,
                                  struct base_slice data, struct base_err *err);
/* Returns false unless one page of the overlay has all these bytes. */
bool vtabi_overlay_read(const struct vtabi_overlay *overlay, uint64_t offset, void *out,
                        size_t len);
/* Writes the pages and the size to a connection that has the turn. Fails like pages_write(). */
BASE_MUST int vtabi_overlay_store(const struct vtabi_overlay *overlay,
                                  struct pages_connection *connection, struct base_err *err);
void vtabi_overlay_clear(struct vtabi_overlay *overlay);

/* pragmas.c */

/* Implements SQLITE_FCNTL_PRAGMA. */
int vtabi_file_run_pragma(struct vtabi_file *file, char **arguments);
/* Returns INVALID if an unqualified PRAGMA has set locking_mode=EXCLUSIVE. */
BASE_MUST int vtabi_check_default_locking_mode(sqlite3 *db, struct base_err *err);

/* scan.c */

/* Notes that SQLite has read a whole page, and announces the next ones if it is scanning. */
void vtabi_scan_note_page(struct vtabi_scan *scan, struct pages_connection *connection,
                          uint64_t offset, struct base_slice page);

/* timing.c */

/* Call these before the file takes its SHARED lock, and when that fails or is about to end. */
void vtabi_timing_begin(struct vtabi_file *file);
void vtabi_timing_end(struct vtabi_file *file);

#endif
