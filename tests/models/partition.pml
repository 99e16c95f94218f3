/* Paxos in one partition with three replicas: proposals, reads, replacement, pruning, recovery and
 * power cuts (replication/paxos/).
 *
 * Each ballot is one round of some proposer, which completes an open value or else proposes its
 * own. The value that ballot b proposes writes a row of its own, so a value and a table are both
 * sets of rows. A message that was sent stays deliverable, so it may be lost, late or duplicated.
 * Precedence, heartbeats and the waits of PREPAREs only delay messages, and therefore do not
 * appear. Nor does the confirmation of an old vote, which delays or loses that vote. A round that
 * completes a value is deep, so the promises of the others need not contain its rows.
 *
 * The model asserts that each chosen value was computed from exactly the values chosen before it.
 * A read or a failed condition must show a state that existed at some time during its request.
 *
 * BALLOTS rounds collect promises, and the first WRITERS of them also propose, except for SILENT.
 * The first CHAIN ballots are a leader's standing ballot. The ballot EMPTY proposes a value without
 * rows. READ adds a majority read, PARTS a slow one beside repairs, and CUTS is the number of power
 * cuts. With ROLLBACK, one acceptor forgets its promises and its value while rounds are running.
 *
 *   holds: -DBALLOTS=3 -DWRITERS=2
 *   holds: -DREAD
 *   holds: -DREAD -DCHAIN=2
 *   holds: -DPARTS -DBALLOTS=1
 *   holds: -DCUTS=1 -DWRITERS=1
 *   holds: -DROLLBACK
 *   large: -DBALLOTS=3
 *   large: -DBALLOTS=3 -DEMPTY=2
 *   large: -DBALLOTS=3 -DCHAIN=2 -DREAD
 *   large: -DREAD -DCUTS=3
 *   large: -DPARTS
 *
 * Release 0.7.0 lacked the safeguards that these checks remove:
 *
 *   fails: -DNO_CATCH_UP_BEFORE_REPLACING -DBALLOTS=3 -DWRITERS=2
 *   fails: -DNO_CATCH_UP_BEFORE_PRUNING -DREAD -DCHAIN=2
 *   fails: -DNO_CURRENT_ROWS
 *   fails: -DNO_CONFIRMATION -DBALLOTS=3 -DSILENT=1
 *   fails: -DNO_DONE_RECORD -DBALLOTS=3
 *   fails: -DNO_REPAIR_OVERLAP -DPARTS -DBALLOTS=1
 *   fails: -DNO_PARTIAL_ACCEPTANCE -DROLLBACK
 *
 * It had these:
 *
 *   fails: -DNO_READ_WAIT -DREAD
 *   fails: -DNO_SECOND_READ -DREAD
 *   fails: -DNO_WRITE_BEFORE_PRUNING -DREAD
 *   fails: -DNO_BARRIER -DCUTS=1 -DWRITERS=1
 *   fails: -DNO_SYNC_BEFORE_PROMISE -DCUTS=1 -DWRITERS=1
 *   fails: -DNO_RESERVATION -DCUTS=1
 */
#ifndef BALLOTS
#define BALLOTS 2
#endif
#ifndef WRITERS
#define WRITERS BALLOTS
#endif
#ifndef CHAIN
#define CHAIN 0
#endif
#ifndef SILENT
#define SILENT 0
#endif
#ifndef EMPTY
#define EMPTY 0
#endif

#define BIT(n) (1 << (n))
#define MAX(x, y) ((x) > (y) -> (x) : (y))
#define HAS(set, subset) (((set) & (subset)) == (subset))

typedef Store {
    byte accepted, done, pruned; /* ballots, or 0 */
    byte rows
};
Store store[3];
byte promised[3];
bool written[3];

/* The votes of a rolled-back acceptor are partial. They count only if all three replicas vote, and
 * the other two are then a majority without them (count_set_votes()). */
byte rolled_back; /* 1 + that acceptor, or 0 */
#define IS_PARTIAL(a) (rolled_back == (a) + 1)

#ifdef CUTS
Store disk[3]; /* the synced prefix of the commit log */
byte reserved[3], cuts;
#else
#define disk store
#endif

