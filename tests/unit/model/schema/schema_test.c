/* Tests schema snapshots, schema changes and their encodings. Without these tests, a node could
 * lose a table's identity, reuse a column id and show old cells under a new name, leave a table on
 * an old version of a user type, crash on a corrupt catalog, or accept two conflicting changes. */
#include <stdio.h>

#include "model/type/type.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"

static struct base_arena arena;
static struct base_err err;

static void setup(void)
{
    base_arena_init(&arena);
}

static void teardown(void)
{
    base_arena_fini(&arena);
}

#define S(text) base_slice_str(text)

static const char columns[] = "p sensor text; p day date; d ts timestamp; s unit text; r celsius "
                              "double; r tags map<text, text>";

static struct model_schema *lab(void)
{
    return make_schema_of(&arena, make_table(&arena, "lab", "readings", columns));
}

static struct model_schema *with_type(struct model_schema *schema, enum model_change_kind kind,
                                      const char *name, const struct model_type *type)
{
    struct model_change c = {.kind = kind,
                             .expected_epoch = schema->epoch,
                             .keyspace = S("lab"),
                             .name = S(name),
                             .type_new = type};
    return make_applied(schema, &c);
}

/* Encodes and decodes a snapshot, checks that the copy has the same encoding, and returns the copy.
 * Releases `schema`. */
static struct model_schema *through_bytes(struct model_schema *schema)
{
    struct base_buf a, b;
    struct model_schema *again;
    base_buf_init(&a, 1 << 20);
    base_buf_init(&b, 1 << 20);
    ck_assert_int_eq(model_schema_encode(schema, &a), BASE_OK);
    ck_assert_msg(model_schema_decode(base_buf_view(&a), &again, &err) == BASE_OK, "%s", err.text);
    ck_assert_int_eq(model_schema_encode(again, &b), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&a), base_buf_view(&b)));
    base_buf_fini(&a);
    base_buf_fini(&b);
    model_schema_release(schema);
    return again;
}

/* Encodes and decodes a change, checks that the copy has the same encoding, and returns the
 * copy. */
static struct model_change change_through_bytes(const struct model_change *change)
{
    struct base_buf a, b;
    struct model_change again;
    base_buf_init(&a, 1 << 20);
    base_buf_init(&b, 1 << 20);
    ck_assert_int_eq(model_change_encode(change, &a), BASE_OK);
    ck_assert_msg(model_change_decode(&arena, base_buf_view(&a), &again, &err) == BASE_OK, "%s",
                  err.text);
    ck_assert_int_eq(model_change_encode(&again, &b), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&a), base_buf_view(&b)));
    base_buf_fini(&a);
    base_buf_fini(&b);
    return again;
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(lookup_finds_everything)
{
    struct model_schema *schema = through_bytes(lab());
    const struct model_table *t = model_schema_table(schema, S("lab"), S("readings"));
    ck_assert_ptr_nonnull(t);
    ck_assert_ptr_eq(model_schema_table_by_id(schema, t->id), t);
    ck_assert_ptr_null(model_schema_table(schema, S("lab"), S("reading")));
    ck_assert_ptr_null(model_schema_table(schema, S("la"), S("readings")));
    ck_assert_ptr_null(model_schema_keyspace(schema, S("LAB")));
    ck_assert_uint_eq(t->partition_key_count, 2);
    ck_assert_uint_eq(t->clustering_count, 1);
    ck_assert_uint_eq(t->static_count, 1);
    static const char *const names[] = {"sensor", "day", "ts", "unit", "celsius", "tags"};
    for (size_t i = 0; i < BASE_COUNT(names); i++) {
        const struct model_column *c = model_table_column(t, S(names[i]));
        ck_assert_ptr_nonnull(c);
        ck_assert(base_slice_equal(c->name, S(names[i])));
        ck_assert_ptr_eq(model_table_column_by_id(t, c->id), c);
    }
    ck_assert(t->columns[2].descending);
    ck_assert_ptr_null(model_table_column(t, S("nope")));
    ck_assert_ptr_null(model_table_column_by_id(t, 99));
    model_schema_release(schema);
}

TEST(a_change_makes_a_new_snapshot_and_leaves_the_old)
{
    struct model_schema *before = lab(), *after;
    struct model_change c = {.kind = MODEL_CHANGE_TABLE_DROP,
                             .expected_epoch = before->epoch,
                             .keyspace = S("lab"),
                             .name = S("readings"),
                             .table_id = model_schema_table(before, S("lab"), S("readings"))->id};
    c = change_through_bytes(&c);
    ck_assert_int_eq(model_schema_apply(before, &c, &after, &err), BASE_OK);
    ck_assert_uint_eq(after->epoch, before->epoch + 1);
    ck_assert_ptr_null(model_schema_table(after, S("lab"), S("readings")));
    ck_assert_ptr_nonnull(model_schema_table(before, S("lab"), S("readings")));
    model_schema_release(before);
    /* The change is stale for the new snapshot, because it expects the previous epoch. */
    ck_assert_int_eq(model_schema_apply(after, &c, &before, &err), BASE_E_STALE);
    ck_assert_ptr_null(before);
    c.expected_epoch = after->epoch;
    ck_assert_int_eq(model_schema_apply(after, &c, &before, &err), BASE_E_NOTFOUND);
    model_schema_release(after);
}

