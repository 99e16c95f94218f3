/* Transactions over two partitions, and their resolution (replication/paxos/transaction.c,
 * execution.c and resolution.c).
 *
 * Each partition is reduced to what partition.pml shows of it. A majority promises in one step,
 * and reports the last chosen value or any later proposal, which a minority may hold. A proposal
 * can be chosen until the next promise. Each partition numbers its ballots by itself, because a
 * transaction may raise its ballot in one alone. Any process may stop at any step, as in a crash,
 * and the model has no clock. Both parts list both partitions, so linked parts do not appear.
 *
 * The model asserts that:
 *  - a partition is read only when all committed parts in it are durable, so none is lost;
 *  - no part of a committed transaction is pruned before all are durable;
 *  - a transaction commits only if no other has committed since its reads;
 *  - a transaction that its coordinator runs again never commits;
 *  - a transaction that only reads sees the same transactions in both partitions.
 *
 * There are TXNS coordinators, each of which tries RETRIES times to resolve its own transaction,
 * and RESOLVERS other nodes that resolve any. READ adds a transaction that only reads.
 *
 *   holds: -DREAD
 *   holds: -DTXNS=2 -DRESOLVERS=0
 *   large: -DRESOLVERS=2
 *   large: -DRETRIES=2 -DREAD
 *
 * Release 0.7.0 lacked the safeguards that these checks remove:
 *
 *   fails: -DNO_PROOF_OF_ABORT
 *   fails: -DNO_ABORT_MISSING_IF_WRITTEN
 *
 * It had these:
 *
 *   fails: -DNO_ABORT_MISSING
 *   fails: -DNO_REACCEPT
 *   fails: -DNO_COMMON_BARRIER
 *   fails: -DNO_CONFIRMATION -DREAD -DRESOLVERS=0
 */
#ifndef TXNS
#define TXNS 1
#endif
#ifndef RESOLVERS
#define RESOLVERS 1
#endif
#ifndef RETRIES
#define RETRIES 1
#endif
#define BALLOTS (TXNS * (1 + RETRIES) + RESOLVERS + 1)

#define BIT(n) (1 << (n))
#define PART(t) (2 * (t))
#define ABORT(t) (2 * (t) + 1)
#define HAS_CLIENT (_pid < TXNS)

typedef Partition {
    byte promised, chosen, done; /* the highest ballots */
    byte resolver;               /* the highest ballot promised to a resolver without a client */
    byte value[BALLOTS + 1];     /* proposed under each ballot since the chosen one, or 0 */
    byte rows                    /* the transactions that are durable on a majority */
};
Partition partitions[2];
#define P partitions[p]

byte proposed, committed, retried; /* sets of transactions */
byte basis[TXNS + 1];              /* those that each transaction has read in both partitions */
hidden byte n;

/* Runs a step in each partition of a set, in any order. */
#define EACH(set, step)                                            \
    left = set;                                                    \
    do                                                             \
    :: atomic { left & 1 -> p = 0; step; left = left & 2 }         \
    :: atomic { left & 2 -> p = 1; step; left = left & 1; p = 0 }  \
    :: !left -> break                                              \
    od

/* repli_txn_on_promised() continues only if recover_if_unfinished() finds no open value. */
#define EACH_READ                                                                               \
    seen = 255; left = 3;                                                                       \
    do                                                                                          \
    :: d_step { left & 1 && partitions[0].done >= partitions[0].chosen -> read_rows(0) }        \
    :: d_step { left & 2 && partitions[1].done >= partitions[1].chosen -> read_rows(1) }        \
    :: !left -> break                                                                           \
    od

inline read_rows(q) {
    partitions[q].promised++;
    ballot[q] = partitions[q].promised;
    assert(partitions[q].rows == committed);
    seen = seen & partitions[q].rows;
    is_torn = left != 3 && seen != partitions[q].rows;
    left = left & ~BIT(q)
}

/* handle_accept() on a majority. The proposer may still miss the votes. */
inline choose() {
    if
    :: P.promised == ballot[p] ->
        d_step {
            P.chosen = ballot[p];
            for (n : 1 .. P.chosen - 1) { P.value[n] = 0 }
            skip
        }
    :: HAS_CLIENT && attempts < RETRIES -> goto rejected
    fi
}

/* repli_txn_enter() with a phase that proposes. */
#define SEND(set, q)                                                                            \
    partitions[q].value[ballot[q]] =                                                            \
        ((set) & BIT(q) && ballot[q] > partitions[q].chosen -> value[q] : partitions[q].value[ballot[q]])
