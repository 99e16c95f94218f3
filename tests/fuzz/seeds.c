/* Generates seed inputs for the fuzz corpora with the real encoders. It covers the targets that run
 * with checksums disabled (SSTables of several shapes, commit log, manifest, internode protocol)
 * and those that need structured input, such as a ring snapshot with a change. Run it only when a
 * format changes:
 *
 *   make -C build tests/fuzz/seeds && build/tests/fuzz/seeds tests/fuzz/corpus */
#include <math.h>
#include <stdio.h>

#include "base/compress.h"
#include "base/fs.h"
#include "cql/select/select_private.h"
#include "lsm/cdc/log.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/manifest/manifest.h"
#include "lsm/sstable/sstable.h"
#include "model/columnar/columnar.h"
#include "model/page/command.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "net/internode/internode_private.h"
#include "replication/core/delta.h"
#include "replication/core/pieces.h"
#include "ring/members.h"
#include "tests/fuzz/checksum_off.h"
#include "tests/fuzz/fuzz_internode.h"
#include "tests/lib/ck.h"
#include "tests/lib/sim_fs.h"
#include "tests/lib/sim_random.h"
#include "tests/unit/lsm/sstable/sst_lib.h"
#include "tests/unit/model/page/read_lib.h"

static void save(const char *folder, const char *name, struct base_slice head,
                 struct base_slice bytes)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *file = fopen(path, "wb");
    if (!file || fwrite(head.data, 1, head.len, file) != head.len ||
        fwrite(bytes.data, 1, bytes.len, file) != bytes.len || fclose(file) != 0) {
        perror(path);
        exit(1);
    }
}

static void sstables(const char *folder)
{
    static const struct {
        const char *name;
        struct sst_model_shape shape;
        int compressor;
        uint32_t block_size;
    } seeds[] = {
        {"sstable/empty", {0}, BASE_COMPRESS_NONE, 256},
        {"sstable/narrow",
         {.partitions = 12, .items_max = 1, .value_max = 20},
         BASE_COMPRESS_NONE,
         256},
        {"sstable/wide",
         {.partitions = 3,
          .items_max = 40,
          .value_max = 20,
          .marker_percent = 20,
          .static_percent = 100,
          .deletion_percent = 50,
          .wide_first = true,
          .components = 2},
         BASE_COMPRESS_NONE,
         256},
        {"sstable/one_block",
         {.partitions = 2,
          .items_max = 5,
          .value_max = 10,
          .marker_percent = 30,
          .static_percent = 50,
          .deletion_percent = 50,
          .components = 1},
         BASE_COMPRESS_NONE,
         4096},
        {"sstable/lz4",
         {.partitions = 4, .items_max = 8, .value_max = 30, .components = 1},
         BASE_COMPRESS_LZ4,
         512},
        {"sstable/zstd",
         {.partitions = 4, .items_max = 8, .value_max = 30, .components = 1},
         BASE_COMPRESS_ZSTD,
         512},
        {"sstable/outlines",
         {.partitions = 3,
          .items_max = 2,
          .value_max = 10,
          .large_percent = 60,
          .static_percent = 50,
          .components = 1},
         BASE_COMPRESS_LZ4,
         4096},
        {"sstable/columnar",
         {.partitions = 2,
          .items_max = 24,
          .marker_percent = 10,
          .static_percent = 100,
          .deletion_percent = 50,
          .wide_first = true,
          .components = 1,
          .has_typed_values = true},
         BASE_COMPRESS_NONE,
         512},
    };
    for (size_t i = 0; i < BASE_COUNT(seeds); i++) {
        struct sim_fs *disk = sim_fs_new(1);
        struct model model;
        struct rng rng = rng_seeded(i + 1);
        sst_model_make(&model, &rng, &seeds[i].shape);
        struct lsmi_sst_params params = test_params(sim_fs_port(disk), "t.sst");
        params.compressor = seeds[i].compressor;
        params.block_size = seeds[i].block_size;
        params.columnar =
            seeds[i].shape.has_typed_values ? MODEL_COLUMNAR_ALWAYS : MODEL_COLUMNAR_NEVER;
        sst_model_write(&model, &params, NULL);
        save(folder, seeds[i].name, (struct base_slice){0}, sim_fs_bytes(disk, "t.sst"));
        sst_model_free(&model);
        sim_fs_free(disk);
    }
}

