/* A session's write fences (fence.h). The schema names the holder. The session only remembers
 * what it has acquired, so that it notices a loss.
 *
 * Invariants:
 *  1. The session has a renewal thread exactly while session->fences is set.
 *  2. In a cluster a fence is raised and sealed by two changes. The first keeps new writes away,
 *     and returns only when the clients know of it. Few writes are therefore still in flight when
 *     the second gives them an unknown outcome.
 *  3. The buffered writes of a holder count as admitted at its latest fence. */
#include "node/session/fence.h"

#include <unistd.h>

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/row/write_fence.h"
#include "model/schema/table_changes.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/os/os.h"
#include "node/session/ddl.h"
#include "node/session/isolation.h"
#include "node/session/session.h"

#define RENEWAL_POLL_NS 500000000L
#define RENEWAL_MARGIN_US (MODEL_WRITE_FENCE_LEASE_US * 7 / 10)
#define LIFT_ALLOWANCE_NS UINT64_C(5000000000) /* from the end of a lease until it is lifted */
#define PRIVATE_LEN_MAX ((size_t)8 << 20)
enum { AWAIT_POLL_US = 10000, SEAL_TRIES = 2, STACK_SIZE = 1 << 20 };

struct holding {
    struct base_uuid table_id;
    unsigned depth; /* calls of node_fence_raise() that have not been ended */
    bool is_private;
};

struct nodei_fences {
    uint64_t holder;
    struct holding *holdings;
    size_t count, cap;
    size_t private_len; /* bytes buffered for private tables since they were last sent */
    bool has_sent_early;

    struct node_session *helper; /* of the renewal thread */
    pthread_t thread;
    pthread_mutex_t mutex; /* protects `must_stop`, and is held during a renewal */
    pthread_cond_t on_stop;
    bool must_stop;
};

bool node_supports_fences(const struct node *node)
{
    return node_is_standalone(node)
               ? !atomic_load(&node->remote_owner) || atomic_load(&node->shared_state->has_floors)
               : nodei_has_checked_commits(node);
}

static struct holding *find_holding(const struct nodei_fences *f, struct base_uuid table_id)
{
    for (size_t i = 0; f && i < f->count; i++)
        if (base_uuid_equal(f->holdings[i].table_id, table_id))
            return &f->holdings[i];
    return NULL;
}

enum node_holding node_fence_get_holding(const struct node_session *session,
                                         struct base_uuid table_id)
{
    const struct holding *h = find_holding(session->fences, table_id);
    return !h ? NODE_HOLDS_NOTHING : h->is_private ? NODE_HOLDS_PRIVATE_TABLE : NODE_HOLDS_FENCE;
}

static bool is_held_by(const struct nodei_fences *f, const struct model_table *table)
{
    return f && model_table_get_fence(table).holder == f->holder;
}

static int report_loss(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "the migration has lost its hold on a table, because this process was "
                        "unresponsive or the table was dropped; ROLLBACK, and run it again");
}

int node_fence_check(const struct node_session *session, const struct model_table *table,
                     struct base_err *err)
{
    return is_held_by(session->fences, table) ? BASE_OK : report_loss(err);
}

