/* A session's snapshot, read set and locks (isolation.h).
 *
 * Invariants:
 *  1. session->serial.txn_state is set from the first read until the snapshot is given up.
 *  2. The read set covers every read since then, except those of statements and transactions that
 *     have ended. At its limit it takes whole tables, which can cause a needless conflict but hides
 *     none.
 *  3. The snapshot moves forward only if the whole read set holds in the new one, so nobody can
 *     observe that it was not the first.
 *  4. Rows expire as of the snapshot or, in a table that is locked, as of the grant of that lock.
 *     No commit can therefore have found a row expired that the holder of the lock sees alive. */
#include "node/serial/isolation.h"
#include "model/schema/schema.h"

#include "node/serial/conflict/conflict.h"
#include "node/session/read.h"
#include "node/session/session.h"

/* The limit of a read set that is only validated when the snapshot moves, which may be often. */
#define SHORT_READ_SET_BYTES 4096
/* A transaction's read set may have transaction_size_max divided by this. */
#define READ_SET_DIVISOR 2

struct id_list {
    struct table_entry {
        struct base_uuid id;
        int64_t now_s; /* only in nodei_isolation.lock_times */
    } * all;
    size_t count, cap;
};

struct nodei_isolation {
    struct nodei_txn_state state;
    struct base_buf reads;       /* state.reads is a view of it */
    struct id_list scanned;      /* the tables that `reads` has as a whole */
    struct id_list holds;        /* the table of each hold */
    struct id_list lock_times;   /* when the last lock in each table was granted */
    bool outlives_holds;         /* a transaction has read, and has not ended */
    bool keeps_locks;            /* see node_session_lock_reads() */
    bool serves_txn;             /* it shares the snapshot of a transaction that may write */
    bool has_changed_schema;     /* since the last read */
    bool is_opening;             /* a read is being opened */
    enum node_isolation chosen;  /* for that read, or the last one */
    size_t locking_index;        /* of its table in lock_times, or SIZE_MAX if it needs no lock */
    size_t scanned_before;       /* scanned.count before that read */
    int64_t expires_s;           /* when the first of the rows that were looked up expires */
    int64_t rival_bound_us;      /* see nodei_get_rival_bound() */
    struct model_schema *schema; /* at the first read of a transaction, or NULL */
    struct nodei_id_set locked;  /* some of what the owner has locked for the transaction */
};

static size_t find_id(const struct id_list *list, struct base_uuid id)
{
    size_t i = 0;
    while (i < list->count && !base_uuid_equal(list->all[i].id, id))
        i++;
    return i;
}

static bool has_id(const struct id_list *list, struct base_uuid id)
{
    return find_id(list, id) < list->count;
}

static inline int add_id(struct id_list *list, struct base_uuid id)
{
    if (list->count == list->cap)
        BASE_TRY(base_array_reserve((void **)&list->all, &list->cap, list->count + 1,
                                    sizeof *list->all));
    list->all[list->count++] = (struct table_entry){.id = id};
    return BASE_OK;
}

/* A materialized view changes with its base table. */
static struct base_uuid get_source_table(const struct model_table *table)
{
    return table->view ? table->view->table_id : table->id;
}

__attribute__((noinline)) static int new_isolation(struct node_session *session,
                                                   struct base_err *err)
{
    struct nodei_isolation *isolation = calloc(1, sizeof *isolation);
    if (!isolation)
        return base_err_no_memory(err, "read");
    base_buf_init(&isolation->reads, SIZE_MAX / 2);
    isolation->state.id = base_random_u64(node_get_random(session->node));
    session->serial.isolation = isolation;
    return BASE_OK;
}

static inline int ensure_isolation(struct node_session *session, struct base_err *err)
{
    return BASE_LIKELY(session->serial.isolation != NULL) ? BASE_OK : new_isolation(session, err);
}

/* Has the store's owner do what `flags` and the flags of the state request. */
static inline int update_owner(struct node_session *session, unsigned flags, struct base_err *err)
{
    session->serial.txn_state->flags |= flags;
    for (;;) {
        const struct node_backend *backend = session->node->backend;
        const int rc =
            backend->update_txn ? backend->update_txn(session, err) : nodei_report_handover(err);
        if (rc != BASE_E_CLOSED || session->node->backend == backend) {
            session->serial.txn_state->flags = 0;
            return rc;
        }
    }
}