static void columnar_blocks(const char *folder)
{
    static const struct {
        const char *name;
        struct sst_model_shape shape;
    } seeds[] = {
        {"columnar/one_row", {.items_max = 1, .value_max = 8}},
        {"columnar/plain", {.items_max = 12, .value_max = 8, .components = 2}},
        {"columnar/typed", {.items_max = 24, .components = 1, .has_typed_values = true}},
    };
    for (size_t i = 0; i < BASE_COUNT(seeds); i++) {
        struct sst_model_shape shape = seeds[i].shape;
        struct rng rng = rng_seeded(i + 1);
        struct model model;
        struct base_buf block;
        shape.partitions = 1;
        shape.wide_first = true;
        sst_model_make(&model, &rng, &shape);
        base_buf_init(&block, 1 << 20);
        ck_assert(!model_columnar_build(model.partitions->items, model.partitions->item_count,
                                        SIZE_MAX, &block));
        save(folder, seeds[i].name, (struct base_slice){0}, base_buf_view(&block));
        base_buf_fini(&block);
        sst_model_free(&model);
    }
}

static int ignore(void *ctx, uint64_t position, struct base_slice group, struct base_err *err)
{
    (void)ctx;
    (void)position;
    (void)group;
    (void)err;
    return BASE_OK;
}

/* Saves a state file with its segment of three blocks, and the same changes as a piece. */
static void change_log(const char *folder)
{
    struct sim_fs *disk = sim_fs_new(1);
    const struct lsmi_change_config config = {
        .fs = sim_fs_port(disk), .root = "cdc", .segment_size = 4096};
    struct lsmi_change_log *log =
        lsmi_change_log_new(&config, (struct base_uuid){{1}}, (struct base_uuid){{2}});
    struct base_buf pkey, mutation, bytes;
    struct base_err err;
    char path[LSMI_CHANGE_PATH_MAX];
    uint64_t next;
    base_buf_init(&pkey, 100);
    base_buf_init(&mutation, 1000);
    base_buf_init(&bytes, 4096);
    ck_assert_int_eq(model_pkey_put(BASE_SLICE_LIT("key"), &pkey), BASE_OK);
    ck_assert_int_eq(model_mutation_put(&mutation, log->table_id, base_buf_view(&pkey),
                                        (struct model_deletion){1, 1}, (struct base_slice){0}, NULL,
                                        0, NULL, 0),
                     BASE_OK);
    const struct lsm_change changes[] = {
        {LSM_CHANGE_MUTATION, 100, 0, 0, base_buf_view(&mutation)},
        {LSM_CHANGE_TRUNCATE, 200, 7, 7, BASE_SLICE_LIT("")},
        {LSM_CHANGE_SCHEMA, 300, 7, 8, BASE_SLICE_LIT("CREATE TABLE")}};
    ck_assert_int_eq(base_buf_reserve(&bytes, 1000), BASE_OK);
    for (size_t i = 0; i < BASE_COUNT(changes); i++) {
        lsmi_change_put(&bytes, log->state.last, &changes[i]);
        ck_ok(lsmi_change_log_append(log, base_buf_view(&bytes), &err), err);
        base_buf_reset(&bytes);
    }
    ck_ok(lsmi_change_log_save(log, &err), err);
    lsmi_change_log_get_path(log, "STATE", path);
    const struct base_slice state =
        base_slice(sim_fs_bytes(disk, path).data, LSMI_CHANGE_STATE_SIZE);
    lsmi_change_segment_get_path(log, log->segments, path);
    save(folder, "change_log/files", state, sim_fs_bytes(disk, path));
    ck_ok(lsmi_change_log_export(log, 0, 4096, &bytes, &next, &err), err);
    save(folder, "change_log/piece", BASE_SLICE_LIT(""), base_buf_view(&bytes));
    base_buf_fini(&pkey);
    base_buf_fini(&mutation);
    base_buf_fini(&bytes);
    lsmi_change_log_free(log);
    sim_fs_free(disk);
}

