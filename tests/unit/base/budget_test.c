/* Tests budgets and accounts. Without these tests, statements could exceed the node's memory
 * together, keep memory that they have freed, or be refused after they have taken effect. */
#include "base/budget.h"
#include "tests/lib/ck.h"

enum { MIB = 1 << 20 };

static uint64_t cpu_ns;
static struct base_budget budget;
static struct base_err err;

static uint64_t get_cpu_ns(void)
{
    return cpu_ns;
}

static void setup(void)
{
    cpu_ns = 1;
    budget = (struct base_budget){.bytes_max = (size_t)8 * MIB, .get_cpu_ns = get_cpu_ns};
}

static void teardown(void)
{
    ck_assert_uint_eq(budget.lent_bytes, 0);
}

TEST_GROUP(.setup = setup, .teardown = teardown);

TEST(an_arena_is_refused_before_it_allocates)
{
    struct base_account account = {.budget = &budget};
    struct base_arena arena = {0};
    base_account_attach(&account, &arena);

    /* Memory that a reset frees can be used again. */
    for (int round = 0; round < 3; round++) {
        ck_assert_ptr_nonnull(base_arena_alloc(&arena, (size_t)3 * MIB));
        ck_assert_ptr_null(base_arena_alloc(&arena, (size_t)6 * MIB));
        ck_assert_uint_eq(account.held_bytes, arena.size_bytes);
        base_arena_reset(&arena);
        ck_assert_uint_eq(account.held_bytes, 0);
    }

    ck_assert_int_eq(base_account_explain(&account, BASE_E_NOMEM, &err), BASE_E_LIMIT);
    ck_assert_ptr_nonnull(strstr(err.text, "memory_limit"));
    ck_assert_int_eq(base_account_explain(&account, BASE_E_TIMEOUT, &err), BASE_E_TIMEOUT);
    base_arena_fini(&arena);
}

TEST(statements_share_the_budget_but_small_ones_always_run)
{
    struct base_account first = {.budget = &budget}, second = first;
    ck_assert_int_eq(base_account_charge(&first, (size_t)8 * MIB), BASE_OK);
    ck_assert_int_eq(base_account_charge(&second, BASE_ACCOUNT_FREE_BYTES), BASE_OK);
    ck_assert_int_eq(base_account_charge(&second, MIB), BASE_E_NOMEM);
    ck_assert_int_eq(base_account_explain(&second, BASE_E_NOMEM, &err), BASE_E_OVERLOADED);

    base_account_close(&first);
    ck_assert_int_eq(base_account_charge(&second, MIB), BASE_OK);
    base_account_close(&second);
}

TEST(an_excused_statement_is_charged_but_not_refused)
{
    struct base_account account = {.budget = &budget}, small = account;
    base_account_excuse(&account);
    ck_assert_int_eq(base_account_charge(&account, (size_t)20 * MIB), BASE_OK);
    ck_assert_int_eq(base_account_charge(&small, 100), BASE_OK);

    base_account_begin_turn(&account);
    ck_assert_int_eq(base_account_charge(&account, 1), BASE_E_NOMEM);
    base_account_close(&account);
}

TEST(only_the_time_of_one_turn_counts)
{
    struct base_account account = {.budget = &budget, .turn_max_ns = 100};
    for (int turn = 0; turn < 3; turn++) {
        base_account_begin_turn(&account);
        ck_assert_int_eq(base_account_work(&account, MIB), BASE_OK);
        cpu_ns += 100;
        ck_assert_int_eq(base_account_work(&account, MIB), BASE_OK);
    }

    cpu_ns++;
    ck_assert_int_eq(base_account_work(&account, MIB), BASE_E_NOMEM);
    ck_assert_int_eq(base_account_explain(&account, BASE_E_NOMEM, &err), BASE_E_LIMIT);
}