/* Returns how the next read takes part in the session's transaction. A session without a tracker
 * records only the reads of its holds and of its conditional inserts. */
static inline enum node_isolation choose_isolation(struct node_session *session,
                                                   bool is_existence_test)
{
    const bool is_held = session->serial.isolation && session->serial.isolation->holds.count;
    const enum node_isolation chosen =
        session->tracker    ? session->tracker->choose_isolation(session->tracker_ctx)
        : is_existence_test ? NODE_ISOLATION_TRANSACTION
                            : NODE_ISOLATION_STATEMENT;
    return chosen == NODE_ISOLATION_STATEMENT && !is_held && !session->serial.txn_state
               ? NODE_ISOLATION_NONE
               : chosen;
}

/* Beginning and ending. */

static inline void start(struct node_session *session)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    BASE_ASSERT(!session->serial.txn_state); /* invariant 1 */
    isolation->state =
        (struct nodei_txn_state){.id = isolation->state.id,
                                 .serial = isolation->state.serial + 1,
                                 .now_s = node_now_s(session->node),
                                 .snapshot_number = isolation->state.snapshot_number + 1};
    isolation->expires_s = INT64_MAX;
    isolation->serves_txn = false;
    session->serial.txn_state = &isolation->state;
    nodei_confirm_protocol(session, &nodei_protocol_serial);
}

static void release_schema(struct nodei_isolation *isolation)
{
    if (isolation->schema)
        model_schema_release(isolation->schema);
    isolation->schema = NULL;
}

/* Empties the session's state, after the owner has discarded its own. */
static inline void forget(struct node_session *session)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    base_buf_free_if_large(&isolation->reads, NODEI_KEEP_BYTES);
    base_buf_reset(&isolation->reads);
    release_schema(isolation);
    nodei_id_set_clear(&isolation->locked);
    isolation->scanned.count = isolation->lock_times.count = 0;
    isolation->rival_bound_us = 0;
    isolation->outlives_holds = isolation->keeps_locks = false;
    session->serial.txn_state = NULL;
}

/* An unreachable owner has lost the transaction already, or will when this process ends. */
static void give_up_snapshot(struct node_session *session)
{
    (void)!update_owner(session, NODEI_TXN_UNLOCKS | NODEI_TXN_ENDS, NULL);
    forget(session);
}

/* Rewrites the read set without the tables that no statement holds, unless `keeps_all` is set, and
 * without those that `schema` lacks, unless that is NULL. If it is long, it gets whole tables in
 * place of partitions. */
__attribute__((noinline)) static void
shrink_reads(struct nodei_isolation *isolation, bool keeps_all, const struct model_schema *schema)
{
    struct base_buf *reads = &isolation->reads;
    struct base_reader in = base_reader(base_buf_view(reads));
    const bool is_long = reads->len > SHORT_READ_SET_BYTES;
    keeps_all |= has_id(&isolation->holds, (struct base_uuid){{0}});
    reads->len = isolation->scanned.count = 0;

    struct nodei_read_entry entry;
    for (const uint8_t *from = in.next; nodei_read_set_next(&in, &entry); from = in.next) {
        if (!(keeps_all || has_id(&isolation->holds, entry.table_id)) ||
            has_id(&isolation->scanned, entry.table_id) ||
            (schema && !model_schema_table_by_id(schema, entry.table_id)))
            continue;

        /* An entry is never replaced by a longer one, so the buffer has room. */
        if (entry.pkey.len && !is_long) {
            memmove(reads->data + reads->len, from, (size_t)(in.next - from));
            reads->len += (size_t)(in.next - from);
        } else {
            (void)!nodei_read_set_append(reads, entry.table_id, NULL, false);
            (void)!add_id(&isolation->scanned, entry.table_id);
        }
    }
    isolation->state.reads = base_buf_view(reads);
    isolation->state.validated_len = reads->len;
}

