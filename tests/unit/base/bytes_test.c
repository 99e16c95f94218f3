/* Tests buffers, varints, readers and arenas. A bug in them could make any decoder read out of
 * bounds. */

#include "base/arena.h"
#include "base/base64.h"
#include "base/bytes.h"
#include "tests/lib/ck.h"

TEST(base64_accepts_only_its_own_text)
{
    static const char *const valid[][2] = {
        {"", ""}, {"f", "Zg"}, {"fo", "Zm8"}, {"foo", "Zm9v"}, {"\xfb\xff\xfe\x01", "-__-AQ"}};
    static const char *const invalid[] = {"Z", "Zh", "Zg==", "Z g", "Zg\n", "+/8", "\xc3\xa9"};
    char text[BASE_BASE64_SIZE(4)];
    BASE_AUTO_BUF(bytes, 100);

    for (size_t i = 0; i < BASE_COUNT(valid); i++) {
        ck_assert_uint_eq(base_base64_print(base_slice_str(valid[i][0]), text),
                          strlen(valid[i][1]));
        ck_assert_str_eq(text, valid[i][1]);
        base_buf_reset(&bytes);
        ck_assert_int_eq(base_base64_parse(base_slice_str(text), &bytes), BASE_OK);
        ck_assert(base_slice_equal(base_buf_view(&bytes), base_slice_str(valid[i][0])));
    }
    for (size_t i = 0; i < BASE_COUNT(invalid); i++)
        ck_assert_int_eq(base_base64_parse(base_slice_str(invalid[i]), &bytes), BASE_E_INVALID);
}

TEST(decimal_numbers)
{
    static const char *const invalid[] = {"", "-1", "+1", " 1", "1x", "18446744073709551616"};
    uint64_t n;
    ck_assert(base_parse_u64(BASE_SLICE_LIT("18446744073709551615"), UINT64_MAX, &n));
    ck_assert_uint_eq(n, UINT64_MAX);
    ck_assert(!base_parse_u64(BASE_SLICE_LIT("10"), 9, &n));
    for (size_t i = 0; i < BASE_COUNT(invalid); i++)
        ck_assert(!base_parse_u64(base_slice_str(invalid[i]), UINT64_MAX, &n));
}

TEST(handing_over_moves_no_bytes)
{
    BASE_AUTO_BUF(from, 1000);
    BASE_AUTO_BUF(to, 10);
    for (int round = 0; round < 3; round++) {
        ck_assert_int_eq(base_buf_put_str(&from, "head:body:tail"), BASE_OK);
        const struct base_slice body = base_slice(from.data + 5, 4);
        base_buf_hand_over(&to, &from, body);
        ck_assert_ptr_eq(to.data, body.data);
        ck_assert_uint_eq(from.len, 0);

        ck_assert_int_eq(base_buf_put_str(&to, "123456"), BASE_OK);
        ck_assert_int_eq(base_buf_put_u8(&to, 0), BASE_E_LIMIT);
        ck_assert(base_slice_equal(base_buf_view(&to), BASE_SLICE_LIT("body123456")));
    }
}

TEST(varint_round_trip)
{
    static const uint64_t values[] = {0,     1,          127,       128,       16383,
                                      16384, UINT32_MAX, INT64_MAX, UINT64_MAX};
    for (size_t i = 0; i < BASE_COUNT(values); i++) {
        uint8_t bytes[BASE_VARINT_LEN_MAX];
        size_t len = (size_t)(base_put_varint(bytes, values[i]) - bytes);
        uint64_t got;
        struct base_reader r = base_reader(base_slice(bytes, len));
        ck_assert(base_get_varint(&r, &got));
        ck_assert_uint_eq(got, values[i]);
        ck_assert_uint_eq(base_reader_left(&r), 0);
        for (size_t cut = 0; cut < len; cut++) {
            r = base_reader(base_slice(bytes, cut));
            ck_assert(!base_get_varint(&r, &got));
        }
    }
}

TEST(varint_refuses_overlong)
{
    uint8_t bytes[11];
    memset(bytes, 0xff, sizeof bytes);
    uint64_t got;
    struct base_reader r = base_reader(base_slice(bytes, sizeof bytes));
    ck_assert(!base_get_varint(&r, &got));
    ck_assert(!base_get_varint(&r, &got));
}

TEST(zigzag_round_trip)
{
    static const int64_t values[] = {0, -1, 1, INT64_MIN, INT64_MAX};
    for (size_t i = 0; i < BASE_COUNT(values); i++)
        ck_assert_int_eq(base_unzigzag(base_zigzag(values[i])), values[i]);
}

