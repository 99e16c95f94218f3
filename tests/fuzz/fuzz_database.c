/* Fuzz target: the rows and objects of a replicated database, with valid checksums.
 *
 * The input is a script. Some steps run transactions on the simulated store, and the others forge
 * what those have stored. Reads, commits and garbage collection may then fail, but they must end,
 * keep their memory bounded, and obey the rules of the store port. */
#include "base/checksum.h"
#include "tests/fuzz/fuzz_lib.h"
#include "tests/sim/database/process.h"
#include "tests/sim/database/store.h"

enum { STEPS_MAX = 40, WORD = 8, FORGED_LEN_MAX = 80000 };

enum action { READ, WRITE, TRUNCATE, COLLECT, RECONNECT, FORGE_ROW, FORGE_OBJECT, ACTION_COUNT };
enum edit { SET_BYTE, ADD_TO_WORD, SET_POWER_OF_TWO, COPY_WORD, RESIZE, EDIT_COUNT };

struct step {
    uint8_t action;
    uint8_t target; /* the connection, row or object */
    uint8_t edit; /* for a write, an odd number makes requests time out, and a read uses the past */
    uint8_t position, value;
};

/* Forged bytes have the checksum of the bytes that they replace. */
static struct forgery {
    struct base_slice forged, original;
} forgeries[STEPS_MAX];
static size_t forgery_count;

uint64_t __real_base_checksum_seeded(const void *data, size_t len, uint64_t seed);
uint64_t __wrap_base_checksum_seeded(const void *data, size_t len, uint64_t seed);

uint64_t __wrap_base_checksum_seeded(const void *data, size_t len, uint64_t seed)
{
    struct base_slice bytes = base_slice(data, len);
    for (size_t i = forgery_count; i-- > 0;)
        if (base_slice_equal(bytes, forgeries[i].forged))
            bytes = forgeries[i].original;
    return __real_base_checksum_seeded(bytes.data, bytes.len, seed);
}

static struct base_slice copy(struct base_slice data)
{
    return base_slice(memcpy(dbs_allocate(data.len), data.data, data.len), data.len);
}

static void release(struct base_slice data)
{
    free((void *)(uintptr_t)data.data);
}

/* Returns an edited copy, which is valid until the next call. A register begins with its own
 * checksum, so `header_len` bytes stay as they are. */
static struct base_slice forge(struct base_slice original, size_t header_len, struct step step)
{
    static uint8_t buffer[FORGED_LEN_MAX];
    uint8_t *bytes = buffer + header_len;
    size_t len = original.len - header_len;
    require(original.len + WORD <= sizeof buffer);
    memset(buffer, 0, sizeof buffer);
    memcpy(buffer, original.data, original.len);

    const size_t word_count = (len + WORD - 1) / WORD;
    uint8_t *word = bytes + step.position % word_count * WORD;
    switch (step.edit % EDIT_COUNT) {
    case SET_BYTE:
        bytes[step.position % len] = step.value;
        break;
    case ADD_TO_WORD:
        base_put_le64(word, base_get_le64(word) + (uint64_t)(int8_t)step.value);
        break;
    case SET_POWER_OF_TWO:
        base_put_le64(word, (UINT64_C(1) << step.value % 64) - step.value / 64);
        break;
    case COPY_WORD:
        memmove(word, bytes + step.value % word_count * WORD, WORD);
        break;
    default:
        len = 1 + step.position + 257u * step.value;
    }

    forgeries[forgery_count++] =
        (struct forgery){copy(base_slice(bytes, len)),
                         copy(base_slice(original.data + header_len, original.len - header_len))};
    return base_slice(buffer, header_len + len);
}

static void forge_row(struct dbs_tables *tables, struct step step)
{
    const unsigned slot = step.target % (MODEL_DB_SLOT_LOG + 3);
    const struct base_slice original = tables->head[slot];
    if (!original.len)
        return;

    tables->head[slot] = copy(forge(original, slot < MODEL_DB_SLOT_LOG ? WORD : 0, step));
    release(original);
}

/* The target counts the objects from the newest. */
static void forge_object(struct dbs_store *store, struct step step)
{
    unsigned to_skip = step.target % 32;
    for (size_t bucket = store->tables.last_chunk % DBS_BUCKETS; bucket > 0; bucket--) {
        for (struct dbs_object **at = &store->tables.objects[bucket]; *at; at = &(*at)->next) {
            if (to_skip-- != 0 || (*at)->len + WORD > FORGED_LEN_MAX)
                continue;

            const struct base_slice forged = forge(base_slice((*at)->data, (*at)->len), 0, step);
            *at = cluster_must(realloc(*at, sizeof **at + forged.len));
            (*at)->len = forged.len;
            memcpy((*at)->data, forged.data, forged.len);
            return;
        }
    }
}

