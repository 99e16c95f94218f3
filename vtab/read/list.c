/* The strategies that read a list of parts: the partitions of an IN, rows by ringlet_key, or the
 * values of an IN on a column whose index serves only equalities. ringlet_key is the hidden column
 * that holds a row's encoded partition key and clustering key.
 *
 * In a cluster, the reads of the next parts are in flight while the rows of the first are consumed.
 * They are opened in groups, so that each replica receives few HTTP requests. Over cassandra://, a
 * part may list several partitions for the same reason. */
#include "vtab/read/cursor.h"

#define LOOKUPS_MAX 16 /* rows of a transactional table that an IN looks up together */

struct vtabi_list {
    size_t position; /* of the next part whose read is to be opened */
    /* A ring buffer with `open_count` open parts, starting at `first_open`. Its capacity is a power
     * of two. */
    unsigned capacity, first_open, open_count;
    struct part_read parts[];
};

/* Commands. */

/* Makes part->cmd list the partitions from `first` on, if there are more of them than can be read
 * at once and the backend accepts such a list. Returns their number, or 1 if it has not done so. */
static size_t list_partitions(struct cursor *c, size_t first, struct part_read *part)
{
    struct vtabi_request *request = &c->request;
    if (request->range_count > 1 || c->cmd.filter_count || c->ranked ||
        c->limit.expected_rows != UINT64_MAX)
        return 1;
    if (c->route.notes_values && !sqlite3_get_autocommit(c->table->host->db))
        return 1; /* the transaction must learn which rows are absent */

    const size_t left = request->part_count - first;
    size_t count = node_keys_per_read(c->site->session, c->binding->table, request->part_count);
    count = count < left ? count : left;
    if (count < 2 ||
        vtabi_request_list_partitions(request, first, count, &part->cmd.row_keys) != BASE_OK)
        return 1;

    c->outcomes.is_miss_unconfirmed = true; /* the result does not show which ones were empty */
    part->cmd.pkey = (struct base_slice){0};
    part->cmd.values = false;
    return count;
}

bool vtabi_row_keys_next_command(struct cursor *c, size_t *position, struct part_read *part)
{
    if (*position == c->request.part_count)
        return false;

    const struct vtabi_key_span *span = &c->request.parts[(*position)++];
    const uint8_t *key = c->request.keys.data + span->at;
    part->cmd = c->cmd;
    part->cmd.row_limit = 1;
    part->cmd.pkey = base_slice(key, span->pkey_len);

    if (span->len > span->pkey_len) {
        const struct base_slice ckey = base_slice(key + span->pkey_len, span->len - span->pkey_len);
        part->row_range = (struct model_range){ckey, ckey};
        part->cmd.slices = (struct model_slices){&part->row_range, 1};
    }
    return true;
}

bool vtabi_partitions_next_command(struct cursor *c, size_t *position, struct part_read *part)
{
    const size_t first = *position;
    if (!vtabi_partition_next_command(c, position, part))
        return false;
    *position = first + list_partitions(c, first, part);
    return true;
}

/* Opening and closing. */

/* Returns the entry of the ring buffer that is `offset` places after the first open part. */
static struct part_read *get_part(struct vtabi_list *list, unsigned offset)
{
    return &list->parts[(list->first_open + offset) & (list->capacity - 1)];
}

/* Grows the ring buffer, which must be empty, for as many of the parts as can be open at once. */
static int reserve_parts(struct cursor *c, struct base_err *err)
{
    const size_t count = c->indexed_list ? c->indexed_list->operand_count : c->request.part_count;
    unsigned capacity = 1;
    while (capacity < count && capacity < NODE_GROUPED_READS_MAX)
        capacity *= 2;
    if (c->list && capacity <= c->list->capacity)
        return BASE_OK;

    BASE_ASSERT(!c->part && (!c->list || !c->list->position)); /* a read points into its entry */
    struct vtabi_list *list =
        sqlite3_realloc64(c->list, sizeof *list + capacity * sizeof list->parts[0]);
    if (!list)
        return base_err_no_memory(err, NULL);
    *list = (struct vtabi_list){.capacity = capacity};
    c->list = list;
    return BASE_OK;
}

/* Opens the reads of the next parts until `ahead` of them are open. */
static int open_parts(struct cursor *c, unsigned ahead, struct base_err *err)
{
    struct vtabi_list *list = c->list;
    while (list->open_count < ahead && list->open_count < list->capacity) {
        struct part_read *part = get_part(list, list->open_count);
        if (!c->reader->next_command(c, &list->position, part))
            break;
        BASE_TRY(vtabi_part_open(c, part, err));

        if (list->open_count)
            get_part(list, list->open_count - 1)->next = part;
        else
            c->part = part;
        list->open_count++;
    }
    return BASE_OK;
}

static int open_lookups(struct cursor *c, struct base_err *err)
{
    return open_parts(c, LOOKUPS_MAX, err);
}

/* Opens as many reads as are worth having in flight. */
static int open_next_reads(struct cursor *c, struct base_err *err)
{
    const struct model_table *table = c->binding->table;
    struct node_session *session = c->site->session;
    if (!c->list || !c->list->position)
        BASE_TRY(reserve_parts(c, err));

    if (c->cmd.is_transactional_lookup)
        return vtabi_parts_look_up(c, c->list->position == 0, open_lookups, err);
    if (c->limit.expected_rows != UINT64_MAX)
        return open_parts(c, 1, err);
    if (c->plan.kind == VTABI_PLAN_SCAN || c->request.part_count == 1 ||
        table->options.transactional)
        return open_parts(c, node_max_concurrent_reads(session), err);

    /* Ordinary groups overlap by half. Large ones do not, so that a read that is repeated after
     * OVERLOADED does not compete with a later group. */
    const unsigned ahead = node_max_grouped_reads(session, table);
    if (c->list->open_count > (ahead == NODE_GROUPED_READS_MAX ? 0 : ahead / 2))
        return BASE_OK;
    node_read_group_begin(session);
    const int rc = open_parts(c, ahead, err);
    node_read_group_end(session);
    return rc;
}

static void close_first_part(struct cursor *c)
{
    vtabi_site_release_read(c->site, vtabi_part_end(c));
    c->list->first_open++;
    c->list->open_count--;
}

void vtabi_list_repeat_part(struct cursor *c)
{
    for (; c->part; c->list->position--)
        close_first_part(c);
}

void vtabi_list_stop(struct cursor *c)
{
    while (c->part)
        close_first_part(c);
    if (c->list)
        c->list->position = 0;
}

/* Reading. */

int vtabi_list_fetch(struct cursor *c, struct base_err *err)
{
    if (!c->part)
        BASE_TRY(open_next_reads(c, err));

    while (c->part) {
        BASE_TRY(vtabi_part_fetch(c, err));
        if (c->row.live.pkey.len)
            return BASE_OK;
        close_first_part(c);
        BASE_TRY(open_next_reads(c, err));
    }
    return vtabi_parts_finish(c, err);
}

/* A partition that has nothing but static values appears as one row, whose ringlet_key has no
 * clustering key. Looking up such a key reads the whole partition, so any regular row that it
 * yields is not the requested one. */
int vtabi_row_keys_fetch(struct cursor *c, struct base_err *err)
{
    do
        BASE_TRY(vtabi_list_fetch(c, err));
    while (c->row.live.ckey.len && c->part->cmd.slices.ranges != &c->part->row_range);
    return BASE_OK;
}