TEST(buffer_has_a_maximum)
{
    struct base_buf buf;
    base_buf_init(&buf, 100);
    for (int i = 0; i < 100; i++)
        ck_assert_int_eq(base_buf_put_u8(&buf, (uint8_t)i), BASE_OK);
    ck_assert_int_eq(base_buf_put_u8(&buf, 1), BASE_E_LIMIT);
    ck_assert_uint_eq(buf.len, 100);
    base_buf_fini(&buf);
}

TEST(adds_encode_like_puts)
{
    struct base_buf buf;
    base_buf_init(&buf, 100);
    base_buf_add(&buf, "a", 1);
    base_buf_add_slice(&buf, BASE_SLICE_LIT("b"));
    base_buf_add_str(&buf, "c");
    base_buf_add_u8(&buf, 'd');
    base_buf_addf(&buf, "%d", 42);
    base_buf_add_varint(&buf, 128);
    base_buf_add_bytes(&buf, BASE_SLICE_LIT("e"));
    base_buf_add_le32(&buf, 2);
    base_buf_add_le64(&buf, 3);
    ck_assert_int_eq(base_buf_end_or_undo(&buf, 0), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&buf),
                               BASE_SLICE_LIT("abcd42\200\1\1e\2\0\0\0\3\0\0\0\0\0\0\0")));
    base_buf_fini(&buf);
}

/* Neither a later success, a rollback, a later failure nor a nested series hides a failure. */
TEST(first_failed_add_is_reported_once)
{
    struct base_buf buf;
    base_buf_init(&buf, 4);
    base_buf_add_str(&buf, "ab");
    base_buf_addf(&buf, "%s", "too long");
    base_buf_add_str(&buf, "cd");
    buf.len = 3;
    base_buf_record(&buf, BASE_E_NOMEM);
    base_buf_record(&buf, base_buf_end(&buf));
    ck_assert_int_eq(base_buf_end_or_undo(&buf, 1), BASE_E_LIMIT);
    base_buf_add_str(&buf, "xyz");
    ck_assert_int_eq(base_buf_end(&buf), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&buf), BASE_SLICE_LIT("axyz")));
    base_buf_fini(&buf);
}

TEST(reused_buffer_has_no_failure)
{
    struct base_buf buf;
    base_buf_init(&buf, 4);
    ck_assert_int_eq(base_buf_put_str(&buf, "too long"), BASE_E_LIMIT);
    ck_assert_int_eq(base_buf_end(&buf), BASE_OK);
    base_buf_add_le64(&buf, 1);
    base_buf_reset(&buf);
    ck_assert_int_eq(base_buf_end(&buf), BASE_OK);
    base_buf_add_le64(&buf, 1);
    base_buf_fini(&buf);
    ck_assert_int_eq(base_buf_end(&buf), BASE_OK);
}

/* An arena-backed buffer preserves its contents as it grows, grows in place where possible, and
 * leaves nothing to free. */
TEST(buffer_in_an_arena)
{
    struct base_arena arena;
    struct base_buf buf, other;
    base_arena_init(&arena);
    base_buf_init_in_arena(&buf, &arena, 5000);
    base_buf_init_in_arena(&other, &arena, 5000);
    ck_assert_int_eq(base_buf_put_u8(&buf, 0), BASE_OK);
    const uint8_t *first = buf.data;
    for (unsigned i = 1; i < 200; i++)
        ck_assert_int_eq(base_buf_put_u8(&buf, (uint8_t)i), BASE_OK);
    ck_assert_ptr_eq(buf.data, first);
    for (unsigned i = 200; i < 5000; i++) {
        ck_assert_int_eq(base_buf_put_u8(&buf, (uint8_t)i), BASE_OK);
        if (i % 100 == 0) /* blocks growth in place */
            ck_assert_int_eq(base_buf_put_u8(&other, (uint8_t)~i), BASE_OK);
    }
    ck_assert_int_eq(base_buf_put_u8(&buf, 0), BASE_E_LIMIT);
    for (unsigned i = 0; i < 5000; i++)
        ck_assert_uint_eq(buf.data[i], (uint8_t)i);
    for (unsigned i = 0; i < other.len; i++)
        ck_assert_uint_eq(other.data[i], (uint8_t) ~(200 + 100 * i));
    base_buf_fini(&buf);
    ck_assert_uint_eq(buf.len, 0);
    ck_assert_int_eq(base_buf_put_u8(&buf, 7), BASE_OK);
    base_arena_fini(&arena);
}

