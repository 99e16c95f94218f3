/* Batches from their encoding to the mutations that the server writes. Without these cases, a value
 * could change or reach another column on the way, a device could store what CQL refuses, or a late
 * tombstone could be purged before every replica has it. */
#include "features/push/batch.h"
#include "model/schema/sql_definition.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"
#include "tests/unit/cql/modify/modify_run.h"

#define NOW_S (WORLD_NOW_US / 1000000)
#define DAY_S 86400
#define OK(expr) ck_assert_int_eq((expr), BASE_OK)
#define LIT BASE_SLICE_LIT

static struct base_buf sent, batch; /* the device's mutations, and their last batch */
static size_t sent_count;
static bool is_row_fault;
static struct model_guardrails guardrails;
static struct cql_limits limits;
static struct cql_port_ops ops;

static bool report_violation(struct cql_ports *ports, const struct model_violation *violation)
{
    (void)ports, (void)violation;
    return true;
}

static void begin_push(void)
{
    begin();
    must("CREATE TABLE checked (k int CHECK k > 0, c int, s int static CHECK NOT NULL, "
         "a int CHECK NOT NULL, b int CHECK b < 9, PRIMARY KEY (k, c))");
    must("CREATE TABLE loose (k int, c int, s int static, a int, b int, PRIMARY KEY (k, c))");
    must("CREATE TABLE ds (k int PRIMARY KEY, s set<decimal>, i smallint)");
    base_buf_init(&sent, SIZE_MAX / 2);
    base_buf_init(&batch, SIZE_MAX / 2);
    sent_count = 0;
    limits = cql_limits_default;
    model_guardrails_init(&guardrails);
    ops = *world.ports.ops;
    ops.report_violation = report_violation;
    world.ports = (struct cql_ports){&ops, &limits};
}

static void end_push(void)
{
    base_buf_fini(&sent);
    base_buf_fini(&batch);
    end();
}

TEST_GROUP(.setup = begin_push, .teardown = end_push, .timeout_s = 120);

/* Adds the mutations of a statement to `sent`. */
static void write_on_device(const char *text)
{
    ck_assert_msg(execute(text, NULL, 0) == BASE_OK, "%s: %s", text, err.text);
    OK(base_buf_put_slice(&sent, base_buf_view(&world.written)));
    sent_count += world.mutation_count;
}

/* Pushes and clears `sent`, which has the columns of `from`. The write is in world.written. */
static int push(const struct model_table *from, const struct model_table *to)
{
    const struct cql_prepared *prepared;
    struct push_batch opened;
    base_buf_reset(&batch);
    ck_ok(push_batch_encode(from, base_buf_view(&sent), sent_count, &batch, &err), err);
    sent.len = sent_count = 0;

    exec_init();
    ck_ok(push_batch_open(base_buf_view(&batch), 16 << 20, &opened, &err), err);
    ck_assert(base_slice_equal(opened.name, from->name));
    ck_ok(cql_prepare_rows(&exec_arena, schema, to, &opened.rows, &prepared, &err), err);
    exec.prepared = prepared;
    world.fail_write = BASE_E_BUSY; /* keeps the rows out of the fixture's small store */
    ck_assert_int_eq(cql_exec_start(&exec), CQL_DONE);
    world.fail_write = BASE_OK;
    is_row_fault = opened.rows.is_row_fault;
    err = exec.err;
    ck_assert(exec.rc == BASE_E_BUSY || world.written.len == 0);
    return exec.rc == BASE_E_BUSY ? BASE_OK : exec.rc;
}

static void arrives_as(const char *from, const char *to, const char *text)
{
    ck_ok(push(table(from), table(to)), err);
    base_buf_reset(&printed);
    world_print(schema, base_buf_view(&world.written), &printed);
    ck_assert_str_eq((const char *)printed.data, text);
}

static void is_refused(const char *from, const char *to, bool as_row_fault, const char *part)
{
    ck_assert_int_eq(push(table(from), table(to)), BASE_E_INVALID);
    ck_assert_msg(strstr(err.text, part), "gave: %s\nwithout: %s", err.text, part);
    ck_assert_int_eq(is_row_fault, as_row_fault);
}