#define PROPOSE(set)                       \
    atomic { SEND(set, 0); SEND(set, 1) }; \
    EACH(set, choose())

/* repli_txn_release(), unless the partition holds another transaction's value. */
inline send_done(q) {
    assert(!(committed & BIT(t)) || partitions[0].rows & partitions[1].rows & BIT(t));
    partitions[q].done =
        (value[q] / 2 == t && ballot[q] > partitions[q].done -> ballot[q] : partitions[q].done)
}

/* write_parts() and its sync barrier. */
inline write_part() {
    P.rows = P.rows | BIT(t);
#ifdef NO_COMMON_BARRIER
    send_done(p)
#endif
}

/* A deep PREPARE, classify_promises() and is_resolution_conclusive(). */
inline find_part() {
    select (found : P.chosen .. P.promised);
    found = (P.value[found] -> found : P.chosen);
    P.promised++;
    ballot[p] = P.promised;

    if
    :: found <= P.done -> value[p] = ABORT(t)
    :: found -> value[p] = P.value[found] /* DONE may not have arrived */
    fi;
    parts = parts | (value[p] == PART(t)) << p;
    if
    :: value[p] == PART(t) && committed & BIT(t) -> is_written = true
    :: true
    fi;

    if
    :: HAS_CLIENT -> is_conclusive = is_conclusive || P.resolver < first[p] || found <= first[p]
    :: else -> P.resolver = ballot[p]
    fi;
    found = 0
}

active [TXNS + RESOLVERS] proctype transaction() {
    byte t, p, left, found, seen, attempts;
    byte ballot[2], first[2], value[2];
    byte parts; /* the partitions in which the part was found */
    bool is_written, is_conclusive, is_torn;

    if
    :: _pid >= TXNS -> /* repli_transaction_resolve() */
        if
        :: proposed & BIT(1) -> t = 1
        :: proposed & BIT(2) -> t = 2
        fi;
        goto resolve
    :: else -> t = _pid + 1
    fi;

    /* repli_txn_begin_attempt() and build_part_values() */
    EACH_READ;
    skip;
    d_step {
        basis[t] = seen; seen = 0; is_torn = false;
        first[0] = ballot[0]; first[1] = ballot[1];
        value[0] = PART(t); value[1] = PART(t);
        parts = 3; proposed = proposed | BIT(t)
    };
    PROPOSE(3);
    goto commit;

rejected: /* on_rejected() */
    skip;
    d_step {
        ballot[0] = 0; ballot[1] = 0; value[0] = 0; value[1] = 0; parts = 0;
        left = 0; p = 0; is_written = false; is_conclusive = false
    };
    HAS_CLIENT && attempts < RETRIES -> attempts++;

resolve: /* repli_txn_begin_resolution() and rule_out_missing_parts() */
    EACH(3, find_part());
#if defined(NO_ABORT_MISSING_IF_WRITTEN)
    PROPOSE((is_written -> 0 : 3 - parts));
#elif !defined(NO_ABORT_MISSING)
    PROPOSE(3 - parts);
#endif

    /* commit_or_abort() */
    if
    :: parts == 3 || is_written ->
#ifndef NO_REACCEPT
        PROPOSE(parts);
#endif
        goto commit
    :: else
    fi;
    atomic { value[0] = (parts & 1 -> ABORT(t) : value[0]); value[1] = (parts & 2 -> ABORT(t) : value[1]) };
    PROPOSE(parts);

    /* finish_abort() */
#ifdef NO_PROOF_OF_ABORT
    is_conclusive = HAS_CLIENT;
#endif
    atomic { retried = retried | is_conclusive << t; assert(!(retried & committed)) };
    goto release;

commit: /* commit() */
    skip;
    d_step {
        assert(committed & BIT(t) || basis[t] == committed);
        committed = committed | BIT(t);
        assert(!(retried & committed))
    };
    EACH(parts, write_part());

release:
    atomic { send_done(0); send_done(1); attempts = RETRIES };
    goto rejected
}

#ifdef READ
active proctype reader() {
    byte left, seen, ballot[2];
    bool is_torn;
    EACH_READ;
    skip;
#ifndef NO_CONFIRMATION /* handle_confirmation() in PHASE_CONFIRM */
    partitions[0].promised == ballot[0] && partitions[1].promised == ballot[1];
#endif
    assert(!is_torn)
}
#endif