TEST(equal_changes_of_two_proposers_differ)
{
    struct model_schema *schema = lab(), *after;
    struct model_change a = make_create_keyspace(&arena, schema, "zoo"), b = a, again;
    struct base_buf bytes[2];
    a.proposal = (struct base_uuid){{1}};
    b.proposal = (struct base_uuid){{2}};
    for (int i = 0; i < 2; i++) {
        base_buf_init(&bytes[i], 1 << 20);
        ck_assert_int_eq(model_change_encode(i ? &b : &a, &bytes[i]), BASE_OK);
    }
    ck_assert(!base_slice_equal(base_buf_view(&bytes[0]), base_buf_view(&bytes[1])));
    a = change_through_bytes(&a);
    ck_assert_uint_eq(a.proposal.bytes[0], 1);
    ck_assert_int_eq(model_schema_apply(schema, &a, &after, &err), BASE_OK);
    model_schema_release(after);
    /* A change without a proposal id must use encoding version 1. */
    memset(bytes[0].data + 1, 0, 16);
    ck_assert_int_eq(model_change_decode(&arena, base_buf_view(&bytes[0]), &again, &err),
                     BASE_E_CORRUPT);
    base_buf_fini(&bytes[0]);
    base_buf_fini(&bytes[1]);
    model_schema_release(schema);
}

TEST(a_table_replaces_another_in_one_change)
{
    struct model_schema *schema = lab(), *both, *after;
    struct model_table staged = *make_table(&arena, "lab", "staged", "p k int");
    struct model_change c = make_create_table(schema, &staged), again;
    ck_assert_int_eq(model_schema_apply(schema, &c, &both, &err), BASE_OK);
    staged.name = S("readings");
    struct model_change parts[] = {
        {.kind = MODEL_CHANGE_TABLE_DROP,
         .keyspace = S("lab"),
         .name = staged.name,
         .table_id = model_schema_table(both, S("lab"), staged.name)->id},
        {.kind = MODEL_CHANGE_TABLE_ALTER,
         .keyspace = S("lab"),
         .name = staged.name,
         .table_new = &staged}};
    c = (struct model_change){.kind = MODEL_CHANGE_TABLES_REPLACE,
                              .expected_epoch = both->epoch,
                              .parts = parts,
                              .part_count = 2};
    again = change_through_bytes(&c);
    ck_assert_int_eq(model_schema_apply(both, &again, &after, &err), BASE_OK);
    ck_assert_uint_eq(after->epoch, both->epoch + 1);
    ck_assert_uint_eq(after->table_count, both->table_count - 1);
    ck_assert(base_uuid_equal(model_schema_table(after, S("lab"), staged.name)->id, staged.id));
    model_schema_release(after);

    staged.id.bytes[0] ^= 0xff; /* the drop must not take effect alone */
    ck_assert_int_eq(model_schema_apply(both, &c, &after, &err), BASE_E_NOTFOUND);

    struct base_buf bytes;
    base_buf_init(&bytes, 1 << 20);
    parts[1] = (struct model_change){.kind = MODEL_CHANGE_TABLES_REPLACE};
    ck_assert_int_eq(model_change_encode(&c, &bytes), BASE_OK);
    ck_assert_int_eq(model_change_decode(&arena, base_buf_view(&bytes), &again, &err),
                     BASE_E_CORRUPT);
    base_buf_fini(&bytes);
    model_schema_release(both);
    model_schema_release(schema);
}

TEST(things_are_created_once)
{
    struct model_schema *schema = lab(), *after;
    struct model_change c = make_create_keyspace(&arena, schema, "lab");
    c = change_through_bytes(&c);
    ck_assert_int_eq(model_schema_apply(schema, &c, &after, &err), BASE_E_EXISTS);
    c = make_create_table(schema, make_table(&arena, "lab", "readings", "p k int"));
    c = change_through_bytes(&c);
    ck_assert_int_eq(model_schema_apply(schema, &c, &after, &err), BASE_E_EXISTS);
    c = make_create_table(schema, make_table(&arena, "elsewhere", "t", "p k int"));
    ck_assert_int_eq(model_schema_apply(schema, &c, &after, &err), BASE_E_NOTFOUND);
    model_schema_release(schema);
}

TEST(keyspaces_are_altered_and_dropped_with_all_in_them)
{
    struct model_schema *schema = lab();
    struct model_change c = make_create_keyspace(&arena, schema, "zoo");
    schema = make_applied(schema, &c);
    c = make_create_keyspace(&arena, schema, "aaa");
    schema = make_applied(schema, &c);
    ck_assert_uint_eq(schema->keyspace_count, 3);
    struct model_keyspace altered = *model_schema_keyspace(schema, S("lab"));
    altered.durable_writes = false;
    c = (struct model_change){.kind = MODEL_CHANGE_KEYSPACE_ALTER,
                              .expected_epoch = schema->epoch,
                              .keyspace = S("lab"),
                              .keyspace_new = &altered};
    schema = make_applied(schema, &c);
    ck_assert(!model_schema_keyspace(schema, S("lab"))->durable_writes);
    ck_assert_ptr_nonnull(model_schema_table(schema, S("lab"), S("readings")));
    c = (struct model_change){
        .kind = MODEL_CHANGE_KEYSPACE_DROP, .expected_epoch = schema->epoch, .keyspace = S("lab")};
    c = change_through_bytes(&c);
    schema = through_bytes(make_applied(schema, &c));
    ck_assert_uint_eq(schema->keyspace_count, 2);
    ck_assert_uint_eq(schema->table_count, 0);
    ck_assert_ptr_nonnull(model_schema_keyspace(schema, S("aaa")));
    ck_assert_ptr_nonnull(model_schema_keyspace(schema, S("zoo")));
    model_schema_release(schema);
}