mtype = { PREPARING, ACCEPTING, CHOSEN, ENDED };
typedef Round {
    mtype phase = PREPARING;
    byte voter; /* 1 + the acceptor that has voted in this phase, or 0 */
    byte value;
    /* The first promise. */
    byte found, done, rows;
    bool is_written;
    /* The state when the PREPARE was sent. */
    byte known_done, chosen_before
};
Round rounds[BALLOTS + 1];
#define R rounds[b]
#define PROPOSES (b <= WRITERS && b != SILENT)

byte chosen;              /* the rows of all chosen values */
byte basis[BALLOTS + 1]; /* the rows from which each ballot's own value was computed */
hidden byte n, found, last_done, rows, is_written, is_current, is_deep;

/* The acceptor and the ballot of a `deliver` process. */
#define a (_pid % 3)
#define b (_pid / 3 + 1)

#define VALUE(a) rounds[store[a].accepted].value
#define UNDECIDED(a) (store[a].accepted && !written[a])
#define ON_MAJORITY(s, v) (HAS(s[0].rows, v) + HAS(s[1].rows, v) + HAS(s[2].rows, v) >= 2)

/* on_commit_synced() has sent DONE. */
#ifdef NO_BARRIER
#define IS_DONE(b) (rounds[b].phase == CHOSEN && ON_MAJORITY(store, rounds[b].value))
#else
#define IS_DONE(b) (rounds[b].phase == CHOSEN && ON_MAJORITY(disk, rounds[b].value))
#endif

/* Values are chosen in the order of their rows, so a past state lacks only higher rows. */
inline assert_existed(state) {
    for (n : 1 .. BALLOTS) { assert(!(chosen & ~(state) & BIT(n)) || (state) < BIT(n)) }
    assert(HAS(chosen, state))
}

inline copy(to, from) {
    to.accepted = from.accepted; to.done = from.done; to.pruned = from.pruned; to.rows = from.rows
}

/* majority_promised(), or repli_txn_on_promised(), with the second promise from acceptor a. */
inline majority_promised() {
    found = MAX(R.found, store[a].accepted);
    last_done = MAX(R.done, last_done);
    rows = R.rows | store[a].rows;
    is_written = R.found == store[a].accepted && R.is_written && written[a];

    /* repli_round_has_current_rows() */
#ifdef NO_CURRENT_ROWS
    is_current = true;
#else
    is_current = (R.is_written || R.found <= R.known_done) &&
                 (written[a] || store[a].accepted <= R.known_done);
#endif

    R.phase = ENDED;
    if
    :: found > last_done && !is_written -> /* complete_open_value() */
        if
        :: is_deep && PROPOSES -> R.value = rounds[found].value; R.phase = ACCEPTING
        :: else
        fi
    :: (found <= last_done || is_written) && is_current -> /* evaluate_conditions() */
        assert(found <= last_done || IS_DONE(found)); /* a recovery round sends this DONE */
        assert(HAS(rows, R.chosen_before));

        /* The conditions may fail. See repli_round_has_equal_rows() and confirm_promises(). */
        if
#ifndef NO_CONFIRMATION
        :: R.rows != store[a].rows &&
           (promised[0] == b) + (promised[1] == b) + (promised[2] == b) < 2
#endif
        :: else -> assert_existed(rows)
        fi;

        if
        :: PROPOSES -> R.value = (b == EMPTY -> 0 : BIT(b)); basis[b] = rows; R.phase = ACCEPTING
        :: else
        fi
    :: else
    fi;

    R.voter = 0; R.found = 0; R.done = 0; R.rows = 0; R.is_written = false;
    R.known_done = 0; R.chosen_before = 0
}