/* Shared bytes stay valid while a reference is held, and the buffer restarts empty. */
TEST(shared_bytes)
{
    struct base_buf buf;
    base_buf_init_shared(&buf, 100);
    ck_assert_ptr_null(base_buf_share(&buf));
    ck_assert_int_eq(base_buf_put(&buf, "once", 4), BASE_OK);
    struct base_slice bytes = base_buf_view(&buf);
    struct base_shared *first = base_buf_share(&buf), *second = base_shared_acquire(first);
    ck_assert_uint_eq(buf.len, 0);
    ck_assert_int_eq(base_buf_put(&buf, "more", 4), BASE_OK);
    ck_assert_int_eq(base_buf_reserve(&buf, 96), BASE_OK);
    ck_assert_int_eq(base_buf_reserve(&buf, 97), BASE_E_LIMIT);
    base_shared_release(first);
    ck_assert(base_slice_equal(bytes, BASE_SLICE_LIT("once")));
    ck_assert(base_slice_equal(base_buf_view(&buf), BASE_SLICE_LIT("more")));
    base_shared_release(second);
    base_buf_fini(&buf);
    base_shared_release(base_shared_acquire(NULL));
}

TEST(uuid_text)
{
    struct base_uuid id;
    char text[37];
    ck_assert(base_uuid_parse(base_slice_str("123e4567-E89B-12d3-a456-426614174000"), &id));
    base_uuid_print(id, text);
    ck_assert_str_eq(text, "123e4567-e89b-12d3-a456-426614174000");
    ck_assert(!base_uuid_parse(base_slice_str("123e4567-e89b-12d3-a456-42661417400"), &id));
    ck_assert(!base_uuid_parse(base_slice_str("123e4567xe89b-12d3-a456-426614174000"), &id));
}

TEST(uuid_time_and_lists)
{
    struct base_uuid ids[2] = {0};
    base_uuid_set_time(ids[1].bytes, BASE_UUID_UNIX_EPOCH);
    ck_assert_str_eq(base_uuid_text(ids[1]).text, "13814000-1dd2-11b2-0000-000000000000");
    ck_assert_uint_eq(base_uuid_get_time(ids[1].bytes), BASE_UUID_UNIX_EPOCH);

    ck_assert(base_uuids_contain(ids, 2, ids[1]));
    ck_assert(!base_uuids_contain(ids, 1, ids[1]));
}

TEST(cut_tells_an_empty_rest_from_no_separator)
{
    struct base_slice rest = BASE_SLICE_LIT("a/");
    ck_assert(base_slice_equal(base_slice_cut(&rest, '/'), BASE_SLICE_LIT("a")));
    ck_assert(rest.data && rest.len == 0);

    rest = BASE_SLICE_LIT("a");
    ck_assert(base_slice_equal(base_slice_cut(&rest, '/'), BASE_SLICE_LIT("a")));
    ck_assert_ptr_null(rest.data);
}

TEST(big_endian_numbers)
{
    uint8_t bytes[15];
    struct base_buf buf = base_buf_fixed(bytes, sizeof bytes);
    ck_assert_int_eq(base_buf_put_str(&buf, "replaced"), BASE_OK);
    ck_assert_int_eq(base_buf_set(&buf, BASE_SLICE_LIT("\1")), BASE_OK);
    ck_assert_int_eq(base_buf_put_be16(&buf, 0x0203), BASE_OK);
    ck_assert_int_eq(base_buf_put_be32(&buf, 0x04050607), BASE_OK);
    ck_assert_int_eq(base_buf_put_be64(&buf, 0x08090a0b0c0d0e0f), BASE_OK);
    ck_assert_mem_eq(bytes, "\1\2\3\4\5\6\7\10\11\12\13\14\15\16\17", sizeof bytes);

    for (size_t len = 1; len <= 8; len++) {
        const uint64_t expected = UINT64_C(0x0102030405060708) >> 8 * (8 - len);
        ck_assert_uint_eq(base_get_be(bytes, len), expected);
        ck_assert_uint_eq(base_slice_prefix64(base_slice(bytes, len)), expected << 8 * (8 - len));
    }
}

TEST(arena_alignment_and_reset)
{
    struct base_arena arena;
    base_arena_init(&arena);
    for (size_t size = 1; size < 100000; size = size * 3 + 1) {
        uint8_t *p = base_arena_alloc(&arena, size);
        ck_assert_ptr_nonnull(p);
        ck_assert_uint_eq((uintptr_t)p % 8, 0);
        memset(p, 0xab, size);
    }
    base_arena_reset(&arena);
    ck_assert_ptr_nonnull(base_arena_alloc(&arena, 10));
    base_arena_fini(&arena);
}
