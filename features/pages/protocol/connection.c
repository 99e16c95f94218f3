/* The life cycle of a connection, and the entry point of its background tasks. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

#define NO_MEMORY_RETRY_NS (10 * DBI_MS)

const struct db_limits db_default_limits = {.log_commits = DB_LOG_COMMITS_MAX,
                                            .memory_blocks = 1024,
                                            .batch_objects = DB_BATCH_MAX,
                                            .retry_ns = 15000 * DBI_MS};

static void init_turn_and_lease(struct db_connection *db)
{
    db->turn = (struct dbi_turn){.connection_id = base_random_u64(db->config.host->random),
                                 .typical_ns = DBI_MS};
    pthread_mutex_init(&db->turn.mutex, NULL);
    db->head.ticket = (struct dbi_ticket){0};

    db->lease = (struct dbi_lease){.id = base_random_u64(db->config.host->random) / 2 + 1};
    pthread_mutex_init(&db->lease.mutex, NULL);
}

struct db_connection *db_connection_new(const struct db_config *config)
{
    struct db_connection *db = calloc(1, sizeof *db);
    if (!db)
        return NULL;

    db->config = *config;
    db->head.config = &db->config;
    db->head.store = config->store;
    db->head.retries = true;
    db->changes.host = config->host;
    db->changes.memory_blocks = config->limits->memory_blocks;
    db->head.lease = &db->lease;
    init_turn_and_lease(db);
    return db;
}

void db_connection_free(struct db_connection *db)
{
    db_scratch_clear(&db->changes);
    dbi_drop_incoming(db);
    dbi_reset_snapshot(db, (struct dbi_link){0}, NULL);
    pthread_mutex_destroy(&db->turn.mutex);
    pthread_mutex_destroy(&db->lease.mutex);
    free(db);
}

void db_reset_in_child(struct db_connection *db)
{
    db_scratch_clear(&db->changes);
    init_turn_and_lease(db);
}

uint64_t db_run_task(struct db_connection *db, enum db_task task, struct db_store *store)
{
    BASE_AUTO_FREE struct dbi_head *head = calloc(1, sizeof *head);
    if (!head)
        return NO_MEMORY_RETRY_NS;

    head->config = &db->config;
    head->store = store;
    head->lease = &db->lease;
    if (task == DB_TASK_KEEP_LEASE)
        return dbi_keep_lease(head);
    return task == DB_TASK_KEEP_TURN ? dbi_keep_turn(&db->turn, head, true) : dbi_collect(head);
}

bool db_is_vouched_for(const struct db_connection *db)
{
    return db->is_vouched_for;
}

uint64_t db_get_sequence(const struct db_connection *db)
{
    return db->snapshot.tip.sequence;
}

uint64_t db_get_size(const struct db_connection *db)
{
    return db->turn.is_locked ? db->size : db->snapshot.size;
}

bool db_is_locked(const struct db_connection *db)
{
    return db->turn.is_locked;
}
