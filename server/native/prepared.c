/* Prepared statement cache. Each node has one, with a limit in bytes and LRU eviction.
 *
 * Invariants:
 *  1. An id is 16 bytes of XXH3 over the session's keyspace (if the statement names none) and the
 *     text, so it is the same on every node. It also covers the type of each column that the
 *     statement uses and that a migration has retyped. Drivers keep the old types of bind markers
 *     when they prepare a statement again, but they reject an id that changes.
 *  2. The plan of an entry is immutable. After a schema change, the plan and its schema snapshot
 *     are released as soon as no request uses them. Only the latest snapshot and those of requests
 *     in progress are therefore retained. The text stays, the id remains valid, and the next use
 *     replaces the entry with a new one.
 *  3. An entry is invalidated when the definition of its table changes or the statement can no
 *     longer be prepared. Clients then get UNPREPARED, prepare it again, and receive the new
 *     columns or the error. The invalidated entry stays cached without a plan, for invariant 4.
 *  4. The first client that prepares the statement again makes the id valid for all clients,
 *     including those with stale metadata. An entry therefore records whether its columns or bind
 *     markers have ever changed (`columns_changed`, `binds_changed`). If so, a connection may
 *     execute it only after preparing the current form (serveri_prepared_known()). Protocol v5
 *     detects changed columns itself, by the result metadata id.
 *  5. A client executes only what its own role or a superuser has prepared. XXH3 is not a
 *     cryptographic hash, so another role could otherwise supply a different statement with the
 *     same id. The hash cannot be replaced, because all ids would change. An earlier role of the
 *     same name counts as another role. */
#include "base/scoped.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "model/schema/table_changes.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/cluster/service.h"
#include "node/query/statements.h"
#include "server/native/native_private.h"

void serveri_prepared_cache_init(struct serveri_prepared_cache *cache, size_t size_bytes_max)
{
    *cache = (struct serveri_prepared_cache){.size_bytes_max = size_bytes_max};
    TAILQ_INIT(&cache->lru);
}

static void release_plan(struct serveri_prepared *p)
{
    model_schema_release(p->schema);
    p->schema = NULL;
    p->prepared = NULL;
    base_arena_fini(&p->arena);
}

static size_t size_without_plan(const struct serveri_prepared *p)
{
    return sizeof *p + p->text.len + p->keyspace.len;
}

/* Releases the plan of an outdated entry that only the cache references. The text remains. */
static void drop_outdated_plan(struct serveri_prepared *p)
{
    BASE_ASSERT(p->refs == 1 && p->cache && p->outdated);
    if (!p->prepared)
        return;
    release_plan(p);
    BASE_ASSERT(p->cache->size_bytes >= p->size_bytes && p->size_bytes >= size_without_plan(p));
    p->cache->size_bytes -= p->size_bytes - size_without_plan(p);
    p->size_bytes = size_without_plan(p);
}

void serveri_prepared_release(struct serveri_prepared *p)
{
    if (!p)
        return;
    if (--p->refs == 1 && p->cache && p->outdated)
        drop_outdated_plan(p);
    if (p->refs > 0)
        return;
    release_plan(p);
    free(p);
}

void serveri_prepared_on_schema_change(struct serveri_prepared_cache *cache, uint64_t epoch)
{
    if (cache->epoch == epoch)
        return;
    cache->epoch = epoch;
    struct serveri_prepared *p;
    TAILQ_FOREACH (p, &cache->lru, lru_link) {
        p->outdated = p->outdated || p->epoch != epoch;
        if (p->outdated && p->refs == 1)
            drop_outdated_plan(p);
    }
}

/* Hash table and LRU list. */

static void mark_used(struct serveri_prepared_cache *cache, struct serveri_prepared *p)
{
    if (TAILQ_FIRST(&cache->lru) != p) {
        TAILQ_REMOVE(&cache->lru, p, lru_link);
        TAILQ_INSERT_HEAD(&cache->lru, p, lru_link);
    }
}

static void remove_entry(struct serveri_prepared_cache *cache, struct serveri_prepared *p)
{
    BASE_ASSERT(p->cache == cache);
    base_hash_remove(&cache->entries, &p->by_id);
    TAILQ_REMOVE(&cache->lru, p, lru_link);
    BASE_ASSERT(cache->size_bytes >= p->size_bytes);
    cache->size_bytes -= p->size_bytes;
    p->cache = NULL;
    serveri_prepared_release(p);
}