static int report_held(const struct model_table *table, struct base_err *err)
{
    return base_err_set(err, BASE_E_BUSY,
                        "another client is migrating table %.*s.%.*s; retry later",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

/* Changing a fence. */

enum action { RAISE, SEAL, RENEW, PROTECT, LOWER, LIFT_PROTECTED, LIFT };
struct request {
    const struct nodei_fences *fences;
    struct base_uuid table_id;
    enum action action;
};

/* Returns CONFLICT if a fence of `schema` may stop the session's buffered writes. The fence that it
 * has just raised on `own` is ignored. */
static int check_buffered(const struct node_session *session, const struct model_schema *schema,
                          const struct model_table *own, struct base_err *err)
{
    for (size_t i = 0; session->txn.count && i < schema->table_count; i++)
        if (schema->tables_by_id[i] != own)
            BASE_TRY(model_check_fence(schema->tables_by_id[i], MODEL_WRITE_STARTING,
                                       session->admitted_epoch, err));
    return BASE_OK;
}

/* Appends the part that applies the request to a table, unless that lifts its fence. */
static int add_part(struct node_session *session, const struct request *r,
                    const struct model_table *table, struct model_table_changes *changes)
{
    struct model_write_fence fence = model_table_get_fence(table);
    const bool is_shared = fence.kind == MODEL_FENCE_SHARED;
    if (r->action == LOWER && !is_shared)
        return model_table_changes_drop(changes, table);

    fence.holder = r->action < LOWER ? r->fences->holder : 0;
    fence.expires_us = node_cluster_timestamp(session->node) + MODEL_WRITE_FENCE_LEASE_US;
    fence.kind = r->action == PROTECT && !is_shared ? MODEL_FENCE_COMMITTING : fence.kind;
    fence.raised_epoch = r->action == RAISE ? changes->epoch + 1 : fence.raised_epoch;
    if (r->action == SEAL || (r->action == RAISE && node_is_standalone(session->node)))
        fence.sealed_epoch = changes->epoch + 1;

    struct model_table *draft = model_table_changes_alter(changes, table, table->name);
    return draft ? model_table_set_fence(changes->arena, draft, fence) : BASE_E_NOMEM;
}

/* Implements node_ddl_fn for the request at `ctx`. */
static int analyze(struct node_session *session, struct base_arena *arena,
                   const struct model_schema *schema, void *ctx, struct model_change *change,
                   bool *nothing, struct base_err *err)
{
    const struct request *r = ctx;
    const struct model_table *table = model_schema_table_by_id(schema, r->table_id);
    const int64_t now_us = node_cluster_timestamp(session->node);
    const struct model_write_fence fence = model_table_get_fence(table);

    *nothing = r->action == LIFT && (!fence.holder || model_fence_get_remaining_us(fence, now_us));
    if (*nothing)
        return BASE_OK;
    if (r->action == RAISE && fence.holder && !is_held_by(r->fences, table))
        return report_held(table, err);
    if (!table || (r->action != RAISE && r->action != LIFT && !is_held_by(r->fences, table)))
        return report_loss(err);
    if (r->action <= SEAL)
        BASE_TRY(check_buffered(session, schema, r->action == SEAL ? table : NULL, err));

    if (r->action == LIFT || r->action == LIFT_PROTECTED)
        return base_err_explain(err, model_lift_fence(arena, schema, table, true, change), "fence");

    struct model_table_changes changes;
    model_table_changes_init(&changes, arena, schema);
    const int rc = add_part(session, r, table, &changes);
    return base_err_explain(err, rc == BASE_OK ? model_table_changes_end(&changes, change) : rc,
                            "fence");
}

/* Implements node_ddl_fn for a RENEW, PROTECT or LOWER of all fences of the request at `ctx`. A
 * transaction may have created hundreds of tables, whose leases would end before that many
 * separate changes. */
static int analyze_all(struct node_session *session, struct base_arena *arena,
                       const struct model_schema *schema, void *ctx, struct model_change *change,
                       bool *nothing, struct base_err *err)
{
    const struct request *r = ctx;
    for (size_t i = 0; r->action == PROTECT && i < r->fences->count; i++)
        if (!is_held_by(r->fences,
                        model_schema_table_by_id(schema, r->fences->holdings[i].table_id)))
            return report_loss(err);

    const int64_t due_us = node_cluster_timestamp(session->node) + RENEWAL_MARGIN_US;
    struct model_table_changes changes;
    model_table_changes_init(&changes, arena, schema);
    *nothing = true;
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        if (!is_held_by(r->fences, table))
            continue;
        *nothing &= r->action == RENEW && model_table_get_fence(table).expires_us >= due_us;
        BASE_TRY(base_err_explain(err, add_part(session, r, table, &changes), "fence"));
    }
    return *nothing ? BASE_OK
                    : base_err_explain(err, model_table_changes_end(&changes, change), "fence");
}

static int change_fence(struct node_session *session, const struct nodei_fences *f,
                        struct base_uuid table_id, enum action action, struct base_err *err)
{
    return node_run_ddl(session, analyze, &(struct request){f, table_id, action}, err);
}

static int change_all(struct node_session *session, const struct nodei_fences *f,
                      enum action action, struct base_err *err)
{
    return node_run_ddl(session, analyze_all, &(struct request){.fences = f, .action = action},
                        err);
}

/* Lifts the fences of protected tables, which become orphans, until the cluster fails. */
static int keep_protected(struct node_session *session, const struct nodei_fences *f,
                          struct base_err *err)
{
    struct model_schema *schema = node_schema(session->node);
    int rc = BASE_OK;

    for (size_t i = 0; i < schema->table_count && rc == BASE_OK; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        if (is_held_by(f, table) && model_table_get_fence(table).kind == MODEL_FENCE_COMMITTING)
            rc = change_fence(session, f, table->id, LIFT_PROTECTED, err);
        rc = rc == BASE_E_CONFLICT ? BASE_OK : rc; /* the session no longer holds it */
    }
    model_schema_release(schema);
    return rc;
}

/* The life cycle of session->fences. */

static void *renew_leases(void *arg)
{
    struct nodei_fences *f = arg;
    pthread_mutex_lock(&f->mutex);
    while (!f->must_stop) {
        (void)change_all(f->helper, f, RENEW, &(struct base_err){0});
        nodei_cond_wait_for(&f->on_stop, &f->mutex, RENEWAL_POLL_NS);
    }
    pthread_mutex_unlock(&f->mutex);
    return NULL;
}

void nodei_fences_await_renewal(const struct node_session *session)
{
    if (!session->fences)
        return;
    pthread_mutex_lock(&session->fences->mutex);
    pthread_mutex_unlock(&session->fences->mutex);
}

static void free_fences(struct nodei_fences *f)
{
    node_session_free(f->helper);
    pthread_cond_destroy(&f->on_stop);
    pthread_mutex_destroy(&f->mutex);
    free(f->holdings);
    free(f);
}

static int start_holding(struct node_session *session, struct base_err *err)
{
    struct nodei_fences *f = calloc(1, sizeof *f);
    if (!f)
        return base_err_no_memory(err, NULL);
    node_random(&f->holder, sizeof f->holder);
    f->holder |= 1;
    pthread_mutex_init(&f->mutex, NULL);
    pthread_cond_init(&f->on_stop, NULL);

    int rc = node_session_new(session->node, &f->helper, err);
    if (rc == BASE_OK)
        rc = node_thread_start(&f->thread, "ringlet-fence", STACK_SIZE, renew_leases, f, err);
    if (rc == BASE_OK)
        session->fences = f;
    else
        free_fences(f);
    return rc;
}

static int add_holding(struct node_session *session, struct holding holding, struct base_err *err)
{
    if (!session->fences)
        BASE_TRY(start_holding(session, err));

    struct nodei_fences *f = session->fences;
    if (base_array_reserve((void **)&f->holdings, &f->cap, f->count + 1, sizeof holding) != BASE_OK)
        return base_err_no_memory(err, NULL);
    f->holdings[f->count++] = holding;
    return BASE_OK;
}

void node_fences_release(struct node_session *session, bool may_have_applied)
{
    struct nodei_fences *f = session->fences;
    if (BASE_LIKELY(!f))
        return;

    pthread_mutex_lock(&f->mutex);
    f->must_stop = true;
    pthread_cond_signal(&f->on_stop);
    pthread_mutex_unlock(&f->mutex);
    pthread_join(f->thread, NULL);

    struct base_err ignored = {0};
    if (!may_have_applied || keep_protected(f->helper, f, &ignored) == BASE_OK)
        (void)change_all(f->helper, f, LOWER, &ignored);
    session->fences = NULL;
    free_fences(f);
}

/* Raising and lowering. */

/* Members lift expired fences. A standalone store has none, so a session that meets one does. */
static int lift_if_standalone(struct node_session *session, struct base_uuid table_id,
                              struct base_err *err)
{
    return node_is_standalone(session->node) ? change_fence(session, NULL, table_id, LIFT, err)
                                             : BASE_OK;
}

int node_fence_await(struct node_session *session, struct base_uuid table_id, bool outlasts_lease,
                     struct base_err *err)
{
    struct node *node = session->node;
    for (uint64_t end_ns = 0;; usleep(AWAIT_POLL_US)) {
        BASE_TRY(node_refresh_schema(session, false, err));
        BASE_TRY(lift_if_standalone(session, table_id, err));

        struct model_schema *schema = node_schema(node);
        const struct model_table *table = model_schema_table_by_id(schema, table_id);
        const struct model_write_fence fence = model_table_get_fence(table);
        const bool is_free = !fence.holder || is_held_by(session->fences, table);
        const uint64_t now_ns = base_clock_mono(node->clock).ns;
        if (!is_free && !end_ns) {
            const uint64_t busy_ns = nodei_get_busy_timeout_ns(session),
                           lease_ns =
                               LIFT_ALLOWANCE_NS +
                               1000 * (uint64_t)model_fence_get_remaining_us(fence, node_wall_us());
            end_ns = now_ns + (outlasts_lease && lease_ns > busy_ns ? lease_ns : busy_ns);
        }

        const int rc = !is_free && now_ns >= end_ns ? report_held(table, err) : BASE_OK;
        model_schema_release(schema);
        if (is_free || rc != BASE_OK)
            return rc;
        if (nodei_interrupted(session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    }
}

/* Raises and seals a fence that the session has just noted as its own (invariants 2 and 3). */
static int raise_fence(struct node_session *session, struct base_uuid table_id,
                       struct base_err *err)
{
    int rc;
    do {
        base_err_clear(err);
        BASE_TRY(node_fence_await(session, table_id, true, err));
        rc = change_fence(session, session->fences, table_id, RAISE, err);
    } while (rc == BASE_E_BUSY);
    BASE_TRY(rc);

    for (int tries = 1; !node_is_standalone(session->node); tries++) {
        rc = change_fence(session, session->fences, table_id, SEAL, err);
        if (tries == SEAL_TRIES || (rc != BASE_E_TIMEOUT && rc != BASE_E_UNKNOWN))
            break;
        base_err_clear(err);
    }
    BASE_TRY(rc);

    struct model_schema *schema = node_schema(session->node);
    const struct model_table *table = model_schema_table_by_id(schema, table_id);
    rc = node_fence_check(session, table, err);
    if (rc == BASE_OK)
        session->admitted_epoch = model_table_get_fence(table).sealed_epoch;
    model_schema_release(schema);
    return rc == BASE_OK ? node_session_advance_snapshot(session, err) : rc;
}

int node_fence_raise(struct node_session *session, struct base_uuid table_id, struct base_err *err)
{
    struct holding *h = find_holding(session->fences, table_id);
    if (h) {
        h->depth++;
        return BASE_OK;
    }

    BASE_TRY(node_wait_ready(session, err));
    if (!node_supports_fences(session->node))
        return base_err_set(err, BASE_E_INVALID, "%s",
                            session->node->foreign
                                ? "a migration cannot keep other writers away over cassandra://; "
                                  "connect with http://"
                                : "a migration cannot keep other writers away while a member or "
                                  "the owner of the store runs release 0.4.0; upgrade it");

    BASE_TRY(add_holding(session, (struct holding){.table_id = table_id, .depth = 1}, err));
    const int rc = raise_fence(session, table_id, err);
    if (rc != BASE_OK)
        (void)!node_fence_lower(session, table_id, NULL);
    return rc;
}

int node_fence_lower(struct node_session *session, struct base_uuid table_id, struct base_err *err)
{
    struct nodei_fences *f = session->fences;
    struct holding *h = find_holding(f, table_id);
    if (!h)
        return report_loss(err);
    if (--h->depth > 0)
        return BASE_OK;

    struct node_session *helper; /* it has no callbacks */
    int rc = node_session_new(session->node, &helper, err);
    if (rc == BASE_OK)
        rc = change_fence(helper, f, table_id, LOWER, err);
    node_session_free(helper);

    *h = f->holdings[--f->count];
    if (f->count == 0)
        node_fences_release(session, false);
    return rc;
}

/* Admitting writes. */

static int admit_to_table(struct node_session *session, const struct model_table *current,
                          const struct model_table *built_from, struct base_err *err)
{
    if (!current || is_held_by(session->fences, current))
        return BASE_OK;
    if (find_holding(session->fences, current->id))
        return report_loss(err);

    const struct model_write_fence fence = model_table_get_fence(current),
                                   seen = model_table_get_fence(built_from);
    if (fence.holder) {
        BASE_TRY(lift_if_standalone(session, current->id, err));
        return report_held(current, err);
    }

    /* A definition from the time of a fence may lack what its holder has changed. */
    const bool is_outdated = built_from && (seen.holder || seen.raised_epoch != fence.raised_epoch);
    return is_outdated ? model_check_fence(current, MODEL_WRITE_STARTING, 0, err) : BASE_OK;
}

int nodei_admit_write(struct node_session *session, const struct model_table *table,
                      struct base_slice mutations, struct base_err *err)
{
    struct node *node = session->node;
    uint64_t epoch = atomic_load(&node->schema_epoch);
    if (session->commit || node->foreign) /* a part of an admitted write, or the server's task */
        return BASE_OK;

    int rc = BASE_OK;
    if (BASE_UNLIKELY(atomic_load(&node->write_fence_bound) != 0)) {
        struct model_schema *schema = node_schema(node);
        struct base_reader in = base_reader(mutations);
        epoch = schema->epoch;
        for (struct model_mutation m; rc == BASE_OK && model_mutation_decode(&in, &m);)
            rc =
                admit_to_table(session, model_schema_table_by_id(schema, m.table_id),
                               table && base_uuid_equal(table->id, m.table_id) ? table : NULL, err);
        model_schema_release(schema);
    }

    if (rc == BASE_OK && session->txn.count == 0)
        session->admitted_epoch = epoch;
    return rc;
}

int nodei_check_admitted(struct node_session *session, const struct model_table *table,
                         struct base_slice mutations, struct base_err *err)
{
    const uint64_t epoch = session->admitted_epoch;
    if (BASE_LIKELY(epoch >= atomic_load(&session->node->write_fence_bound)))
        return BASE_OK;

    const enum model_write_stage stage = epoch ? MODEL_WRITE_STARTING : MODEL_WRITE_ARRIVING;
    struct model_schema *schema = node_schema(session->node);
    const int rc = table ? model_check_fence(table, stage, epoch, err)
                         : model_check_fences(schema, mutations, stage, epoch, err);
    model_schema_release(schema);
    return rc == BASE_E_OVERLOADED ? base_err_set(err, BASE_E_BUSY, "%s", base_err_text(err)) : rc;
}

/* Private tables. */

int node_fence_make_private(struct node_session *session, struct base_arena *arena,
                            struct model_table *table, struct base_err *err)
{
    if (!find_holding(session->fences, table->id))
        BASE_TRY(add_holding(session, (struct holding){table->id, 1, true}, err));

    const struct model_write_fence fence = {.holder = session->fences->holder,
                                            .kind = MODEL_FENCE_PRIVATE,
                                            .expires_us = node_cluster_timestamp(session->node) +
                                                          MODEL_WRITE_FENCE_LEASE_US};
    return base_err_explain(err, model_table_set_fence(arena, table, fence), "fence");
}

int nodei_fence_get_read_level(const struct node_session *session, struct base_uuid table_id,
                               int consistency)
{
    const struct holding *h = find_holding(session->fences, table_id);
    if (h && !h->is_private)
        return BASE_CL_ALL;
    return h && session->fences->has_sent_early ? BASE_CL_QUORUM : consistency;
}

/* Returns the level for the writes of a migration. A copy that is about to replace a fenced table
 * must be on all replicas, as the reads have left the original. */
static int choose_write_level(const struct node_session *session)
{
    const struct nodei_fences *f = session->fences;
    for (size_t i = 0; i < f->count; i++)
        if (!f->holdings[i].is_private)
            return BASE_CL_ALL;
    return f->has_sent_early && session->txn.consistency != BASE_CL_ALL ? BASE_CL_QUORUM
                                                                        : session->txn.consistency;
}

static bool is_private(const struct node_session *session, struct base_uuid table_id)
{
    return node_fence_get_holding(session, table_id) == NODE_HOLDS_PRIVATE_TABLE;
}

int nodei_fence_make_room(struct node_session *session, struct base_uuid table_id, size_t len,
                          struct base_err *err)
{
    struct nodei_fences *f = session->fences;
    if (!is_private(session, table_id))
        return BASE_OK;

    f->private_len += len;
    if (f->private_len <= PRIVATE_LEN_MAX && f->private_len <= session->txn.buf.len_max / 2)
        return BASE_OK;

    f->private_len = len;
    f->has_sent_early = true;
    return nodei_txn_send_selected(session, is_private, choose_write_level(session), err);
}

int node_fences_prepare_commit(struct node_session *session, struct base_err *err)
{
    const struct nodei_fences *f = session->fences;
    if (!f)
        return BASE_OK;

    session->txn.consistency = choose_write_level(session);
    BASE_TRY(nodei_txn_send_selected(session, is_private, session->txn.consistency, err));

    /* This also makes it unlikely that the other writes commit although a fence is lost. */
    return session->txn.count ? change_all(session, f, PROTECT, err) : BASE_OK;
}
