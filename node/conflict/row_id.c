/* Row IDs (conflict.h). In sorted order, a table precedes its partitions, and a partition its
 * rows. */
#include "base/checksum.h"
#include "node/conflict/conflict.h"

struct nodei_row_id nodei_identify_table(struct base_uuid table_id)
{
    return (struct nodei_row_id){.table = base_checksum(table_id.b, sizeof table_id.b)};
}

struct nodei_row_id nodei_identify_partition(struct base_uuid table_id, struct base_slice pkey)
{
    struct nodei_row_id id = nodei_identify_table(table_id);
    id.partition = pkey.len >= 8 ? base_get_be64(pkey.data) | 1 : 0; /* the token is a hash */
    return id;
}

struct nodei_row_id nodei_identify_row(struct nodei_row_id partition, struct base_slice ckey)
{
    partition.row = ckey.len ? base_checksum(ckey.data, ckey.len) | 1 : 2;
    return partition;
}

int nodei_compare_row_ids(const void *left, const void *right)
{
    const struct nodei_row_id *a = left, *b = right;
    if (a->table != b->table)
        return a->table < b->table ? -1 : 1;
    if (a->partition != b->partition)
        return a->partition < b->partition ? -1 : 1;
    return (a->row > b->row) - (a->row < b->row);
}

static const struct nodei_row_id *get_id(const void *all, size_t size, size_t index)
{
    return (const void *)((const char *)all + index * size);
}

size_t nodei_find_row_id(const void *all, size_t size, size_t count, size_t from,
                         struct nodei_row_id id)
{
    while (from < count) {
        const size_t middle = from + (count - from) / 2;
        if (nodei_compare_row_ids(get_id(all, size, middle), &id) < 0)
            from = middle + 1;
        else
            count = middle;
    }
    return from;
}

static bool overlaps(const struct nodei_row_id *a, const struct nodei_row_id *b)
{
    return a->table == b->table &&
           (!a->partition || !b->partition ||
            (a->partition == b->partition && (!a->row || !b->row || a->row == b->row)));
}

size_t nodei_find_overlap(const void *all, size_t size, size_t count, size_t from,
                          struct nodei_row_id id)
{
    if (from == count || overlaps(get_id(all, size, from), &id))
        return from;
    const struct nodei_row_id levels[] = {{id.table, 0, 0}, {id.table, id.partition, 0}, id};
    for (size_t i = 0; i < BASE_COUNT(levels); i++) {
        from = nodei_find_row_id(all, size, count, from, levels[i]);
        if (from == count || overlaps(get_id(all, size, from), &id))
            return from;
    }
    return count;
}

bool nodei_written_rows_next(struct nodei_written_rows *rows)
{
    struct model_mutation *m = &rows->mutation;
    while (!m->static_row.len && !m->row_count) {
        if (!base_reader_left(&rows->in) || !model_mutation_decode(&rows->in, m))
            return false;
        rows->partition = nodei_identify_partition(m->table_id, m->pkey);
        if (!model_deletion_is_none(m->deletion) || m->range_count) {
            *rows = (struct nodei_written_rows){
                .in = rows->in, .id = rows->partition, .write_ts_us = MODEL_TS_NONE};
            return true;
        }
    }
    struct base_slice ckey = {0}, row = m->static_row;
    if (row.len)
        m->static_row.len = 0;
    else if (m->row_count--, !model_mutation_next_row(&m->rows, &ckey, &row))
        return false;
    rows->id = nodei_identify_row(rows->partition, ckey);
    rows->write_ts_us =
        row.len >= MODEL_ROW_HEAD_LEN ? (int64_t)base_get_le64(row.data + 1) : MODEL_TS_NONE;
    return true;
}
