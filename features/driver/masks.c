/* Keeps masked values out of reads, whose callers would filter by them, write them back or copy
 * them. A result does not show whether it is masked. A Ringlet node denies a SELECT that uses
 * CQL_UNMASKED_ALIAS, but Apache Cassandra must be asked for the role's permissions. */
#include <unistd.h>

#include "base/consistency.h"
#include "features/driver/driver_private.h"
#include "node/backend/backend.h"

/* This is Apache Cassandra's default, because ordinary roles cannot read the option. */
enum { PERMISSIONS_VALIDITY_MS = 2000, INTERRUPT_POLL_US = 10000 };

/* Tests the `super` of LIST ROLES, or a name of LIST PERMISSIONS. */
static bool is_not_false(struct base_slice value)
{
    return value.len && value.data[0];
}

/* Tests the setting `authorizer`, whose package may be omitted. The default is this class too. */
static bool is_allow_all(struct base_slice name)
{
    return !name.len || base_slice_equal(name, BASE_SLICE_LIT("AllowAllAuthorizer")) ||
           base_slice_equal(name, BASE_SLICE_LIT("org.apache.cassandra.auth.AllowAllAuthorizer"));
}

/* Runs the text of `s` and resets it. Sets *found if the second column of a row `matches`. */
static int find_row(struct driveri_client *f, const struct node_session *session,
                    struct driveri_statement *s, bool (*matches)(struct base_slice), bool *found,
                    struct base_err *err)
{
    const struct cql_query query = {
        .text = base_buf_view(&s->text),
        .options = {.consistency = BASE_CL_ONE, .serial_consistency = CQL_SERIAL_DEFAULT}};
    struct driver_reply reply = {0};
    struct cql_value cells[16];
    BASE_AUTO_ARENA(arena);
    const int rc =
        s->rc ? s->rc : driveri_run_on_schema_host(f, &query, session, &arena, &reply, err);
    const size_t count = rc == BASE_OK ? reply.result.column_count : 0;
    struct base_reader rows = base_reader(reply.result.rows);
    while (count >= 2 && count <= BASE_COUNT(cells) && cql_next_row(&rows, cells, count))
        *found |= matches(cells[1].bytes);
    driveri_statement_reset(s);
    return rc;
}

/* Sets *is_clear if the role has UNMASK on `owner`, or f->never_sends_masks if it needs none. */
static int ask_server(struct driveri_client *f, const struct node_session *session,
                      const struct model_table *owner, struct driveri_statement *s, bool *is_clear,
                      struct base_err *err)
{
    const struct base_slice role = base_slice_str(f->location->user);
    driveri_put_text(s, "LIST UNMASK ON TABLE ");
    driveri_put_table(s, owner);
    driveri_put_text(s, " OF ");
    driveri_put_name(s, role);

    struct base_err failure = {0};
    const int rc = find_row(f, session, s, is_not_false, is_clear, &failure);
    if (rc != BASE_OK) {
        /* LIST fails without an authorizer, but then every role can read the settings. */
        bool allows_all = false;
        driveri_put_text(s, "SELECT name, value FROM system_views.settings "
                            "WHERE name IN ('authorizer', 'authorizer.class_name')");
        if (find_row(f, session, s, is_allow_all, &allows_all, NULL) == BASE_OK && allows_all)
            f->never_sends_masks = true;
    }
    if (*is_clear || f->never_sends_masks)
        return BASE_OK;
    if (rc != BASE_OK)
        return base_err_set(err, rc, "check the UNMASK permission: %s", failure.text);

    driveri_put_text(s, "LIST ROLES OF ");
    driveri_put_name(s, role);
    return find_row(f, session, s, is_not_false, is_clear, err);
}

int driveri_check_unmasked(struct driveri_client *f, const struct node_session *session,
                           const struct model_table *owner, bool has_page, struct base_err *err)
{
    const uint64_t key = base_get_le64(owner->id.bytes) | 1;
    size_t at = 0;
    while (at + 1 < BASE_COUNT(f->unmasked) && f->unmasked[at] && f->unmasked[at] != key)
        at++;
    if (!f->location->user[0] || f->never_sends_masks || (!has_page && f->unmasked[at] == key))
        return BASE_OK;

    struct driveri_statement s;
    bool is_clear = false;
    driveri_statement_init(&s);
    if (!has_page) {
        driveri_put_text(&s, NODE_RELAY_SCHEMA); /* only a Ringlet node accepts this */
        if (find_row(f, session, &s, is_not_false, &is_clear, NULL) == BASE_OK)
            f->never_sends_masks = true;
    }
    const int rc =
        f->never_sends_masks ? BASE_OK : ask_server(f, session, owner, &s, &is_clear, err);
    driveri_statement_fini(&s);
    if (rc != BASE_OK || f->never_sends_masks)
        return rc;

    if (!is_clear) {
        f->unmasked[at] = 0;
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "the statement needs the clear value of a masked column: User %s has "
                            "no UNMASK permission on <table %.*s.%.*s> or any of its parents",
                            f->location->user, BASE_SLICE_ARG(owner->keyspace),
                            BASE_SLICE_ARG(owner->name));
    }

    if (has_page)
        return BASE_OK;
    /* The grant may be new, and the nodes go on masking until their caches have expired. */
    const uint64_t end_ms = driveri_now_ms(f) + PERMISSIONS_VALIDITY_MS;
    while (driveri_now_ms(f) <= end_ms) {
        if (session && node_interrupted(session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        usleep(INTERRUPT_POLL_US);
    }
    f->unmasked[at] = key;
    return BASE_OK;
}
