/* What a restore removes from its target apart from rows, and the user's consent to that
 * (target_private.h, docs/design/copy.md). */
#include <stdio.h>

#include "features/backup/local/load.h"
#include "features/backup/local/protection.h"
#include "features/backup/target/target_private.h"
#include "model/schema/database.h"
#include "model/schema/sql_definition.h"
#include "model/schema/tombstone_gc.h"

/* Adds a line about the part `name` of the table `old`. */
static void add_loss(struct base_buf *out, const struct model_table *old, const char *kind,
                     struct base_slice name, const char *change)
{
    base_buf_addf(out, BACKUP_NAME_FMT ": %s%.*s%s\n", BACKUP_NAME_ARG(old), kind,
                  BASE_SLICE_ARG(name), change);
}

/* Adds the columns, indexes and views of `old` that its replacement `t` lacks, and the columns that
 * it defines differently. */
static void add_dropped_parts(const struct model_table *old, const struct backup_target_table *t,
                              struct base_buf *out)
{
    static const char dropped[] = " is not in the backup, so --overwrite drops it";
    const struct model_table *from = t->from;
    char text[BACKUPI_DERIVED_NAME_SIZE];

    for (size_t i = 0; i < old->column_count; i++) {
        const struct model_column *column = &old->columns[i];
        const struct model_column *saved = model_table_column(from, column->name);
        if (!saved || saved->kind != column->kind ||
            !backup_load_is_same_type(saved->type, column->type, true))
            add_loss(out, old, "the column ", column->name,
                     saved ? " gets the type and the role in the key that it has in the backup"
                           : dropped);
    }

    for (size_t i = 0; i < old->index_count; i++) {
        bool is_kept = false;
        for (size_t k = 0; k < from->index_count; k++)
            is_kept |= base_slice_equal(backupi_derive_name(t, from->indexes[k].name, text),
                                        old->indexes[i].name);
        if (!is_kept)
            add_loss(out, old, "the index ", old->indexes[i].name, dropped);
    }

    for (size_t i = 0; i < old->view_count; i++) {
        bool is_kept = false;
        for (size_t k = 0; k < from->view_count; k++)
            is_kept |= base_slice_equal(backupi_derive_name(t, from->views[k]->name, text),
                                        old->views[i]->name);
        if (!is_kept)
            add_loss(out, old, "the view ", old->views[i]->name, dropped);
    }
}

static bool is_none(struct base_slice read_repair)
{
    return base_slice_equal(read_repair, base_slice_str("NONE"));
}

/* Returns true if `b` purges tombstones in a case in which `a` keeps them. */
static bool purges_earlier(const struct model_table_options *a, const struct model_table_options *b)
{
    return model_gc_get_repair_limit_s(b, 0) > model_gc_get_repair_limit_s(a, 0) ||
           (model_tombstone_gc(b) == MODEL_TOMBSTONE_GC_IMMEDIATE && model_gc_get_grace_s(a) > 0);
}

/* Adds the options of `old` that retain or protect data, and that the table `from` would weaken. */
static void add_weakened_options(const struct model_table *old, const struct model_table *from,
                                 struct base_buf *out)
{
    const struct model_table_options *a = &old->options, *b = &from->options;
    const struct base_slice definition = model_table_get_sql_definition(old);
    const struct {
        const char *name;
        bool is_weakened;
        long before, after;
        const char *change; /* describes a change that is neither numeric nor to "off" */
    } options[] = {
        {"default_time_to_live", a->default_time_to_live_s != b->default_time_to_live_s,
         a->default_time_to_live_s, b->default_time_to_live_s, NULL},
        {"gc_grace_seconds", a->gc_grace_s > b->gc_grace_s, a->gc_grace_s, b->gc_grace_s, NULL},
        {"tombstone_gc", purges_earlier(a, b), 0, 0,
         " changes to a mode that purges tombstones earlier"},
        {"cdc", a->cdc && !b->cdc, 0, 0, NULL},
        {"crc_check_chance", a->crc_check_chance > b->crc_check_chance, 0, 0,
         b->crc_check_chance > 0 ? " is lowered" : NULL},
        {"read_repair", !is_none(a->read_repair) && is_none(b->read_repair), 0, 0, NULL},
        {"allow_auto_snapshot", a->allow_auto_snapshot && !b->allow_auto_snapshot, 0, 0, NULL},
        {"incremental_backups", a->incremental_backups && !b->incremental_backups, 0, 0, NULL},
    };

    for (size_t i = 0; i < BASE_COUNT(options); i++) {
        char change[64] = " is turned off";
        if (options[i].before != options[i].after)
            snprintf(change, sizeof change, " changes from %ld to %ld", options[i].before,
                     options[i].after);
        if (options[i].is_weakened)
            add_loss(out, old, "the option ", base_slice_str(options[i].name),
                     options[i].change ? options[i].change : change);
    }

    if (definition.len && !base_slice_equal(definition, model_table_get_sql_definition(from)))
        base_buf_addf(out,
                      BACKUP_NAME_FMT ": its SQL definition, with its constraints, has changed "
                                      "since the backup; repeat the later migrations\n",
                      BACKUP_NAME_ARG(old));
}

static void add_table_losses(const struct backupi_selection *s, const struct model_schema *schema,
                             const struct backup_target_table *t, struct base_buf *out)
{
    const struct model_table *old = model_schema_table(schema, t->keyspace, t->name);
    if (old && t->state == BACKUP_TARGET_EMPTY)
        backup_add_lost_protection(t->from, old, old, false, out);
    if (!old || t->state != BACKUP_TARGET_REPLACED)
        return;

    if (base_slice_equal(old->name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD)))
        s->target->notify("--overwrite discards all present ordinary tables of %.*s",
                          BASE_SLICE_ARG(old->keyspace));
    else if (!model_is_database_table(old->name))
        s->target->notify("--overwrite discards the present rows%s of " BACKUP_NAME_FMT,
                          old->options.cdc ? " and the change feed" : "", BACKUP_NAME_ARG(old));
    backup_add_lost_protection(old, t->from, old, false, out);
    add_dropped_parts(old, t, out);
    add_weakened_options(old, t->from, out);
}

int backupi_confirm_losses(struct node_session *session, struct backup_restore *restore,
                           const struct backupi_selection *s, struct base_err *err)
{
    struct model_schema *schema = node_schema(node_session_node(session));
    BASE_AUTO_BUF(losses, SIZE_MAX);

    for (size_t i = 0; i < s->table_count; i++)
        add_table_losses(s, schema, &s->tables[i], &losses);
    int rc = backupi_add_access_changes(session, restore, s, schema, &losses, err);
    if (base_buf_end(&losses) != BASE_OK && rc == BASE_OK)
        rc = base_err_no_memory(err, "restore");

    for (size_t at = 0, len; rc == BASE_OK && at < losses.len; at += len + 1) {
        const char *line = (const char *)losses.data + at;
        len = (size_t)((const char *)memchr(line, '\n', losses.len - at) - line);
        backupi_warn(s, "%.*s", (int)len, line);
    }
    if (rc == BASE_OK && losses.len)
        rc = s->target->confirm(s->target->ctx, err);

    model_schema_release(schema);
    return rc;
}