static void commitlog(const char *folder, struct base_random *random)
{
    struct sim_fs *disk = sim_fs_new(1);
    struct lsmi_log_config config = {
        .fs = sim_fs_port(disk), .random = random, .dir = "log", .segment_size = 1024};
    struct lsmi_log_sink sink = {.apply = ignore, .ctx = NULL};
    struct base_err err;
    struct lsmi_log *log;
    uint64_t position;
    uint8_t length[2];
    ck_ok(base_fs_mkdir(config.fs, "log", &err), err);
    ck_ok(lsmi_log_open(&config, &log, &err), err);
    ck_ok(lsmi_log_replay(log, &sink, &err), err);
    for (int i = 0; i < 20; i++) {
        ck_ok(lsmi_log_append(
                  log, base_slice("0123456789012345678901234567890123456789", (size_t)(i * 2 + 1)),
                  1, &position, &err),
              err);
        if (i == 5)
            ck_ok(lsmi_log_cancel(log, position, &err), err);
        if (i == 8)
            ck_ok(lsmi_log_sync(log, position, &err), err);
    }
    struct base_slice first = sim_fs_bytes(disk, "log/0000000001.log"),
                      second = sim_fs_bytes(disk, "log/0000000002.log");
    base_put_le16(length, (uint16_t)first.len);
    save(folder, "commitlog/open", base_slice(length, 2), first);
    ck_ok(lsmi_log_close(log, &err), err);
    ck_ok(lsmi_log_open(&config, &log, &err), err);
    ck_ok(lsmi_log_replay(log, &sink, &err), err);
    ck_ok(lsmi_log_append(log, base_slice("after", 5), 1, &position, &err), err);
    first = sim_fs_bytes(disk, "log/0000000001.log");
    second = sim_fs_bytes(disk, "log/0000000002.log");
    struct base_buf head;
    base_buf_init(&head, 1 << 20);
    base_put_le16(length, (uint16_t)first.len);
    ck_assert_int_eq(base_buf_put(&head, length, 2) | base_buf_put_slice(&head, first), BASE_OK);
    save(folder, "commitlog/two", base_buf_view(&head), second);
    base_buf_fini(&head);
    ck_ok(lsmi_log_close(log, &err), err);
    sim_fs_free(disk);
}

static void manifest(const char *folder, struct base_random *random)
{
    struct sim_fs *disk = sim_fs_new(1);
    struct base_err err;
    struct lsmi_manifest m;
    ck_ok(base_fs_mkdir(sim_fs_port(disk), "dir", &err), err);
    ck_ok(lsmi_manifest_open(sim_fs_port(disk), random, "dir", &m, &err), err);
    save(folder, "manifest/new", (struct base_slice){0},
         sim_fs_bytes(disk, "dir/MANIFEST-0000000001"));
    for (uint8_t n = 1; n < 8; n++) {
        struct lsmi_manifest_sstable sstable = {
            .id = n, .file_size = 100u * n, .table_id = {{n % 3}}};
        struct base_buf edit;
        base_buf_init(&edit, 4096);
        lsmi_edit_add(&edit, &sstable);
        lsmi_edit_flushed(&edit, sstable.table_id, 50u * n);
        lsmi_edit_log_low(&edit, 20u * n);
        if (n == 4)
            lsmi_edit_remove(&edit, 2);
        if (n == 6)
            lsmi_edit_drop(&edit, (struct base_uuid){{1}});
        ck_assert_int_eq(base_buf_end(&edit), BASE_OK);
        ck_ok(lsmi_manifest_commit(&m, base_buf_view(&edit), &err), err);
        base_buf_fini(&edit);
    }
    save(folder, "manifest/edits", (struct base_slice){0},
         sim_fs_bytes(disk, "dir/MANIFEST-0000000001"));

    /* The first hidden range starts a file of version 3. */
    for (int64_t n = 0; n < 2; n++) {
        struct base_buf edit = LSMI_EDIT_INIT;
        lsmi_edit_hide(&edit, 3, (struct lsm_token_range){100 * n, 100 * n + 50});
        ck_ok(lsmi_edit_commit(&edit, &m, NULL, &err), err);
    }
    save(folder, "manifest/hidden", (struct base_slice){0},
         sim_fs_bytes(disk, "dir/MANIFEST-0000000002"));
    lsmi_manifest_close(&m);
    sim_fs_free(disk);
}

