/* Test fixture that pairs a store on a simulated disk with the reference model. Writes go to both,
 * a crash rolls both back to the surviving writes, and reads are compared.
 *
 * To determine what survived a power loss, every write group also stores its number in one row of
 * the first table, the journal. If that row holds n after a crash, exactly the groups 1 to n must
 * be present, each in full. */
#ifndef TESTS_SIM_WORLD_H
#define TESTS_SIM_WORLD_H

#include <stdio.h>

#include "base/arena.h"
#include "lsm/lsm.h"
#include "model/row/read.h"
#include "model/schema/table.h"
#include "tests/lib/sim_executor.h"
#include "tests/lib/sim_fs.h"
#include "tests/lib/sim_random.h"
#include "tests/sim/gen.h"
#include "tests/sim/model.h"

struct gen;
struct gen_options;
struct gen_times;
struct lsm_store;
struct lsm_table;
struct m_table;
struct model;
struct rng;
struct sim_clock;
struct sim_executor;
struct sim_fs;
struct sim_random;
struct trace;
struct view;
struct w_mutation;

#define WORLD_TABLES_MAX 4
#define WORLD_DIR "data/store"

struct world_table {
    struct lsm_table *handle;
    struct lsm_table_desc desc;
    char name[32];
    struct model_drop_filter drop_filters[16];
    struct gen_times times;
    struct m_table *model;
};

struct world_options {
    uint64_t seed;
    enum canary canary;
    size_t table_count; /* excluding the journal table */
    struct gen_options gen;
    struct lsm_options lsm; /* world_open() sets the ports */
    struct lsm_table_desc desc[WORLD_TABLES_MAX];
    unsigned steps_percent; /* percentage of operations that also run background jobs */
};
/* Derives all options from the seed. Without `draws_strategies`, all tables are size-tiered,
 * and columnar blocks are not forced. */
void world_options_draw(struct world_options *o, uint64_t seed, bool draws_strategies);
/* Adds cache sizes, save periods and each table's `caching`. They have their own random sequence,
 * so they do not change the other options. */
void world_options_draw_caches(struct world_options *o);
void world_options_print(const struct world_options *o, FILE *out);

struct world {
    struct world_options options;
    struct rng rng;
    struct sim_fs *fs;
    struct sim_clock clock;
    struct sim_random random;
    struct sim_executor executor;
    struct trace trace;
    bool traced;
    struct gen gen;
    struct model *model;
    struct lsm_store *store; /* NULL: closed */
    /* Slot 0 is the journal, followed by table_count tables. A dropped table has a NULL handle. */
    struct world_table tables[WORLD_TABLES_MAX];
    /* The unlogged table, written only with LSM_DURABLE_MEMORY. It has its own model, sequence
     * numbers and journal row. */
    struct world_table memory;
    struct model *memory_model;
    uint64_t memory_seq, memory_kept; /* groups up to memory_kept are flushed */
    uint64_t table_ids;               /* number of tables created */
    uint64_t seq;                     /* of the last acknowledged group */
    uint64_t synced_seq;              /* groups up to here must survive a power loss */
    struct base_buf group;
    struct w_mutation mutations[8]; /* of the last group; in the gen's arena */
    size_t mutation_count;
    /* The last group was not acknowledged, but may be present after a crash. */
    bool maybe;
    bool maybe_visible; /* that group is visible (failed sync) and is in the model */
    /* The group's visibility could not be read, so nothing is compared until the restart. */
    bool unsure;
    bool faulty; /* faults are armed: calls and readers may fail */
    enum world_end { WORLD_CLOSED, WORLD_KILLED, WORLD_POWER_LOST } ended;
    struct view view;
    struct base_buf scratch;
    uint64_t span_rows;  /* rows that readers have received in spans */
    uint64_t batch_rows; /* rows that readers have received in batches */
    struct model_source *reuse;
    uint64_t map_hits, cache_hits[LSM_CACHE_COUNT]; /* of the stores that are closed by now */
    uint64_t omitted_values; /* that reads of a single column did not return */
    uint64_t op;             /* operation number, for messages */
    struct base_err err;
};

/* Initializes the fixture without opening the store. */
void world_init(struct world *w, const struct world_options *options, FILE *trace_out);
void world_fini(struct world *w);

