/* The functions of base/err.h accept NULL, and accept the error's own text as an argument.
 * Without this, reporting a failure could crash the host or garble the message. */
#include <string.h>

#include "base/err.h"
#include "tests/lib/ck.h"

TEST(every_function_accepts_null)
{
    struct base_err err = {0};
    ck_assert_int_eq(base_err_set(NULL, BASE_E_IO, "lost"), BASE_E_IO);
    ck_assert_int_eq(base_err_wrap(NULL, BASE_E_IO, "lost"), BASE_E_IO);
    base_err_set_function(NULL, (const char *const[]){"log", "int"}, 2);
    base_err_clear(NULL);
    ck_assert_int_eq(base_err_code(NULL), BASE_OK);
    ck_assert_str_eq(base_err_text(NULL), "");
    ck_assert_str_eq(base_err_function(NULL), "");
    ck_assert_str_eq(base_err_message(NULL, BASE_E_TIMEOUT), "timed out");
    base_err_set(&err, BASE_E_IO, "stale");
    base_err_copy(NULL, &err);
    base_err_copy(&err, NULL);
    ck_assert_int_eq(err.code, BASE_OK);
    ck_assert_str_eq(base_err_message(&err, BASE_E_TIMEOUT), "timed out");
}

TEST(arguments_may_point_into_the_text)
{
    struct base_err err = {0};
    base_err_set(&err, BASE_E_IO, "cause");
    base_err_set(&err, BASE_E_IO, "before %s after", err.text);
    ck_assert_str_eq(err.text, "before cause after");
    base_err_wrap(&err, BASE_E_CORRUPT, "in %.6s", err.text);
    ck_assert_str_eq(err.text, "in before: before cause after");
    ck_assert_int_eq(err.code, BASE_E_CORRUPT);
}

TEST(long_texts_are_truncated)
{
    struct base_err err = {0};
    for (int width = BASE_ERR_TEXT_SIZE - 5; width < BASE_ERR_TEXT_SIZE + 5; width++) {
        base_err_set(&err, BASE_E_IO, "%*s", width + 5, "cause");
        ck_assert_uint_eq(strlen(err.text), BASE_ERR_TEXT_SIZE - 1);
        base_err_wrap(&err, BASE_E_IO, "%*s", width, "context");
        ck_assert_uint_eq(strlen(err.text), BASE_ERR_TEXT_SIZE - 1);
    }
}

TEST(messages_are_valid_utf8)
{
    struct base_err err = {0};
    base_err_set(&err, BASE_E_INVALID, "'%.4s...' r\xe9sum\xff %.3s", "語語", "😀");
    ck_assert_str_eq(err.text, "'語...' r?sum? ");

    base_err_set(&err, BASE_E_INVALID, "語");
    base_err_wrap(&err, BASE_E_INVALID, "%*s", BASE_ERR_TEXT_SIZE - 5, "");
    ck_assert_str_eq(err.text + BASE_ERR_TEXT_SIZE - 5, ": ");
}