/* Altered tables. */

/* Returns a shallow copy of the table with the column `add` added and `drop` dropped. Either may be
 * NULL. */
static struct model_table *altered_table(const struct model_table *t, const char *add,
                                         const char *drop)
{
    struct model_table *to = base_arena_alloc(&arena, sizeof *to);
    struct model_column *list = base_arena_zalloc(&arena, (t->column_count + 1) * sizeof *list);
    struct model_dropped_column *dropped =
        base_arena_zalloc(&arena, (t->dropped_count + 1) * sizeof *dropped);
    *to = *t;
    to->columns_by_id = NULL;
    to->column_count = 0;
    bool added = !add;
    for (size_t i = 0; i < t->column_count; i++) {
        const struct model_column *c = &t->columns[i];
        if (!added && c->kind == MODEL_COLUMN_REGULAR && base_slice_compare(c->name, S(add)) > 0) {
            list[to->column_count++] =
                (struct model_column){.id = to->next_column_id++,
                                      .kind = MODEL_COLUMN_REGULAR,
                                      .name = S(add),
                                      .type = model_type_scalar(MODEL_TYPE_INT)};
            added = true;
        }
        if (drop && base_slice_equal(c->name, S(drop)))
            dropped[to->dropped_count++] = (struct model_dropped_column){
                c->id, c->name, c->type, c->kind == MODEL_COLUMN_STATIC, 77, false};
        else
            list[to->column_count++] = *c;
    }
    ck_assert(added);
    to->columns = list;
    to->dropped = dropped;
    return to;
}

static int alter(struct model_schema **schema, const struct model_table *table)
{
    struct model_change c = {.kind = MODEL_CHANGE_TABLE_ALTER,
                             .expected_epoch = (*schema)->epoch,
                             .keyspace = S("lab"),
                             .name = S("readings"),
                             .table_new = table};
    struct model_schema *after;
    c = change_through_bytes(&c);
    int rc = model_schema_apply(*schema, &c, &after, &err);
    if (rc == BASE_OK) {
        model_schema_release(*schema);
        *schema = through_bytes(after);
    }
    return rc;
}

TEST(columns_come_and_go_and_ids_stay)
{
    struct model_schema *schema = lab();
    const struct model_table *t = model_schema_table(schema, S("lab"), S("readings"));
    uint32_t celsius = model_table_column(t, S("celsius"))->id;
    ck_assert_int_eq(alter(&schema, altered_table(t, "note", "celsius")), BASE_OK);
    t = model_schema_table(schema, S("lab"), S("readings"));
    ck_assert_ptr_null(model_table_column(t, S("celsius")));
    ck_assert_uint_eq(t->dropped_count, 1);
    ck_assert_uint_eq(t->dropped[0].id, celsius);
    ck_assert_int_eq(t->dropped[0].dropped_us, 77);
    ck_assert_uint_gt(model_table_column(t, S("note"))->id, celsius);
    model_schema_release(schema);
}

TEST(an_alter_that_would_break_stored_rows_is_refused)
{
    struct model_schema *schema = lab();
    const struct model_table *t = model_schema_table(schema, S("lab"), S("readings"));
    struct model_table *bad = altered_table(t, NULL, "celsius");
    bad->dropped_count = 0; /* dropped without a record */
    ck_assert_int_eq(alter(&schema, bad), BASE_E_INVALID);
    bad = altered_table(t, "note", "celsius");
    for (size_t i = 0; i < bad->column_count; i++) /* reuse the dropped column's id */
        if (base_slice_equal(bad->columns[i].name, S("note")))
            ((struct model_column *)bad->columns)[i].id = bad->dropped[0].id;
    ck_assert_int_eq(alter(&schema, bad), BASE_E_INVALID);
    bad = altered_table(t, NULL, NULL);
    /* another type */
    ((struct model_column *)bad->columns)[4].type = model_type_scalar(MODEL_TYPE_TEXT);
    ck_assert_int_eq(alter(&schema, bad), BASE_E_INVALID);
    bad = altered_table(t, NULL, NULL);
    ((struct model_column *)bad->columns)[2].descending = false; /* another order */
    ck_assert_int_eq(alter(&schema, bad), BASE_E_INVALID);
    bad = altered_table(t, NULL, NULL);
    bad->id.bytes[0] ^= 1; /* another table of this name */
    ck_assert_int_eq(alter(&schema, bad), BASE_E_STALE);
    bad = altered_table(t, NULL, NULL);
    bad->next_column_id--;
    ck_assert_int_eq(alter(&schema, bad), BASE_E_INVALID);
    model_schema_release(schema);
}