/* promise(). Only a deep round is certain to learn the last done ballot. */
inline promise(knows_done) {
    promised[a] = b;
    last_done = (knows_done -> store[a].done : 0);
#ifdef CUTS
    reserved[a] = b; /* reserve_ballots() */
#ifndef NO_SYNC_BEFORE_PROMISE
    if
    :: written[a] -> copy(disk[a], store[a]) /* continue_prepare() */
    :: else
    fi;
#endif
#endif

    if
    :: IS_PARTIAL(a)
    :: !IS_PARTIAL(a) && R.voter -> majority_promised()
    :: else ->
        R.voter = a + 1;
        R.found = store[a].accepted; R.done = store[a].done; R.rows = store[a].rows;
        R.is_written = written[a];
        R.chosen_before = chosen;
        for (n : 1 .. BALLOTS) { R.known_done = (IS_DONE(n) -> n : R.known_done) }
    fi
}

/* repli_instance_catch_up(). The majority consists of this replica and one other. Rows only
 * accumulate, so the worst case is that both are read at once. */
inline catch_up(peer) {
    store[a].rows = store[a].rows | (store[(a + peer) % 3].rows & VALUE(a))
}

/* finish_accept() */
inline choose() {
    R.phase = CHOSEN; R.voter = 0;
    for (n : 1 .. BALLOTS) {
        if
        :: R.value & ~chosen & BIT(n) -> assert(basis[n] == chosen); chosen = chosen | BIT(n)
        :: else
        fi
    }
}

#ifdef NO_PARTIAL_ACCEPTANCE
#define COUNTS (R.phase == ACCEPTING)
#else
#define COUNTS (R.phase == ACCEPTING && !IS_PARTIAL(a))
#endif

/* handle_accept() and repli_instance_accept() */
inline accept_value(peer) {
#ifndef NO_CATCH_UP_BEFORE_REPLACING
    if
    :: UNDECIDED(a) && VALUE(a) != R.value -> catch_up(peer)
    :: else
    fi;
#endif
    written[a] = !R.value || (written[a] && VALUE(a) == R.value);
    store[a].accepted = b;
    promised[a] = b + (b < CHAIN); /* promise_standing_ballot() */
    copy(disk[a], store[a]);
#ifdef CUTS
    reserved[a] = (b < CHAIN -> promised[a] : reserved[a]);
#endif

    if
    :: COUNTS && !R.voter -> R.voter = a + 1
    :: COUNTS && R.voter && R.voter != a + 1 -> choose()
    :: else
    fi
}

/* repli_paxos_end_rounds() */
inline end_round(peer) {
    if
#ifndef NO_WRITE_BEFORE_PRUNING
    :: UNDECIDED(a) && store[a].accepted == b -> store[a].rows = store[a].rows | R.value
#endif
#ifndef NO_CATCH_UP_BEFORE_PRUNING
    :: UNDECIDED(a) && store[a].accepted < b -> catch_up(peer)
#endif
    :: else
    fi;

    store[a].done = MAX(store[a].done, b);
#ifdef CUTS
    store[a].pruned = MAX(store[a].pruned, b);
#endif
    if
    :: store[a].accepted <= b -> store[a].accepted = 0; written[a] = false
    :: else
    fi
}

/* The replicas are interchangeable, so one request may be assumed to reach 0 and then 1. That is
 * the read if there is one, and otherwise the last PREPARE. */
#if defined(READ) || defined(PARTS)
#define IS_NEXT true
#else
#define IS_NEXT (b < BALLOTS || a == R.voter)
#endif
#define MAY_PROMISE \
    (R.phase == PREPARING && b > promised[a] && R.voter != a + 1 && (b == 1 || b > CHAIN) && IS_NEXT)
#define MAY_ACCEPT ((R.phase == ACCEPTING || R.phase == CHOSEN) && b >= promised[a] && b != store[a].done)