/* Saves a ring snapshot and a change to apply to it. */
static void save_ring(const char *folder, const char *name, const struct ring_state *state,
                      const struct ring_change *change)
{
    struct base_buf head, bytes;
    uint8_t length[2];
    base_buf_init(&head, 1 << 16);
    base_buf_init(&bytes, 1 << 16);
    ck_assert_int_eq(ring_state_encode(state, &bytes), BASE_OK);
    base_put_le16(length, (uint16_t)bytes.len);
    ck_assert_int_eq(
        base_buf_put(&head, length, 2) | base_buf_put_slice(&head, base_buf_view(&bytes)), BASE_OK);
    base_buf_reset(&bytes);
    ck_assert_int_eq(ring_change_encode(change, &bytes), BASE_OK);
    save(folder, name, base_buf_view(&head), base_buf_view(&bytes));
    base_buf_fini(&head);
    base_buf_fini(&bytes);
}

static void rings(const char *folder)
{
    static const int64_t tokens[][3] = {
        {-100, 0, 100}, {-50, 50, INT64_MAX}, {INT64_MIN + 1, 7, 8}};
    struct ring_state *state = ring_state_new(), *next;
    struct base_err err;
    struct ring_change change = {.cluster_id = {{9}},
                                 .cluster_name = BASE_SLICE_LIT("Test Cluster"),
                                 .dc = BASE_SLICE_LIT("dc1"),
                                 .token_count = 3};
    for (uint8_t n = 0; n < 3; n++) {
        static const char *const addresses[] = {"a:1", "[::1]:7000", "c:9"}, *const racks[] = {
                                                                                 "r1", "r2", "r1"};
        static const char *const join_names[] = {"ring/form", "ring/join", "ring/join2"},
                                 *const finish_names[] = {"", "ring/remove", "ring/leave"};
        change.kind = n ? RING_CHANGE_JOIN : RING_CHANGE_FORM;
        change.host_id = (struct base_uuid){{(uint8_t)(7 - n)}};
        change.address = base_slice_str(addresses[n]);
        change.rack = base_slice_str(racks[n]);
        change.tokens = tokens[n];
        save_ring(folder, join_names[n], state, &change);
        ck_ok(ring_state_apply(state, &change, state->epoch + 1, NULL, &next, &err), err);
        ring_state_release(state);
        state = next;
        if (n == 0)
            continue;
        change.kind = n == 1 ? RING_CHANGE_REMOVE : RING_CHANGE_LEAVE;
        save_ring(folder, finish_names[n], state, &change);
        ck_ok(ring_state_apply(state, &change, state->epoch + 1, NULL, &next, &err), err);
        ring_state_release(state);
        state = next;
    }
    change.kind = RING_CHANGE_ADDRESS;
    change.host_id = (struct base_uuid){{6}};
    change.rack = BASE_SLICE_LIT("r2");
    save_ring(folder, "ring/address", state, &change);
    ring_state_release(state);
}

/* Saves a snapshot of version 7, in which a repair has set the horizon for a short grace. */
static void short_grace_ring(const char *folder)
{
    struct ring_state *state = ring_state_new(), *next;
    struct base_err err;
    struct ring_change change = {.kind = RING_CHANGE_FORM,
                                 .host_id = {{7}},
                                 .cluster_id = {{9}},
                                 .cluster_name = BASE_SLICE_LIT("Test Cluster"),
                                 .address = BASE_SLICE_LIT("a:1"),
                                 .dc = BASE_SLICE_LIT("dc1"),
                                 .rack = BASE_SLICE_LIT("r1"),
                                 .version = RING_SHORT_GRACE_VERSION,
                                 .tokens = (const int64_t[]){-100, 100},
                                 .token_count = 2};
    for (int n = 0; n < 2; n++) {
        ck_ok(ring_state_apply(state, &change, state->epoch + 1, NULL, &next, &err), err);
        ck_assert_int_eq(ring_history_extend(state, BASE_SLICE_LIT("entry"), true, next), BASE_OK);
        ring_state_release(state);
        state = next;
        change = (struct ring_change){.kind = RING_CHANGE_SHORT_GRACE_REPAIRED,
                                      .host_id = change.host_id,
                                      .repaired_s = 1767225600 + n,
                                      .since = state->epoch};
    }
    save_ring(folder, "ring/short_grace", state, &change);
    ring_state_release(state);
}