/* Inserts `p`, adds a reference for the cache, and evicts other entries to meet the size limit. */
static void insert_entry(struct serveri_prepared_cache *cache, struct serveri_prepared *p)
{
    p->refs++;
    p->cache = cache;
    base_hash_insert(&cache->entries, &p->by_id, base_get_le64(p->id));
    TAILQ_INSERT_HEAD(&cache->lru, p, lru_link);
    cache->size_bytes += p->size_bytes;
    while (cache->size_bytes > cache->size_bytes_max && cache->entries.count > 1) {
        remove_entry(cache, TAILQ_LAST(&cache->lru, serveri_prepared_list));
        cache->evicted++;
    }
}

void serveri_prepared_cache_fini(struct serveri_prepared_cache *cache)
{
    BASE_HASH_FOREACH (struct serveri_prepared, p, &cache->entries, by_id)
        remove_entry(cache, p);
    base_hash_fini(&cache->entries);
}

/* Returns the entry of the principal's role, or else the shared one, or NULL. */
static struct serveri_prepared *find_prepared(struct serveri_prepared_cache *cache,
                                              const struct auth_principal *principal,
                                              const uint8_t id[BASE_DIGEST_LEN])
{
    struct serveri_prepared *shared = NULL;
    BASE_HASH_FOREACH_MATCH (struct serveri_prepared, p, &cache->entries, base_get_le64(id),
                             by_id) {
        if (memcmp(p->id, id, BASE_DIGEST_LEN) != 0)
            continue;
        if (!p->role[0])
            shared = p;
        else if (principal && p->role_since_us == principal->login_since_us &&
                 strcmp(p->role, principal->role) == 0)
            return p;
    }
    return shared;
}

/* Preparing. */

static bool has_substatements(const struct cql_statement *statement)
{
    return statement->kind == CQL_BATCH || statement->kind == CQL_TRANSACTION;
}

/* Returns true if the statement's meaning depends on the session's keyspace. */
static bool needs_keyspace(const struct cql_statement *statement)
{
    if (!has_substatements(statement))
        return !statement->target.keyspace.data;
    for (const struct cql_statement *s = statement->modify.statements; s; s = s->next)
        if (!s->target.keyspace.data)
            return true;
    return false;
}

static const struct model_table *find_target(const struct serveri_prepared *p,
                                             const struct cql_statement *s)
{
    return model_schema_table(p->schema, s->target.keyspace.data ? s->target.keyspace : p->keyspace,
                              s->target.name);
}

/* Returns true if the statement names or returns the column. Its bind markers may have any name. */
static bool uses_column(const struct serveri_prepared *p, struct base_slice name)
{
    const struct cql_column_spec *columns;
    for (size_t i = cql_prepared_columns(p->prepared, &columns); i-- > 0;)
        if (base_slice_equal(columns[i].name, name))
            return true;
    return cql_has_name(p->text, name);
}

/* Appends the types of the columns of `table` that the statement uses, and that no longer have
 * their first types. */
static void add_changed_types(const struct serveri_prepared *p, const struct model_table *table,
                              struct base_buf *buf)
{
    for (const struct model_column *c = table->columns; c < table->columns + table->column_count;
         c++) {
        const struct base_slice first = model_table_get_first_type(table, c->name);
        const size_t start = buf->len;
        if (!first.len || !uses_column(p, c->name))
            continue;

        base_buf_record(buf, model_type_print(c->type, buf));
        if (base_slice_equal(base_slice(buf->data + start, buf->len - start), first))
            buf->len = start;
        else
            base_buf_addf(buf, " %.*s;", BASE_SLICE_ARG(c->name));
    }
}

/* Computes p->id (invariant 1). */
static int compute_id(struct serveri_prepared *p, const struct cql_statement *statement)
{
    BASE_AUTO_BUF(buf, SIZE_MAX / 4);
    if (needs_keyspace(statement))
        base_buf_add_slice(&buf, p->keyspace);
    base_buf_add_u8(&buf, 0);
    base_buf_add_slice(&buf, p->text);

    const struct cql_statement *s =
        has_substatements(statement) ? statement->modify.statements : statement;
    for (const struct model_table *table, *previous = NULL; s; s = s->next, previous = table)
        if ((table = find_target(p, s)) && table != previous)
            add_changed_types(p, table, &buf);

    BASE_TRY(base_buf_end(&buf));
    base_digest(buf.data, buf.len, p->id);
    return BASE_OK;
}

