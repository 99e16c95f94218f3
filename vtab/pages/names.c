/* Lets SQLite resolve names without a majority of the replicas
 * (docs/design/ordinary-tables.md#names-from-the-local-replicas).
 *
 * SQLite locks the main database to load its schema, and to check that schema after it has failed
 * to find a name. Both happen even for a statement that uses only partitioned tables.
 *
 * Invariants:
 *  1. No statement runs on a snapshot that this file has taken. SQLite releases such a lock first,
 *     and a statement that uses the database takes its own and compares the schema cookie.
 *  2. A file that shows VTABI_VIEW_BLANK or VTABI_VIEW_SEALED grants no turn. */
#include "vtab/pages/pages_private.h"
#include "vtab/sqlite/header.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/statement.h"

/* SQLite would keep the lock if two statements were running. */
bool vtabi_names_is_loading(const struct vtabi_file *file)
{
    return vtabi_running_statement_count(*file->db) <= 1 && vtabi_is_loading_schema(*file->db);
}

int vtabi_names_take_snapshot(struct vtabi_file *file, struct base_err *err)
{
    struct pages_connection *connection = pages_client_get_connection(file->client);
    file->view = VTABI_VIEW_SNAPSHOT;

    /* The local replicas may have missed a page of the schema. That must show before SQLite needs
     * the page, so this reads them all into the cache. */
    int local_rc = pages_begin_local(connection, NULL);
    if (local_rc == BASE_OK && pages_get_size(connection) > 0) {
        file->lock = SQLITE_LOCK_SHARED;
        local_rc = vtabi_peek_names(file->handle, "0", &(struct base_buf){0}, NULL);
        file->lock = SQLITE_LOCK_NONE;
    }
    pages_end_local(connection);
    file->may_have_stale_names |= local_rc != BASE_E_NOTFOUND;
    if (local_rc == BASE_OK)
        return BASE_OK;
    if (local_rc == BASE_E_NOTFOUND)
        return pages_begin(connection, err);

    /* If the majority cannot supply what they lack, the connection goes on without any names. */
    const int rc = pages_try_begin(connection, err);
    if (rc != BASE_E_UNAVAILABLE)
        return rc;

    file->view = VTABI_VIEW_BLANK;
    return BASE_OK;
}

bool vtabi_names_is_checking(const struct vtabi_file *file)
{
    return file->has_new_names && vtabi_running_statement_count(*file->db) == 0 &&
           file->has_new_names(*file->db, file->handle);
}

/* SQLite's check ends at the first database that it cannot lock, and would never reach the new
 * names. The backup API takes the same kind of lock, so the file must not show stale pages. */
int vtabi_names_begin_check(struct vtabi_file *file, struct base_err *err)
{
    const int rc = pages_try_begin(pages_client_get_connection(file->client), err);
    if (rc != BASE_E_UNAVAILABLE)
        return rc;

    vtabi_file_report(file, rc, err);
    file->view = VTABI_VIEW_SEALED;
    return BASE_OK;
}

bool vtabi_names_read_sealed(uint64_t offset, void *out, size_t len)
{
    static const uint8_t format[] = {0x10, 0, 1, 1, 0, 64, 32, 32}; /* pages of 4 KiB */
    uint8_t header[VTAB_HEADER_SIZE];
    if (offset >= sizeof header)
        return false;

    /* No database has such counters, so SQLite drops its cache and restarts any backup. That then
     * fails at the second page. */
    memset(header, 0xff, sizeof header);
    memcpy(header, VTAB_HEADER_MAGIC, sizeof VTAB_HEADER_MAGIC);
    memcpy(header + VTAB_HEADER_PAGE_SIZE_AT, format, sizeof format);
    base_put_be32(header + VTAB_HEADER_PAGE_COUNT_AT, 2);
    memset(header + VTAB_HEADER_COOKIE_AT + 4, 0,
           VTAB_HEADER_VALID_FOR_AT - VTAB_HEADER_COOKIE_AT - 4);

    memset(out, 0, len);
    memcpy(out, header + offset, len < sizeof header - offset ? len : sizeof header - offset);
    return true;
}