TEST(tables_that_make_no_sense_are_refused)
{
    struct model_schema *schema = model_schema_new(), *after;
    struct model_change c = make_create_keyspace(&arena, schema, "lab");
    schema = make_applied(schema, &c);
    static const struct {
        const char *name, *columns;
        int rc;
    } bad[] = {
        {"t", "r v int", BASE_E_INVALID},                    /* no partition key */
        {"t", "p k int; s v int", BASE_E_INVALID},           /* static without clustering */
        {"t", "p k list<int>", BASE_E_INVALID},              /* multi-cell key */
        {"t", "p k duration", BASE_E_INVALID},               /* key type without an order */
        {"t", "p k int; r a int; r a text", BASE_E_INVALID}, /* duplicate name */
        {"t", "p k int; r k text", BASE_E_INVALID},          /* duplicate across kinds */
        {"a-b", "p k int", BASE_E_INVALID},
        {"", "p k int", BASE_E_INVALID},
    };
    for (size_t i = 0; i < BASE_COUNT(bad); i++) {
        c = make_create_table(schema, make_table(&arena, "lab", bad[i].name, bad[i].columns));
        ck_assert_msg(model_schema_apply(schema, &c, &after, &err) == bad[i].rc, "case %zu: %s", i,
                      err.text);
    }
    struct model_table *twin = make_table(&arena, "lab", "twin", "p k int; c k2 int");
    c = make_create_table(schema, twin);
    schema = make_applied(schema, &c);
    struct model_table *other = make_table(&arena, "lab", "other", "p k int");
    other->id = twin->id; /* two tables, one id */
    c = make_create_table(schema, other);
    ck_assert_int_eq(model_schema_apply(schema, &c, &after, &err), BASE_E_INVALID);
    model_schema_release(schema);
}

TEST(truncation_is_remembered_and_only_grows)
{
    struct model_schema *schema = lab();
    const struct model_table *t = model_schema_table(schema, S("lab"), S("readings"));
    ck_assert_int_eq(t->truncated_us, INT64_MIN);
    static const int64_t times[] = {500, 300}, want[] = {500, 500};
    for (size_t i = 0; i < 2; i++) {
        struct model_change c = {.kind = MODEL_CHANGE_TABLE_TRUNCATE,
                                 .expected_epoch = schema->epoch,
                                 .keyspace = S("lab"),
                                 .name = S("readings"),
                                 .table_id = t->id,
                                 .time_us = times[i]};
        c = change_through_bytes(&c);
        schema = through_bytes(make_applied(schema, &c));
        t = model_schema_table(schema, S("lab"), S("readings"));
        ck_assert_int_eq(t->truncated_us, want[i]);
    }
    struct model_table *altered = altered_table(t, "note", NULL);
    altered->truncated_us = INT64_MIN; /* prepared before the truncation */
    ck_assert_int_eq(alter(&schema, altered), BASE_OK);
    ck_assert_int_eq(model_schema_table(schema, S("lab"), S("readings"))->truncated_us, 500);
    model_schema_release(schema);
}

/* User types. */

static struct model_table *table_with_address(const struct model_type *type)
{
    struct model_table *t =
        make_table(&arena, "lab", "people", "p id int; r address int; r old list<int>");
    ((struct model_column *)t->columns)[1].type = type;
    return t;
}

TEST(a_changed_type_reaches_tables_and_types)
{
    struct model_schema *schema = lab();
    schema = with_type(schema, MODEL_CHANGE_TYPE_CREATE, "address",
                       make_user_type(&arena, "lab", "address", "street text"));
    struct model_type *person =
        (struct model_type *)make_user_type(&arena, "lab", "person", "name text; home int");
    ((const struct model_type **)person->params)[1] = make_type_ref(&arena, "lab", "address", true);
    schema = with_type(schema, MODEL_CHANGE_TYPE_CREATE, "person", person);
    struct model_change c = make_create_table(
        schema, table_with_address(make_type_ref(&arena, "lab", "person", false)));
    c = change_through_bytes(&c);
    schema = through_bytes(make_applied(schema, &c));
    schema = with_type(schema, MODEL_CHANGE_TYPE_ALTER, "address",
                       make_user_type(&arena, "lab", "address", "road text; zip int"));
    schema = through_bytes(schema);
    const struct model_type *in_table =
        model_table_column(model_schema_table(schema, S("lab"), S("people")), S("address"))->type;
    ck_assert_int_eq(in_table->kind, MODEL_TYPE_UDT);
    ck_assert(!in_table->frozen);
    ck_assert_ptr_eq(in_table, model_schema_type(schema, S("lab"), S("person"))->type);
    const struct model_type *home = in_table->params[1];
    ck_assert(home->frozen);
    ck_assert_uint_eq(home->param_count, 2);
    ck_assert(base_slice_equal(home->field_names[0], S("road")));
    ck_assert(base_slice_equal(home->field_names[1], S("zip")));
    ck_assert_ptr_eq(home->params[1], model_type_scalar(MODEL_TYPE_INT));
    model_schema_release(schema);
}