/* Writes the seeds for fuzz_messages.c that have stripes, an offer or a heartbeat. A transfer spans
 * several inputs, and their names are in the order in which its pieces may arrive. */
static void slow_link_messages(const char *folder)
{
    static const uint8_t offer[8 + BASE_DIGEST_LEN] = {2};
    const struct {
        const char *name;
        bool is_one_way;
        struct repli_piece piece;
    } seeds[] = {
        {"messages/piece_offer", false, {0, 3, 6, 3, {offer, sizeof offer}}},
        {"messages/stripe_1_first_piece", false, {REPL_VERB_WRITE, 4, 8, 0, BASE_SLICE_LIT("ab")}},
        {"messages/stripe_2_early", true, {REPL_VERB_WRITE, 4, 8, 4, BASE_SLICE_LIT("ef")}},
        {"messages/stripe_3_late", true, {REPL_VERB_WRITE, 4, 8, 2, BASE_SLICE_LIT("cd")}},
        {"messages/stripe_4_last", false, {REPL_VERB_WRITE, 4, 8, 6, BASE_SLICE_LIT("gh")}},
    };
    struct base_buf body;
    for (size_t i = 0; i < BASE_COUNT(seeds); i++) {
        const uint8_t head[] = {REPL_VERB_PIECE, seeds[i].is_one_way};
        ck_assert_int_eq(repli_piece_encode(&seeds[i].piece, &body), BASE_OK);
        save(folder, seeds[i].name, base_slice(head, sizeof head), base_buf_view(&body));
        base_buf_fini(&body);
    }

    base_buf_init(&body, 256);
    base_buf_add_le64(&body, 1767225600000000);
    base_buf_add_u8(&body, 3);
    base_buf_add(&body, lib_table_id.bytes, sizeof lib_table_id.bytes);
    base_buf_add_bytes(&body, lib_pkey(1));
    base_buf_add_varint(&body, 1000);
    ck_assert_int_eq(base_buf_end(&body), BASE_OK);
    save(folder, "messages/paxos_heartbeat", base_slice((uint8_t[]){REPL_VERB_PAXOS_DONE, 1}, 2),
         base_buf_view(&body));

    /* A FORWARD_DELTA of a WRITE that names accepted mutations, and lists no other member. */
    struct base_buf mutation;
    struct rng rng = rng_seeded(1);
    base_buf_init(&mutation, 1 << 20);
    lib_mutation_random(&rng, &mutation);
    base_buf_reset(&body);
    ck_assert_int_eq(repli_delta_encode_accepted(base_buf_view(&mutation), &body), BASE_OK);
    save(folder, "messages/write_of_accepted",
         base_slice((uint8_t[]){REPL_VERB_FORWARD_DELTA, 0, REPL_VERB_WRITE, 0}, 4),
         base_buf_view(&body));
    base_buf_fini(&mutation);
    base_buf_fini(&body);
}

