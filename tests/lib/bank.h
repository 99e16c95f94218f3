/* A model for checking transactions: money moves between accounts, and audits read all of them.
 *
 * If transactions are atomic and strictly serializable, then:
 *  1. every audit finds the initial sum;
 *  2. accounts 0 and 1, either of which may be overdrawn, are never overdrawn together (there is no
 *     write skew);
 *  3. every transaction sees all that completed before it began, and none is applied twice.
 *
 * The model does no I/O. An account that was never written is a zeroed struct bank_account. */
#ifndef TESTS_LIB_BANK_H
#define TESTS_LIB_BANK_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/lib/rng.h"

enum { BANK_ACCOUNTS = 5, BANK_INITIAL_BALANCE = 100, BANK_COMPLAINT_SIZE = 160 };

struct bank_account {
    int gain;         /* the balance minus BANK_INITIAL_BALANCE */
    unsigned version; /* the number of transactions that have changed it */
};

enum bank_kind {
    BANK_TRANSFER, /* from accounts[0] to accounts[1], if the first has enough */
    BANK_WITHDRAW, /* from accounts[0] to accounts[2], if the first two together have enough */
    BANK_AUDIT,    /* reads all accounts in order */
};

struct bank_transaction {
    enum bank_kind kind;
    int amount;
    int accounts[BANK_ACCOUNTS], count; /* the numbers of the accounts that it reads */
    /* The remaining arrays are parallel to `accounts`. The caller fills in `values` with what it
     * read, and bank_decide() replaces those that it marks as changed. */
    struct bank_account values[BANK_ACCOUNTS];
    bool changed[BANK_ACCOUNTS];
    unsigned versions_before[BANK_ACCOUNTS];
    uint64_t applied_before;
};

/* The history so far. It starts zeroed. */
struct bank {
    uint64_t applied;                 /* committed transactions that moved money */
    uint64_t undecided;               /* transactions in flight, or with an unknown outcome */
    unsigned versions[BANK_ACCOUNTS]; /* the newest that a committed transaction read or wrote */
};

enum bank_outcome { BANK_COMMITTED, BANK_UNKNOWN, BANK_ABORTED };

struct bank_transaction bank_make_audit(void);
struct bank_transaction bank_make_transfer(int from, int to, int amount);
struct bank_transaction bank_draw_transaction(struct rng *rng);
void bank_begin(struct bank *bank, struct bank_transaction *t);
/* Computes the writes from t->values. It may be called again after they were read again. */
void bank_decide(struct bank_transaction *t);
/* Records the outcome. Returns false, with a complaint, if the transaction saw a violation. */
bool bank_end(struct bank *bank, const struct bank_transaction *t, enum bank_outcome outcome,
              char complaint[BANK_COMPLAINT_SIZE]);

#endif
