/* The keyspaces and tables that the arguments of a restore name (target_private.h). */
#include <stdarg.h>
#include <stdio.h>

#include "base/c_locale.h"
#include "base/checksum.h"
#include "features/backup/local/marks.h"
#include "features/backup/target/target_private.h"
#include "model/schema/database.h"
#include "model/schema/outbox.h"

#define ORDINARY_TABLES_REMEDY                                                                     \
    "ordinary tables are restored only together, so restore their keyspace with --as KEYSPACE "    \
    "and copy from it in SQL"

/* Splits KEYSPACE[.TABLE]. The data of *table is NULL if there is no dot. */
static struct base_slice split_name(const char *text, struct base_slice *table)
{
    *table = base_slice_str(text);
    return base_slice_cut(table, '.');
}

const struct model_table *backupi_find_outbox(const struct backupi_selection *s,
                                              const struct backup_target_table *t)
{
    const bool is_sibling = base_slice_equal(t->keyspace, t->from->keyspace) &&
                            !base_slice_equal(t->name, t->from->name);
    return s->target->is_cluster || (s->has_new_name && is_sibling)
               ? NULL
               : model_table_get_outbox(s->backup->schema, t->from);
}

static void add_table(struct backupi_selection *s, const struct model_table *table)
{
    for (size_t i = 0; i < s->table_count; i++)
        if (s->tables[i].from == table)
            return;
    s->tables[s->table_count++] = (struct backup_target_table){
        .from = table, .keyspace = table->keyspace, .name = table->name};
}

/* Returns true if the name of `named`, or of the keyspace if that is NULL, selects `table`. Either
 * table of a replicated database stands for both. */
static bool selects(const struct model_table *named, const struct model_table *table)
{
    if (!named)
        return !table->view && !backup_is_staged(table) && !model_table_is_outbox(table);
    return table == named ||
           (model_is_database_table(named->name) && model_is_database_table(table->name));
}

/* Adds one table of the keyspace, or all of them if `table` is NULL. */
static void add_keyspace(struct backupi_selection *s, const struct model_keyspace *keyspace,
                         const struct model_table *table)
{
    if (base_slice_equal(keyspace->name, BACKUPI_AUTH_KEYSPACE)) {
        s->roles = model_schema_table(s->backup->schema, keyspace->name, BASE_SLICE_LIT("roles"));
        if (s->roles && model_table_column(s->roles, BASE_SLICE_LIT("id")))
            s->grants = model_schema_table(s->backup->schema, keyspace->name,
                                           BASE_SLICE_LIT("role_permissions"));
        return;
    }

    struct backupi_target_keyspace *k = s->keyspaces;
    while (k < s->keyspaces + s->keyspace_count && k->from != keyspace)
        k++;
    if (k == s->keyspaces + s->keyspace_count)
        s->keyspaces[s->keyspace_count++] =
            (struct backupi_target_keyspace){.from = keyspace, .name = keyspace->name};
    k->is_whole |= !table;

    for (size_t i = 0; i < keyspace->table_count; i++)
        if (selects(table, keyspace->tables[i]) &&
            !(s->target->omits_pages && model_is_database_table(keyspace->tables[i]->name)))
            add_table(s, keyspace->tables[i]);
}

/* Reports that the backup lacks the table `text`, and lists the first tables of its keyspace. */
static int report_missing_table(const struct backupi_selection *s,
                                const struct model_keyspace *keyspace, const char *text,
                                struct base_err *err)
{
    char names[200] = "no tables", rest[32] = "";
    size_t len = 0, omitted_count = 0;

    for (size_t i = 0; i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        if (table->view)
            continue;
        if (omitted_count > 0 || len + strlen(", ") + table->name.len >= sizeof names)
            omitted_count++;
        else
            len += (size_t)snprintf(names + len, sizeof names - len, "%s%.*s", len ? ", " : "",
                                    BASE_SLICE_ARG(table->name));
    }

    if (omitted_count > 0)
        snprintf(rest, sizeof rest, " and %zu more", omitted_count);
    const bool has_database =
        model_schema_table(s->backup->schema, keyspace->name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD));
    return base_err_set(err, BASE_E_NOTFOUND,
                        "backup %s has no table %s; check the name, or choose another backup with "
                        "--backup; in that keyspace it has %s%s%s",
                        s->backup->id, text, names, rest,
                        has_database ? "; " ORDINARY_TABLES_REMEDY : "");
}

static int add_name(struct backupi_selection *s, const char *text, struct base_err *err)
{
    const struct model_schema *schema = s->backup->schema;
    struct base_slice name;
    const struct base_slice keyspace_name = split_name(text, &name);
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, keyspace_name);
    const struct model_table *table =
        keyspace && name.data ? model_schema_table(schema, keyspace->name, name) : NULL;

    if (keyspace && name.data && !table)
        return report_missing_table(s, keyspace, text, err);
    if (!keyspace)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "backup %s has no keyspace %.*s; check the name, or choose an older "
                            "backup with --backup",
                            s->backup->id, BASE_SLICE_ARG(keyspace_name));
    if (model_keyspace_is_diagnostic(keyspace->name))
        return base_err_set(err, BASE_E_INVALID,
                            "%s describes the activity of its cluster and cannot be restored",
                            text);
    if (table && table->view)
        return base_err_set(
            err, BASE_E_INVALID,
            "%s is a materialized view; restore its base table " BACKUP_NAME_FMT
            ", which brings the view back",
            text, BACKUP_NAME_ARG(model_schema_table_by_id(schema, table->view->table_id)));

    add_keyspace(s, keyspace, table);
    return BASE_OK;
}

