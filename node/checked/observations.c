/* The commit's use of the record of reads (read_record.h). For each written partition, the commit
 * lists its observations: the ranges that were read there, and the digests of the written rows. It
 * removes them from the record once it has succeeded. read_record_private.h has the invariants. */
#include "model/type/key.h"
#include "node/checked/read_record_private.h"
#include "node/client.h"
#include "node/core/core.h"

/* The clustering key of the row in a table without clustering columns. CQL deletes that row by
 * deleting its partition. */
static const struct base_slice only_row_key = {(const uint8_t[]){MODEL_KEY_AT}, 1};

/* The columns of the entry that marks a row which the transaction has committed itself. */
static const struct nodei_columns committed_columns;

static bool has_scanned(const struct nodei_record *record, struct base_uuid table_id)
{
    const struct nodei_scan_group *group = record->scans;
    while (group && !base_uuid_equal(group->table_id, table_id))
        group = group->next;
    return group != NULL;
}

bool nodei_has_other_reads(const struct node_session *session, struct base_uuid table_id)
{
    const struct nodei_record *record = session->checked.record;
    const struct nodei_recorder *r;
    if (!record || node_session_is_batch_unlogged(session))
        return false;

    LIST_FOREACH (r, &record->recorders, link)
        if (r->range_cmd)
            return true;
    return record->range_count || has_scanned(record, table_id);
}

bool nodei_has_recorded(const struct node_session *session, struct base_uuid table_id,
                        struct base_slice pkey)
{
    return session->checked.record &&
           base_hash_find(&session->checked.record->ranges, nodei_hash_partition(table_id, pkey));
}

bool nodei_has_weak_read(const struct node_session *session)
{
    return session->checked.record->has_weak_read;
}

size_t nodei_get_longest_row_read(const struct node_session *session)
{
    return session->checked.record ? session->checked.record->row_len_max : 0;
}

static int prepend(struct nodei_observation observation, struct base_arena *arena,
                   struct nodei_observation **list, struct base_err *err)
{
    struct nodei_observation *copy = base_arena_alloc(arena, sizeof *copy);
    if (!copy)
        return base_err_no_memory(err, NULL);
    *copy = observation;
    copy->next = *list;
    *list = copy;
    return BASE_OK;
}

/* Calls `visit` for each digest with `key` in the record and its trails. */
static int visit_digests(struct nodei_record *record, uint64_t key,
                         int (*visit)(void *ctx, struct nodei_row_digest *entry), void *ctx,
                         struct base_err *err)
{
    struct node_trail *trail;
    LIST_FOREACH (trail, &record->trails, link)
        BASE_TRY(nodei_digests_visit(&trail->rows, key, visit, ctx, err));
    return nodei_digests_visit(&record->rows, key, visit, ctx, err);
}

/* Collects the digests of the rows of one mutation into observations. */
struct listing {
    struct nodei_record *record;
    uint64_t partition;
    struct base_arena *arena;
    struct nodei_observation **list;
    struct base_slice ckey; /* of the current row; empty for the static row */
    /* The unused ranges of the first observation of `list`, which has room for `capacity`. */
    struct model_range *next, *end;
    size_t capacity;
    uint64_t position; /* of the previous digest */
    struct base_err *err;
};

/* Adds a digest of the current row to the first observation of the list, if that has the same
 * columns, agrees in `has_neighbours` and has room. Otherwise it prepends a new observation. The
 * static row always gets its own. */
static int list_digest(void *ctx, struct nodei_row_digest *entry)
{
    struct listing *l = ctx;
    if (entry->columns == &committed_columns)
        return BASE_OK;

    /* The unsigned sum tests whether the positions differ by at most NEIGHBOUR_DISTANCE. */
    const bool has_neighbour =
        entry->position - l->position + NEIGHBOUR_DISTANCE <= 2 * NEIGHBOUR_DISTANCE &&
        entry->position != l->position && l->position;
    const bool is_same = l->next && (*l->list)->columns == entry->columns &&
                         (*l->list)->has_neighbours == has_neighbour;
    l->position = entry->position;

    if (!is_same || l->next == l->end || !l->ckey.len) {
        l->capacity = is_same ? 2 * l->capacity : 1;
        if (!(l->next = base_arena_alloc(l->arena, l->capacity * sizeof *l->next)))
            return base_err_no_memory(l->err, NULL);
        l->end = l->next + l->capacity;
        BASE_TRY(prepend(
            (struct nodei_observation){.slices = {l->next, 0},
                                       .has_static_row = !l->ckey.len,
                                       .is_assumed = entry->columns == &nodei_unread_columns,
                                       .has_neighbours = has_neighbour,
                                       .columns = entry->columns,
                                       .digest = 1},
            l->arena, l->list, l->err));
    }

    /* An observation has the lowest bit set only once, however many digests it sums. */
    (*l->list)->digest += entry->digest - 1;
    if (l->ckey.len) {
        *l->next++ = (struct model_range){l->ckey, l->ckey};
        (*l->list)->slices.count++;
    }
    return BASE_OK;
}