/* Keeps only what the open statements need. */
__attribute__((always_inline)) static inline void keep_for_holds(struct node_session *session)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (isolation->holds.count)
        shrink_reads(isolation, false, NULL);
    if (!isolation->holds.count || !isolation->reads.len) {
        give_up_snapshot(session);
        return;
    }

    if (isolation->state.scope != NODEI_LOCK_NOTHING)
        (void)!update_owner(session, NODEI_TXN_UNLOCKS, NULL);
    isolation->state.scope = NODEI_LOCK_NOTHING;
    release_schema(isolation);
    nodei_id_set_clear(&isolation->locked);
    isolation->lock_times.count = 0;
    isolation->outlives_holds = isolation->keeps_locks = false;
    isolation->expires_s = INT64_MAX;
    isolation->rival_bound_us = 0;
    if (!isolation->serves_txn)
        isolation->state.expires_s = 0;
}

void nodei_end_isolation(struct node_session *session)
{
    if (session->serial.txn_state)
        keep_for_holds(session);
}

int node_session_hold_snapshot(struct node_session *session, const struct model_table *table,
                               struct node_snapshot_hold *out, struct base_err *err)
{
    BASE_TRY(ensure_isolation(session, err));

    out->table_id = table ? get_source_table(table) : (struct base_uuid){{0}};
    return add_id(&session->serial.isolation->holds, out->table_id) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, "read");
}

void node_session_release_snapshot(struct node_session *session, struct node_snapshot_hold hold)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    const size_t at = find_id(&isolation->holds, hold.table_id);
    if (at == isolation->holds.count || node_is_forked(session->node))
        return; /* the hold was the parent's */

    /* A query that began before the transaction and ends inside it has read for it. */
    if (session->serial.txn_state && session->tracker && !isolation->outlives_holds &&
        (session->txn.open || choose_isolation(session, false) != NODE_ISOLATION_STATEMENT))
        isolation->outlives_holds = true;

    isolation->holds.all[at] = isolation->holds.all[--isolation->holds.count];
    if (session->serial.txn_state && !isolation->outlives_holds)
        keep_for_holds(session);
}

bool node_session_has_snapshot(const struct node_session *session)
{
    return session->serial.txn_state != NULL;
}

void nodei_isolation_reset_in_child(struct node_session *session)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!isolation)
        return;

    isolation->state.id = base_random_u64(node_get_random(session->node));
    nodei_id_set_clear(&isolation->locked);
    isolation->holds.count = 0;
    if (!isolation->outlives_holds)
        forget(session);
}

void nodei_isolation_fini(struct node_session *session)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!isolation)
        return;

    if (session->serial.txn_state)
        give_up_snapshot(session);
    nodei_store_txn_detach(session);

    base_buf_fini(&isolation->reads);
    free(isolation->scanned.all);
    free(isolation->holds.all);
    free(isolation->lock_times.all);
    free(isolation);
    session->serial.isolation = NULL;
}

/* Reading. */

/* Adds a read to the read set, as a whole table if `cmd` is NULL. */
static inline int record_read(struct node_session *session, struct base_uuid table_id,
                              const struct model_read *cmd)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    isolation->state.validated_len = isolation->reads.len;
    isolation->scanned_before = isolation->scanned.count;
    if (has_id(&isolation->scanned, table_id))
        return BASE_OK;

    /* A filter or a buffered deletion can make a read pass more stored rows than its limit. */
    const bool is_limited = cmd && !cmd->filter_count && !cmd->rank && !session->txn.count;
    const int rc = nodei_read_set_append(&isolation->reads, table_id, cmd, is_limited);
    isolation->state.reads = base_buf_view(&isolation->reads);
    return rc == BASE_OK && !cmd ? add_id(&isolation->scanned, table_id) : rc;
}

/* Asks for the lock of a read unless the transaction has it. `pkey` is empty for a whole table. */
__attribute__((noinline)) static int request_lock(struct node_session *session,
                                                  enum node_isolation chosen,
                                                  struct base_uuid table_id, struct base_slice pkey)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    struct nodei_txn_state *state = &isolation->state;
    if (nodei_id_set_covers(&isolation->locked, nodei_identify(table_id, pkey)))
        return BASE_OK;

    struct id_list *times = &isolation->lock_times;
    const size_t index = find_id(times, table_id);
    if (index == times->count)
        BASE_TRY(add_id(times, table_id));
    times->all[isolation->locking_index = index].now_s = node_now_s(session->node);

    if (chosen == NODE_ISOLATION_LOCK_TABLES || isolation->scanned.count)
        state->scope = NODEI_LOCK_TABLES;
    else if (state->scope == NODEI_LOCK_NOTHING)
        state->scope = NODEI_LOCK_PARTITIONS;

    pkey.len = state->scope == NODEI_LOCK_TABLES ? 0 : pkey.len;
    nodei_id_set_add(&isolation->locked, nodei_identify(table_id, pkey));
    state->flags = NODEI_TXN_ADVANCES;
    return BASE_OK;
}

