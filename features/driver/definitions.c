/* Stores what SQL knows of a table in its comment, because Apache Cassandra discards `extensions`
 * and has no constraints (docs/formats/catalog.md#definitions-in-comments).
 *
 * The user's own comment comes first. MARK and a list of items (model_sql_put_item()) follow it,
 * which are keys and their values. The comment is untrusted, and whatever is malformed in it stays
 * a comment. */
#include "base/c_locale.h"
#include "cql/cql.h"
#include "features/driver/driver_private.h"
#include "model/schema/constraint.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"

#define MARK "\n-- Ringlet's SQL definition, which a new comment must keep: "
#define KEY_KEY "key" /* precedes a key column, which CQL may rename, with its place in the key */
#define COLUMN_KEY "column" /* occurs for each column, in SQL's order */
#define CHECK_KEY "check"   /* has the constraints of the preceding column, in CQL */
#define TIME_KEY "written_ms"
#define COMMENT_LEN_MAX ((size_t)16 << 20)

bool driveri_has_definition(const struct model_table *table)
{
    for (size_t i = 0; i < table->options.extensions.count; i++)
        if (model_is_sql_extension(table->options.extensions.items[i].key))
            return !table->view;
    return false;
}

static void put_entry(const char *key, struct base_slice value, struct base_buf *out)
{
    model_sql_put_item(base_slice_str(key), out);
    model_sql_put_item(value, out);
}

static void put_number(const char *key, int64_t number, struct base_buf *out)
{
    char text[24];
    base_format(text, sizeof text, "%lld", (long long)number);
    put_entry(key, base_slice_str(text), out);
}

/* Appends the entries of the table's column at this index. */
static void put_column(const struct model_table *table, size_t index, struct base_buf *out)
{
    const struct model_column *column = &table->columns[index];
    BASE_AUTO_BUF(name, COMMENT_LEN_MAX);
    BASE_AUTO_BUF(check, COMMENT_LEN_MAX);
    if (model_column_is_key(column))
        put_number(KEY_KEY, (int64_t)index, out);
    put_entry(COLUMN_KEY, column->name, out);
    if (!column->check.len)
        return;

    base_buf_record(&check, cql_put_identifier(column->name, &name));
    model_check_print(column, base_buf_view(&name), &check);
    base_buf_record(out, base_buf_end(&check));
    put_entry(CHECK_KEY, base_buf_view(&check), out);
}

int driveri_pack_definition(struct base_arena *arena, const struct model_table *table,
                            int64_t now_us, struct model_table *out)
{
    *out = *table;
    if (!driveri_has_definition(table))
        return BASE_OK;

    const struct model_options *all = &table->options.extensions;
    struct model_column *columns = base_arena_alloc(arena, table->column_count * sizeof *columns);
    struct base_buf comment;
    if (!columns)
        return BASE_E_NOMEM;

    base_buf_init_in_arena(&comment, arena, COMMENT_LEN_MAX);
    base_buf_add_slice(&comment, table->options.comment);
    base_buf_add_str(&comment, MARK);
    for (const struct model_option *e = all->items; e < all->items + all->count; e++) {
        if (!model_is_sql_extension(e->key))
            continue;
        model_sql_put_item(e->key, &comment);
        model_sql_put_item(e->value, &comment);
    }

    for (size_t i = 0; i < table->column_count; i++) {
        put_column(table, table->columns_by_id[i], &comment);
        columns[i] = table->columns[i];
        columns[i].check = (struct base_slice){0};
    }
    put_number(TIME_KEY, now_us / 1000, &comment);

    out->columns = columns;
    out->options.extensions = (struct model_options){0};
    out->options.comment = base_buf_view(&comment);
    return base_buf_end(&comment);
}

/* Unpacking. */

struct unpacking {
    struct base_arena *arena;
    const struct driveri_dropped_column *dropped;
    struct model_table *table;
    struct model_column *columns;
    struct model_column *last; /* that of the latest COLUMN_KEY, or NULL if it is gone */
    size_t key_index;          /* from KEY_KEY, or SIZE_MAX */
    uint32_t id_count;
    int64_t written_ms;
    struct base_buf *script;
};

/* Returns some number that is not negative if the text is no number. */
static int64_t parse_number(struct base_slice text)
{
    int64_t number = 0;
    for (size_t i = 0; i < text.len && i < 18; i++)
        number = number * 10 + (uint8_t)(text.data[i] - '0') % 10;
    return number;
}

/* Returns the list in the comment and sets *written_ms, or returns an empty slice if the comment
 * has no complete one. Its last entry is the time. */
static struct base_slice find_list(struct base_slice comment, int64_t *written_ms)
{
    const uint8_t *mark =
        comment.len ? memmem(comment.data, comment.len, MARK, strlen(MARK)) : NULL;
    if (!mark)
        return (struct base_slice){0};

