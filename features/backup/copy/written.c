/* Tracks the cells that this run wrote to the target with a timestamp at or after its start, in an
 * open-addressing hash table of key checksums. Any other target data with such a timestamp was
 * written by another client. */
#include <pthread.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "features/backup/copy/copy_private.h"
#include "model/type/type.h"

#define ROWS_INITIAL ((size_t)1 << 12)
#define ROWS_MAX ((size_t)1 << 26) /* 2 GiB, at most half full */

struct written_row {
    uint64_t key;      /* 0 marks a free slot */
    int64_t newest_us; /* the latest timestamp with which the row was written */
};
struct backupi_written {
    int64_t began_us;         /* constant */
    pthread_mutex_t mutex;    /* protects the members below; `count` may be read without it */
    struct written_row *rows; /* `size` slots, a power of two */
    size_t size;
    atomic_size_t count;
};

int backupi_written_new(int64_t began_us, struct backupi_written **out, struct base_err *err)
{
    struct backupi_written *w = calloc(1, sizeof *w);
    *out = w;
    if (w) {
        *w = (struct backupi_written){.mutex = PTHREAD_MUTEX_INITIALIZER,
                                      .began_us = began_us,
                                      .rows = calloc(ROWS_INITIAL, sizeof *w->rows),
                                      .size = ROWS_INITIAL};
        if (w->rows)
            return BASE_OK;
    }
    free(w);
    *out = NULL;
    return base_err_no_memory(err, "copy");
}

void backupi_written_free(struct backupi_written *w)
{
    if (w)
        free(w->rows);
    free(w);
}

uint64_t backupi_written_get_key(const struct model_table *table, struct base_slice pkey,
                                 struct base_slice ckey)
{
    uint64_t key = base_checksum(table->id.bytes, sizeof table->id.bytes);
    key = base_checksum_seeded(pkey.data, pkey.len, key);
    key = base_checksum_seeded(ckey.data, ckey.len, key);
    return key ? key : 1;
}

/* Returns the key of a cell. CQL does not convey the path of a list element, so its write time
 * identifies it. */
static uint64_t get_cell_key(const struct backupi_row_overwrite *overwrite,
                             const struct model_cell *cell)
{
    struct base_slice name = cell->path;
    if (name.len && model_table_column_by_id(overwrite->table->target, cell->column)->type->kind ==
                        MODEL_TYPE_LIST)
        name = base_slice(&cell->ts, sizeof cell->ts);

    const uint64_t key = base_checksum_seeded(&cell->column, sizeof cell->column, overwrite->key);
    return base_checksum_seeded(name.data, name.len, key) | 1;
}

/* Returns the slot that holds `key`, or the free slot where it belongs. */
static struct written_row *find_slot(struct written_row *rows, size_t size, uint64_t key)
{
    size_t at = key & (size - 1);
    while (rows[at].key && rows[at].key != key)
        at = (at + 1) & (size - 1);
    return &rows[at];
}

static int grow(struct backupi_written *w, struct base_err *err)
{
    const size_t size = w->size * 2;
    if (size > ROWS_MAX)
        return base_err_set(
            err, BASE_E_LIMIT,
            "too many values (%zu) changed since the copy began; run it again to compare all rows",
            atomic_load(&w->count));
    struct written_row *rows = calloc(size, sizeof *rows);
    if (!rows)
        return base_err_no_memory(err, "copy");
    for (size_t i = 0; i < w->size; i++)
        if (w->rows[i].key)
            *find_slot(rows, size, w->rows[i].key) = w->rows[i];
    free(w->rows);
    w->rows = rows;
    w->size = size;
    return BASE_OK;
}

int64_t backupi_written_floor(const struct backupi_row_overwrite *overwrite,
                              const struct model_cell *cell)
{
    struct backupi_written *w = overwrite->table->job->written;
    const int64_t floor = cell ? overwrite->floor : w->began_us - 1;
    if (!atomic_load(&w->count)) /* the common case */
        return floor;

    const uint64_t key = cell ? get_cell_key(overwrite, cell) : overwrite->key;
    pthread_mutex_lock(&w->mutex);
    const int64_t ts = find_slot(w->rows, w->size, key)->newest_us;
    pthread_mutex_unlock(&w->mutex);
    return ts > floor ? ts : floor;
}

/* Inserts the key or raises its time to `ts`. Sets *found if the key was already present. */
static int insert(struct backupi_written *w, uint64_t key, int64_t ts, bool *found,
                  struct base_err *err)
{
    int rc = BASE_OK;
    pthread_mutex_lock(&w->mutex);
    struct written_row *row = find_slot(w->rows, w->size, key);
    *found = row->key != 0;
    if (!row->key && w->count >= w->size / 2) {
        rc = grow(w, err);
        row = find_slot(w->rows, w->size, key);
    }
    if (rc == BASE_OK) {
        w->count += !row->key;
        *row = (struct written_row){key, row->key && row->newest_us > ts ? row->newest_us : ts};
    }
    pthread_mutex_unlock(&w->mutex);
    return rc;
}

static int record(const struct backupi_row_overwrite *overwrite, const struct model_cell *cell,
                  int64_t ts, struct base_err *err)
{
    struct backupi_written *w = overwrite->table->job->written;
    bool found;
    if (ts < w->began_us)
        return BASE_OK;
    return insert(w, cell ? get_cell_key(overwrite, cell) : overwrite->key, ts, &found, err);
}

int backupi_written_record(const struct backupi_row_overwrite *overwrite, struct base_slice encoded,
                           struct base_err *err)
{
    struct model_row row;
    struct model_cell cell = {0};
    const bool is_decoded = model_row_decode(encoded, &row);
    BASE_ASSERT(is_decoded);

    BASE_TRY(record(overwrite, NULL, row.deletion.ts, err));
    if (row.flags & MODEL_ROW_LIVENESS)
        BASE_TRY(record(overwrite, &cell, row.row_ts, err));

    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;) {
        /* The second record serves a target that reports no write times of list elements. */
        struct model_cell untimed = cell;
        untimed.ts = MODEL_TS_UNKNOWN;
        BASE_TRY(record(overwrite, &cell, cell.ts, err));
        BASE_TRY(record(overwrite, &untimed, cell.ts, err));
    }
    return BASE_OK;
}

int backupi_written_add_attempt(struct backupi_written *attempts, uint64_t key, bool *repeated,
                                struct base_err *err)
{
    return insert(attempts, key, 0, repeated, err);
}