TEST(a_type_in_use_stays)
{
    struct model_schema *schema = lab(), *after;
    schema = with_type(schema, MODEL_CHANGE_TYPE_CREATE, "address",
                       make_user_type(&arena, "lab", "address", "street text"));
    struct model_change drop = {
        .kind = MODEL_CHANGE_TYPE_DROP, .keyspace = S("lab"), .name = S("address")};
    struct model_table *people = table_with_address(make_type_ref(&arena, "lab", "address", true));
    struct model_change c = make_create_table(schema, people);
    schema = make_applied(schema, &c);
    drop.expected_epoch = schema->epoch;
    ck_assert_int_eq(model_schema_apply(schema, &drop, &after, &err), BASE_E_INVALID);
    ck_assert_ptr_nonnull(strstr(err.text, "people"));
    /* A dropped column does not keep the user type in use, because its type becomes a tuple. */
    const struct model_table *t = model_schema_table(schema, S("lab"), S("people"));
    c = (struct model_change){.kind = MODEL_CHANGE_TABLE_ALTER,
                              .expected_epoch = schema->epoch,
                              .keyspace = S("lab"),
                              .name = S("people"),
                              .table_new = altered_table(t, NULL, "address")};
    schema = make_applied(schema, &c);
    drop.expected_epoch = schema->epoch;
    schema = through_bytes(make_applied(schema, &drop));
    t = model_schema_table(schema, S("lab"), S("people"));
    ck_assert_int_eq(t->dropped[0].type->kind, MODEL_TYPE_TUPLE);
    ck_assert_uint_eq(t->dropped[0].type->param_count, 1);
    ck_assert_ptr_null(model_schema_type(schema, S("lab"), S("address")));
    model_schema_release(schema);
}

TEST(types_that_contain_themselves_or_grow_without_end_are_refused)
{
    struct model_schema *schema = lab(), *after;
    schema = with_type(schema, MODEL_CHANGE_TYPE_CREATE, "a0",
                       make_user_type(&arena, "lab", "a0", "x int"));
    char name[8], inner[8];
    int rc = BASE_OK, level;
    for (level = 1; level < 40 && rc == BASE_OK; level++) { /* tenfold growth per level */
        snprintf(name, sizeof name, "a%d", level);
        snprintf(inner, sizeof inner, "a%d", level - 1);
        struct model_type *type = (struct model_type *)make_user_type(
            &arena, "lab", name,
            "a int; b int; c int; d int; e int; f int; g int; h int; i int; j int");
        for (size_t i = 0; i < 10; i++)
            ((const struct model_type **)type->params)[i] =
                make_type_ref(&arena, "lab", base_arena_strdup(&arena, S(inner)), true);
        struct model_change c = {.kind = MODEL_CHANGE_TYPE_CREATE,
                                 .expected_epoch = schema->epoch,
                                 .keyspace = S("lab"),
                                 .name = type->name = S(base_arena_strdup(&arena, S(name))),
                                 .type_new = type};
        rc = model_schema_apply(schema, &c, &after, &err);
        if (rc == BASE_OK) {
            model_schema_release(schema);
            schema = after;
        }
    }
    ck_assert_int_eq(rc, BASE_E_LIMIT);
    ck_assert_int_lt(level, 10);
    struct model_type *self =
        (struct model_type *)make_user_type(&arena, "lab", "a0", "x int; y int");
    ((const struct model_type **)self->params)[1] = make_type_ref(&arena, "lab", "a1", true);
    struct model_change c = {.kind = MODEL_CHANGE_TYPE_ALTER,
                             .expected_epoch = schema->epoch,
                             .keyspace = S("lab"),
                             .name = S("a0"),
                             .type_new = self};
    ck_assert_int_eq(model_schema_apply(schema, &c, &after, &err), BASE_E_INVALID);
    ck_assert_ptr_nonnull(strstr(err.text, "contain itself"));
    model_schema_release(schema);
}

TEST(a_type_keeps_its_fields_types)
{
    struct model_schema *schema = lab(), *after;
    schema = with_type(schema, MODEL_CHANGE_TYPE_CREATE, "address",
                       make_user_type(&arena, "lab", "address", "street text; zip int"));
    static const char *const bad[] = {"street text", "street int; zip int", "zip int; street text",
                                      "a text; a int"};
    for (size_t i = 0; i < BASE_COUNT(bad); i++) {
        struct model_change c = {.kind = MODEL_CHANGE_TYPE_ALTER,
                                 .expected_epoch = schema->epoch,
                                 .keyspace = S("lab"),
                                 .name = S("address"),
                                 .type_new = make_user_type(&arena, "lab", "address", bad[i])};
        ck_assert_msg(model_schema_apply(schema, &c, &after, &err) == BASE_E_INVALID, "case %zu",
                      i);
    }
    model_schema_release(schema);
}

/* Corrupt encodings. */