/* Returns the time as of which the rows of a table expire (invariant 4). */
static inline int64_t get_read_time(const struct nodei_isolation *isolation,
                                    const struct model_table *table)
{
    const struct id_list *times = &isolation->lock_times;
    const size_t index = find_id(times, get_source_table(table));
    return index < times->count ? times->all[index].now_s : isolation->state.now_s;
}

/* Sets the flags of the state for a read that has been recorded. */
static void request_snapshot(struct node_session *session, enum node_isolation chosen)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    struct nodei_txn_state *state = &isolation->state;

    /* A transaction that begins beside an open query should not inherit its age. */
    const bool is_first = chosen != NODE_ISOLATION_STATEMENT && !isolation->outlives_holds;
    isolation->outlives_holds |= is_first;

    if (!state->commit_number || chosen == NODE_ISOLATION_UNSURE)
        state->flags = NODEI_TXN_ADVANCES;
    else if (isolation->has_changed_schema || is_first)
        state->flags = NODEI_TXN_ADVANCES | NODEI_TXN_MAY_STAY;
    isolation->has_changed_schema = false;

    if (chosen == NODE_ISOLATION_UNSURE || (is_first && state->commit_number))
        state->now_s = node_now_s(session->node);
}

/* Moves the snapshot of a transaction that has written, and notes whether the new one may have data
 * that is newer than those writes. */
static int advance_past_writes(struct node_session *session, struct base_err *err)
{
    const struct nodei_shared_state *shared = session->node->shared_state;
    BASE_TRY(update_owner(session, 0, err));

    if (atomic_load(&shared->write_count) != session->txn.write_count_before)
        session->serial.isolation->rival_bound_us = atomic_load(&shared->last_us);
    return BASE_OK;
}

/* Returns CONFLICT if another session has dropped a column of `table` since the transaction's first
 * read, because the snapshot would show it as NULL. A single statement detects that itself. */
__attribute__((noinline)) static int
check_columns(struct node_session *session, const struct model_table *table, struct base_err *err)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!isolation->schema)
        isolation->schema = node_schema(session->node);
    if (BASE_LIKELY(isolation->schema->epoch == node_schema_epoch(session->node)))
        return BASE_OK;

    const struct model_table *old = model_schema_table_by_id(isolation->schema, table->id);
    for (size_t i = 0; old && i < table->dropped_count; i++) {
        const struct model_dropped_column *known =
            model_table_find_dropped(old, table->dropped[i].id);
        if (!known || known->dropped_us < table->dropped[i].dropped_us)
            return base_err_set(err, BASE_E_CONFLICT,
                                "a column was dropped during this transaction: ROLLBACK, and run "
                                "the transaction again");
    }
    return BASE_OK;
}

/* Returns true if the read set must take whole tables from now on. */
static inline bool is_read_set_full(const struct node_session *session, enum node_isolation chosen)
{
    const size_t size_max = chosen == NODE_ISOLATION_TRANSACTION
                                ? session->txn.buf.len_max / READ_SET_DIVISOR
                                : SHORT_READ_SET_BYTES;
    return session->serial.isolation->reads.len > size_max;
}

static int begin_open(struct node_session *session, enum node_isolation chosen,
                      const struct model_table *table, const struct model_read *cmd,
                      struct base_err *err)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!cmd->pkey.len || table->view || is_read_set_full(session, chosen))
        cmd = NULL;
    if (record_read(session, get_source_table(table), cmd) != BASE_OK)
        return base_err_no_memory(err, "read");

    request_snapshot(session, chosen);
    if (chosen != NODE_ISOLATION_STATEMENT && chosen != NODE_ISOLATION_LOCK_PARTITION)
        BASE_TRY(check_columns(session, table, err));
    if (chosen >= NODE_ISOLATION_LOCK_PARTITION &&
        request_lock(session, chosen, get_source_table(table),
                     cmd ? cmd->pkey : (struct base_slice){0}) != BASE_OK)
        return base_err_no_memory(err, "read");

    /* The flags normally travel with the read. After a write, the read must know beforehand whether
     * the new snapshot may hide that write. */
    if (isolation->state.flags && session->txn.count)
        return advance_past_writes(session, err);
    return BASE_OK;
}

