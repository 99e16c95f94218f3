/* ringlet_push() and ringlet_push_forget(). eponymous.c has the tables that show their state. */
#include "vtab/functions/functions.h"

#include "features/push/request.h"
#include "model/sql/text/pushed.h"

/* The target that a connection has used last, which stays connected. */
struct cached_target {
    struct push_target *target;
    char *key; /* all that push_target_new() was given */
};

static void free_cached_target(void *arg)
{
    struct cached_target *cached = arg;
    push_target_free(cached->target);
    sqlite3_free(cached->key);
    sqlite3_free(cached);
}

/* Makes registration->state a cached target with this configuration. */
static int cache_target(struct vtabi_registration *registration,
                        const struct push_target_config *config, struct base_err *err)
{
    struct cached_target *cached = registration->state;
    if (!cached && (cached = registration->state = sqlite3_malloc(sizeof *cached))) {
        *cached = (struct cached_target){0};
        registration->free_state = free_cached_target;
    }
    char *key =
        cached ? sqlite3_mprintf("%Q %Q %Q %Q %Q %d", config->url, config->password_file,
                                 config->ca, config->certificate, config->key, config->consistency)
               : NULL;
    if (!key)
        return base_err_no_memory(err, NULL);

    if (cached->key && strcmp(cached->key, key) != 0) {
        push_target_free(cached->target);
        cached->target = NULL;
    }
    sqlite3_free(cached->key);
    cached->key = key;
    return cached->target ? BASE_OK : push_target_new(config, &cached->target, err);
}

/* Checks that the table's store may be written, and returns a new session of it. The site's own
 * session may be reading for the calling statement. */
static int open_device(struct vtabi_table *table, struct node_session **out, struct base_err *err)
{
    struct vtabi_host *host = table->host;
    BASE_TRY(vtabi_table_bind(table, err));
    BASE_TRY(vtabi_check_writable(table->site, err));
    if (sqlite3_txn_state(host->db, NULL) == SQLITE_TXN_WRITE || table->site->joined_count)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot run in a transaction that writes; COMMIT first");

    BASE_TRY(node_enable_writes(table->site->node, err));
    BASE_TRY(node_session_new(table->site->node, out, err));
    node_session_on_interrupt(*out, vtabi_host_is_interrupted, host);
    return BASE_OK;
}

int vtabi_push(struct vtabi_registration *registration, struct vtabi_table *table, const char *url,
               int option_count, sqlite3_value **options, int64_t *sent_rows, struct base_err *err)
{
    struct push_request request = push_request_get_default();
    request.target.url = url;
    request.target.is_interrupted = vtabi_host_is_interrupted;
    request.target.ctx = table->host;
    request.target.compare_tables = sql_compare_pushed_tables;
    for (int i = 0; i < option_count; i++) {
        const char *text = (const char *)sqlite3_value_text(options[i]);
        const size_t len = text ? strcspn(text, "=") : 0;
        const int rc = push_request_set_option(&request, base_slice(text, len),
                                               len && text[len] ? text + len + 1 : NULL, err);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc, "argument %d", i + 3);
    }

    struct node_session *device = NULL;
    struct push_report report = {0};
    BASE_TRY(cache_target(registration, &request.target, err));
    BASE_TRY(open_device(table, &device, err));

    const struct cached_target *cached = registration->state;
    const struct node_cql_name name = push_get_target_name(table->binding->table);
    const int rc = push_run(device, table->binding->table, cached->target,
                            base_slice_str(name.text), &request.options, &report, err);
    node_session_free(device);
    *sent_rows = (int64_t)report.sent_rows;
    return rc;
}

int vtabi_push_forget(struct vtabi_table *table, struct base_err *err)
{
    struct node_session *device = NULL;
    BASE_TRY(open_device(table, &device, err));

    const int rc = push_forget(device, table->binding->table, err);
    node_session_free(device);
    return rc;
}