    const size_t start = (size_t)(mark - comment.data) + strlen(MARK);
    struct base_slice rest = base_slice(comment.data + start, comment.len - start), key, value;
    while (model_sql_take_item(&rest, &key) && model_sql_take_item(&rest, &value)) {
        if (!base_slice_equal(key, BASE_SLICE_LIT(TIME_KEY)))
            continue;
        *written_ms = parse_number(value);
        return base_slice(comment.data + start, comment.len - start - rest.len);
    }
    return (struct base_slice){0};
}

static bool was_dropped(const struct unpacking *u, struct base_slice name)
{
    const struct driveri_dropped_column *at = u->dropped;
    while (at && !(at->dropped_ms > u->written_ms && base_slice_equal(at->name, name) &&
                   base_slice_equal(at->table, u->table->name) &&
                   base_slice_equal(at->keyspace, u->table->keyspace)))
        at = at->next;
    return at != NULL;
}

/* Gives the column the next ID. If CQL has dropped it, records that as a Ringlet node would. */
static int unpack_column(struct unpacking *u, struct base_slice name)
{
    struct model_options *all = &u->table->options.extensions;
    u->last = NULL;
    for (size_t i = 0; i < u->table->column_count; i++)
        if (!u->columns[i].id && (u->key_index == i || base_slice_equal(u->columns[i].name, name)))
            u->last = u->last ? u->last : &u->columns[i];
    u->key_index = SIZE_MAX;

    if (!was_dropped(u, name)) {
        if (u->last)
            u->last->id = ++u->id_count;
        return BASE_OK;
    }

    struct base_buf names;
    u->last = NULL;
    base_buf_init_in_arena(&names, u->arena, COMMENT_LEN_MAX);
    base_buf_add_slice(&names, model_options_get(all, MODEL_SQL_DROPPED_KEY));
    model_sql_put_item(name, &names);
    BASE_TRY(base_buf_end(&names));
    return model_options_set(u->arena, all, BASE_SLICE_LIT(MODEL_SQL_DROPPED_KEY),
                             base_buf_view(&names));
}

/* Appends the statement that gives the latest column its constraints. It must be only one. */
static void unpack_check(struct unpacking *u, struct base_slice check)
{
    struct base_buf *out = u->script;
    const size_t start = out->len;
    base_buf_add_str(out, "ALTER TABLE ");
    base_buf_record(out, cql_put_identifier(u->table->name, out));
    base_buf_add_str(out, " ALTER ");
    base_buf_record(out, cql_put_identifier(u->last->name, out));
    base_buf_addf(out, " CHECK %.*s;", BASE_SLICE_ARG(check));
    if (cql_split(base_slice(out->data + start, out->len - start)) != out->len - start)
        out->len = start;
}

int driveri_unpack_definition(struct base_arena *arena,
                              const struct driveri_dropped_column *dropped,
                              const struct model_table **table, struct base_buf *script)
{
    const struct model_table *packed = *table;
    struct unpacking u = {arena, dropped, .key_index = SIZE_MAX, .script = script};
    struct base_slice list = find_list(packed->options.comment, &u.written_ms), key, value;
    if (!list.len || packed->view)
        return BASE_OK;

    u.table = base_arena_alloc(arena, sizeof *u.table);
    u.columns = base_arena_alloc(arena, packed->column_count * sizeof *u.columns);
    if (!u.table || !u.columns)
        return BASE_E_NOMEM;
    *u.table = *packed;
    u.table->columns = u.columns;
    u.table->columns_by_id = NULL;
    for (size_t i = 0; i < packed->column_count; i++) {
        u.columns[i] = packed->columns[i];
        u.columns[i].id = 0;
    }

    /* The user may have written more after the list. */
    const struct base_slice all = packed->options.comment;
    const size_t before = (size_t)(list.data - all.data);
    struct base_buf comment;
    base_buf_init_in_arena(&comment, arena, COMMENT_LEN_MAX);
    base_buf_add(&comment, all.data, before - strlen(MARK));
    base_buf_add(&comment, list.data + list.len, all.len - before - list.len);
    BASE_TRY(base_buf_end(&comment));
    u.table->options.comment = base_buf_view(&comment);

    while (model_sql_take_item(&list, &key) && model_sql_take_item(&list, &value)) {
        if (model_is_sql_extension(key))
            BASE_TRY(model_options_set(arena, &u.table->options.extensions, key, value));
        else if (base_slice_equal(key, BASE_SLICE_LIT(KEY_KEY)))
            u.key_index = (size_t)parse_number(value);
        else if (base_slice_equal(key, BASE_SLICE_LIT(COLUMN_KEY)))
            BASE_TRY(unpack_column(&u, value));
        else if (base_slice_equal(key, BASE_SLICE_LIT(CHECK_KEY)) && u.last)
            unpack_check(&u, value);
    }

    for (size_t i = 0; i < packed->column_count; i++)
        u.columns[i].id = u.columns[i].id ? u.columns[i].id : ++u.id_count;
    *table = u.table;
    return base_buf_end(script);
}