static bool keep_waiting(void *db)
{
    pages_wait(db, 100 * CLUSTER_MS);
    return true;
}

/* A forged file may be huge, so this reads only its first blocks and its last byte. */
static int read_file(struct pages_connection *db, struct step step)
{
    static uint8_t bytes[8 * PAGES_BLOCK_SIZE];
    BASE_TRY(pages_begin(db, NULL));
    if (step.edit % 2 && pages_get_sequence(db) > 0) {
        struct pages_commit_info info;
        BASE_TRY(
            pages_describe_commit(db, 1 + step.position % pages_get_sequence(db), &info, NULL));
        BASE_TRY(pages_begin_at(db, (struct pages_point){.time_us = info.stamp.time_us}, NULL));
    }

    const uint64_t size = pages_get_size(db);
    require(size <= PAGES_SIZE_MAX);
    BASE_TRY(pages_read(db, 0, bytes, size < sizeof bytes ? size : sizeof bytes, NULL));
    return size ? pages_read(db, size - 1, bytes, 1, NULL) : BASE_OK;
}

static int change_file(struct pages_connection *db, struct step step)
{
    const uint64_t offset = 100u * step.position;
    uint8_t bytes[UINT8_MAX];
    memset(bytes, step.value, sizeof bytes);

    BASE_TRY(pages_begin(db, NULL));
    BASE_TRY(pages_lock(db, keep_waiting, db, NULL));
    if (step.action == TRUNCATE)
        BASE_TRY(pages_truncate(db, offset, NULL));
    else
        BASE_TRY(pages_write(db, offset, bytes, step.value, NULL));
    return pages_commit(db, NULL);
}

/* The process has no cache, so that it fetches what has been forged. */
static struct dbs_connection *open_connection(struct dbs_process *process)
{
    const struct pages_limits limits = {
        .log_commits = 3, .memory_blocks = 3, .batch_objects = 4, .retry_ns = CLUSTER_S};
    return dbs_connect(process, "client", &limits);
}

static void run_step(struct dbs_store *store, struct dbs_connection **connection, struct step step)
{
    struct dbs_process *process = (*connection)->process;
    struct pages_connection *db = (*connection)->db;
    switch (step.action) {
    case READ:
        require(read_file(db, step) != BASE_E_CORRUPT || forgery_count > 0);
        break;
    case WRITE:
    case TRUNCATE:
        store->failure_permille = step.edit % 2 * 300u;
        if (change_file(db, step) != BASE_OK)
            pages_unlock(db);
        store->failure_permille = 0;
        break;
    case COLLECT:
        if (pages_set_retention(db, step.value, NULL) == BASE_OK)
            dbs_sleep(store->w, 100 * CLUSTER_MS);
        break;
    case RECONNECT:
        dbs_disconnect(*connection);
        *connection = open_connection(process);
        break;
    case FORGE_ROW:
        forge_row(&store->tables, step);
        break;
    default:
        forge_object(store, step);
    }
}

static void abort_run(struct cluster_world *w)
{
    (void)w;
    abort();
}

static void report_endless_call(struct cluster_world *w, struct cluster_event *event)
{
    (void)event;
    cluster_fail(w, "a call never returns");
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cluster_world w;
    dbs_world_init(&w, 1, NULL);
    w.on_fail = abort_run;
    struct dbs_store *store = dbs_store_new(&w);
    store->delay_max_ns = 10 * CLUSTER_MS;
    struct dbs_process process;
    dbs_process_init(&process, &w, &store->cluster, 0);
    struct dbs_connection *connections[2];
    for (size_t i = 0; i < BASE_COUNT(connections); i++)
        connections[i] = open_connection(&process);

    for (size_t i = 0; i < size / sizeof(struct step) && i < STEPS_MAX; i++) {
        struct step step;
        memcpy(&step, data + i * sizeof step, sizeof step);
        step.action %= ACTION_COUNT;

        struct cluster_event watchdog = {0};
        cluster_post(&w, &watchdog, NULL, 100 * CLUSTER_S, report_endless_call);
        run_step(store, &connections[step.target % 2], step);
        cluster_cancel(&w, &watchdog);
    }

    for (size_t i = 0; i < BASE_COUNT(connections); i++)
        dbs_disconnect(connections[i]);
    dbs_process_fini(&process);
    dbs_store_free(store);
    cluster_world_fini(&w);
    for (; forgery_count > 0; forgery_count--) {
        release(forgeries[forgery_count - 1].forged);
        release(forgeries[forgery_count - 1].original);
    }
    return 0;
}