/* Writes the seeds for fuzz_page.c that have a columnar block. */
static void block_pages(const char *folder)
{
    static const char *const texts[] = {"live@3 4=a@3 5=b@3", "live@4~9/2000 4=c@4~9/2000",
                                        "4=a@5 5x@5/900", "live@6 4=dd@6 6[p]=e@6"};
    struct model_item rows[BASE_COUNT(texts)];
    struct base_buf encoded[BASE_COUNT(texts)], page;
    base_buf_init(&page, 1 << 20);
    for (uint32_t i = 0; i < BASE_COUNT(texts); i++) {
        base_buf_init(&encoded[i], 1 << 10);
        row_parse(texts[i], &encoded[i]);
        rows[i] = (struct model_item){.ckey = lib_ckey(i), .row = base_buf_view(&encoded[i])};
    }
    for (uint8_t reversed = 0; reversed < 2; reversed++) {
        base_buf_reset(&page);
        ck_assert_int_eq(model_page_put_partition(&page, lib_pkey(0), (struct base_slice){0}),
                         BASE_OK);
        lib_put_block(rows, BASE_COUNT(rows), reversed, &page);
        ck_assert_int_eq(
            model_page_put_end(&page, &(struct model_page_end){.rows = BASE_COUNT(rows)}), BASE_OK);
        save(folder, reversed ? "page/block_reversed" : "page/block", base_slice(&reversed, 1),
             base_buf_view(&page));
    }
    for (size_t i = 0; i < BASE_COUNT(texts); i++)
        base_buf_fini(&encoded[i]);
    base_buf_fini(&page);
}

/* Writes the seeds for fuzz_page.c: complete and partial pages in both directions, and read
 * commands. */
static void pages(const char *folder)
{
    static const char *const names[] = {"page/forward", "page/reversed", "page/cut",
                                        "page/cut_reversed"};
    static const char *const commands[] = {"page/partition", "page/range", "page/partition_goes_on",
                                           "page/range_goes_on", "page/columns"};
    static const uint32_t columns[] = {3, 4, 300};
    struct rng rng = rng_seeded(5);
    struct base_buf buf;
    struct lib_store store;
    const struct lib_store *stores = &store;
    struct model_range ranges[2] = {{lib_ckey(0), lib_ckey(1)},
                                    {lib_bound(3, false), lib_bound(4, true)}};
    base_buf_init(&buf, 1 << 20);
    lib_store_init(&store);
    for (int i = 0; i < 12; i++)
        lib_mutation_random(&rng, &buf);
    lib_store_apply(&store, base_buf_view(&buf));
    for (unsigned i = 0; i < BASE_COUNT(names); i++) {
        struct model_read cmd = MODEL_READ_INIT;
        struct model_page_limits limits = MODEL_PAGE_LIMITS_NONE;
        uint8_t head[1] = {i % 2};
        cmd.table_id = lib_table_id;
        cmd.slices = model_slices_all;
        cmd.reversed = i % 2;
        limits.rows_max = i < 2 ? UINT64_MAX : 3;
        struct model_source *source = lib_store_read(&stores, 1, &cmd, INT64_MIN);
        base_buf_reset(&buf);
        ck_assert_int_eq(model_page_write(source, cmd.reversed, 25, INT64_MIN, &limits, &buf, NULL),
                         BASE_OK);
        source->ops->close(source);
        save(folder, names[i], base_slice(head, 1), base_buf_view(&buf));
    }
    for (unsigned i = 0; i < BASE_COUNT(commands); i++) {
        struct model_command request = {.cmd = MODEL_READ_INIT,
                                        .limits = {100, UINT64_MAX, 1 << 20, false}};
        request.cmd.table_id = lib_table_id;
        request.cmd.slices = (struct model_slices){ranges, 2};
        request.cmd.now_s = 1767225600;
        request.cmd.reversed = i == 3;
        if (i % 2 == 0)
            request.cmd.pkey = lib_pkey(1);
        if (i >= 2) {
            request.after_pkey = lib_pkey(1);
            request.after_ckey = lib_ckey(1);
            request.rows_before = 2;
        }
        const struct model_nearest nearest = {MODEL_METRIC_COSINE, 2, (const float[]){1, 2}, 1, 5};
        request.rank.count = request.after_pkey.len ? 0 : 10;
        request.rank.omits_nulls = true;
        request.rank.order.nearest = i == 0 ? &nearest : NULL;
        request.by_index = i == 1;
        const struct model_filter filter = {.column = 4,
                                            .op = MODEL_FILTER_ENTRY,
                                            .operand = BASE_SLICE_LIT("v"),
                                            .element = BASE_SLICE_LIT("k")};
        request.index = &filter;
        request.index_count = 1;
        request.is_projected = i == 4;
        request.blocks = i == 4 ? MODEL_PAGE_BLOCKS_ANY : MODEL_PAGE_BLOCKS_NONE;
        request.cmd.columns = columns;
        request.cmd.column_count = BASE_COUNT(columns);
        base_buf_reset(&buf);
        ck_assert_int_eq(model_command_encode(&request, &buf), BASE_OK);
        save(folder, commands[i], BASE_SLICE_LIT("\2"), base_buf_view(&buf));
    }
    lib_store_fini(&store);
    base_buf_fini(&buf);
}