int nodei_begin_isolated_open(struct node_session *session, const struct model_table *table,
                              struct model_read *cmd, unsigned flags, bool *tracks_expiry,
                              struct base_err *err)
{
    *tracks_expiry = false;

    /* A read within a commit, which evaluates a condition, sees the present under its locks. */
    if (session->commit || flags & NODEI_READ_VIRTUAL)
        return BASE_OK;

    const enum node_isolation chosen = choose_isolation(session, flags & NODEI_READ_RECORDED);
    if (chosen == NODE_ISOLATION_NONE)
        return BASE_OK;

    /* The read would send these writes, and their commit must not validate it yet. */
    if (session->txn.count && node_session_is_batch_unlogged(session))
        BASE_TRY(nodei_txn_send_chunk(session, err));
    BASE_TRY(ensure_isolation(session, err));
    if (!session->serial.txn_state)
        start(session);

    struct nodei_isolation *isolation = session->serial.isolation;
    isolation->is_opening = true;
    isolation->locking_index = SIZE_MAX;
    isolation->chosen = chosen;
    const int rc = begin_open(session, chosen, table, cmd, err);
    if (rc != BASE_OK)
        return nodei_end_isolated_open(session, rc);

    const int64_t now_s = get_read_time(isolation, table);
    if (cmd->now_s == 0 || cmd->now_s > now_s)
        cmd->now_s = now_s;
    *tracks_expiry = (chosen != NODE_ISOLATION_STATEMENT && chosen != NODE_ISOLATION_UNSURE) ||
                     isolation->serves_txn;
    return BASE_OK;
}

/* Processes a conflict in a session that may not learn when its transaction ends. The transaction
 * must go on failing, but the next one must start afresh. Announcing a write makes the caller open
 * session->txn, whose end is reported. If that is impossible, the reads are discarded now. */
static void handle_unsure_conflict(struct node_session *session)
{
    (void)nodei_announce_access(session, NULL, NULL);
    if (!session->txn.open && session->serial.txn_state)
        give_up_snapshot(session);
}

int nodei_end_isolated_open(struct node_session *session, int rc)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!isolation || !isolation->is_opening || session->commit)
        return rc;
    isolation->is_opening = false;
    isolation->state.flags = 0;
    if (rc == BASE_OK && isolation->locking_index < isolation->lock_times.count)
        isolation->lock_times.all[isolation->locking_index].now_s = node_now_s(session->node);
    if (BASE_LIKELY(rc == BASE_OK))
        return rc;

    /* The read has not happened, and it may not have got its lock. */
    isolation->state.reads.len = isolation->reads.len = isolation->state.validated_len;
    isolation->scanned.count = isolation->scanned_before;
    nodei_id_set_clear(&isolation->locked);
    if (rc == BASE_E_CONFLICT && isolation->chosen == NODE_ISOLATION_UNSURE)
        handle_unsure_conflict(session);
    return rc;
}

bool nodei_mark_isolation(const struct node_session *session, struct nodei_isolation_mark *mark)
{
    const struct nodei_isolation *isolation = session->serial.isolation;
    if (!session->serial.txn_state || session->commit)
        return false;

    *mark = (struct nodei_isolation_mark){isolation->chosen, isolation->state.snapshot_number};
    return mark->isolation == NODE_ISOLATION_STATEMENT ||
           mark->isolation == NODE_ISOLATION_TRANSACTION;
}