TEST(damaged_bytes_never_crash_or_pass_silently)
{
    struct model_schema *schema = lab(), *again;
    schema = with_type(schema, MODEL_CHANGE_TYPE_CREATE, "address",
                       make_user_type(&arena, "lab", "address", "street text; zip int"));
    struct base_buf bytes, copy;
    base_buf_init(&bytes, 1 << 20);
    base_buf_init(&copy, 1 << 20);
    ck_assert_int_eq(model_schema_encode(schema, &bytes), BASE_OK);
    for (size_t cut = 0; cut < bytes.len; cut++)
        ck_assert_int_ne(model_schema_decode(base_slice(bytes.data, cut), &again, &err), BASE_OK);
    for (size_t i = 0; i < bytes.len; i++) {
        for (unsigned bit = 0; bit < 8;
             bit++) { /* may yield another valid schema; the catalog has the checksums */
            base_buf_reset(&copy);
            ck_assert_int_eq(base_buf_put(&copy, bytes.data, bytes.len), BASE_OK);
            copy.data[i] ^= (uint8_t)(1u << bit);
            if (model_schema_decode(base_buf_view(&copy), &again, &err) == BASE_OK)
                model_schema_release(again);
            struct model_change c;
            if (model_change_decode(&arena, base_buf_view(&copy), &c, &err) == BASE_OK)
                ck_assert_int_ne(c.kind, 0);
        }
        base_arena_reset(&arena);
    }
    base_buf_fini(&bytes);
    base_buf_fini(&copy);
    model_schema_release(schema);
}

TEST(index_options_are_stored_and_validated)
{
    struct model_schema *schema = lab(), *after;
    struct model_table *table =
        make_table(&arena, "lab", "t", "p k int; c c text; r n int; r v text");
    const uint32_t c = table->columns[1].id, n = table->columns[2].id, v = table->columns[3].id;
    struct model_index good = {1, S("a"), v, MODEL_INDEX_VALUE, S("sai"), 1, 5, 0, 0, {0}};
    const struct model_index bad[] = {
        {1, S("a"), v, MODEL_INDEX_VALUE, S("sai"), 2, 5, 0, 0, {0}},
        {1, S("a"), v, MODEL_INDEX_VALUE, S("sai"), 8, 8, 0, 0, {0}},
        {1, S("a"), v, MODEL_INDEX_VALUE, {0}, 1, 1, 0, 0, {0}},
        {1, S("a"), n, MODEL_INDEX_VALUE, S("sai"), 1, 1, 0, 0, {0}},
        {1, S("a"), c, MODEL_INDEX_VALUE, S("sai"), 1, 1, 0, 0, {0}},
    };
    table->index_count = 1;
    table->next_index_id = 2;
    struct model_change change = make_create_table(schema, table);
    for (size_t i = 0; i < BASE_COUNT(bad); i++) {
        table->indexes = &bad[i];
        ck_fails(model_schema_apply(schema, &change, &after, &err), BASE_E_INVALID, err);
    }
    table->indexes = &good;
    change = change_through_bytes(&change);
    schema = through_bytes(make_applied(schema, &change));
    const struct model_table *stored = model_schema_table(schema, S("lab"), S("t"));
    ck_assert(stored->indexes[0].analysis == 1 && stored->indexes[0].named_options == 5);

    good.analysis = 5;
    change = (struct model_change){.kind = MODEL_CHANGE_TABLE_ALTER,
                                   .expected_epoch = schema->epoch,
                                   .keyspace = S("lab"),
                                   .name = S("t"),
                                   .table_new = table,
                                   .table_id = table->id};
    ck_fails(model_schema_apply(schema, &change, &after, &err), BASE_E_INVALID, err);
    ck_assert_msg(strstr(err.text, "cannot change the options"), "%s", err.text);
    model_schema_release(schema);
}

TEST(newer_encoding_version_is_rejected)
{
    struct model_schema *again;
    struct model_change c;
    ck_assert_int_eq(model_schema_decode(BASE_SLICE_LIT("\x7f and more"), &again, &err),
                     BASE_E_VERSION);
    ck_assert_int_eq(model_change_decode(&arena, BASE_SLICE_LIT("\x7f and more"), &c, &err),
                     BASE_E_VERSION);
}

TEST(names)
{
    ck_assert(model_short_name_valid(S("abc_9Z")));
    ck_assert(model_short_name_valid(S("a12345678901234567890123456789012345678901234567")));
    ck_assert(!model_short_name_valid(S("a123456789012345678901234567890123456789012345678")));
    ck_assert(!model_short_name_valid(S("")));
    ck_assert(!model_short_name_valid(S("a.b")));
    ck_assert(!model_short_name_valid(S("caf\xc3\xa9")));
}

/* Indexes. */

/* Replaces the indexes of lab.readings with these. */
static int with_indexes(struct model_schema **schema, const struct model_index *indexes,
                        size_t count, uint32_t next_id)
{
    const struct model_table *old = model_schema_table(*schema, S("lab"), S("readings"));
    struct model_table table = *old;
    struct model_schema *after;
    table.indexes = indexes;
    table.index_count = count;
    table.next_index_id = next_id;
    struct model_change c = {.kind = MODEL_CHANGE_TABLE_ALTER,
                             .expected_epoch = (*schema)->epoch,
                             .keyspace = S("lab"),
                             .name = S("readings"),
                             .table_new = &table,
                             .table_id = table.id};
    c = change_through_bytes(&c);
    base_err_clear(&err);
    int rc = model_schema_apply(*schema, &c, &after, &err);
    if (rc != BASE_OK)
        return rc;
    model_schema_release(*schema);
    *schema = through_bytes(after);
    return rc;
}

