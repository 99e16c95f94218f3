/* The life cycle of a connection, and the entry point of its background tasks. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

#define NO_MEMORY_RETRY_NS (10 * PAGESI_MS)

const struct pages_limits pages_default_limits = {.log_commits = MODEL_DB_LOG_COMMITS_MAX,
                                                  .memory_blocks = 1024,
                                                  .batch_objects = PAGES_BATCH_MAX,
                                                  .retry_ns = 15000 * PAGESI_MS};

static void init_turn_and_lease(struct pages_connection *db)
{
    db->turn = (struct pagesi_turn){.connection_id = base_random_u64(db->config.host->random),
                                    .typical_ns = PAGESI_MS};
    pthread_mutex_init(&db->turn.mutex, NULL);
    db->head.ticket = (struct model_db_ticket){0};

    db->lease = (struct pagesi_lease){.id = base_random_u64(db->config.host->random) / 2 + 1};
    pthread_mutex_init(&db->lease.mutex, NULL);
}

struct pages_connection *pages_connection_new(const struct pages_config *config)
{
    struct pages_connection *db = calloc(1, sizeof *db);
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

void pages_connection_free(struct pages_connection *db)
{
    pages_scratch_clear(&db->changes);
    pagesi_drop_incoming(db);
    pagesi_reset_snapshot(db, (struct model_db_link){0}, NULL);
    pthread_mutex_destroy(&db->turn.mutex);
    pthread_mutex_destroy(&db->lease.mutex);
    free(db);
}

void pages_reset_in_child(struct pages_connection *db)
{
    pages_scratch_clear(&db->changes);
    init_turn_and_lease(db);
}

uint64_t pages_run_task(struct pages_connection *db, enum pages_task task,
                        struct pages_store *store)
{
    BASE_AUTO_FREE struct pagesi_head *head = calloc(1, sizeof *head);
    if (!head)
        return NO_MEMORY_RETRY_NS;

    head->config = &db->config;
    head->store = store;
    head->lease = &db->lease;
    if (task == PAGES_TASK_KEEP_LEASE)
        return pagesi_keep_lease(head);
    return task == PAGES_TASK_KEEP_TURN ? pagesi_keep_turn(&db->turn, head, true)
                                        : pagesi_collect(head);
}

bool pages_is_vouched_for(const struct pages_connection *db)
{
    return db->is_vouched_for;
}

uint64_t pages_get_sequence(const struct pages_connection *db)
{
    return db->snapshot.tip.sequence;
}

uint64_t pages_get_size(const struct pages_connection *db)
{
    return db->turn.is_locked ? db->size : db->snapshot.size;
}

bool pages_is_locked(const struct pages_connection *db)
{
    return db->turn.is_locked;
}
