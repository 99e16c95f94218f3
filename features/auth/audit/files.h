/* The files of the audit log: their names, rotation, size limit and repair.
 *
 * A file is named audit-HOST-SEQUENCE-TIME.jsonl. HOST is the start of the node's host ID, and TIME
 * is the time of creation in UTC. Files with other names, including those of other nodes, are never
 * touched. One thread at a time may call these functions, which wait for the disk. */
#ifndef FEATURES_AUTH_AUDIT_FILES_H
#define FEATURES_AUTH_AUDIT_FILES_H

#include "base/bytes.h"
#include "node/os/host.h"

/* An upper bound on the length of a line in bytes. The limits of record.c keep lines below it. */
enum { AUTHI_AUDIT_LINE_MAX = 128 << 10 };

struct authi_audit_rotation {
    int64_t now_s;     /* seconds since 1970 */
    int64_t cycle_s;   /* a new file begins at every multiple of this */
    uint64_t size_max; /* of all files together; at least 8 * AUTHI_AUDIT_LINE_MAX */
};

struct authi_audit_files {
    struct base_fs *fs;
    char dir[NODE_PATH_LEN_MAX];
    char prefix[16]; /* "audit-HOST-" */
    /* The current file. `name` is empty if there is none. `file` is NULL after a sync or a failure,
     * so that the next append notices if the operator has removed or emptied the file. */
    char name[64];
    struct base_file *file;
    uint64_t size; /* bytes of the lines that were appended successfully */
    struct authi_audit_rotation created;
    bool is_dirty; /* some of these bytes have not been synced */
};

void authi_audit_files_init(struct authi_audit_files *files, struct base_fs *fs, const char *dir,
                            struct base_uuid host_id);
/* Creates the directory if necessary, and begins a new file. It first removes a torn line from the
 * end of the previous file, and deletes the oldest files until the new one can reach its full size
 * within rotation->size_max. */
BASE_MUST int authi_audit_files_begin(struct authi_audit_files *files,
                                      const struct authi_audit_rotation *rotation,
                                      struct base_err *err);
/* Appends one or more of the complete lines at the start of `lines`, after beginning a new file if
 * one is due, and sets *len to their length. After a failure the caller must pass the same lines
 * again; what was written of them is then replaced. */
BASE_MUST int authi_audit_files_append(struct authi_audit_files *files,
                                       const struct authi_audit_rotation *rotation,
                                       struct base_slice lines, size_t *len, struct base_err *err);
/* Returns true if the current file must be synced before `lines` are appended, because they belong
 * in a new file. */
bool authi_audit_files_needs_sync(const struct authi_audit_files *files,
                                  const struct authi_audit_rotation *rotation,
                                  struct base_slice lines);
/* Makes the appended lines durable and closes the descriptor. After a failure, the lines since the
 * previous sync may be lost, and the next append begins a new file. */
BASE_MUST int authi_audit_files_sync(struct authi_audit_files *files, struct base_err *err);

#endif