static uint32_t column_id(const struct model_schema *schema, const char *name)
{
    return model_table_column(model_schema_table(schema, S("lab"), S("readings")), S(name))->id;
}

TEST(indexes_are_kept_and_their_ids_are_never_given_twice)
{
    struct model_schema *schema = lab();
    ck_assert_uint_eq(model_schema_table(schema, S("lab"), S("readings"))->next_index_id, 1);
    uint32_t celsius = column_id(schema, "celsius"), tags = column_id(schema, "tags"),
             unit = column_id(schema, "unit");
    struct model_index indexes[] = {
        {1, S("a"), celsius, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
        {3, S("b"), tags, MODEL_INDEX_ENTRIES, S("sai"), 0, 0, 0, 0, {0}},
        {2, S("c"), unit, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}};
    ck_assert_msg(with_indexes(&schema, indexes, 3, 4) == BASE_OK, "%s", err.text);
    const struct model_table *t = model_schema_table(schema, S("lab"), S("readings"));
    ck_assert_uint_eq(t->index_count, 3);
    ck_assert_uint_eq(t->next_index_id, 4);
    ck_assert(base_slice_equal(t->indexes[1].name, S("b")) &&
              base_slice_equal(t->indexes[1].index_class, S("sai")));
    ck_assert_int_eq(t->indexes[1].target, MODEL_INDEX_ENTRIES);
    const struct model_table *found;
    ck_assert_ptr_eq(
        model_keyspace_find_index(model_schema_keyspace(schema, S("lab")), S("c"), &found),
        &t->indexes[2]);
    ck_assert_ptr_eq(found, t);
    ck_assert_ptr_null(
        model_keyspace_find_index(model_schema_keyspace(schema, S("lab")), S("d"), NULL));

    /* next_index_id must not decrease. */
    ck_assert_int_eq(with_indexes(&schema, indexes, 2, 3), BASE_E_INVALID);
    struct model_index moved[] = {{1, S("a"), tags, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}}};
    ck_assert_int_eq(with_indexes(&schema, moved, 1, 4), BASE_E_INVALID); /* another column */
    ck_assert_msg(with_indexes(&schema, indexes, 1, 4) == BASE_OK, "%s", err.text);
    /* Ids 2 and 3 must not be reused. */
    ck_assert_int_eq(with_indexes(&schema, indexes, 3, 4), BASE_E_INVALID);
    ck_assert_msg(with_indexes(&schema, indexes, 0, 4) == BASE_OK, "%s", err.text);
    ck_assert_uint_eq(model_schema_table(schema, S("lab"), S("readings"))->next_index_id, 4);
    model_schema_release(schema);
}

TEST(indexes_that_make_no_sense_are_refused)
{
    struct model_schema *schema = lab();
    uint32_t celsius = column_id(schema, "celsius"), tags = column_id(schema, "tags");
    struct model_index ok = {1, S("a"), celsius, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}};
    struct model_index bad[][2] = {
        {{1, S("a"), 99, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}, {0}},
        {{1, S("a"), celsius, MODEL_INDEX_KEYS, {0}, 0, 0, 0, 0, {0}}, {0}},
        {{1, S("a"), tags, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}, {0}},
        {{1, S("a"), tags, MODEL_INDEX_FULL, {0}, 0, 0, 0, 0, {0}}, {0}},
        {{0, S("a"), celsius, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}, {0}},
        {{9, S("a"), celsius, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}, {0}},
        {{1, S("a-b"), celsius, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}, {0}},
        {{1, S(""), celsius, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}, {0}},
        {ok, {2, S("a"), tags, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}}},
        {ok, {1, S("b"), tags, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}}},
        {{1, S("b"), celsius, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
         {2, S("a"), tags, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}}},
    };
    for (size_t i = 0; i < BASE_COUNT(bad); i++) {
        int rc = with_indexes(&schema, bad[i], bad[i][1].id ? 2 : 1, 3);
        ck_assert_msg(rc == BASE_E_INVALID, "case %zu gave %d %s", i, rc, err.text);
    }
    /* Another table in the keyspace already has an index of this name. */
    ck_assert_msg(with_indexes(&schema, &ok, 1, 2) == BASE_OK, "%s", err.text);
    struct model_table *other = make_table(&arena, "lab", "other", "p k int; r v int");
    struct model_index same = {1, S("a"), 2, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}};
    struct model_schema *after;
    other->indexes = &same;
    other->index_count = 1;
    other->next_index_id = 2;
    struct model_change c = make_create_table(schema, other);
    ck_fails(model_schema_apply(schema, &c, &after, &err), BASE_E_INVALID, err);
    ck_assert_ptr_nonnull(strstr(err.text, "Index 'a' already exists"));
    same.name = S("b");
    schema = make_applied(schema, &c);
    model_schema_release(schema);
}

/* A schema without indexes stays readable by versions that predate indexes. The first byte is the
 * encoding version. */