int serveri_put_table_fingerprint(struct base_buf *buf, const struct model_table *table)
{
    uint8_t columns_id[BASE_DIGEST_LEN];
    BASE_AUTO_FREE struct cql_column_spec *columns = calloc(table->column_count, sizeof *columns);

    if (!columns)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < table->column_count; i++)
        columns[i] = (struct cql_column_spec){table->keyspace, table->name, table->columns[i].name,
                                              table->columns[i].type};
    BASE_TRY(cql_metadata_id(columns, table->column_count, columns_id));

    BASE_TRY(base_buf_put(buf, table->id.bytes, sizeof table->id.bytes));
    BASE_TRY(base_buf_put(buf, columns_id, sizeof columns_id));

    const uint32_t numbers[] = {table->next_column_id,
                                table->next_index_id,
                                (uint32_t)table->index_count,
                                (uint32_t)table->options.gc_grace_s,
                                (uint32_t)table->options.default_time_to_live_s,
                                table->options.transactional};
    return base_buf_put(buf, numbers, sizeof numbers);
}

/* Computes p->definition_id, a digest of the definitions of the tables that the statement uses
 * (invariant 3). */
static int compute_definition_id(struct serveri_prepared *p, const struct cql_statement *statement)
{
    const struct cql_statement *s =
        has_substatements(statement) ? statement->modify.statements : statement;
    BASE_AUTO_BUF(buf, SIZE_MAX / 4);
    int rc = BASE_OK;
    for (; s && rc == BASE_OK; s = s->next) {
        const struct model_table *table = find_target(p, s);
        if (table)
            rc = serveri_put_table_fingerprint(&buf, table);
    }
    if (rc == BASE_OK)
        base_digest(buf.data, buf.len, p->definition_id);
    return rc;
}

/* Parses and prepares p->text against the current schema, and computes the entry's digests and
 * size. */
static int fill_prepared(struct serveri_prepared *p, struct node *node, struct base_err *err)
{
    struct cql_statement *statement;
    const struct cql_column_spec *columns, *binds;

    BASE_TRY(cql_parse(&p->arena, p->text, &statement, err));
    p->schema = node_schema(node);
    p->epoch = p->schema->epoch;
    const struct cql_context context = {
        .schema = p->schema, .system = node_system_schema(), .keyspace = p->keyspace};
    BASE_TRY(cql_prepare(&p->arena, statement, &context, &p->prepared, err));

    size_t column_count = cql_prepared_columns(p->prepared, &columns);
    size_t bind_count = cql_prepared_binds(p->prepared, &binds);
    int rc = cql_metadata_id(columns, column_count, p->metadata_id);
    if (rc == BASE_OK)
        rc = cql_metadata_id(binds, bind_count, p->binds_id);
    if (rc == BASE_OK)
        rc = compute_definition_id(p, statement);
    if (rc == BASE_OK)
        rc = compute_id(p, statement);

    p->size_bytes = size_without_plan(p) + p->arena.size_bytes;
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", base_err_describe(rc));
}

int serveri_prepared_make(struct node *node, struct base_slice text, struct base_slice keyspace,
                          struct serveri_prepared **out, struct base_err *err)
{
    /* The texts follow the entry rather than lie in its arena, because they outlive the plan. */
    struct serveri_prepared *p = calloc(1, sizeof *p + text.len + keyspace.len);
    *out = NULL;
    if (!p)
        return base_err_no_memory(err, "prepare");

    p->refs = 1;
    base_arena_init(&p->arena);

    uint8_t *texts = (uint8_t *)(p + 1);
    if (text.len)
        memcpy(texts, text.data, text.len);
    if (keyspace.len)
        memcpy(texts + text.len, keyspace.data, keyspace.len);
    p->text = base_slice(texts, text.len);
    p->keyspace = base_slice(texts + text.len, keyspace.len);
    p->summary = cql_summarize(p->text, p->keyspace);

    /* The cache limits the plan's memory afterwards. Only a short text is prepared on the loop. */
    struct base_account account = {node_get_statement_budget(node),
                                   .turn_max_ns = text.len < SERVERI_LONG_REQUEST
                                                      ? NODE_LOOP_TURN_MAX_NS
                                                      : SERVERI_OFFLOAD_TURN_MAX_NS};
    base_account_attach(&account, &p->arena);
    int rc = fill_prepared(p, node, err);
    p->arena.account = NULL;
    base_account_close(&account);

    if (rc != BASE_OK)
        serveri_prepared_release(p);
    else
        *out = p;
    return rc;
}

/* Adds `replacement` to the cache and records whether the metadata has changed since `old`, which
 * it replaces if both have the same role. */
