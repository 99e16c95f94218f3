/* Redaction, filtering and formatting of one audit record. Every field has a maximum length, and
 * JSON needs at most six bytes for one, which keeps a line below AUTHI_AUDIT_LINE_MAX. */
#include <stdio.h>
#include <time.h>

#include "base/err.h"
#include "base/json.h"
#include "base/redact/redact.h"
#include "cql/auth/permission.h"
#include "features/auth/audit/audit_private.h"

enum {
    NAME_MAX_BYTES = 256,
    /* A password in a URL is recognized by what follows it, so this much more text is examined than
     * is recorded. */
    LOOKAHEAD = 1024
};

static struct base_slice clip(struct base_slice text, size_t len_max)
{
    return base_slice(text.data, text.len < len_max ? text.len : len_max);
}

/* Redaction. */

static size_t find_first_literal(struct base_slice text)
{
    size_t at = 0;
    while (at < text.len && !memchr("'\"$`", text.data[at], 4) && text.data[at] < 0x80)
        at++;
    return at;
}

void authi_audit_record_set_text(struct authi_audit_record *record, struct base_slice text,
                                 size_t len_max, bool is_malformed)
{
    BASE_ASSERT(len_max <= AUTHI_AUDIT_TEXT_MAX);
    const struct base_slice kept = clip(text, len_max);
    record->text = clip(kept, kept.len ? base_find_secret(clip(text, len_max + LOOKAHEAD)) : 0);
    if (is_malformed)
        record->text.len = find_first_literal(record->text);
    record->is_redacted = record->text.len < kept.len;
    record->is_truncated = !record->is_redacted && kept.len < text.len;
}

void authi_audit_record_set_outcome(struct authi_audit_record *record, int rc,
                                    const struct base_err *err, bool may_quote)
{
    if (rc == BASE_OK || rc == AUTH_AUDIT_CANCELLED) {
        record->outcome = rc == BASE_OK ? "ok" : "cancelled";
        return;
    }

    const bool is_denied = rc == BASE_E_UNAUTHORIZED;
    record->error = base_err_describe(rc);
    if ((is_denied || (may_quote && !record->is_redacted && !record->is_truncated)) &&
        !base_has_secret(base_slice_str(base_err_text(err))))
        record->message = base_err_text(err);

    /* A request that may have taken effect is recorded under its own type, not as a failure. */
    if (base_err_outcome(rc) == BASE_OUTCOME_MAYBE && record->type) {
        record->outcome = "unknown";
        record->other_categories |= UINT64_C(1) << NODE_AUDIT_ERROR;
        return;
    }

    record->outcome = is_denied ? "denied" : "failed";
    record->attempted = record->type;
    record->type = is_denied ? "UNAUTHORIZED_ATTEMPT" : "REQUEST_FAILURE";
    record->category = is_denied ? NODE_AUDIT_AUTH : NODE_AUDIT_ERROR;
}

/* Filters. */

/* Cuts the next name off a list of the options. Returns false at the end of the list. */
static bool next_name(const char **list, struct base_slice *name)
{
    *list += strspn(*list, ", ");
    *name = base_slice(*list, strcspn(*list, ","));
    *list += name->len;
    while (name->len && name->data[name->len - 1] == ' ')
        name->len--;
    return name->len > 0;
}

static bool is_listed(const char *list, struct base_slice name)
{
    for (struct base_slice listed; next_name(&list, &listed);)
        if (base_slice_equal(listed, name))
            return true;
    return false;
}

/* As in Cassandra, an excluded name is first removed from the included ones, and if none of those
 * remains, every other name is included. An empty `name` is in no list. */
static bool is_included(struct base_slice name, const char *included, const char *excluded)
{
    if (is_listed(included, name))
        return true;
    for (struct base_slice listed; next_name(&included, &listed);)
        if (!is_listed(excluded, listed))
            return false;
    return true;
}

static bool name_passes(struct base_slice name, const char *included, const char *excluded)
{
    return !is_listed(excluded, name) && is_included(name, included, excluded);
}

/* System keyspaces are excluded by default because drivers query them all the time. That must not
 * hide a denial or a change of permissions. */
static bool keyspace_passes(const struct authi_audit_record *record,
                            const struct node_audit_options *options)
{
    const char *included = options->included_keyspaces, *excluded = options->excluded_keyspaces;
    if (record->has_unknown_keyspace)
        return true;
    if ((record->category == NODE_AUDIT_AUTH || record->category == NODE_AUDIT_DCL) &&
        cql_keyspace_is_system(record->keyspace))
        return is_included(record->keyspace, included, excluded);
    return name_passes(record->keyspace, included, excluded);
}

bool authi_audit_record_passes(const struct authi_audit_record *record,
                               const struct node_audit_options *options)
{
    if (record->is_unfiltered)
        return true;
    const uint64_t included = options->included_categories & ~options->excluded_categories,
                   wanted = included ? included : ~options->excluded_categories;
    const char *role = record->client->role ? record->client->role : "";
    return (wanted & (UINT64_C(1) << record->category | record->other_categories)) &&
           name_passes(base_slice_str(role), options->included_users, options->excluded_users) &&
           keyspace_passes(record, options);
}

