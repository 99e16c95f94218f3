/* Budgets and accounts (budget.h).
 *
 * Invariant: a budget has lent the sum of get_loan() over its accounts. */
#include "base/budget.h"

static size_t get_loan(size_t held_bytes)
{
    return held_bytes > BASE_ACCOUNT_FREE_BYTES ? held_bytes - BASE_ACCOUNT_FREE_BYTES : 0;
}

/* Changes what the account holds. Returns false if it has borrowed more than the budget had. */
static bool set_held(struct base_account *account, size_t bytes)
{
    struct base_budget *budget = account->budget;
    const size_t change = get_loan(bytes) - get_loan(account->held_bytes); /* may wrap around */
    account->held_bytes = bytes;
    return !change ||
           __atomic_add_fetch(&budget->lent_bytes, change, __ATOMIC_RELAXED) <= budget->bytes_max;
}

static int refuse(struct base_account *account, enum base_refusal refusal)
{
    account->refusal = refusal;
    return BASE_E_NOMEM;
}

void base_account_close(struct base_account *account)
{
    set_held(account, 0);
}

void base_account_attach(struct base_account *optional, struct base_arena *arena)
{
    arena->account = optional;
    if (optional)
        set_held(optional, optional->held_bytes + arena->size_bytes);
}

int base_account_charge(struct base_account *optional, size_t bytes)
{
    if (!optional)
        return BASE_OK;

    const size_t before = optional->held_bytes;
    BASE_TRY(base_account_work(optional, bytes));
    if (!optional->is_excused && get_loan(before + bytes) > optional->budget->bytes_max)
        return refuse(optional, BASE_REFUSED_SIZE);
    if (set_held(optional, before + bytes) || optional->is_excused)
        return BASE_OK;

    set_held(optional, before);
    return refuse(optional, BASE_REFUSED_SHARE);
}

void base_account_credit(struct base_account *optional, size_t bytes)
{
    if (!optional)
        return;
    BASE_ASSERT(bytes <= optional->held_bytes);
    set_held(optional, optional->held_bytes - bytes);
}

int base_account_check_turn(struct base_account *account)
{
    account->work = 0;
    if (!account->turn_max_ns || account->is_excused)
        return BASE_OK;

    /* The turn is measured from its first check, so that a short one never reads the clock. */
    const uint64_t now_ns = account->budget->get_cpu_ns();
    if (!account->turn_began_ns)
        account->turn_began_ns = now_ns;
    account->turn_ns = now_ns - account->turn_began_ns;
    return account->turn_ns > account->turn_max_ns ? refuse(account, BASE_REFUSED_TIME) : BASE_OK;
}

int base_account_explain(const struct base_account *optional, int rc, struct base_err *err)
{
    static const char *const remedy = "use shorter IN lists, smaller values, fewer function calls "
                                      "or several statements";
    if (rc != BASE_E_NOMEM || !optional || optional->refusal == BASE_REFUSED_NOTHING)
        return rc;

    if (optional->refusal == BASE_REFUSED_TIME)
        return base_err_set(
            err, BASE_E_LIMIT,
            "the statement would keep other clients waiting for more than %u ms; %s",
            (unsigned)(optional->turn_max_ns / 1000000), remedy);
    if (optional->refusal == BASE_REFUSED_SIZE)
        return base_err_set(err, BASE_E_LIMIT,
                            "the statement needs more than %zu MiB of memory; %s, or raise "
                            "memory_limit",
                            optional->budget->bytes_max >> 20, remedy);
    return base_err_set(err, BASE_E_OVERLOADED,
                        "the running statements need more than %zu MiB of memory together; try "
                        "again, run fewer large statements at once, or raise memory_limit",
                        optional->budget->bytes_max >> 20);
}