/* Adds a mutation with any keys and row to `sent`. */
static void send_row(struct base_slice pk, struct base_slice ckey, const struct model_row *header,
                     const struct model_cell *cells, size_t count)
{
    struct base_buf pkey, row;
    struct model_row_builder b;
    base_buf_init(&pkey, SIZE_MAX / 2);
    base_buf_init(&row, SIZE_MAX / 2);
    OK(model_pkey_put(pk, &pkey));
    pkey.data[0] ^= 1; /* the server must derive the token itself */
    OK(model_row_begin_like(&b, &row, header));
    for (size_t i = 0; i < count; i++)
        OK(model_row_put_cell(&b, &cells[i]));
    model_row_end(&b);

    const struct model_mutation_row_part part = {ckey, base_buf_view(&row)};
    OK(model_mutation_put(&sent, (struct base_uuid){{0}}, base_buf_view(&pkey), MODEL_DELETION_NONE,
                          ckey.len ? (struct base_slice){0} : part.row, NULL, 0, &part,
                          ckey.len > 0));
    sent_count++;
    base_buf_fini(&pkey);
    base_buf_fini(&row);
}

static uint32_t get_id(const char *name, const char *column)
{
    return model_table_column(table(name), S(column))->id;
}

static const struct model_row update = {.row_ts = WORLD_TS, .deletion.ts = MODEL_TS_NONE};
static const struct model_row insert = {
    .flags = MODEL_ROW_LIVENESS, .row_ts = WORLD_TS, .deletion.ts = MODEL_TS_NONE};
#define ONE LIT("\0\0\0\1")
#define ROW_ONE LIT("\x30\x80\0\0\1\x20") /* the ckey of an int */
#define ONLY_ROW LIT("\x20")

/* Round trips. */

static const struct {
    const char *table, *text;
} statements[] = {
    {"t", "INSERT INTO t (k, c, s, v, w) VALUES (1, 2, 's', null, '') USING TTL 5"},
    {"t", "UPDATE t SET s = null WHERE k = 1"},
    {"t", "DELETE FROM t WHERE k = 1 AND c IN (1, 2)"},
    {"t", "UPDATE t USING TIMESTAMP -5 SET v = 1 WHERE k IN (1) AND c IN (1, 2, 3, 4, 5, 6, 7, 8)"},
    {"pp", "INSERT INTO pp (a, b, c, d, v) VALUES (1, '', 1.00, blobAsInt(0x), 3)"},
    {"l", "INSERT INTO l (k, l, st, m, u, fl, fu, fm, tu) VALUES (1, [2, 1], {'', 'a'}, {'b': 1}, "
          "{y: 1}, [], {x: 1}, {'b': 1, 'a': 2}, (1, null)) USING TTL 9"},
    {"l", "DELETE l, m['a'], u.x, fl FROM l WHERE k = 1"},
    {"sl", "UPDATE sl SET sl = [1] + sl, v = v + [2] WHERE k = 1 AND c = 1"},
    {"ds", "UPDATE ds SET s = s + {1.50, 2} WHERE k = 1"},
    {"ds", "INSERT INTO ds JSON '{\"k\": 1, \"i\": \"\"}'"},
};

TEST_LOOP(a_write_arrives_byte_for_byte, 0, BASE_COUNT(statements))
{
    struct base_slice expected;
    write_on_device(statements[_i].text);
    OK(base_arena_copy(&arena, base_buf_view(&sent), &expected));
    ck_ok(push(table(statements[_i].table), table(statements[_i].table)), err);
    ck_assert(base_slice_equal(base_buf_view(&world.written), expected));
    ck_assert(!world.logged);
}

