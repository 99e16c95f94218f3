/* Test registration and assertion helpers for the Check framework.
 *
 *     TEST_GROUP(.setup = open_store, .teardown = close_store, .timeout_s = 60);
 *
 *     TEST(empty_store_has_no_rows)
 *     {
 *         ck_assert_int_eq(count_rows(), 0);
 *     }
 *
 * Tests run in the order of the file, each in its own process. The file needs no main(). */
#ifndef TESTS_CK_H
#define TESTS_CK_H

#include <check.h>
#include <stdlib.h>

#include "base/err.h"

/* Check writes the position of every assertion that holds to a file, so that it can report the last
 * one after a crash. Those system calls took most of the time of the randomized tests. A failed
 * assertion still reports its position, and a crash the name of its test. */
#define _mark_point(file, line) ((void)0)

/* Asserts that `expr` returns BASE_OK. `err` is the struct base_err that the call fills in. */
#define ck_ok(expr, err)                                                                           \
    do {                                                                                           \
        base_err_clear(&(err));                                                                    \
        int ck_rc_ = (expr);                                                                       \
        ck_assert_msg(ck_rc_ == BASE_OK, "%s: %s: %s", #expr, base_err_describe(ck_rc_),           \
                      (err).text);                                                                 \
    } while (0)
/* Asserts that `expr` returns `code_` and sets `err` to that code and a non-empty message. */
#define ck_fails(expr, code_, err)                                                                 \
    do {                                                                                           \
        base_err_clear(&(err));                                                                    \
        int ck_rc_ = (expr);                                                                       \
        ck_assert_msg(ck_rc_ == (code_), "%s: %s (%s), expected %s", #expr,                        \
                      base_err_describe(ck_rc_), (err).text, base_err_describe(code_));            \
        ck_assert_msg((err).code == (code_) && (err).text[0], "%s: no text", #expr);               \
    } while (0)

/* The settings that the tests of a group share. Every member is optional. */
struct ck_group {
    const char *name;       /* CK_RUN_CASE selects a group by this name. */
    void (*setup)(void);    /* It runs before each test, in the test's process. */
    void (*teardown)(void); /* It runs after each test that passes. */
    int timeout_s;          /* The limit applies to each test. 0 means Check's default. */
};

/* Begins a group, which contains the tests up to the next group. The arguments are designated
 * initializers of struct ck_group. Tests before the first group have the default settings. */
#define TEST_GROUP(...) CK_REGISTER(__LINE__, ck_add_group(ck_, (struct ck_group){__VA_ARGS__}))

/* Defines and registers a test. Its body follows. */
#define TEST(name) TEST_LOOP(name, 0, 1)

/* Defines and registers a test that runs once for each `int _i` in [begin, end). The bounds need
 * not be constant, because ck_main() evaluates them. */
#define TEST_LOOP(name, begin, end)                                                                \
    static const TTest *name;                                                                      \
    TEST_REPEAT(name, begin, end);                                                                 \
    START_TEST(name)

/* Runs an earlier test again for each `_i` in [begin, end). */
#define TEST_REPEAT(name, begin, end)                                                              \
    CK_REGISTER(__LINE__, ck_add_test(ck_, name, (int)(begin), (int)(end)))

/* Runs the tests whose names contain `filter`, or all tests if it is NULL. Returns the exit status
 * for main(), which is a failure if a test failed or none ran. */
int ck_main(const char *filter);

/* The rest of this file implements the macros above. */
struct ck_builder;
struct ck_registration {
    int line;
    void (*add)(struct ck_builder *builder);
    struct ck_registration *next;
};
void ck_register(struct ck_registration *registration);
void ck_add_group(struct ck_builder *builder, struct ck_group group);
void ck_add_test(struct ck_builder *builder, const TTest *test, int begin, int end);

#define CK_REGISTER(line, call) CK_REGISTER_EXPANDED(line, call)
#define CK_REGISTER_EXPANDED(line, call)                                                           \
    static struct ck_registration ck_registration_##line;                                          \
    static void ck_add_##line(struct ck_builder *ck_)                                              \
    {                                                                                              \
        call;                                                                                      \
    }                                                                                              \
    __attribute__((constructor)) static void ck_register_##line(void)                              \
    {                                                                                              \
        ck_register(&ck_registration_##line);                                                      \
    }                                                                                              \
    static struct ck_registration ck_registration_##line = {line, ck_add_##line, NULL}

#endif
