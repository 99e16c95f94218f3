/* Native protocol events. Pushes SCHEMA_CHANGE, TOPOLOGY_CHANGE and STATUS_CHANGE to the
 * connections that registered for them.
 *
 * Invariants:
 *  1. Events are derived by comparing the last reported state with the current one. None is lost,
 *     however many changes happen at once, and a change that was undone in between is not reported.
 *  2. A schema change is reported as soon as this node has applied it, as in Cassandra. The event
 *     therefore precedes the response to the statement that made the change.
 *  3. A member is up when it is alive, has finished joining and has announced its client address.
 *     Events carry that address.
 *  4. While no connection is registered, no state is stored or compared. */
#include "base/log.h"
#include "cql/cql.h"
#include "replication/replication.h"
#include "server/native/native_private.h"

/* A keyspace, user type or table. */
struct serveri_object_seen {
    /* 'K' (keyspace), 'T' (type) or 't' (table). Drops are reported in reverse sort order, so the
     * contents of a keyspace are dropped before the keyspace. */
    char target;
    struct base_slice keyspace, name; /* in the schema */
    uint64_t hash;                    /* of the definition as clients see it */
};
/* A member as last reported. */
struct serveri_member_seen {
    struct base_uuid host_id;
    /* `known`: reported as NEW_NODE, or a member from the start. `present`: found in the ring
     * during the current comparison. */
    bool up, known, present;
    struct repl_native native; /* the address and port at which it serves clients */
};

void serveri_events_clear(struct serveri_native *native)
{
    struct serveri_native_events *e = &native->events;
    model_schema_release(e->schema);
    free(e->members);
    e->members = NULL;
    e->member_count = e->member_cap = 0;
    e->schema = NULL;
    e->has_baseline = false;
}

static bool has_registered_conn(const struct serveri_native *native)
{
    for (const struct serveri_native_conn *c = LIST_FIRST(&native->conns); c;
         c = LIST_NEXT(c, link))
        if (c->registered)
            return true;
    return false;
}

/* Sends the event to every connection that registered for its kind. */
static void broadcast_event(struct serveri_native *native, const struct cql_event *event)
{
    BASE_AUTO_BUF(body, 1 << 20);
    int rc = cql_put_event(&body, event);
    for (struct serveri_native_conn *c = LIST_FIRST(&native->conns); c && rc == BASE_OK;
         c = LIST_NEXT(c, link))
        if (c->registered & (1u << event->kind))
            serveri_conn_push_event(c, base_buf_view(&body));
}

/* The schema. */

static int hash_table_definition(const struct model_table *table, struct base_buf *text,
                                 uint64_t *hash)
{
    base_buf_reset(text);
    BASE_TRY(cql_describe_table(table, text));
    BASE_TRY(serveri_put_table_fingerprint(text, table));
    for (size_t i = 0; i < table->index_count; i++) {
        const struct model_index *index = &table->indexes[i];
        base_buf_add_bytes(text, index->name);
        base_buf_addf(text, "%u %u %d", index->id, index->column, (int)index->target);
    }
    /* Unlike Cassandra, report a TRUNCATE, so that cassandra:// clients stop their reads. */
    *hash = base_checksum_seeded(text->data, text->len, (uint64_t)table->truncated_us);
    return base_buf_end(text);
}

/* The objects of a schema that another one does not share. */
struct object_list {
    struct serveri_object_seen *objects;
    size_t count, cap;
    struct base_buf text; /* scratch space for the definition being hashed */
};

static int add_object(struct object_list *g, char target, struct base_slice keyspace,
                      struct base_slice name, uint64_t hash)
{
    BASE_TRY(base_array_reserve((void **)&g->objects, &g->cap, g->count + 1, sizeof *g->objects));
    g->objects[g->count++] = (struct serveri_object_seen){target, keyspace, name, hash};
    return BASE_OK;
}

/* Adds the keyspace and its types, except for what `other` shares. */
static int add_keyspace(struct object_list *g, const struct model_keyspace *ks,
                        const struct model_schema *other)
{
    const struct model_keyspace *same = model_schema_keyspace(other, ks->name);
    if (!same || same->name.data != ks->name.data) {
        base_buf_reset(&g->text);
        BASE_TRY(cql_describe_keyspace(ks, &g->text));
        BASE_TRY(add_object(g, 'K', ks->name, (struct base_slice){0},
                            base_checksum(g->text.data, g->text.len)));
    }

    for (size_t i = 0; i < ks->type_count; i++) {
        const struct model_user_type *type = model_schema_type(other, ks->name, ks->types[i].name);
        if (type && type->type == ks->types[i].type)
            continue;
        base_buf_reset(&g->text);
        BASE_TRY(cql_describe_type(&ks->types[i], &g->text));
        BASE_TRY(add_object(g, 'T', ks->name, ks->types[i].name,
                            base_checksum(g->text.data, g->text.len)));
    }
    return BASE_OK;
}