/* Prints the message, the seed and the operation, and exits with status 1. */
_Noreturn void world_fail(struct world *w, const char *what, ...) BASE_PRINTF(2, 3);
/* Fails the test unless `expr` returns BASE_OK. */
#define WORLD_OK(w, expr)                                                                          \
    do {                                                                                           \
        base_err_clear(&(w)->err);                                                                 \
        int rc_ = (expr);                                                                          \
        if (rc_ != BASE_OK)                                                                        \
            world_fail((w), "%s: %s: %s", #expr, base_err_describe(rc_), (w)->err.text);           \
    } while (0)

/* Opens the store and its tables, replays the commit log, and rolls the model back to the writes
 * that survived. Returns the store's errors. */
BASE_MUST int world_open(struct world *w, struct base_err *err);
BASE_MUST int world_close(struct world *w, uint64_t flush_over_bytes, struct base_err *err);
/* Simulates a process kill or a power loss, and leaves the store closed. If the power is already
 * off, `power` still determines whether unsynced writes may be lost. */
void world_crash(struct world *w, bool power);
/* Calls world_open() and fails the test on an error. Use it when no faults are armed. */
void world_reopen(struct world *w);

/* Writes one group with up to `n` (1 to 6) random mutations and the journal mutation. The model
 * gets them on success, but not on a refusal. world_open() resolves an unknown outcome. */
BASE_MUST int world_write(struct world *w, size_t n, enum lsm_durability durability,
                          struct base_err *err);
/* Writes one group to the unlogged table. */
BASE_MUST int world_write_memory(struct world *w, size_t n, struct base_err *err);
/* Flushes all tables, which also makes the unlogged writes durable. */
BASE_MUST int world_flush_all(struct world *w, struct base_err *err);
BASE_MUST int world_sync(struct world *w, struct base_err *err);
/* Compares every table in full with the model, once reading live rows and once with tombstones. */
void world_check_all(struct world *w);
/* Fills the row cache with a few partitions of each table that uses it, and checks random reads of
 * them. world_check_all() does this too. */
void world_check_cached_rows(struct world *w);
void world_advance(struct world *w, uint64_t ns);
/* Frees the generated commands and mutations, unless the outcome of a group is still unknown. */
void world_forget(struct world *w);
int64_t world_now_s(struct world *w);
struct world_table *world_random_table(struct world *w); /* not the journal; may be NULL */
void world_table_create(struct world *w, size_t slot);
void world_table_drop(struct world *w, size_t slot);

/* An open source and its expected result, which is fixed when the source is opened. */
struct reader {
    struct model_source *source;
    struct model_read cmd;
    struct base_arena arena; /* the command's bytes */
    struct view expected;
    size_t at;
    struct base_slice pkey; /* of the current partition, copied */
    struct base_buf pkey_buf;
    bool in_partition, failed; /* failed: only in a faulty world */
    const char *complaint;
    const char *what;
};
enum reader_flag { READER_TOMBSTONES = 1, READER_REUSE = 2 };
/* Opens a reader whose expected result is the model's current state. Takes ownership of `extra`,
 * which may be NULL. If the world has large values, some readers request only one column. */
void reader_open(struct world *w, struct reader *r, struct world_table *t,
                 const struct model_read *cmd, struct model_source *extra, int flags,
                 const char *what);
/* Opens a reader on sources that do not come from a store. Call reader_begin(), then
 * reader_feed_raw() with the raw sources, which include tombstones. */
void reader_begin(struct world *w, struct reader *r, struct world_table *t,
                  const struct model_read *cmd, const char *what);
void reader_feed_raw(struct world *w, struct reader *r, struct model_source *const *sources,
                     size_t n);
/* Reads and compares up to `n` rows. Returns false at the end. */
bool reader_step(struct world *w, struct reader *r, size_t n);
void reader_close(struct world *w, struct reader *r, bool park);

/* Wraps `inner` in a source that checks the contract of model/row/merge.h and sets *complaint on a
 * violation. Takes ownership of `inner`. */
struct model_source *checked_source_new(struct model_source *inner, bool reversed,
                                        const char **complaint);

/* Command-line options of store_model and merge_model: --seed, --ops, --runs, --canary and --trace.
 * The caller sets the defaults. world_args_get() returns false for invalid options. */
struct world_args {
    uint64_t seed, ops, runs;
    unsigned canary;
    FILE *trace;
    bool chosen; /* --seed was given: skip the regression seeds */
};
bool world_args_get(int argc, char **argv, struct world_args *args);

#endif