/* Formatting. */

static void put_slice(struct base_json_writer *w, const char *key, struct base_slice value,
                      size_t len_max)
{
    if (value.len)
        base_json_string(w, key, clip(value, len_max));
}

static void put_text(struct base_json_writer *w, const char *key, const char *value)
{
    if (value)
        put_slice(w, key, base_slice_str(value), BASE_ERR_TEXT_SIZE);
}

static void put_flag(struct base_json_writer *w, const char *key, bool is_set)
{
    if (is_set)
        base_json_bool(w, key, true);
}

static void put_time(struct base_json_writer *w, const char *key, int64_t us)
{
    const time_t seconds = (time_t)(us / 1000000);
    struct tm tm;
    char text[48];
    const size_t len = gmtime_r(&seconds, &tm) ? strftime(text, 32, "%Y-%m-%dT%H:%M:%S", &tm) : 0;
    snprintf(text + len, sizeof text - len, ".%06dZ", abs((int)(us % 1000000)));
    put_text(w, key, text);
}

static void put_client(struct base_json_writer *w, const struct authi_audit_record *record)
{
    const struct auth_audit_client *client = record->client;
    put_text(w, "via", client->via);
    put_slice(w, "address", base_slice_str(client->address), NAME_MAX_BYTES);
    if (client->port)
        base_json_u64(w, "port", client->port);
    if (client->role)
        put_slice(w, "role", base_slice_str(record->hides_role ? BASE_REDACTED : client->role),
                  NAME_MAX_BYTES);
    put_flag(w, "secret", client->has_secret);
}

static void put_categories(struct base_json_writer *w, const char *key, uint64_t categories)
{
    char list[128] = "";
    for (size_t i = 0, len = 0; node_audit_category_names[i]; i++)
        if (categories >> i & 1)
            len += (size_t)snprintf(list + len, sizeof list - len, "%s%s", len ? "," : "",
                                    node_audit_category_names[i]);
    base_json_str(w, key, list);
}

void auth_audit_put_options(struct base_json_writer *w, const struct node_audit_options *options)
{
    const char *const texts[][2] = {{"audit_logs_dir", options->dir},
                                    {"roll_cycle", node_roll_cycle_names[options->roll_cycle]},
                                    {"included_keyspaces", options->included_keyspaces},
                                    {"excluded_keyspaces", options->excluded_keyspaces},
                                    {"included_users", options->included_users},
                                    {"excluded_users", options->excluded_users}};
    base_json_open_object(w, NULL);
    base_json_bool(w, "enabled", options->enabled);
    base_json_bool(w, "block", options->block);
    base_json_u64(w, "max_log_size", options->log_size_max);
    base_json_u64(w, "max_queue_weight", options->queue_size_max);
    for (size_t i = 0; i < BASE_COUNT(texts); i++)
        base_json_str(w, texts[i][0], texts[i][1]);
    put_categories(w, "included_categories", options->included_categories);
    put_categories(w, "excluded_categories", options->excluded_categories);
    base_json_close_object(w);
}

int authi_audit_record_format(const struct authi_audit_record *record, int64_t now_us,
                              const char *node, struct base_buf *line)
{
    struct base_json_writer w;
    base_json_writer_init(&w, line);
    base_json_open_object(&w, NULL);

    put_time(&w, "time", now_us);
    put_text(&w, "node", node);
    if (record->client)
        put_client(&w, record);

    put_text(&w, "category", node_audit_category_names[record->category]);
    put_text(&w, "type", record->type);
    put_text(&w, "attempted", record->attempted);
    put_slice(&w, "keyspace", record->keyspace, NAME_MAX_BYTES);
    put_slice(&w, "table", record->table, NAME_MAX_BYTES);
    put_slice(&w, "statement", record->text, AUTHI_AUDIT_TEXT_MAX);
    put_flag(&w, "redacted", record->is_redacted);
    put_flag(&w, "truncated", record->is_truncated);
    put_flag(&w, "makes_superuser", record->makes_superuser);
    put_flag(&w, "claimed", record->is_claimed);

    put_text(&w, "batch_id", record->batch_id);
    put_text(&w, "outcome", record->outcome);
    put_text(&w, "error", record->error);
    put_text(&w, "message", record->message);

    if (record->gap) {
        put_time(&w, "since", record->gap->since_us);
        base_json_u64(&w, "dropped", record->gap->dropped);
        base_json_u64(&w, "refused", record->gap->refused);
        put_flag(&w, "sync_failed", record->gap->has_failed_sync);
    }
    if (record->options) {
        base_json_key(&w, "options");
        auth_audit_put_options(&w, record->options);
    }

    base_json_close_object(&w);
    BASE_TRY(base_json_finish(&w));
    return base_buf_put_u8(line, '\n');
}