TEST(every_scalar_type_arrives)
{
    static const enum model_type_kind kinds[] = {
#define X(name, row, id) MODEL_TYPE_##name,
        MODEL_TYPE_SCALARS(X)
#undef X
    };
    for (size_t i = 0; i < BASE_COUNT(kinds); i++) {
        const char *name = model_type_traits[kinds[i]]->name;
        char text[200], table_name[32];
        struct base_buf value;
        if (kinds[i] == MODEL_TYPE_COUNTER)
            continue;
        snprintf(table_name, sizeof table_name, "of_%s", name);
        snprintf(text, sizeof text, "CREATE TABLE %s (k int, c %s, v %s, PRIMARY KEY (k, c))",
                 table_name, kinds[i] == MODEL_TYPE_DURATION ? "int" : name, name);
        must(text);

        for (uint64_t k = 1; k < 40; k++) {
            base_buf_init_in_arena(&value, &arena, 1000);
            OK(model_scalar_sample(model_type_scalar(kinds[i]), k * 0x9e3779b97f4a7c15, k, &value));
            const struct cql_value v = {CQL_VALUE_SET, base_buf_view(&value)};
            const struct cql_value values[] = {
                kinds[i] == MODEL_TYPE_DURATION ? (struct cql_value)INT1 : v, v};
            snprintf(text, sizeof text, "INSERT INTO %s (k, c, v) VALUES (1, ?, ?)", table_name);
            world.fail_write = BASE_E_BUSY; /* as in push() */
            ck_assert_int_eq(execute(text, values, 2), BASE_E_BUSY);
            OK(base_buf_put_slice(&sent, base_buf_view(&world.written)));
            sent_count++;
        }

        struct model_mutation all[40];
        struct base_reader in = base_reader(base_buf_view(&sent));
        for (size_t k = 0; k < sent_count; k++)
            ck_assert(model_mutation_decode(&in, &all[k]));
        base_buf_init_in_arena(&value, &arena, 1 << 20);
        OK(model_mutation_put_merged(&value, all, sent_count, &arena));
        ck_ok(push(table(table_name), table(table_name)), err);
        ck_assert_msg(base_slice_equal(base_buf_view(&world.written), base_buf_view(&value)), "%s",
                      name);
    }
}

TEST(versions_are_merged_and_partitions_grouped)
{
    write_on_device("INSERT INTO t (k, c, v) VALUES (2, 2, 1)");
    write_on_device("INSERT INTO t (k, c, v) VALUES (1, 1, 1)");
    write_on_device("UPDATE t USING TIMESTAMP 2000 SET v = 2, s = 'x' WHERE k = 2 AND c = 2");
    write_on_device("DELETE FROM t WHERE k = 2 AND c = 1");
    arrives_as("t", "t",
               "t[1] (1){ live v=1 }\nt[2] static{ s='x'@2000 } (1){ del } (2){ live v=2@2000 }");
}

TEST(columns_are_matched_by_name)
{
    must("CREATE TABLE other (k int PRIMARY KEY, extra int)");
    must("ALTER TABLE other ADD v int");
    must("ALTER TABLE other ADD m map<int, int>");
    must("CREATE TABLE own (k int PRIMARY KEY, m map<int, int>)");
    must("ALTER TABLE own ADD v int");
    write_on_device("UPDATE own SET v = 3, m = m + {1: 2, 4: 5} WHERE k = 1");
    arrives_as("own", "other", "other[1] (){ v=3 m[1]=2 m[4]=5 }");
}

TEST(a_large_row_arrives_up_to_the_limit)
{
    char *text = malloc(16 << 20);
    memset(text, 'x', 16 << 20);
    struct model_cell cell = {get_id("t", "w"), .ts = WORLD_TS,
                              .value = base_slice(text, 15 << 20)};
    send_row(ONE, ROW_ONE, &insert, &cell, 1);
    ck_ok(push(table("t"), table("t")), err);
    ck_assert_uint_gt(world.written.len, 15 << 20);

    cell.value.len = 16 << 20;
    send_row(ONE, ROW_ONE, &insert, &cell, 1);
    is_refused("t", "t", true, "native_transport_max_frame_size");
    free(text);
}

