/* Finds the stored rows that a frame updates, so that they keep their expiry and their other
 * values, as they do in SQL's UPDATE (docs/design/sql.md). */
#include "base/consistency.h"
#include "bindings/c/import/load.h"
#include "model/row/read.h"
#include "model/row/times.h"

enum { ROWS_PER_READ = 64 };

/* A read of some records of one partition. */
struct part {
    struct node_read *read;
    struct model_read cmd;
    struct model_range ranges[ROWS_PER_READ];
    struct capi_record *first, *end;
};

/* Returns true if the frame has a value for the column. */
static bool is_in_frame(const struct capi_load *load, uint32_t column_id)
{
    for (size_t i = 0; i < load->target_count; i++)
        if (load->targets[i].column.id == column_id)
            return load->targets[i].field != NULL;
    return false;
}

static bool has_other_values(const struct capi_load *load, struct base_slice encoded)
{
    struct model_row row;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return false;

    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;)
        if (model_cell_is_live(&cell) && model_table_column_by_id(load->table, cell.column) &&
            !is_in_frame(load, cell.column))
            return true;
    return false;
}

/* Starts the read of the records from part->first, and sets part->end. A record of static values is
 * read alone, because any row of its partition comes with them. */
static int open_part(struct capi_load *load, struct node_session *reader, struct part *part,
                     const struct capi_record *end)
{
    const struct capi_record *first = part->first;
    size_t count = 0;
    do
        part->ranges[count] = (struct model_range){first[count].ckey, first[count].ckey};
    while (++count < ROWS_PER_READ && first + count < end && first->ckey.len &&
           base_slice_equal(first[count].pkey, first->pkey));
    part->end = part->first + count;

    part->cmd = MODEL_READ_INIT;
    part->cmd.table_id = load->table->id;
    part->cmd.epoch = load->schema->epoch;
    part->cmd.pkey = first->pkey;
    part->cmd.slices =
        first->ckey.len ? (struct model_slices){part->ranges, count} : model_slices_all;
    part->cmd.row_limit = count;
    part->cmd.times = true;

    const int level = load->op.consistency == BASE_CL_ANY ? BASE_CL_ONE : load->op.consistency;
    return node_read_open(reader, load->table, &part->cmd, level, &part->read, load->err);
}

static int read_part(struct capi_load *load, struct part *part)
{
    for (struct capi_record *record = part->first; record < part->end;) {
        struct model_live_row live;
        int64_t expires_s, static_expires_s, writetime_us;
        BASE_TRY(node_read_next(part->read, &live, load->err));
        if (!live.pkey.len)
            break;
        if (!model_row_get_times(live.row, &expires_s, &writetime_us) ||
            !model_row_get_times(live.static_row, &static_expires_s, &writetime_us))
            return BASE_E_CORRUPT;

        if (static_expires_s != MODEL_EXPIRY_UNKNOWN) {
            part->first->has_static_row = true;
            part->first->static_expires_s = static_expires_s;
        }

        while (record < part->end && base_slice_compare(record->ckey, live.ckey) < 0)
            record++;
        if (record < part->end && base_slice_equal(record->ckey, live.ckey)) {
            record->exists = true;
            record->expires_s = expires_s;
            record++->has_other_values = load->ttl && has_other_values(load, live.row);
        }
    }

    node_read_close(part->read);
    return BASE_OK;
}

/* Reads a group of parts at a time, which a cluster does concurrently. */
static int read_parts(struct capi_load *load, struct node_session *reader, struct part *parts,
                      struct capi_record *next, const struct capi_record *end)
{
    while (next < end) {
        const unsigned count_max = node_max_grouped_reads(reader, load->table);
        unsigned count = 0;
        int rc = BASE_OK;
        node_read_group_begin(reader);
        for (; rc == BASE_OK && count < count_max && next < end; next = parts[count++].end) {
            parts[count].first = next;
            rc = open_part(load, reader, &parts[count], end);
        }
        node_read_group_end(reader);
        BASE_TRY(rc);

        for (unsigned i = 0; i < count; i++)
            BASE_TRY(read_part(load, &parts[i]));
    }
    return BASE_OK;
}

/* Makes the static values of each partition last as long as they did, and as long as its rows. */
static void share_static_expiry(struct capi_record *next, const struct capi_record *end)
{
    while (next < end) {
        struct capi_record *first = next;
        int64_t expires_s = MODEL_EXPIRY_UNKNOWN, static_expires_s = first->static_expires_s;
        bool has_static_row = false;
        for (; next < end && base_slice_equal(next->pkey, first->pkey); next++) {
            has_static_row |= next->has_static_row;
            if (next->has_static_row)
                static_expires_s = next->static_expires_s;
            if (next->ckey.len && next->expires_s > expires_s)
                expires_s = next->expires_s;
        }

        for (; first < next; first++) {
            first->has_static_row = has_static_row;
            first->static_expires_s = expires_s > static_expires_s ? expires_s : static_expires_s;
        }
    }
}

int capi_look_up_rows(struct capi_load *load, struct node_session *reader,
                      struct capi_record *records, size_t count)
{
    struct part *parts = calloc(NODE_GROUPED_READS_MAX, sizeof *parts);
    if (!parts)
        return BASE_E_NOMEM;

    const int rc = read_parts(load, reader, parts, records, records + count);
    for (size_t i = 0; i < NODE_GROUPED_READS_MAX && parts[i].read; i++)
        node_read_free(parts[i].read);
    free(parts);

    if (load->has_statics)
        share_static_expiry(records, records + count);
    return rc;
}
