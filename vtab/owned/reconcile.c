/* Makes a store agree with a committed registry (reconcile.h). */
#include "vtab/owned/reconcile.h"

#include <stdio.h>

#include "node/client.h"
#include "vtab/owned/ownership.h"

SQLITE_EXTENSION_INIT3

#define ORPHAN_PREFIX "orphan_"
#define ID_SUFFIX_BYTES 6
#define STEM_LEN_MAX (BASE_NAME_LEN_MAX - 1 - 2 * ID_SUFFIX_BYTES)

/* Returns at most `len_max` bytes of the name in lower case, with '_' for each byte that a CQL name
 * cannot contain. */
static struct vtabi_cql_name fold_name(const char *sql_name, size_t len_max)
{
    struct vtabi_cql_name name = {{0}};
    for (size_t i = 0; i < len_max && sql_name[i]; i++) {
        const char c = sql_name[i];
        name.text[i] = c;
        if (c >= 'A' && c <= 'Z')
            name.text[i] = (char)(c - 'A' + 'a');
        else if (!base_name_valid(base_slice(&sql_name[i], 1)))
            name.text[i] = '_';
    }
    return name;
}

struct vtabi_cql_name vtabi_make_provisional_name(const char *sql_name, struct base_uuid id)
{
    struct vtabi_cql_name name = fold_name(sql_name, STEM_LEN_MAX);
    size_t len = strlen(name.text);
    name.text[len++] = '_';
    for (size_t i = 0; i < ID_SUFFIX_BYTES; i++, len += 2)
        snprintf(name.text + len, 3, "%02x", id.b[i]);
    return name;
}

struct vtabi_cql_name vtabi_make_preferred_name(const char *sql_name, struct base_uuid id)
{
    return base_name_valid(base_slice_str(sql_name)) ? fold_name(sql_name, BASE_NAME_LEN_MAX)
                                                     : vtabi_make_provisional_name(sql_name, id);
}

bool vtabi_needs_reconciling(const struct base_schema *schema, const struct vtabi_record *record,
                             const char *owner)
{
    const struct base_table *table = base_schema_table_by_id(schema, record->id);
    if (!table || !node_is_table_owner(table, owner))
        return false;
    if (!record->name)
        return true;
    const struct vtabi_cql_name preferred = vtabi_make_preferred_name(record->name, record->id);
    return !base_slice_equal(table->name, base_slice_str(preferred.text));
}

int vtabi_set_orphan_aside(struct node *node, const struct base_table *orphan, const char *owner,
                           struct base_err *err)
{
    char stem[sizeof ORPHAN_PREFIX + BASE_NAME_LEN_MAX];
    snprintf(stem, sizeof stem, ORPHAN_PREFIX "%.*s", BASE_SLICE_ARG(orphan->name));
    const struct vtabi_cql_name name = vtabi_make_provisional_name(stem, orphan->id);
    sqlite3_log(
        SQLITE_WARNING,
        "ringlet: no definition owns table %.*s in %s; its rows are kept as " NODE_DEFAULT_KEYSPACE
        ".%s",
        BASE_SLICE_ARG(orphan->name), node_dir(node), name.text);
    return node_rename_owned_table(node, orphan->id, owner, base_slice_str(name.text), err);
}

/* Sets aside the orphan, if there is one, that has the name which the record's table needs. */
static int free_preferred_name(struct node *node, const struct vtabi_records *records,
                               const struct vtabi_record *record, const char *owner,
                               struct base_err *err)
{
    struct base_schema *schema = node_schema(node);
    const struct vtabi_cql_name name = vtabi_make_preferred_name(record->name, record->id);
    const struct base_table *holder =
        base_schema_table(schema, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE), base_slice_str(name.text));
    const int rc = holder && vtabi_needs_reconciling(schema, record, owner) &&
                           vtabi_is_orphan(holder, records, owner)
                       ? vtabi_set_orphan_aside(node, holder, owner, err)
                       : BASE_OK;
    base_schema_release(schema);
    return rc;
}

/* Gives the table its preferred name if that is free, and otherwise its provisional one. */
static int rename_table(struct node *node, const struct vtabi_record *record, const char *owner,
                        struct base_err *err)
{
    struct base_schema *schema = node_schema(node);
    struct vtabi_cql_name name = vtabi_make_preferred_name(record->name, record->id);
    if (base_schema_table(schema, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE), base_slice_str(name.text)))
        name = vtabi_make_provisional_name(record->name, record->id);
    const int rc =
        vtabi_needs_reconciling(schema, record, owner)
            ? node_rename_owned_table(node, record->id, owner, base_slice_str(name.text), err)
            : BASE_OK;
    base_schema_release(schema);
    return rc;
}

int vtabi_reconcile(struct node *node, const struct vtabi_records *records, const char *owner,
                    struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < records->count; i++)
        rc = records->items[i].name
                 ? free_preferred_name(node, records, &records->items[i], owner, err)
                 : node_drop_owned_table(node, records->items[i].id, owner, err);
    /* Tables may have exchanged their names. After the first pass, none has another's name. */
    for (int pass = 0; pass < 2; pass++)
        for (size_t i = 0; rc == BASE_OK && i < records->count; i++)
            if (records->items[i].name)
                rc = rename_table(node, &records->items[i], owner, err);
    return rc;
}