static int list_row(struct listing *l, struct base_slice ckey)
{
    l->ckey = ckey;
    return visit_digests(l->record, nodei_hash_row(l->partition, ckey), list_digest, l, l->err);
}

/* Fails for the overflow marker of a partition whose ranges did not fit into the record. */
static int refuse_overflow(void *ctx, struct nodei_row_digest *entry)
{
    (void)entry;
    return base_err_set(ctx, BASE_E_LIMIT,
                        "the transaction has made too many lookups to check them all; nothing was "
                        "written: read the other rows before BEGIN, or SELECT "
                        "ringlet_batch('unlogged'), which checks only the rows that it writes");
}

int nodei_list_observations(struct node_session *session, const struct model_mutation *m,
                            bool is_first, struct base_arena *arena,
                            struct nodei_observation **list, struct base_err *err)
{
    struct nodei_record *record = session->checked.record;
    const uint64_t partition = nodei_hash_partition(m->table_id, m->pkey);
    struct listing listing = {record, partition, arena, list, .err = err};
    struct base_reader rows = m->rows;
    struct base_slice ckey, row;

    const int failure = base_err_code(&record->failure);
    if (failure && nodei_has_recorded(session, m->table_id, (struct base_slice){0}))
        return base_err_set(err, failure, "cannot check what the transaction has read: %s",
                            base_err_text(&record->failure));

    for (uint64_t i = 0; i < m->row_count && model_mutation_next_row(&rows, &ckey, &row); i++)
        BASE_TRY(list_row(&listing, ckey));
    if (!model_deletion_is_none(m->deletion))
        BASE_TRY(list_row(&listing, only_row_key));
    if (!is_first)
        return BASE_OK;

    BASE_TRY(list_row(&listing, (struct base_slice){0}));
    BASE_HASH_FOREACH_MATCH (struct range, range, &record->ranges, partition, by_partition)
        BASE_TRY(prepend(range->observation, arena, list, err));

    /* Unlogged mode promises only to check the rows that it writes. */
    if (record->size_bytes < RANGES_BYTES_MAX || node_session_is_batch_unlogged(session))
        return BASE_OK;
    return nodei_digests_visit(&record->rows, partition | 1, refuse_overflow, err, err);
}

/* The search for the first read that has seen a row with the columns of a group of scans. */
struct sighting {
    const struct nodei_columns *columns;
    uint64_t number;
};

static int find_sighting(void *ctx, struct nodei_row_digest *entry)
{
    struct sighting *s = ctx;
    const uint64_t number = entry->position >> READ_NUMBER_SHIFT;
    if ((entry->columns == s->columns || entry->columns == &committed_columns) &&
        number < s->number)
        s->number = number;
    return BASE_OK;
}

/* The digest of the first sighting proves that the row is unchanged since then, so only the scans
 * before it can have missed the row. */
static int list_miss(struct listing *l, const struct nodei_scan_group *group,
                     struct base_slice ckey)
{
    struct sighting first = {group->columns, UINT64_MAX};
    BASE_TRY(nodei_digests_visit(&l->record->rows, nodei_hash_row(l->partition, ckey),
                                 find_sighting, &first, l->err));
    if (first.number <= group->first->number)
        return BASE_OK;

    struct model_range *range = base_arena_alloc(l->arena, sizeof *range);
    if (!range)
        return base_err_no_memory(l->err, NULL);
    *range = (struct model_range){ckey, ckey};
    return prepend((struct nodei_observation){.slices = {range, 1},
                                              .columns = group->columns,
                                              .digest = 1,
                                              .scans = group->first,
                                              .scans_end = first.number},
                   l->arena, l->list, l->err);
}

int nodei_list_misses(struct node_session *session, const struct model_table *table,
                      const struct model_mutation *m, struct base_arena *arena,
                      struct nodei_observation **list, struct base_err *err)
{
    struct listing listing = {session->checked.record, nodei_hash_partition(m->table_id, m->pkey),
                              arena, list, .err = err};

