/* Tests ringlet_import() on arrays that no Arrow library would build. Without these tests, a faulty
 * producer could make it read outside a buffer, and a failed load could leave rows or leak. */
#include <errno.h>
#include <stdio.h>

#include "bindings/c/store.h"
#include "model/schema/schema.h"
#include "tests/lib/ck.h"

enum { ROOT, KEY, TEXT, VIEW, LIST, CODE, ITEM, WORD, FIELDS, ROWS = 2 };

/* A stream that repeats one batch with ascending keys. */
static struct frame {
    struct ArrowSchema schemas[FIELDS], *schema_links[FIELDS];
    struct ArrowArray arrays[FIELDS], *array_links[FIELDS];
    const void *buffers[FIELDS][4];
    int64_t keys[ROWS], view_size, next_key, row_count, key_modulus;
    int32_t text_offsets[ROWS + 1], list_offsets[ROWS + 1], codes[ROWS], views[ROWS][4];
    int unreleased, final_error;
} f;
static char dir[64];
static struct ringlet_store *store;
static struct ringlet_error error;
static struct ringlet_import_options options;

static void release_schema(struct ArrowSchema *schema)
{
    schema->release = NULL;
    f.unreleased--;
}

static void release_array(struct ArrowArray *array)
{
    array->release = NULL;
    f.unreleased--;
}

static void release_stream(struct ArrowArrayStream *stream)
{
    stream->release = NULL;
    f.unreleased--;
}

static int get_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    (void)stream;
    *out = f.schemas[ROOT];
    f.unreleased++;
    return 0;
}

static int get_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    (void)stream;
    out->release = NULL;
    if (f.next_key == f.row_count)
        return f.final_error;
    for (int i = 0; i < ROWS; i++)
        f.keys[i] = f.next_key++ % f.key_modulus;
    *out = f.arrays[ROOT];
    f.unreleased++;
    return 0;
}

static void add_field(int i, const char *name, const char *format, int buffer_count,
                      const void *values)
{
    f.schemas[i] = (struct ArrowSchema){.format = format, .name = name, .release = release_schema};
    f.arrays[i] = (struct ArrowArray){.length = ROWS,
                                      .n_buffers = buffer_count,
                                      .buffers = f.buffers[i],
                                      .release = release_array};
    f.schema_links[i] = &f.schemas[i];
    f.array_links[i] = &f.arrays[i];
    f.buffers[i][1] = values;
    f.buffers[i][2] = "aaaabcdefghijklm";
    f.buffers[i][3] = &f.view_size;
}

static void set_children(int i, int first, int count)
{
    f.schemas[i].n_children = f.arrays[i].n_children = count;
    f.schemas[i].children = &f.schema_links[first];
    f.arrays[i].children = &f.array_links[first];
}

static void make_frame(int64_t row_count)
{
    f = (struct frame){.view_size = 16,
                       .row_count = row_count,
                       .key_modulus = INT64_MAX,
                       .text_offsets = {0, 4, 6},
                       .list_offsets = {0, 0, 2},
                       .codes = {1, 0},
                       .views = {{1, 'x'}, {13, 0x61616161}}};
    add_field(ROOT, "", "+s", 1, NULL);
    add_field(KEY, "k", "l", 2, f.keys);
    add_field(TEXT, "t", "u", 3, f.text_offsets);
    add_field(VIEW, "v", "vu", 4, f.views);
    add_field(LIST, "l", "+l", 2, f.list_offsets);
    add_field(CODE, "d", "i", 2, f.codes);
    add_field(ITEM, "item", "l", 2, f.keys);
    add_field(WORD, "", "w:3", 2, "onetwo");
    set_children(ROOT, KEY, CODE);
    set_children(LIST, ITEM, 1);
    f.schemas[CODE].dictionary = &f.schemas[WORD];
    f.arrays[CODE].dictionary = &f.arrays[WORD];
}

static void expect_import(int code, const char *message)
{
    struct ArrowArrayStream stream = {
        .get_schema = get_schema, .get_next = get_next, .release = release_stream};
    struct ringlet_import_result result;
    f.unreleased = 1;
    f.next_key = 0;
    const int rc = ringlet_import(store, "t", &stream, &options, &result, &error);
    ck_assert_msg(rc == code && strstr(error.message, message), "%d: %s", rc, error.message);
    ck_assert_int_eq(f.unreleased, 0);
    ck_assert_uint_eq(result.written + result.uncertain, code ? 0 : (uint64_t)f.row_count);
}

/* Runs a statement. Its result must contain `expected`, or it must fail if that is NULL. */
static void expect_cql(const char *text, const char *expected)
{
    struct capi_operation op;
    struct base_err err = {0};
    char bytes[1024] = {0};
    struct base_buf out = base_buf_fixed(bytes, sizeof bytes - 1);
    ck_ok(capi_begin(store, &op, &err), err);
    const int rc = node_cql(op.session, base_slice_str(text), &out, &err);
    capi_end(&op);
    ck_assert_msg(expected ? rc == BASE_OK && strstr(bytes, expected) : rc != BASE_OK, "%s%s",
                  bytes, err.text);
}

static void open_store(void)
{
    static const char *const key[] = {"k"};
    options = (struct ringlet_import_options){.partition_key = key, .partition_key_count = 1};
    ck_assert(mkdtemp(strcpy(dir, "/tmp/ringlet-import-XXXXXX")));
    ck_assert_msg(ringlet_open(dir, NULL, &store, &error) == 0, "%s", error.message);
    make_frame(ROWS);
}

static void close_store(void)
{
    char command[80];
    ringlet_close(store);
    snprintf(command, sizeof command, "rm -r %s", dir);
    ck_assert_int_eq(system(command), 0);
}