/* Pushes 100,000 readings of `sensors` sensors in steps of 1 MiB, and returns the bytes per row. */
static double push_readings(unsigned sensors)
{
    enum { ROWS = 100000 };
    struct rng rng = rng_seeded(1);
    int64_t ts = WORLD_NOW_US - INT64_C(86400000000);
    size_t size = 0, row_count = 0;
    must("CREATE TABLE r (k text, t timestamp, a double, b double, PRIMARY KEY (k, t))");
    for (uint64_t i = 0; i < ROWS; i++) {
        char name[16];
        uint8_t ckey[10] = {MODEL_KEY_NEXT, [9] = MODEL_KEY_AT}, values[2][8];
        struct model_cell cells[2];
        struct model_row header = insert;
        header.row_ts = ts += 20 + (int64_t)(rng_u64(&rng) % 200);
        snprintf(name, sizeof name, "sensor-%u", (unsigned)(i % sensors));
        base_put_be64(ckey + 1, (UINT64_C(1) << 63) + 1700000000000 + i / sensors * 1000);
        for (size_t k = 0; k < 2; k++) {
            const double reading = (double)(200 + rng_u64(&rng) % 400) / 10;
            uint64_t bits;
            memcpy(&bits, &reading, sizeof bits);
            base_put_be64(values[k], bits);
            cells[k] = (struct model_cell){get_id("r", k ? "b" : "a"), .ts = ts,
                                           .value = base_slice(values[k], 8)};
        }
        send_row(S(name), base_slice(ckey, sizeof ckey), &header, cells, 2);
        if (sent.len < 1 << 20 && i + 1 < ROWS)
            continue;

        ck_ok(push(table("r"), table("r")), err);
        size += batch.len;
        struct model_mutation m;
        for (struct base_reader in = base_reader(base_buf_view(&world.written));
             model_mutation_decode(&in, &m); row_count += m.row_count)
            if (base_reader_left(&m.rows) > 70 << 10)
                ck_abort_msg("a mutation is too long");
    }
    ck_assert_uint_eq(row_count, ROWS);
    printf("%u sensors: %.2f bytes per row\n", sensors, (double)size / ROWS);
    return (double)size / ROWS;
}

/* The bound is the size of the same rows as compressed JSON, without their write times. */
TEST_LOOP(readings_are_compact, 0, 3)
{
    static const unsigned sensors[] = {1, 10, 100000};
    ck_assert(push_readings(sensors[_i]) <= 8.3);
}

/* Times. */

static struct model_row get_written_row(struct model_cell *first)
{
    struct base_reader in = base_reader(base_buf_view(&world.written));
    struct model_mutation m;
    struct base_slice ckey, encoded;
    struct model_row row;
    ck_assert(model_mutation_decode(&in, &m) && model_mutation_check(&m) &&
              model_mutation_next_row(&m.rows, &ckey, &encoded) && model_row_decode(encoded, &row));
    struct model_cells cells = model_cells_begin(&row);
    ck_assert_int_eq(model_cells_next(&cells, first), 1);
    return row;
}

TEST(tombstones_are_dated_on_arrival)
{
    struct model_row header = update;
    const struct model_cell cells[] = {
        {get_id("ttl", "m"), MODEL_CELL_COMPLEX_DELETION, .ts = WORLD_TS, .local_s = 1},
        {get_id("ttl", "v"), MODEL_CELL_DEAD, .ts = WORLD_TS, .local_s = MODEL_EXPIRES_MAX}};
    const bool is_m_first = cells[0].column < cells[1].column;
    const struct model_cell sorted[] = {cells[!is_m_first], cells[is_m_first]};
    header.deletion = (struct model_deletion){5, 1};
    send_row(ONE, ONLY_ROW, &header, sorted, 2);
    /* The printer checks that each deletion time is now. */
    arrives_as("ttl", "ttl",
               is_m_first ? "ttl[1] (){ del@5 m=del* v=del }" : "ttl[1] (){ del@5 v=del m=del* }");
}