static void replace_entry(struct serveri_prepared_cache *cache, struct serveri_prepared *old,
                          struct serveri_prepared *replacement)
{
    replacement->columns_changed =
        old->columns_changed ||
        memcmp(replacement->metadata_id, old->metadata_id, BASE_DIGEST_LEN) != 0;
    replacement->binds_changed =
        old->binds_changed || memcmp(replacement->binds_id, old->binds_id, BASE_DIGEST_LEN) != 0;
    if (strcmp(old->role, replacement->role) == 0)
        remove_entry(cache, old);
    insert_entry(cache, replacement);
}

struct serveri_prepared *serveri_prepared_intern(struct serveri_prepared_cache *cache,
                                                 const struct auth_principal *principal,
                                                 struct serveri_prepared *made)
{
    struct serveri_prepared *old = find_prepared(cache, principal, made->id);
    /* A role that has become a superuser must still replace its own entry, which it finds first. */
    if (auth_principal_get_rights(principal) != AUTH_RIGHTS_SUPERUSER || (old && old->role[0])) {
        memcpy(made->role, principal->role, sizeof made->role);
        made->role_since_us = principal->login_since_us;
    }

    if (old && old->epoch == made->epoch && !old->is_invalidated) {
        serveri_prepared_release(made);
        made = old;
        made->refs++;
        mark_used(cache, made);
    } else if (old) {
        replace_entry(cache, old, made);
    } else {
        insert_entry(cache, made);
    }
    return made;
}

/* Prepares `old` again after a schema change and returns its replacement. Returns NULL if the
 * statement is now invalid or memory is short. */
static struct serveri_prepared *reprepare(struct serveri_prepared_cache *cache, struct node *node,
                                          struct serveri_prepared *old)
{
    struct serveri_prepared *reprepared;
    int rc = serveri_prepared_make(node, old->text, old->keyspace, &reprepared, NULL);
    if (rc == BASE_OK &&
        memcmp(reprepared->definition_id, old->definition_id, BASE_DIGEST_LEN) == 0) {
        memcpy(reprepared->role, old->role, sizeof old->role);
        reprepared->role_since_us = old->role_since_us;
        replace_entry(cache, old, reprepared);
        return reprepared;
    }
    serveri_prepared_release(reprepared);
    old->is_invalidated = rc != BASE_E_NOMEM && rc != BASE_E_OVERLOADED;
    return NULL;
}

struct serveri_prepared *serveri_prepared_find(struct serveri_prepared_cache *cache,
                                               struct node *node,
                                               const struct auth_principal *principal,
                                               struct base_slice id)
{
    struct serveri_prepared *p =
        id.len == BASE_DIGEST_LEN ? find_prepared(cache, principal, id.data) : NULL;
    if (!p || p->is_invalidated)
        return NULL;
    if (p->epoch != node_schema_epoch(node))
        return reprepare(cache, node, p);
    p->refs++;
    mark_used(cache, p);
    return p;
}

const struct cql_summary *serveri_prepared_get_summary(struct serveri_prepared_cache *cache,
                                                       const struct auth_principal *principal,
                                                       struct base_slice id)
{
    const struct serveri_prepared *p =
        id.len == BASE_DIGEST_LEN ? find_prepared(cache, principal, id.data) : NULL;
    return p ? &p->summary : NULL;
}

/* Metadata known to a connection. */

/* Returns a key that identifies the statement together with its current result and bind marker
 * metadata. */
static uint64_t metadata_key(const struct serveri_prepared *p)
{
    return base_get_le64(p->id) ^ base_get_le64(p->metadata_id) ^ base_get_le64(p->binds_id + 8);
}

void serveri_prepared_mark_known(struct serveri_prepared_known *known_prepared,
                                 const struct serveri_prepared *p)
{
    if (!p->columns_changed && !p->binds_changed)
        return;
    if (!known_prepared->keys)
        known_prepared->keys = calloc(SERVERI_PREPARED_KNOWN_MAX, sizeof *known_prepared->keys);
    /* Without memory for the keys, the client will have to prepare the statement again. */
    if (known_prepared->keys)
        known_prepared->keys[known_prepared->count++ % SERVERI_PREPARED_KNOWN_MAX] =
            metadata_key(p);
}

bool serveri_prepared_known(const struct serveri_prepared_known *known_prepared,
                            const struct serveri_prepared *p, bool needs_columns)
{
    if (!p->binds_changed && !(p->columns_changed && needs_columns))
        return true;
    size_t count = known_prepared->count < SERVERI_PREPARED_KNOWN_MAX ? known_prepared->count
                                                                      : SERVERI_PREPARED_KNOWN_MAX;
    for (size_t i = 0; i < count; i++)
        if (known_prepared->keys[i] == metadata_key(p))
            return true;
    return false;
}