static int apply_new_name(struct backupi_selection *s, const char *text, struct base_err *err)
{
    if (s->keyspace_count == 0)
        return base_err_set(err, BASE_E_INVALID, "roles cannot be restored under another name");

    struct backupi_target_keyspace *k = &s->keyspaces[0];
    struct base_slice table, keyspace = split_name(text, &table);
    if (!k->is_whole && !table.data) {
        table = keyspace;
        keyspace = k->name;
    }

    if (!model_short_name_valid(keyspace) ||
        (k->is_whole ? table.data != NULL : !model_name_valid(table)))
        return base_err_set(err, BASE_E_INVALID,
                            "--as must be %s, with 1 to %d letters, digits and underscores in a "
                            "name (%d for a table), not \"%s\"",
                            k->is_whole ? "KEYSPACE" : "[KEYSPACE.]TABLE", MODEL_SHORT_NAME_LEN_MAX,
                            MODEL_NAME_LEN_MAX, text);
    if (base_slice_equal(keyspace, BACKUPI_AUTH_KEYSPACE) || model_keyspace_is_diagnostic(keyspace))
        return base_err_set(err, BASE_E_INVALID, "--as cannot name a system keyspace");
    if (!k->is_whole &&
        (model_is_database_table(table) || model_is_database_table(s->tables[0].name)))
        return base_err_set(err, BASE_E_INVALID,
                            "--as cannot apply to a table of pages; " ORDINARY_TABLES_REMEDY);

    k->name = keyspace;
    for (size_t i = 0; i < s->table_count; i++) {
        s->tables[i].keyspace = keyspace;
        s->tables[i].name = k->is_whole ? s->tables[i].name : table;
    }
    return BASE_OK;
}

/* Adds the outboxes of the selected tables, which have their new names. */
static void add_outboxes(struct backupi_selection *s)
{
    for (size_t i = 0; i < s->table_count; i++) {
        const struct backup_target_table *t = &s->tables[i];
        const struct model_table *outbox = backupi_find_outbox(s, t);
        if (outbox) {
            add_table(s, outbox);
            s->tables[s->table_count - 1].keyspace = t->keyspace;
        } else if (model_table_get_outbox(s->backup->schema, t->from)) {
            backupi_warn(s,
                         BACKUP_NAME_FMT
                         " is restored without its unsent changes, and will not be pushed",
                         BACKUP_NAME_ARG(t));
        }
    }
}

int backupi_select(const struct backup_target *target, const struct backup_target_request *q,
                   struct base_arena *arena, struct backupi_selection *s, struct base_err *err)
{
    const struct model_schema *schema = q->backup->schema;
    *s = (struct backupi_selection){
        .target = target,
        .backup = q->backup,
        .may_overwrite = q->may_overwrite,
        .has_new_name = q->new_name != NULL,
        .keyspaces = base_arena_alloc(arena, (schema->keyspace_count + 1) * sizeof *s->keyspaces),
        .tables = base_arena_alloc(arena, (schema->table_count + 1) * sizeof *s->tables)};
    if (!s->keyspaces || !s->tables)
        return base_err_no_memory(err, "select the tables");

    for (size_t i = 0; q->name_count == 0 && i < schema->keyspace_count; i++)
        if (!model_keyspace_is_diagnostic(schema->keyspaces[i].name))
            add_keyspace(s, &schema->keyspaces[i], NULL);
    for (size_t i = 0; i < q->name_count; i++)
        BASE_TRY(add_name(s, q->names[i], err));
    if (q->new_name)
        BASE_TRY(apply_new_name(s, q->new_name, err));
    add_outboxes(s);

    /* The hash identifies the selected tables and their names in the target. */
    for (size_t i = 0; i < s->table_count; i++) {
        const struct backup_target_table *t = &s->tables[i];
        s->hash = base_checksum_seeded(&t->from->id, sizeof t->from->id, s->hash);
        s->hash = base_checksum_seeded(t->keyspace.data, t->keyspace.len, s->hash);
        s->hash = base_checksum_seeded(t->name.data, t->name.len, s->hash);
    }
    return BASE_OK;
}

void backupi_warn(const struct backupi_selection *s, const char *fmt, ...)
{
    char text[512 + 8 * MODEL_NAME_LEN_MAX];
    va_list args;
    va_start(args, fmt);
    base_vformat(text, sizeof text, fmt, args);
    va_end(args);
    s->target->warn(s->target->ctx, text);
}
