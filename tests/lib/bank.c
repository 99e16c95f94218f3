/* See bank.h. */
#include "tests/lib/bank.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct bank_transaction bank_make_audit(void)
{
    struct bank_transaction t = {.kind = BANK_AUDIT, .count = BANK_ACCOUNTS};
    for (int i = 0; i < BANK_ACCOUNTS; i++)
        t.accounts[i] = i;
    return t;
}

struct bank_transaction bank_make_transfer(int from, int to, int amount)
{
    return (struct bank_transaction){
        .kind = BANK_TRANSFER, .amount = amount, .accounts = {from, to}, .count = 2};
}

struct bank_transaction bank_draw_transaction(struct rng *rng)
{
    const int amount = 1 + (int)rng_below(rng, BANK_INITIAL_BALANCE);
    const int ordinary = 2 + (int)rng_below(rng, BANK_ACCOUNTS - 2);
    const int other = (ordinary + 1 + (int)rng_below(rng, BANK_ACCOUNTS - 1)) % BANK_ACCOUNTS;
    const int joint = (int)rng_below(rng, 2);
    switch (rng_below(rng, 3)) {
    case 0:
        return bank_make_transfer(ordinary, other, amount);
    case 1:
        return (struct bank_transaction){.kind = BANK_WITHDRAW,
                                         .amount = amount,
                                         .accounts = {joint, 1 - joint, ordinary},
                                         .count = 3};
    default:
        return bank_make_audit();
    }
}

void bank_begin(struct bank *bank, struct bank_transaction *t)
{
    t->applied_before = bank->applied;
    for (int i = 0; i < t->count; i++)
        t->versions_before[i] = bank->versions[t->accounts[i]];
    bank->undecided += t->kind != BANK_AUDIT;
}

static int get_balance(const struct bank_transaction *t, int index)
{
    return BANK_INITIAL_BALANCE + t->values[index].gain;
}

static void add_money(struct bank_transaction *t, int index, int amount)
{
    t->values[index].gain += amount;
    t->values[index].version++;
    t->changed[index] = true;
}

void bank_decide(struct bank_transaction *t)
{
    const int available = get_balance(t, 0) + (t->kind == BANK_WITHDRAW ? get_balance(t, 1) : 0);
    memset(t->changed, 0, sizeof t->changed);
    if (t->kind == BANK_AUDIT || available < t->amount)
        return;
    add_money(t, 0, -t->amount);
    add_money(t, t->count - 1, t->amount);
}

static bool check_audit(const struct bank *bank, const struct bank_transaction *t,
                        char complaint[BANK_COMPLAINT_SIZE])
{
    int gain = 0;
    uint64_t changes = 0;
    for (int i = 0; i < BANK_ACCOUNTS; i++) {
        gain += t->values[i].gain;
        changes += t->values[i].version;
    }
    const uint64_t at_most = bank->applied + bank->undecided;
    if (gain != 0)
        snprintf(complaint, BANK_COMPLAINT_SIZE, "an audit finds that the sum is off by %d", gain);
    else if (get_balance(t, 0) + get_balance(t, 1) < 0)
        snprintf(complaint, BANK_COMPLAINT_SIZE, "an audit finds the joint accounts overdrawn");
    else if (changes % 2 || changes / 2 < t->applied_before || changes / 2 > at_most)
        snprintf(complaint, BANK_COMPLAINT_SIZE,
                 "an audit finds %" PRIu64 " changes, but %" PRIu64 " to %" PRIu64
                 " transactions have made two each",
                 changes, t->applied_before, at_most);
    else
        return true;
    return false;
}

bool bank_end(struct bank *bank, const struct bank_transaction *t, enum bank_outcome outcome,
              char complaint[BANK_COMPLAINT_SIZE])
{
    bank->undecided -= t->kind != BANK_AUDIT && outcome != BANK_UNKNOWN;
    if (outcome != BANK_COMMITTED)
        return true;
    bank->applied += t->changed[0];
    for (int i = 0; i < t->count; i++) {
        const unsigned version = t->values[i].version, read = version - t->changed[i];
        if (read < t->versions_before[i]) {
            snprintf(complaint, BANK_COMPLAINT_SIZE,
                     "a transaction read version %u of account %d after version %u was committed",
                     read, t->accounts[i], t->versions_before[i]);
            return false;
        }
        if (version > bank->versions[t->accounts[i]])
            bank->versions[t->accounts[i]] = version;
    }
    return t->kind != BANK_AUDIT || check_audit(bank, t, complaint);
}