TEST_LOOP(expiring_data_outlasts_the_grace_period, 0, 4)
{
    static const int64_t remaining[] = {-20 * DAY_S, 0, 5, 11 * DAY_S};
    const int64_t expires_s = NOW_S + remaining[_i];
    struct model_row row = insert;
    struct model_cell cell = {
        get_id("checked", "a"), MODEL_CELL_EXPIRING, WORLD_TS, 30 * DAY_S, expires_s, .value = ONE};
    row.ttl = cell.ttl;
    row.expires_s = expires_s;
    send_row(ONE, ROW_ONE, &row, &cell, 1);
    ck_ok(push(table("checked"), table("checked")), err);

    row = get_written_row(&cell);
    ck_assert_int_eq(cell.ts, WORLD_TS);
    ck_assert_int_eq(row.expires_s, _i ? expires_s : NOW_S - 60);
    ck_assert_int_eq(cell.flags, _i < 2 ? MODEL_CELL_DEAD : MODEL_CELL_EXPIRING);
    ck_assert_int_eq(cell.local_s, _i < 2 ? NOW_S : expires_s);
    ck_assert_int_eq(cell.ttl, _i < 2 ? 0 : _i == 2 ? 5 : 30 * DAY_S);
}

TEST(future_times_are_refused)
{
    write_on_device("INSERT INTO p (k) VALUES ('a') USING TIMESTAMP 1800000010000000");
    ck_ok(push(table("p"), table("p")), err);
    write_on_device("DELETE v FROM p USING TIMESTAMP 1800000010000001 WHERE k = 'a'");
    is_refused("p", "p", false, "more than 10 seconds ahead");

    const struct model_cell cell = {get_id("p", "v"), MODEL_CELL_EXPIRING, WORLD_TS, 5,
                                    NOW_S + 16,       .value = ONE};
    send_row(ONE, ONLY_ROW, &update, &cell, 1);
    is_refused("p", "p", true, "expiry time");
}

/* Refusals. */

static const struct {
    const char *table, *column, *fault;
    uint8_t flags;
    struct base_slice path, original, value;
} bad_cells[] = {
#define BYTES(text)                                                                                \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }
    {"p", "v", "column v: Expected 4 or 0 byte int", .value = BYTES("abc")},
    {"p", "k", "no column", .value = BYTES("abc")},
    {"p", NULL, "no column", .value = BYTES("abc")},
    {"p", "v", "does not suit", MODEL_CELL_COUNTER, .value = BYTES("")},
    {"p", "v", "does not suit", MODEL_CELL_COMPLEX_DELETION, .value = BYTES("")},
    {"p", "v", "does not suit", .path = BYTES("\0\0")},
    {"l", "l", "does not suit", .value = BYTES("\0\0\0\0")},
    {"l", "l", "malformed", .path = BYTES("\x2f")},
    {"l", "st", "malformed", .path = BYTES("\x2f"), .value = BYTES("a")},
    {"l", "st", "column st", .path = BYTES("\x30\xff\0\1")},
    {"l", "st", "malformed", .path = BYTES("\x30\x61\0\1"), .original = BYTES("b")},
    {"l", "st", "malformed", .path = BYTES("\x30\x61\0\1"), .original = BYTES("a")},
    {"l", "m", "column m", .path = BYTES("\x30\x61\0\1"), .value = BYTES("a")},
    {"l", "u", "no such field", MODEL_CELL_DEAD, .path = BYTES("\0\2")},
    {"l", "u", "column u", .path = BYTES("\0\1"), .value = BYTES("a")},
    {"l", "fm", "normalized",
     .value = BYTES("\0\0\0\2\0\0\0\1b\0\0\0\4\0\0\0\1\0\0\0\1a\0\0\0\4\0\0\0\1")},
};

TEST_LOOP(invalid_cells_are_row_faults, 0, BASE_COUNT(bad_cells))
{
    const char *name = bad_cells[_i].table, *column = bad_cells[_i].column;
    const struct model_cell cell = {.column = column ? get_id(name, column) : 0,
                                    .flags = bad_cells[_i].flags,
                                    .ts = WORLD_TS,
                                    .path = bad_cells[_i].path,
                                    .path_original = bad_cells[_i].original,
                                    .value = bad_cells[_i].value};
    send_row(ONE, ONLY_ROW, &update, &cell, 1);
    is_refused(name, name, true, bad_cells[_i].fault);
}