static int compare_objects(const void *a_, const void *b_)
{
    const struct serveri_object_seen *a = a_, *b = b_;
    int c = (a->target > b->target) - (a->target < b->target);
    if (c == 0)
        c = base_slice_compare(a->keyspace, b->keyspace);
    return c ? c : base_slice_compare(a->name, b->name);
}

/* Fills a zeroed list, sorted. The caller frees g->objects, even after a failure. */
static int collect_objects(struct object_list *g, const struct model_schema *schema,
                           const struct model_schema *other)
{
    int rc = BASE_OK;
    base_buf_init(&g->text, 64u << 20);
    for (size_t i = 0; i < schema->keyspace_count && rc == BASE_OK; i++)
        rc = add_keyspace(g, &schema->keyspaces[i], other);

    struct model_schema_position at = {0};
    for (const struct model_table *table;
         rc == BASE_OK && (table = model_schema_next_unshared(schema, other, &at));) {
        uint64_t hash;
        if ((rc = hash_table_definition(table, &g->text, &hash)) == BASE_OK)
            rc = add_object(g, 't', table->keyspace, table->name, hash);
    }

    base_buf_fini(&g->text);
    if (rc == BASE_OK && g->count)
        qsort(g->objects, g->count, sizeof *g->objects, compare_objects);
    return rc;
}

static void push_schema_change(struct serveri_native *native, const char *change,
                               const struct serveri_object_seen *t)
{
    const char *target = t->target == 'K' ? "KEYSPACE" : t->target == 'T' ? "TYPE" : "TABLE";
    const struct cql_event event = {.kind = CQL_EVENT_SCHEMA_CHANGE,
                                    .change = base_slice_str(change),
                                    .target = base_slice_str(target),
                                    .keyspace = t->keyspace,
                                    .name = t->name};
    broadcast_event(native, &event);
}

static const struct serveri_object_seen *find_object(const struct serveri_object_seen *objects,
                                                     size_t count,
                                                     const struct serveri_object_seen *key)
{
    return count ? bsearch(key, objects, count, sizeof *objects, compare_objects) : NULL;
}

/* Pushes the drops in reverse order, and then the creations and updates. */
static void push_schema_differences(struct serveri_native *native, const struct object_list *before,
                                    const struct object_list *now)
{
    for (size_t i = before->count; i-- > 0;)
        if (!find_object(now->objects, now->count, &before->objects[i]))
            push_schema_change(native, "DROPPED", &before->objects[i]);
    for (size_t i = 0; i < now->count; i++) {
        const struct serveri_object_seen *old =
            find_object(before->objects, before->count, &now->objects[i]);
        if (!old)
            push_schema_change(native, "CREATED", &now->objects[i]);
        else if (old->hash != now->objects[i].hash)
            push_schema_change(native, "UPDATED", &now->objects[i]);
    }
}

/* Reports the differences from the last reported schema, and records the new one. The first call
 * only records it. */
static void publish_schema_changes(struct serveri_native *native)
{
    struct serveri_native_events *e = &native->events;
    struct node_cluster *cluster = native->node->cluster;
    struct model_schema *schema = repl_schema(cluster->repl);
    struct object_list before = {0}, now = {0};
    if (schema == e->schema)
        return;

    if (!e->schema || (collect_objects(&before, e->schema, schema) == BASE_OK &&
                       collect_objects(&now, schema, e->schema) == BASE_OK)) {
        push_schema_differences(native, &before, &now);
        model_schema_release(e->schema);
        e->schema = model_schema_acquire(schema);
    } else {
        base_logf(native->node->log, BASE_LOG_WARN,
                  "cannot notify clients of a schema change: out of memory");
    }
    free(before.objects);
    free(now.objects);
}

/* Members. */

static void push_node_event(struct serveri_native *native, enum cql_event_kind kind,
                            const char *change, const struct repl_native *at)
{
    const struct cql_event event = {.kind = kind,
                                    .change = base_slice_str(change),
                                    .port = at->port,
                                    .address = base_slice(at->address, at->address_len)};
    if (at->address_len)
        broadcast_event(native, &event);
}