bool nodei_repeat_isolated_read(struct node_session *session, const struct model_table *table,
                                const struct model_read *cmd,
                                const struct nodei_isolation_mark *mark)
{
    /* The tracker comes first, because it may end a transaction. */
    const struct nodei_isolation *isolation = session->serial.isolation;
    if (session->commit || choose_isolation(session, false) != mark->isolation)
        return false;

    const bool begins_txn = mark->isolation == NODE_ISOLATION_TRANSACTION &&
                            !(isolation->outlives_holds && isolation->schema);
    if (begins_txn || !session->serial.txn_state || session->txn.count ||
        isolation->state.snapshot_number != mark->snapshot_number ||
        isolation->has_changed_schema || get_read_time(isolation, table) != cmd->now_s)
        return false;

    const bool is_full = is_read_set_full(session, mark->isolation);
    return record_read(session, table->id, is_full ? NULL : cmd) == BASE_OK;
}

bool nodei_is_read_time_outdated(const struct node_session *session,
                                 const struct model_table *table, int64_t now_s)
{
    const struct nodei_isolation *isolation = session->serial.isolation;
    return isolation && !session->commit &&
           isolation->locking_index < isolation->lock_times.count &&
           get_read_time(isolation, table) > now_s;
}

int node_session_share_snapshot(struct node_session *session, const struct model_table *table,
                                struct node_session *reader, struct base_err *err)
{
    if (node_txn_get_protection(session, NULL) != NODE_PROTECT_SNAPSHOT)
        return nodei_check_snapshot_kept(session, err);

    struct model_read scan = MODEL_READ_INIT;
    bool tracks_expiry;
    BASE_TRY(nodei_begin_isolated_open(session, table, &scan, 0, &tracks_expiry, err));
    const struct nodei_txn_state *source = session->serial.txn_state;
    if (!source)
        return BASE_OK;
    BASE_TRY(
        nodei_end_isolated_open(session, source->flags ? update_owner(session, 0, err) : BASE_OK));
    if (!reader)
        return BASE_OK;

    struct node_snapshot_hold hold;
    BASE_TRY(node_session_hold_snapshot(reader, NULL, &hold, err));
    start(reader);
    reader->serial.isolation->serves_txn = tracks_expiry;
    struct nodei_txn_state *state = reader->serial.txn_state;
    state->serial = source->serial;
    state->commit_number = source->commit_number;
    state->now_s = get_read_time(session->serial.isolation, table);
    if (record_read(reader, get_source_table(table), NULL) != BASE_OK)
        return base_err_no_memory(err, "read");

    state->source_id = source->id;
    const int rc = update_owner(reader, 0, err);
    state->source_id = 0;
    return rc;
}

void nodei_note_expiry(struct node_session *session, bool is_lookup, int64_t expires_s)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    struct nodei_txn_state *state = session->serial.txn_state;
    if (expires_s == INT64_MAX || !state)
        return;

    if (!state->expires_s || expires_s < state->expires_s)
        state->expires_s = expires_s;
    if (is_lookup && state->scope == NODEI_LOCK_NOTHING && expires_s < isolation->expires_s)
        isolation->expires_s = expires_s;
}

int64_t nodei_get_expiry(const struct node_session *session)
{
    const struct nodei_txn_state *state = session ? session->serial.txn_state : NULL;
    return state && state->expires_s ? state->expires_s : INT64_MAX;
}

int64_t nodei_get_rival_bound(const struct node_session *session)
{
    return session->serial.txn_state ? session->serial.isolation->rival_bound_us : 0;
}

bool nodei_has_isolated_read(const struct node_session *session, struct base_uuid table_id)
{
    struct base_reader in = base_reader(session->serial.txn_state ? session->serial.txn_state->reads
                                                                  : (struct base_slice){0});
    for (struct nodei_read_entry entry; nodei_read_set_next(&in, &entry);)
        if (base_uuid_equal(entry.table_id, table_id))
            return true;
    return false;
}

/* What happens outside snapshots and commits. */

int node_session_advance_snapshot(struct node_session *session, struct base_err *err)
{
    struct nodei_txn_state *state = session->serial.txn_state;
    if (!state)
        return BASE_OK;

    state->validated_len = state->reads.len;
    state->flags = NODEI_TXN_ADVANCES;
    return advance_past_writes(session, err);
}

int node_session_lock_reads(struct node_session *session, struct base_err *err)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!session->serial.txn_state || !isolation->outlives_holds)
        return BASE_OK;

    isolation->state.scope = NODEI_LOCK_TABLES;
    isolation->keeps_locks = true;
    return node_session_advance_snapshot(session, err);
}