TEST(invalid_keys_and_rows_are_row_faults)
{
    static const uint8_t long_key[MODEL_KEY_LEN_MAX + 1];
    const struct base_slice none = {0};
    send_row(none, ONLY_ROW, &insert, NULL, 0);
    is_refused("p", "p", true, "may not be empty");
    send_row(base_slice(long_key, sizeof long_key), ONLY_ROW, &insert, NULL, 0);
    is_refused("p", "p", true, "longer than maximum");
    send_row(LIT("\xff"), ONLY_ROW, &insert, NULL, 0);
    is_refused("p", "p", true, "");
    send_row(ONE, ONLY_ROW, &insert, NULL, 0);
    is_refused("pp", "pp", true, "partition key");

    const struct base_slice ckeys[] = {ONLY_ROW, LIT("\x30\x80\0\0\1\x10"), LIT("\x30\x80\x20"),
                                       LIT("\x30\x80\0\0\1\x2f\x20"), LIT("\x31\x20")};
    for (size_t i = 0; i < BASE_COUNT(ckeys); i++) {
        send_row(ONE, ckeys[i], &insert, NULL, 0);
        is_refused("t", "t", true, "");
    }
    struct model_row header = insert;
    header.originals = LIT("\4\0\0\0\2");
    send_row(ONE, ROW_ONE, &header, NULL, 0);
    is_refused("t", "t", true, "clustering key");

    const struct model_cell regular = {get_id("t", "w"), .ts = WORLD_TS},
                            shared = {get_id("t", "s"), .ts = WORLD_TS};
    send_row(ONE, none, &update, &regular, 1);
    is_refused("t", "t", true, "no column");
    send_row(ONE, ROW_ONE, &update, &shared, 1);
    is_refused("t", "t", true, "no column");
    send_row(ONE, none, &insert, &shared, 1);
    is_refused("t", "t", true, "malformed");
}

TEST(ranges_and_partitions_cannot_be_deleted)
{
    write_on_device("DELETE FROM t WHERE k = 1");
    const size_t len = sent.len;
    write_on_device("DELETE FROM t WHERE k = 1 AND c > 1");
    for (size_t at = 0; at <= len; at += len)
        ck_assert_int_eq(push_batch_encode(table("t"), base_slice(sent.data + at, sent.len - at), 1,
                                           &batch, &err),
                         BASE_E_INVALID);
}

static const struct {
    const char *text, *fault;
} constrained[] = {
    {"INSERT INTO loose (k, c, a, b) VALUES (1, 1, 1, null)", NULL},
    {"UPDATE loose SET b = 1 WHERE k = 1 AND c = 1", NULL},
    {"DELETE FROM loose WHERE k = 0 AND c = 1", NULL},
    {"INSERT INTO loose (k, c, b) VALUES (1, 1, 1)", "NOT NULL of column 'a'"},
    {"DELETE a FROM loose WHERE k = 1 AND c = 1", "NOT NULL of column 'a'"},
    {"DELETE s FROM loose WHERE k = 1", "NOT NULL of column 's'"},
    {"UPDATE loose SET b = 9 WHERE k = 1 AND c = 1", "b < 9"},
    {"UPDATE loose SET b = 1 WHERE k = 0 AND c = 1", "k > 0"},
};

TEST_LOOP(constraints_apply, 0, BASE_COUNT(constrained))
{
    write_on_device(constrained[_i].text);
    if (constrained[_i].fault)
        is_refused("loose", "checked", true, constrained[_i].fault);
    else
        ck_ok(push(table("loose"), table("checked")), err);
}

static const struct {
    enum model_guardrail id;
    uint64_t value;
    const char *text;
} measured[] = {
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 13, "UPDATE l SET tu = (1, 'a') WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 5, "DELETE m['abcde'] FROM l WHERE k = 1"},
    {MODEL_GUARD_ITEMS_PER_COLLECTION, 1, "UPDATE l SET l = [1] WHERE k = 1"},
    {MODEL_GUARD_ITEMS_PER_COLLECTION, 2, "UPDATE l SET fm = {'a': 1, 'b': 2} WHERE k = 1"},
    {MODEL_GUARD_COLLECTION_SIZE, 50, "UPDATE l SET m['a'] = 1, m['b'] = 1 WHERE k = 1"},
};