    for (const struct nodei_scan_group *group = listing.record->scans; group; group = group->next) {
        struct base_reader rows = m->rows;
        struct base_slice ckey, row;
        if (!base_uuid_equal(group->table_id, m->table_id))
            continue;

        for (uint64_t i = 0; i < m->row_count && model_mutation_next_row(&rows, &ckey, &row); i++)
            BASE_TRY(list_miss(&listing, group, ckey));
        if (!model_deletion_is_none(m->deletion) && !table->clustering_count)
            BASE_TRY(list_miss(&listing, group, only_row_key));
    }
    return BASE_OK;
}

int nodei_list_read_partitions(const struct node_session *session, struct base_arena *arena,
                               struct model_mutation **out, size_t *count)
{
    const struct nodei_record *record = session->checked.record;
    *count = 0;
    if (!(*out = base_arena_alloc(arena, (record->range_count + 1) * sizeof **out)))
        return BASE_E_NOMEM;

    BASE_HASH_FOREACH (struct range, range, &record->ranges, by_partition)
        if (range->pkey.len)
            (*out)[(*count)++] = (struct model_mutation){
                .table_id = range->table_id, .pkey = range->pkey, .deletion = MODEL_DELETION_NONE};
    return BASE_OK;
}

int nodei_project_observed(const struct nodei_observation *list, const struct model_table *table,
                           struct base_arena *arena, struct model_read *cmd)
{
    uint32_t *ids = base_arena_alloc(arena, table->next_column_id * sizeof *ids);
    size_t count = 0;
    bool omits_values = false;
    if (!ids)
        return BASE_E_NOMEM;

    for (uint32_t id = 0; id < table->next_column_id; id++) {
        const struct model_column *column = model_table_column_by_id(table, id);
        if (!column ||
            column < table->columns + table->partition_key_count + table->clustering_count)
            continue;

        const struct nodei_observation *o = list;
        while (o && o->columns && !(id < o->columns->count && o->columns->is_wanted[id]))
            o = o->next;
        if (o)
            ids[count++] = id;
        omits_values |= !o;
    }

    cmd->omits_values = omits_values;
    cmd->columns = omits_values ? ids : NULL;
    cmd->column_count = omits_values ? count : 0;
    return BASE_OK;
}

static int remove_digest(void *ctx, struct nodei_row_digest *entry)
{
    (void)ctx;
    entry->digest = 0;
    return BASE_OK;
}

/* Removes the digests of a row, and may mark it (invariant 2). An error can only cause a
 * conflict. */
static void forget_row(struct nodei_record *record, uint64_t key, bool marks)
{
    (void)!visit_digests(record, key, remove_digest, NULL, NULL);
    if (marks)
        (void)!nodei_digests_add(&record->rows,
                                 (struct nodei_row_digest){key, 1, &committed_columns, 0}, NULL);
}

void nodei_forget_written(struct node_session *session, struct base_slice mutations)
{
    struct nodei_record *record = session->checked.record;
    struct base_reader in = base_reader(mutations);
    struct base_slice ckey, row;
    struct model_mutation m;
    struct nodei_recorder *r;

    if (!record)
        return;
    LIST_FOREACH (r, &record->recorders, link)
        nodei_confirm_row(r);

    while (base_reader_left(&in) && model_mutation_decode(&in, &m)) {
        const uint64_t partition = nodei_hash_partition(m.table_id, m.pkey);
        const bool marks = has_scanned(record, m.table_id);
        for (uint64_t i = 0; i < m.row_count && model_mutation_next_row(&m.rows, &ckey, &row); i++)
            forget_row(record, nodei_hash_row(partition, ckey), marks);
        if (!model_deletion_is_none(m.deletion))
            forget_row(record, nodei_hash_row(partition, only_row_key), false);
        if (m.static_row.len || !model_deletion_is_none(m.deletion))
            forget_row(record, nodei_hash_row(partition, (struct base_slice){0}), false);

        /* The ranges of the partition are outdated too, and so are those of its open reads. */
        for (struct base_hash_entry *at; (at = base_hash_find(&record->ranges, partition));) {
            record->range_count--;
            base_hash_remove(&record->ranges, at);
            base_hash_remove(&record->contents,
                             &BASE_CONTAINER(at, struct range, by_partition)->by_content);
        }
        LIST_FOREACH (r, &record->recorders, link)
            if (r->stored && r->partition == partition)
                r->range_cmd = NULL;
    }
}