TEST_GROUP(.setup = open_store, .teardown = close_store, .timeout_s = 60);

#define REFUSE(damage, message) (make_frame(ROWS), (damage), expect_import(EINVAL, message))

TEST(inconsistent_arrays_are_refused)
{
    REFUSE(f.schemas[KEY].format = NULL, "column k: inconsistent");
    REFUSE(f.schemas[WORD].format = "w:-3", "not supported");
    REFUSE(f.schemas[KEY].format = "d:5,2,512", "not supported");
    REFUSE(f.schemas[KEY].metadata = "\1\0\0\0\xff\xff\xff\xff", "metadata");
    REFUSE(f.schemas[LIST].n_children = 0, "children");
    REFUSE(f.schemas[LIST].format = "+m", "pairs");
    REFUSE(f.schema_links[ITEM] = &f.schemas[LIST], "nested");
    REFUSE(f.schemas[TEXT].name = "k", "twice");
    REFUSE(f.array_links[ITEM] = NULL, "missing");
    REFUSE(f.arrays[ROOT].length = -1, "length");
    REFUSE(f.arrays[ROOT].offset = 1, "length");
    REFUSE(f.arrays[ROOT].n_children = 1, "children");
    REFUSE(f.arrays[KEY].offset = INT64_MAX, "offset");
    REFUSE(f.arrays[KEY].null_count = 1, "buffers");
    REFUSE(f.arrays[TEXT].n_buffers = 2, "buffers");
    REFUSE(f.arrays[CODE].dictionary = NULL, "column d: inconsistent");
    REFUSE(f.buffers[KEY][0] = "\1", "null count");
    REFUSE(f.buffers[KEY][1] = NULL, "buffers");
    REFUSE(f.buffers[TEXT][2] = NULL, "missing");
    REFUSE(f.buffers[TEXT][2] = "abcd\xff\xff", "row 1, column t");
    REFUSE(f.buffers[VIEW][3] = NULL, "buffers");
    REFUSE(f.text_offsets[0] = -1, "offsets");
    REFUSE(f.text_offsets[1] = 1000, "offsets");
    REFUSE(f.list_offsets[2] = 3, "row 1, column l");
    REFUSE(f.codes[1] = 2, "dictionary");
    REFUSE(f.codes[1] = -1, "dictionary");
    for (int i = 0; i < 4; i++)
        REFUSE(f.views[1][i] += 4, "a view");
    REFUSE(f.final_error = EINVAL, "the source failed");
    expect_cql("SELECT * FROM public.t", NULL);
}

TEST(null_erases_a_value_and_a_missing_column_does_not)
{
    expect_import(0, "");
    for (int count = TEXT; count <= CODE; count += CODE - TEXT) {
        expect_cql("UPDATE public.t SET t = 'old' WHERE k = 1", "");
        set_children(ROOT, KEY, count);
        f.buffers[TEXT][0] = "\1";
        f.arrays[TEXT].null_count = 1;
        expect_import(0, "");
        expect_cql("SELECT t FROM public.t WHERE k = 1 AND v = 'aaaabcdefghij' AND l = [0, 1] AND "
                   "d = 0x6f6e65 ALLOW FILTERING",
                   "null");
    }
}

/* Leaves the columns up to `last` in the frame, and makes the text of row 1 NULL. */
static void make_text_null(int last)
{
    set_children(ROOT, KEY, last);
    f.buffers[TEXT][0] = "\1";
    f.arrays[TEXT].null_count = 1;
}

TEST(null_with_a_write_time_erases_what_arrives_later)
{
    make_text_null(VIEW);
    add_field(VIEW, "w", "l", 2, f.keys);
    options.writetime_column = "w";
    expect_import(0, "");
    expect_cql("UPDATE public.t USING TIMESTAMP 1 SET t = 'old' WHERE k = 1", "");
    expect_cql("SELECT t FROM public.t WHERE k = 1", "null");
}

TEST(compact_row_without_values_is_refused)
{
    set_children(ROOT, KEY, TEXT);
    options.with = "COMPACT STORAGE";
    expect_import(0, "");
    make_text_null(TEXT);
    expect_import(EINVAL, "row 1: a row of this table");
}

TEST(constraints_are_enforced)
{
    make_text_null(TEXT);
    expect_import(0, "");
    expect_cql("ALTER TABLE public.t ALTER t CHECK LENGTH() = 4", "");
    expect_import(0, "");
    expect_cql("ALTER TABLE public.t ALTER t CHECK NOT NULL", "");
    expect_import(EINVAL, "row 1, column t: NOT NULL");
    expect_cql("ALTER TABLE public.t ALTER t CHECK LENGTH() < 4", "");
    expect_import(EINVAL, "row 0, column t: CHECK constraint failed");
    expect_cql("ALTER TABLE public.t ALTER k CHECK k > 0", "");
    expect_import(EINVAL, "row 0, column k: CHECK constraint failed");
    expect_cql("ALTER TABLE public.t ADD n int NOT NULL", "");
    expect_import(EINVAL, "is not in the frame");
}

TEST(duplicate_is_found_in_the_temporary_file)
{
    make_frame(200000);
    f.key_modulus = 199000;
    expect_import(EINVAL, "row 199000 duplicates the primary key of row 0");
    expect_cql("SELECT * FROM public.t", NULL);
}

static int stop_in_second_pass(void *context, uint64_t rows)
{
    (void)context;
    return rows > (uint64_t)f.row_count / 2;
}

TEST(interrupted_load_leaves_no_rows)
{
    make_frame(60000);
    options.progress = stop_in_second_pass;
    expect_import(EINTR, "no row was written");
    expect_cql("SELECT * FROM public.t", "[]");
}