/* Delivers the messages of ballot b to acceptor a. */
active [3 * BALLOTS] proctype deliver() {
    do
    :: d_step { MAY_PROMISE -> is_deep = true; promise(true) }
    :: d_step {
            MAY_PROMISE && R.voter -> R.done = 0;
#ifdef NO_DONE_RECORD /* finish_prune_write() */
            is_deep = true;
#else
            is_deep = false;
#endif
            promise(false)
        }
    :: d_step { MAY_ACCEPT -> accept_value(1); skip }
    :: d_step { MAY_ACCEPT && UNDECIDED(a) -> accept_value(2); skip }
    :: d_step { /* repli_paxos_commit() and repli_paxos_on_written() */
            R.phase == CHOSEN && (UNDECIDED(a) || !HAS(store[a].rows, R.value)) ->
            store[a].rows = store[a].rows | R.value;
            written[a] = written[a] || (store[a].accepted && VALUE(a) == R.value)
        }
    :: d_step { IS_DONE(b) && (store[a].accepted || store[a].done < b) -> end_round(1) }
    :: d_step { /* DONE is recorded while the value awaits its catch-up */
            IS_DONE(b) && UNDECIDED(a) && b > store[a].accepted && b > store[a].done -> store[a].done = b
        }
    :: d_step { IS_DONE(b) && UNDECIDED(a) -> end_round(2) }
#if CHAIN
    :: d_step { /* put_pending_rows(), on the leader a */
            b > 1 && b <= CHAIN && R.phase == PREPARING && rounds[b - 1].phase == CHOSEN ->
            basis[b] = basis[b - 1] | BIT(b - 1);
            R.value = BIT(b) | (rounds[b - 1].value & ~(BIT(store[a].done + 1) - 1));
            R.phase = ACCEPTING
        }
#endif
#ifdef ROLLBACK
    :: d_step {
            b == 1 && !rolled_back -> rolled_back = a + 1;
            promised[a] = 0; store[a].accepted = 0; store[a].done = 0; written[a] = false
        }
#endif
#ifdef CUTS
    :: d_step { b == 1 -> copy(disk[a], store[a]) } /* a sync of the commit log */
    :: d_step {                                     /* a power cut, and restore_state() */
            b == 1 && cuts < CUTS -> cuts++;
            copy(store[a], disk[a]);
            if /* the tombstone of a later round covers a late ACCEPT */
            :: store[a].accepted <= store[a].pruned -> store[a].accepted = 0
            :: else
            fi;
            written[a] = store[a].accepted && !VALUE(a);
#ifdef NO_RESERVATION
            promised[a] = store[a].accepted
#else
            promised[a] = MAX(store[a].accepted, reserved[a])
#endif
        }
#endif
    od
}
#undef a
#undef b

#ifdef READ
/* defer_read() */
#ifdef NO_READ_WAIT
#define MAY_READ(a) true
#else
#define MAY_READ(a) !UNDECIDED(a)
#endif

/* A majority read, or a PREPARE that is answered with rows only. */
active proctype reader() {
    byte first, chosen_before;
    d_step { MAY_READ(0) -> first = store[0].rows; chosen_before = chosen };
    do
    :: d_step {
            MAY_READ(1) -> rows = first | store[1].rows;
            assert(HAS(rows, chosen_before));

            /* is_consistent_snapshot(). A second read has at least the rows that are chosen now, by
             * the assertion above, so it can equal this one only if this one has them too. */
            if
#ifndef NO_SECOND_READ
            :: first != store[1].rows && !HAS(rows, chosen)
#endif
            :: else -> assert_existed(rows)
            fi
        }
    od
}
#endif

#ifdef PARTS
/* A repair or a catch-up copies only the rows that it has read, which may be a part of a value. The
 * store of a replica also reads some time after defer_read() has let the read pass. */
byte parts[2];            /* the values of which each of the reader's replicas has a part */
bool overlaps_repair[2];  /* repl->undecided_repairs has changed since the read began */
byte page[2], torn[2], responses;
#define a (_pid % 2)

active [2] proctype replica_read() {
    !UNDECIDED(a);
    do
    :: d_step { /* repli_store_submit() */
            parts[a] = store[0].rows | store[1].rows | store[2].rows;
#ifndef NO_REPAIR_OVERLAP
            overlaps_repair[a] = overlaps_repair[a] || UNDECIDED(a)
#endif
        }
    :: break
    od;

    atomic { /* is_consistent_snapshot(), and continue_prepare() for the rows of a promise */
        page[a] = store[a].rows; torn[a] = parts[a] & ~store[a].rows; responses++;
        if
        :: responses == 2 && page[0] == page[1] && torn[0] == torn[1] &&
           !overlaps_repair[0] && !overlaps_repair[1] -> assert(!torn[0]); assert_existed(page[0])
        :: else
        fi
    }
}
#endif