/* Writes the seeds for fuzz_frame.c and fuzz_http.c: frames, POST bodies, handshake requests and
 * responses, and chunks. The first byte of each gives its kind. */
static void internode(const char *folder)
{
    static uint8_t long_body[2000];
    struct net_internode_config config;
    struct neti_sessions sessions;
    struct neti_session *session;
    struct neti_hello hello = {.credential = {.kind = NETI_KIND_SECRET, .len = 32}};
    struct base_message message = {
        .verb = 20, .id = 7, .sender = {{1}}, .generation = 1, .epoch = 3, .timeout_ms = 2000};
    struct base_buf buf, answer;
    base_buf_init(&buf, 1 << 20);
    base_buf_init(&answer, 1 << 20);
    fuzz_config(&config);
    neti_sessions_init(&sessions);
    memcpy(hello.credential.bytes, config.secrets->text[0], 32);
    ck_assert_int_eq(neti_hello_begin(&hello, &config, NULL), BASE_OK);
    ck_assert_int_eq(neti_hello_respond(&sessions, &config, false,
                                        base_slice(hello.request, hello.request_len), 1, &answer,
                                        NULL),
                     BASE_OK);
    save(folder, "http/hello", BASE_SLICE_LIT("\0"), base_slice(hello.request, hello.request_len));
    save(folder, "http/answer", BASE_SLICE_LIT("\1"), base_buf_view(&answer));
    ck_assert_int_eq(neti_hello_end(&hello, &config, base_buf_view(&answer), &session, NULL),
                     BASE_OK);

    static const struct {
        const char *name;
        bool lz4;
        size_t head;
    } seeds[] = {{"frame/frames", false, 0},
                 {"frame/body", false, NETI_BODY_HEADER},
                 {"frame/body_lz4", true, NETI_BODY_HEADER},
                 {"http/chunk", false, NETI_CHUNK_HEADER},
                 {"http/chunk_lz4", true, NETI_CHUNK_HEADER}};
    for (size_t i = 0; i < BASE_COUNT(seeds); i++) {
        bool chunk = seeds[i].head == NETI_CHUNK_HEADER;
        base_buf_reset(&buf);
        ck_assert_int_eq(base_buf_put(&buf, long_body, seeds[i].head), BASE_OK);
        message.flags = chunk ? BASE_MESSAGE_REPLY : 0;
        message.sent_us = message.received_us =
            chunk ? 1700000000000000 : 0; /* adds a frame item */
        for (size_t len = 0; len < 3; len++) {
            message.body = base_slice(long_body, seeds[i].lz4 ? 600 * len : 10 * len);
            ck_assert_int_eq(net_frame_put(&message, &buf), BASE_OK);
        }
        if (chunk)
            ck_assert_int_eq(neti_chunk_seal(&buf, session, 1, 1, 0, NETI_CHUNK_END, seeds[i].lz4),
                             BASE_OK);
        else if (seeds[i].head)
            ck_assert_int_eq(neti_body_seal(&buf, session, 1, 1, seeds[i].lz4), BASE_OK);
        save(folder, seeds[i].name,
             chunk           ? BASE_SLICE_LIT("\2")
             : seeds[i].head ? BASE_SLICE_LIT("\1")
                             : BASE_SLICE_LIT("\0"),
             base_buf_view(&buf));
    }
    neti_session_release(session);
    neti_sessions_fini(&sessions);
    base_buf_fini(&answer);
    base_buf_fini(&buf);
}

static const char *corpus;