TEST(without_indexes_the_bytes_are_those_of_earlier_programs)
{
    struct model_schema *schema = lab();
    struct base_buf bytes;
    base_buf_init(&bytes, 1 << 20);
    ck_assert_int_eq(model_schema_encode(schema, &bytes), BASE_OK);
    ck_assert_uint_eq(bytes.data[0], 1);
    struct model_index index = {
        1, S("a"), column_id(schema, "celsius"), MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}};
    ck_assert_msg(with_indexes(&schema, &index, 1, 2) == BASE_OK, "%s", err.text);
    base_buf_reset(&bytes);
    ck_assert_int_eq(model_schema_encode(schema, &bytes), BASE_OK);
    ck_assert_uint_eq(bytes.data[0], 2);
    base_buf_fini(&bytes);
    model_schema_release(schema);
}

/* Any one annotation selects the new formats, and removing it restores the oldest. */
TEST(each_annotation_survives_both_encodings)
{
    struct model_schema *schema = lab();
    struct model_keyspace keyspace = schema->keyspaces[0];
    struct model_table *table = make_table(&arena, "lab", "other", "p k int");
    struct model_column column = table->columns[0];
    struct model_annotation of_type[2] = {0};
    const struct model_type type = {.kind = MODEL_TYPE_UDT,
                                    .param_count = 1,
                                    .params = &column.type,
                                    .keyspace = S("lab"),
                                    .name = S("u"),
                                    .field_names = &column.name,
                                    .annotations = of_type};
    table->columns = &column;
    struct model_change changes[] = {
        {.kind = MODEL_CHANGE_KEYSPACE_ALTER, .keyspace = S("lab"), .keyspace_new = &keyspace},
        {.kind = MODEL_CHANGE_TYPE_CREATE, .keyspace = S("lab"), .name = S("u"), .type_new = &type},
        make_create_table(schema, table)};
    const struct {
        size_t change;
        struct base_slice *text;
    } cases[] = {{0, &keyspace.annotation.comment},
                 {0, &keyspace.annotation.label},
                 {1, &of_type[0].comment},
                 {1, &of_type[1].label},
                 {2, &table->label},
                 {2, &column.annotation.comment},
                 {2, &column.annotation.label}};
    for (size_t i = 0; i < 2 * BASE_COUNT(cases); i++) {
        const bool is_set = i % 2 == 0;
        struct model_change *change = &changes[cases[i / 2].change], decoded;
        struct model_schema *after;
        struct base_buf bytes;
        base_buf_init_in_arena(&bytes, &arena, 1 << 20);
        *cases[i / 2].text = S(is_set ? "marker" : "");
        change->expected_epoch = schema->epoch;
        ck_assert_int_eq(model_change_encode(change, &bytes), BASE_OK);
        ck_assert_uint_eq(bytes.data[0], is_set ? 15 : 1);
        for (size_t len = 0; len <= bytes.len; len++)
            ck_assert_int_eq(
                model_change_decode(&arena, base_slice(bytes.data, len), &decoded, &err),
                len < bytes.len ? BASE_E_CORRUPT : BASE_OK);
        ck_assert_int_eq(model_schema_apply(schema, &decoded, &after, &err), BASE_OK);
        after = through_bytes(after);
        base_buf_reset(&bytes);
        ck_assert_int_eq(model_schema_encode(after, &bytes), BASE_OK);
        ck_assert_uint_eq(bytes.data[0], is_set ? 8 : 1);
        ck_assert((memmem(bytes.data, bytes.len, "marker", 6) != NULL) == is_set);
        model_schema_release(after);
    }
    model_schema_release(schema);
}

static const char *resolve(const struct model_schema *schema, const char *text,
                           const char *keyspace)
{
    const struct model_table *table = model_schema_resolve_table(schema, S(text), keyspace, NULL);
    return table ? base_arena_strdup(&arena, table->name) : "none";
}

TEST(names_are_read_in_lower_case_first)
{
    static const char *const mixed[] = {"Readings", "Sensors"};
    struct model_schema *schema = lab();
    for (size_t i = 0; i < BASE_COUNT(mixed); i++) {
        struct model_table *table = make_table(&arena, "lab", mixed[i], columns);
        table->id.bytes[15] ^= (uint8_t)(1 + i);
        const struct model_change change = make_create_table(schema, table);
        schema = make_applied(schema, &change);
    }

    ck_assert_str_eq(resolve(schema, "lab.Readings", ""), "readings");
    ck_assert_str_eq(resolve(schema, "LAB.\"Readings\"", ""), "Readings");
    ck_assert_str_eq(resolve(schema, "Readings", "lab"), "readings");
    ck_assert_str_eq(resolve(schema, "lab.Sensors", ""), "Sensors");
    ck_assert_str_eq(resolve(schema, "lab.sensors", ""), "none");
    ck_assert_str_eq(resolve(schema, "readings", "LAB"), "none");
    ck_assert_str_eq(resolve(schema, "readings", ""), "none");

    struct model_table_name name;
    ck_assert_ptr_null(model_schema_resolve_table(schema, S("New"), "lab", &name));
    ck_assert_str_eq(name.table, "new");
    ck_assert_ptr_null(model_schema_resolve_table(schema, S("lab.a-b"), "", &name));
    ck_assert_str_eq(name.table, "");
    model_schema_release(schema);
}