TEST_LOOP(guardrails_measure_as_in_cql, 0, BASE_COUNT(measured))
{
    limits.guardrails = &guardrails;
    guardrails.of[measured[_i].id].fail = measured[_i].value;
    write_on_device(measured[_i].text);
    ck_ok(push(table("l"), table("l")), err);

    write_on_device(measured[_i].text);
    guardrails.of[measured[_i].id].fail--;
    ck_assert_int_eq(execute(measured[_i].text, NULL, 0), BASE_E_INVALID);
    is_refused("l", "l", true, "Guardrail");
}

TEST(guardrails_of_the_request_apply)
{
    write_on_device("INSERT INTO p (k) VALUES ('a')");
    limits.ts_behind_fail_us = 1000000;
    is_refused("p", "p", true, "minimum_timestamp");

    write_on_device("INSERT INTO p (k) VALUES ('a')");
    limits.guardrails = &guardrails;
    guardrails.of[MODEL_GUARD_WRITE_CONSISTENCY].fail = 1 << 1;
    is_refused("p", "p", false, "Guardrail write_consistency");
}

static const char *const mismatches[] = {
    "(k int, c int, d int, u point, PRIMARY KEY (k, c, d))",
    "(k int, c int, d int, v bigint, u point, PRIMARY KEY (k, c, d))",
    "(k int, c int, d int, v int static, u point, PRIMARY KEY (k, c, d))",
    "(k int, c int, d int, v int, u frozen<point>, PRIMARY KEY (k, c, d))",
    "(k int, c int, d int, v int, u point, PRIMARY KEY (k, d, c))",
    "(k int, c int, d int, v int, u point, PRIMARY KEY ((k, c), d))",
    "(k int, c int, d int, v int, u point, PRIMARY KEY (k, c))",
    "(k int, c int, d int, e int, v int, u point, PRIMARY KEY (k, c, d, e))",
    ("(k int, c int, d int, v int, u point, PRIMARY KEY (k, c, d)) "
     "WITH CLUSTERING ORDER BY (c ASC, d DESC)"),
};

TEST_LOOP(other_tables_are_schema_errors, 0, BASE_COUNT(mismatches))
{
    char text[200];
    snprintf(text, sizeof text, "CREATE TABLE other %s", mismatches[_i]);
    must(text);
    must("CREATE TABLE own (k int, c int, d int, v int, u point, PRIMARY KEY (k, c, d))");
    is_refused("own", "other", false, "does not match");
    if (_i > 0) /* the target may have more columns */
        is_refused("other", "own", false, "does not match");
}

TEST(the_fields_of_user_types_must_match)
{
    struct model_schema *before = model_schema_acquire(schema);
    const struct model_table *own = table("l");
    must("ALTER TYPE point RENAME y TO z");
    ck_assert_int_eq(push(own, table("l")), BASE_E_INVALID);
    ck_assert(!is_row_fault);
    model_schema_release(before);
}

/* Returns the refusal of a table with a bigint key `id` and one entry in its extensions. */
static const char *get_refusal_with(const char *key, const char *value)
{
    const struct model_option entry = {S(key), S(value)};
    struct model_table copy = *table("big");
    copy.options.extensions = (struct model_options){&entry, 1};
    const char *refusal = push_table_get_refusal(&copy);
    return refusal ? refusal : "none";
}

TEST(unsuitable_tables_are_refused)
{
    must("CREATE TABLE big (id bigint PRIMARY KEY, paid bigint)");
    must("CREATE TABLE tx (k int PRIMARY KEY) WITH transactional_mode = 'full'");
    ck_assert_ptr_null(push_table_get_refusal(table("big")));
    ck_assert(strstr(push_table_get_refusal(table("n")), "counters"));
    ck_assert(strstr(push_table_get_refusal(table("tx")), "transactional"));
    ck_assert_str_eq(
        get_refusal_with(MODEL_SQL_DEFINITION_KEY, "id INTEGER PRIMARY KEY, paid INTEGER"), "none");
}
