/* Limits on what statements may spend. A node has one budget of memory, and each running statement
 * has an account that borrows from it. An arena that is attached to an account charges every chunk
 * before allocating it, so a refusal looks like a failed allocation. The statement's caller then
 * replaces that error with base_account_explain().
 *
 * An account can also limit the CPU time of a turn, which is the work that a statement does without
 * giving up a thread that it shares with others.
 *
 * A budget is thread-safe. An account belongs to one thread at a time. The functions that take a
 * pointer named `optional` accept NULL, which stands for no limits. */
#ifndef BASE_BUDGET_H
#define BASE_BUDGET_H

#include "base/arena.h"

/* An account holds this much without borrowing, so a small statement is never refused for memory,
 * and touches no shared counter. */
#define BASE_ACCOUNT_FREE_BYTES ((size_t)256 << 10)

struct base_budget {
    size_t bytes_max;
    size_t lent_bytes;            /* atomic */
    uint64_t (*get_cpu_ns)(void); /* returns the CPU time of the calling thread */
};

enum base_refusal {
    BASE_REFUSED_NOTHING,
    BASE_REFUSED_SIZE,
    BASE_REFUSED_SHARE,
    BASE_REFUSED_TIME
};

/* To open an account, zero it and set `budget`, which must outlive it. */
struct base_account {
    struct base_budget *budget;
    size_t held_bytes;
    uint64_t turn_max_ns; /* 0 if turns are not limited */
    uint64_t turn_ns;     /* the length of the current turn when the clock was last read */
    uint64_t turn_began_ns;
    size_t work;               /* units since the clock was last read */
    enum base_refusal refusal; /* the latest of this turn */
    bool is_excused;           /* see base_account_excuse() */
};

/* Returns all that the account holds to the budget. An arena that is still attached must not be
 * used until it is attached again. */
void base_account_close(struct base_account *account);
/* Charges the arena's present size, even beyond the limit, and all its later chunks.
 * base_arena_fini() detaches it. */
void base_account_attach(struct base_account *optional, struct base_arena *arena);
/* Charges `bytes` until they are credited or the account is closed. Returns NOMEM, and charges
 * nothing, if they exceed the budget or the turn is over. */
BASE_MUST int base_account_charge(struct base_account *optional, size_t bytes);
void base_account_credit(struct base_account *optional, size_t bytes);

/* Begins a turn. Call it whenever the statement continues after a wait, or on another thread. */
static inline void base_account_begin_turn(struct base_account *optional)
{
    if (!optional)
        return;
    optional->turn_ns = optional->turn_began_ns = optional->work = 0;
    optional->refusal = BASE_REFUSED_NOTHING;
    optional->is_excused = false;
}

/* Refuses nothing until the next turn, because the statement may have taken effect. */
static inline void base_account_excuse(struct base_account *optional)
{
    if (optional)
        optional->is_excused = true;
}

/* The slow path of base_account_work(). */
BASE_MUST int base_account_check_turn(struct base_account *account);
/* Counts one step that processes `bytes`, and returns NOMEM if the turn is over. The count only
 * decides how often the clock is read. */
BASE_MUST static inline int base_account_work(struct base_account *optional, size_t bytes)
{
    enum { STEP_UNITS = 512, UNITS_PER_CHECK = 64 * STEP_UNITS };
    if (!optional || BASE_LIKELY((optional->work += STEP_UNITS + bytes) < UNITS_PER_CHECK))
        return BASE_OK;
    return base_account_check_turn(optional);
}

/* Returns `rc`, unless it is the NOMEM of a refusal. That becomes OVERLOADED if a retry may succeed
 * and otherwise LIMIT, with a message that names the remedy. */
BASE_MUST int base_account_explain(const struct base_account *optional, int rc,
                                   struct base_err *err);

#endif