/* Finds or creates the last reported state of a member. Returns NULL if out of memory. */
static struct serveri_member_seen *get_member_state(struct serveri_native_events *e,
                                                    struct base_uuid host_id)
{
    for (size_t i = 0; i < e->member_count; i++)
        if (base_uuid_equal(e->members[i].host_id, host_id))
            return &e->members[i];
    if (base_array_reserve((void **)&e->members, &e->member_cap, e->member_count + 1,
                           sizeof *e->members) != BASE_OK)
        return NULL;
    e->members[e->member_count] = (struct serveri_member_seen){.host_id = host_id};
    return &e->members[e->member_count++];
}

static bool is_same_endpoint(const struct repl_native *a, const struct repl_native *b)
{
    return a->address_len == b->address_len && a->port == b->port &&
           memcmp(a->address, b->address, a->address_len) == 0;
}

/* Returns true if a live member, which may be this node, serves clients at `endpoint`. */
static bool is_served(const struct repl *repl, const struct repl_native *endpoint)
{
    for (size_t i = 0; i < repl_ring(repl)->member_count; i++) {
        struct repl_peer_info info;
        repl_peer_get(repl, i, &info);
        if (info.alive && is_same_endpoint(&info.native, endpoint))
            return true;
    }
    return false;
}

/* Pushes the event unless a live member now uses `endpoint`. Drivers identify nodes by address, so
 * the event would make them drop that member. */
static void push_departure(struct serveri_native *native, enum cql_event_kind kind,
                           const char *change, const struct repl_native *endpoint)
{
    if (!is_served(native->node->cluster->repl, endpoint))
        push_node_event(native, kind, change, endpoint);
}

/* Compares one member with its last reported state and pushes DOWN, REMOVED_NODE, NEW_NODE and UP
 * as needed. A changed client address is reported as a removal followed by a new node. */
static void publish_member_change(struct serveri_native *native, const struct ring_member *member,
                                  const struct repl_peer_info *info)
{
    struct serveri_native_events *e = &native->events;
    struct serveri_member_seen *m = get_member_state(e, member->host_id);
    bool up = info->alive && info->native.address_len && member->state != RING_MEMBER_JOINING;

    if (!m)
        return;
    m->present = true;

    if (m->up && !up && info->alive)
        push_node_event(native, CQL_EVENT_STATUS_CHANGE, "DOWN", &m->native);
    else if (m->up && !up)
        push_departure(native, CQL_EVENT_STATUS_CHANGE, "DOWN", &m->native);

    if (m->native.address_len && info->native.address_len &&
        !is_same_endpoint(&m->native, &info->native)) {
        push_departure(native, CQL_EVENT_TOPOLOGY_CHANGE, "REMOVED_NODE", &m->native);
        m->known = m->up = false;
    }
    if (info->native.address_len)
        m->native = info->native;

    if (!e->has_baseline)
        m->known = member->state != RING_MEMBER_JOINING;
    else if (up && !m->known)
        push_node_event(native, CQL_EVENT_TOPOLOGY_CHANGE, "NEW_NODE", &m->native);
    m->known = m->known || up;
    if (e->has_baseline && up && !m->up)
        push_node_event(native, CQL_EVENT_STATUS_CHANGE, "UP", &m->native);
    m->up = up;
}

static void publish_member_changes(struct serveri_native *native)
{
    struct serveri_native_events *e = &native->events;
    struct repl *repl = native->node->cluster->repl;
    const struct ring_state *ring = repl_ring(repl);

    for (size_t i = 0; i < e->member_count; i++)
        e->members[i].present = false;

    for (size_t i = 0; i < ring->member_count; i++) {
        struct repl_peer_info info;
        if (base_uuid_equal(ring->members[i].host_id, native->node->identity.host_id))
            continue;
        repl_peer_get(repl, i, &info);
        publish_member_change(native, &ring->members[i], &info);
    }

    /* The members that were not marked above have left the ring. */
    for (size_t i = e->member_count; i-- > 0;) {
        if (e->members[i].present)
            continue;
        push_departure(native, CQL_EVENT_TOPOLOGY_CHANGE, "REMOVED_NODE", &e->members[i].native);
        e->members[i] = e->members[--e->member_count];
    }
}

void serveri_events_publish(struct serveri_native *native)
{
    if (!native->node->cluster->repl)
        return;
    if (!has_registered_conn(native)) {
        if (native->events.has_baseline)
            serveri_events_clear(native);
        return;
    }
    publish_schema_changes(native);
    publish_member_changes(native);
    native->events.has_baseline = true;
}