/* Saves a paging state for the tables of fuzz_paging.c. The seeds point at row ("b", 1.5) of
 * partition 1, at its static row, and at a partition with a two-column key. The seed for
 * statement 7 has a wrong stamp. Without checksums, all tables have the same one. */
static void paging_state(const char *name, uint8_t statement, struct base_slice pkey,
                         struct base_slice ckey, uint64_t rows, uint64_t partition_rows)
{
    struct base_buf out;
    static const struct model_table any_table;
    struct cqli_paging paging = {.pkey = pkey,
                                 .ckey = ckey,
                                 .rows_left = rows,
                                 .partition_rows_left = partition_rows,
                                 .stamp =
                                     statement == 7 ? 1 : cqli_paging_compute_stamp(&any_table)};
    base_buf_init(&out, 1 << 20);
    ck_assert_int_eq(cqli_paging_encode(&paging, &out), BASE_OK);
    save(corpus, name, base_slice(&statement, 1), base_buf_view(&out));
    base_buf_fini(&out);
}

static void paging(void)
{
    static const uint8_t one[] = {0, 0, 0, 1}, decimal[] = {0, 0, 0, 1, 15};
    const struct base_slice both[] = {BASE_SLICE_LIT("x"), base_slice(one, 4)};
    struct base_buf pkey, ckey, pk, pkey_of_two;
    bool exact = true;
    struct base_buf *const all[] = {&pkey, &ckey, &pk, &pkey_of_two};
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_init(all[i], 1 << 16);
    ck_assert_int_eq(model_pkey_put(base_slice(one, 4), &pkey), BASE_OK);
    ck_assert_int_eq(model_ckey_put(model_type_scalar(MODEL_TYPE_TEXT), true, BASE_SLICE_LIT("b"),
                                    &ckey, &exact, NULL),
                     BASE_OK);
    ck_assert_int_eq(model_ckey_put(model_type_scalar(MODEL_TYPE_DECIMAL), false,
                                    base_slice(decimal, 5), &ckey, &exact, NULL),
                     BASE_OK);
    ck_assert_int_eq(model_ckey_end(MODEL_KEY_AT, &ckey), BASE_OK);
    ck_assert_int_eq(model_pk_compose(both, 2, &pk, NULL), BASE_OK);
    ck_assert_int_eq(model_pkey_put(base_buf_view(&pk), &pkey_of_two), BASE_OK);
    paging_state("paging/scan", 0, base_buf_view(&pkey), base_buf_view(&ckey), UINT64_MAX,
                 UINT64_MAX);
    paging_state("paging/partitions", 1, base_buf_view(&pkey), base_buf_view(&ckey), UINT64_MAX,
                 UINT64_MAX);
    paging_state("paging/rows", 2, base_buf_view(&pkey), base_buf_view(&ckey), 7, 1);
    paging_state("paging/reversed", 3, base_buf_view(&pkey), base_buf_view(&ckey), 4, UINT64_MAX);
    paging_state("paging/static", 4, base_buf_view(&pkey), (struct base_slice){0}, UINT64_MAX, 0);
    paging_state("paging/group", 5, base_buf_view(&pkey), base_buf_view(&ckey), UINT64_MAX, 2);
    paging_state("paging/stamped", 7, base_buf_view(&pkey), base_buf_view(&ckey), 3, UINT64_MAX);
    paging_state("paging/two", 6, base_buf_view(&pkey_of_two), BASE_SLICE_LIT("\x20"), 1,
                 UINT64_MAX);
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_fini(all[i]);
}

/* A test case only because sst_lib uses Check's assertions, which need one. */
TEST(write_all)
{
    struct sim_random random;
    sim_random_init(&random, 1);
    sstables(corpus);
    columnar_blocks(corpus);
    commitlog(corpus, &random.base);
    change_log(corpus);
    manifest(corpus, &random.base);
    internode(corpus);
    rings(corpus);
    short_grace_ring(corpus);
    slow_link_messages(corpus);
    pages(corpus);
    block_pages(corpus);
    paging();
    sim_random_fini(&random);
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fprintf(stderr, "usage: seeds tests/fuzz/corpus\n");
        return 2;
    }
    corpus = argv[1];
    return ck_main(NULL);
}