void nodei_note_schema_change(struct node_session *session)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!session->serial.txn_state)
        return;

    isolation->has_changed_schema = true;
    release_schema(isolation);

    /* The reads of a table that the session has dropped were validated just before. */
    if (isolation->keeps_locks) {
        isolation->schema = node_schema(session->node);
        shrink_reads(isolation, true, isolation->schema);
    }
}

/* Committing. */

/* Returns CONFLICT if a table that the transaction has read has lost a column since. */
static int check_read_columns(struct node_session *session, struct base_err *err)
{
    const struct nodei_isolation *isolation = session->serial.isolation;
    if (BASE_LIKELY(!isolation->schema ||
                    isolation->schema->epoch == node_schema_epoch(session->node)))
        return BASE_OK;

    struct model_schema *schema = node_schema(session->node);
    struct base_reader in = base_reader(base_buf_view(&isolation->reads));
    int rc = BASE_OK;
    for (struct nodei_read_entry entry; rc == BASE_OK && nodei_read_set_next(&in, &entry);) {
        const struct model_table *table = model_schema_table_by_id(schema, entry.table_id);
        rc = table ? check_columns(session, table, err) : BASE_OK;
    }

    model_schema_release(schema);
    return rc;
}

int nodei_begin_isolated_commit(struct node_session *session, bool is_last, struct base_err *err)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!session->serial.txn_state || session->commit) /* a conditional write nests another */
        return BASE_OK;

    BASE_ASSERT(isolation->state.reads.len == isolation->reads.len); /* invariant 2 */
    BASE_TRY(check_read_columns(session, err));
    if (isolation->expires_s != INT64_MAX && isolation->expires_s <= node_now_s(session->node))
        return base_err_set(err, BASE_E_CONFLICT,
                            "a row that this transaction has read has expired; nothing was "
                            "written: run the transaction again, or use BEGIN IMMEDIATE");

    /* The commit also unlocks and ends the transaction, which saves a request to the owner. */
    if (is_last && !isolation->keeps_locks)
        isolation->state.flags = NODEI_TXN_UNLOCKS | (isolation->holds.count ? 0 : NODEI_TXN_ENDS);
    return BASE_OK;
}

int nodei_end_isolated_commit(struct node_session *session, int rc)
{
    struct nodei_isolation *isolation = session->serial.isolation;
    if (!session->serial.txn_state || session->commit)
        return rc;
    isolation->state.flags = 0;
    BASE_TRY(rc);

    if (isolation->state.scope == NODEI_LOCK_NOTHING)
        nodei_id_set_clear(&isolation->locked);
    if (!isolation->state.commit_number && isolation->state.scope == NODEI_LOCK_NOTHING) {
        forget(session);
        return rc;
    }

    /* Each further commit validates the read set again, so it must be short. */
    if (isolation->reads.len > 2 * SHORT_READ_SET_BYTES)
        shrink_reads(isolation, true, NULL);
    isolation->state.now_s = node_now_s(session->node);
    isolation->lock_times.count = 0;
    isolation->expires_s = INT64_MAX;
    isolation->state.expires_s = 0;
    isolation->rival_bound_us = 0;
    return rc;
}

int nodei_lock_held_reads(struct node_session *session, struct base_err *err)
{
    struct nodei_txn_state *state = session->serial.txn_state;
    if (!state || !session->serial.isolation->holds.count)
        return BASE_OK;

    if (state->scope == NODEI_LOCK_NOTHING)
        state->scope = NODEI_LOCK_PARTITIONS;
    return node_session_advance_snapshot(session, err);
}

void nodei_follow_own_commit(struct node_session *session)
{
    struct nodei_txn_state *state = session->serial.txn_state;
    session->serial.commit_count++;
    if (!state || !session->serial.isolation->holds.count)
        return;

    /* The reads are still locked, so only that commit has changed them. The tracker must not
     * run SQL here. */
    const struct node_tracker *tracker = session->tracker;
    session->tracker = NULL;
    state->validated_len = 0;
    (void)nodei_end_isolated_commit(session, update_owner(session, NODEI_TXN_ADVANCES, NULL));
    session->tracker = tracker;
}
