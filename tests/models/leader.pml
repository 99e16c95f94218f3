/* The leader of a database with three replicas: its standing ballot (Multi-Paxos), the repeated
 * rows, the leases, and the early reply (replication/leader/, replication/paxos/standing.c).
 *
 * The leader runs on replica 0, and has the odd ballots. Each commit writes a row of its own, so a
 * state of the head is a set of rows. A request that was sent stays deliverable, so it may be lost,
 * late or duplicated. A rival may begin at any time, with a ballot below, between or above those of
 * the leader. It stands for plain CQL, a recovery round, or the first write of another leader.
 *
 * The model asserts that each commit was computed from exactly the commits before it, that a reply
 * shows a state from after its request's arrival, and that a reader with a lease has the latest one.
 *
 * Time is the number of rounds whose leases have expired. An acceptor's lease thus ends together
 * with the leader's, which is the worst case that the margin for clocks allows. One table stands for
 * the rows that are durable on a majority; partition.pml checks how they are read. An acceptance and
 * its sync are one step. The queue, the routing and the probes only choose among these schedules.
 * Changes of the schema and of the replicas do not appear.
 *
 * The leader sends ROUNDS CHAINs or RENEWs in TERMS acquisitions, which are 1 or 2. RIVAL adds the
 * rival, READ a reader, and AWAIT a writer that waits at replica 1. RESTARTS limits the restarts.
 * With WITHHOLDS, an acceptor may vote without granting a lease. With DISTANT, any round may ask
 * for a long lease, which outlasts the short leases of all rounds. A leader that hands its role to
 * another data centre releases its ballot, and its successor is the rival.
 *
 *   holds: -DRIVAL -DREAD
 *   holds: -DRIVAL -DAWAIT
 *   holds: -DRIVAL -DREAD -DROUNDS=1 -DRESTARTS=1 -DWITHHOLDS
 *   holds: -DTERMS=2 -DREAD
 *   holds: -DRIVAL -DREAD -DDISTANT
 *   holds: -DRIVAL -DREAD -DDISTANT -DROUNDS=1 -DRESTARTS=1
 *   large: -DRIVAL -DREAD -DROUNDS=3
 *   large: -DRIVAL -DREAD -DTERMS=2
 *   large: -DRIVAL -DREAD -DAWAIT -DRESTARTS=1
 *
 *   fails: -DNO_NEXT_PROMISE -DRIVAL
 *   fails: -DNO_REPEATED_ROWS
 *   fails: -DNO_RESERVATION -DRIVAL -DROUNDS=1 -DRESTARTS=1
 *   fails: -DNO_ACCEPTOR_LEASE -DRIVAL -DREAD -DROUNDS=1
 *   fails: -DNO_LEASED_MAJORITY -DWITHHOLDS -DRIVAL -DREAD -DROUNDS=1
 *   fails: -DNO_WAIT_AFTER_RESTART -DRIVAL -DREAD -DROUNDS=1 -DRESTARTS=1
 *   fails: -DNO_LONG_WAIT -DDISTANT -DRIVAL -DREAD -DROUNDS=1 -DRESTARTS=1
 *   fails: -DNO_LATEST_END -DDISTANT -DRIVAL -DREAD
 *   fails: -DNO_RELEASE_BALLOT -DRIVAL -DREAD -DROUNDS=1 -DTERMS=2
 *   fails: -DNO_RECALL_BEFORE_COMMIT -DREAD
 *   fails: -DNO_RECALL_BEFORE_RELEASE -DRIVAL -DREAD -DROUNDS=1
 *   fails: -DNO_NESTED_LEASE -DRIVAL -DREAD -DROUNDS=1
 *   fails: -DNO_CONFIRMATION -DRIVAL -DREAD -DROUNDS=1
 *   fails: -DNO_WAIT_FOR_WRITE -DREAD
 *   fails: -DNO_OWN_VOTE -DAWAIT
 *   fails: -DNO_FORWARDER_VOTE -DAWAIT
 */
#ifndef ROUNDS
#define ROUNDS 2
#endif
#ifndef TERMS
#define TERMS 1
#endif
#ifndef WITHHOLDS
#define WITHHOLDS 0
#endif
#ifndef RESTARTS
#define RESTARTS 0
#endif

#define BIT(n) (1 << (n))
#define MAX(x, y) ((x) > (y) -> (x) : (y))
#define IS_MAJORITY(set) ((set) == 3 || (set) > 4)
#define INCLUDES(x, y) (((x) & (y)) == (y))
#define FIRST_BALLOT(term) (1 + ((term) - 1) * 2 * (ROUNDS + 1))
#define BALLOT_END FIRST_BALLOT(TERMS + 1)
#define LONG_END (ROUNDS + 1) /* the time at which a long lease ends */

/* The requests that carry a ballot. Number 0 is the rival's ACCEPT, and the others are the leader's
 * rounds. A RENEW has no rows. `base` is the state from which the row `own` was computed, and
 * `ends` is the time at which the round's lease ends. */
typedef Request { byte ballot, rows, base, own, votes, ends };
Request sent[ROUNDS + 1];
byte released[TERMS]; /* the ballot of each RELEASE */

/* `accepted` is the number of a request plus 1, and `kept_until` a time. */
typedef Acceptor { byte promised, accepted, kept_ballot, kept_until };
Acceptor at[3];
byte unknown_until[3]; /* until when a restarted acceptor may have forgotten a lease */
byte chained; /* of replica 1 */
byte table, done, now, restarts;
byte history; /* the rows that have been chosen */

/* The promises that the rival (0) and the leader (1) have collected. */
typedef Promises { byte ballot, from, found, rows, done_ballot };
Promises got[2];
#define BALLOT_OF(number) ((number) -> sent[(number) - 1].ballot : 0)
#define IS_OPEN(p) (BALLOT_OF(got[p].found) > got[p].done_ballot)

/* Time t is over once `now` has reached it. The first acquisition has already succeeded. */
mtype = { NONE, ACQUIRING, READY, RENEWING, WRITING };
mtype phase = READY;
byte term = 1, standing = 1, round, agreed, leased, lease_until, known, pending, granted_until;
#define CAN_SERVE (phase == READY || phase == RENEWING)
#define HAS_READERS (granted_until > now)

/* `history` when the phase began. Its success answers the requests that had arrived by then. */
byte required;
bool is_distant; /* the next round asks for a long lease */
byte view, view_until, early_round, await_floor;

inline check_reader() { assert(view_until <= now || view == history) }

/* Acceptors. */

/* repli_acceptor_try_promise(), repli_acceptor_find_blocker() */
#ifdef NO_ACCEPTOR_LEASE
#define MAY_PROMISE(a, p) (got[p].ballot > at[a].promised)
#else
#define MAY_PROMISE(a, p) (got[p].ballot > at[a].promised && at[a].kept_until <= now)
#endif

/* promise() */
inline promise(a, p) {
    at[a].promised = got[p].ballot;
    got[p].from = got[p].from | BIT(a);
    got[p].rows = table;
    got[p].done_ballot = done;
    got[p].found = (BALLOT_OF(at[a].accepted) > BALLOT_OF(got[p].found) -> at[a].accepted : got[p].found)
}

/* handle_accept() */
#define MAY_ACCEPT(a, n) (sent[n].ballot && sent[n].ballot >= at[a].promised)
inline store(a, n) {
    at[a].promised = sent[n].ballot;
    at[a].accepted = n + 1;
    sent[n].votes = sent[n].votes | BIT(a);
    sent[n].votes = (IS_MAJORITY(sent[n].votes) -> 7 : sent[n].votes);
    if
    :: IS_MAJORITY(sent[n].votes) && !(history & sent[n].own) ->
        assert(sent[n].base == history);
        history = history | sent[n].own;
        check_reader()
    :: else
    fi
}

/* handle_accept(), promise_standing_ballot(). A waiting PREPARE prevents the lease. */
inline keep(a, n, grants) {
    if
    :: sent[n].rows ->
        store(a, n);
#ifndef NO_NEXT_PROMISE
        at[a].promised = sent[n].ballot + 2;
#endif
#ifdef AWAIT
        chained = (a == 1 -> sent[n].ballot : chained)
#endif
    :: else -> at[a].promised = sent[n].ballot
    fi;
#ifdef NO_LATEST_END
    at[a].kept_until = (grants && sent[n].ends > now -> sent[n].ends : at[a].kept_until);
#else
    at[a].kept_until = (grants && sent[n].ends > now -> MAX(at[a].kept_until, sent[n].ends) : at[a].kept_until);
#endif
    at[a].kept_ballot = (at[a].kept_until -> at[a].promised : 0);

    if
    :: n == round && (phase == RENEWING || phase == WRITING) ->
        agreed = agreed | BIT(a);
        leased = leased | ((grants && sent[n].ends > now) << a)
    :: else
    fi
}

/* handle_release() */
#ifdef NO_RELEASE_BALLOT
#define MAY_RELEASE(a, t) (released[t] && at[a].kept_until)
#else
#define MAY_RELEASE(a, t) (released[t] && at[a].kept_until && at[a].kept_ballot <= released[t])
#endif

inline clear_promises(p) {
    got[p].ballot = 0; got[p].from = 0; got[p].found = 0; got[p].rows = 0; got[p].done_ballot = 0
}

inline lose_ballot() {
    phase = NONE;
    standing = 0; agreed = 0; leased = 0; lease_until = 0; known = 0; pending = 0; granted_until = 0;
    required = 0;
    clear_promises(1)
}

/* paxos_start(). The reservation stands for the promises, and rejects at least what they did. */
inline restart(a) {
    restarts++;
    at[a].kept_ballot = 0;
#ifdef NO_RESERVATION
    at[a].promised = BALLOT_OF(at[a].accepted);
#endif
    at[a].kept_until = 0;
#if defined(DISTANT) && !defined(NO_LONG_WAIT)
    unknown_until[a] = (LONG_END > now -> LONG_END : 0);
#elif defined(READ) && !defined(NO_WAIT_AFTER_RESTART)
    unknown_until[a] = (round > now -> round : 0);
#endif
    if
    :: a == 0 -> lose_ballot()
    :: a == 1 -> chained = 0
    :: else
    fi
}

/* The leader. */

/* begin_phase() */
inline begin_phase(next) {
    phase = next;
    agreed = 0; leased = 0;
    required = history
}

/* end_phase(), and the first case of is_current_for() */
inline end_phase() {
    phase = READY;
    agreed = 0; leased = 0;
    assert(INCLUDES(known, required) && INCLUDES(history, known));
    required = 0
}

/* repli_standing_propose() */
inline propose(next) {
    begin_phase(next);
    round++;
    sent[round].ballot = standing;
    sent[round].ends = (is_distant -> LONG_END : round)
}

/* repli_leader_write(), put_pending_rows() */
inline write() {
    propose(WRITING);
#ifdef NO_REPEATED_ROWS
    pending = 0;
#endif
    pending = pending | BIT(round);
    sent[round].rows = pending;
    sent[round].base = known;
    sent[round].own = BIT(round)
}

/* check_votes() in standing.c */
inline finish_round() {
#ifdef NO_LEASED_MAJORITY
    leased = agreed;
#endif
    lease_until = (IS_MAJORITY(leased) && sent[round].ends > now -> MAX(lease_until, sent[round].ends) : lease_until);
    known = known | sent[round].own;
    standing = (phase == WRITING -> standing + 2 : standing);
    end_phase()
}

/* answer_reads(), and the second case of is_current_for() */
#if defined(NO_CONFIRMATION)
#define MAY_ANSWER CAN_SERVE
#elif defined(NO_WAIT_FOR_WRITE)
#define MAY_ANSWER (lease_until > now)
#else
#define MAY_ANSWER (CAN_SERVE && lease_until > now)
#endif

/* repli_leader_grant(), accept_lease() */
inline grant() {
    granted_until = lease_until;
#ifdef NO_NESTED_LEASE
    granted_until++;
#endif
    view_until = granted_until;
    view = (view_until -> known : 0);
    check_reader()
}

/* The rival. */

/* majority_promised(), complete_open_value(), evaluate_conditions() */
inline propose_as_rival() {
    sent[0].ballot = got[0].ballot;
    if
    :: IS_OPEN(0) ->
        sent[0].rows = sent[got[0].found - 1].rows;
        sent[0].base = sent[got[0].found - 1].base;
        sent[0].own = sent[got[0].found - 1].own
    :: else -> sent[0].rows = 1; sent[0].base = got[0].rows; sent[0].own = 1
    fi;
    clear_promises(0)
}

/* The steps. */

#define EXPIRE(time) time = (time > now -> time : 0)
inline expire(a) {
    EXPIRE(at[a].kept_until); EXPIRE(unknown_until[a]);
    at[a].kept_ballot = (at[a].kept_until -> at[a].kept_ballot : 0)
}

/* Without a reader, a lease only delays PREPAREs. */
#ifdef READ
#define GRANTS 1
#else
#define GRANTS 0
#endif

#ifdef DISTANT
#define MAY_BE_DISTANT 1
#else
#define MAY_BE_DISTANT 0
#endif

#define ROUND_STEPS(a, n) \
    :: d_step { n <= round && MAY_ACCEPT(a, n) -> keep(a, n, GRANTS) } \
    :: d_step { WITHHOLDS && n <= round && MAY_ACCEPT(a, n) -> keep(a, n, 0) }

/* repli_paxos_commit(), on_commit_synced(); then repli_standing_get_durable() */
#define COMMIT_STEPS(n) \
    :: d_step { n <= round && IS_MAJORITY(sent[n].votes) && sent[n].ballot > done -> \
                table = table | sent[n].rows; done = sent[n].ballot; \
                assert(INCLUDES(table, sent[n].base)) } \
    :: d_step { n <= round && (pending & BIT(n)) && sent[n].ballot <= done -> \
                pending = pending & ~(BIT(n + 1) - 1) }

active [3] proctype acceptor() {
    do
    :: d_step { MAY_PROMISE(_pid, 0) && !unknown_until[_pid] -> promise(_pid, 0) }
    :: d_step { MAY_PROMISE(_pid, 1) && !unknown_until[_pid] -> promise(_pid, 1) }
    :: d_step { MAY_ACCEPT(_pid, 0) -> store(_pid, 0) }
    ROUND_STEPS(_pid, 1)
#if ROUNDS > 1
    ROUND_STEPS(_pid, 2)
#endif
#if ROUNDS > 2
    ROUND_STEPS(_pid, 3)
#endif
    :: d_step { MAY_RELEASE(_pid, 0) || MAY_RELEASE(_pid, TERMS - 1) -> at[_pid].kept_until = 0; at[_pid].kept_ballot = 0 }
    :: d_step { restarts < RESTARTS -> restart(_pid) }
    od
}

active proctype leader() {
    do
    /* repli_standing_acquire(), hand_over_ballot(). The rival completes an open value. */
    :: d_step { phase == NONE && term < TERMS -> term++; got[1].ballot = FIRST_BALLOT(term); begin_phase(ACQUIRING) }
    :: d_step { IS_MAJORITY(got[1].from) && !IS_OPEN(1) ->
                standing = got[1].ballot; known = got[1].rows; clear_promises(1); end_phase() }

#ifdef DISTANT
    /* repli_leader_choose_lease() */
    :: d_step { CAN_SERVE && round < ROUNDS -> is_distant = !is_distant }
#endif

    /* serve_requests(), try_write() */
    :: d_step { phase == READY && round < ROUNDS -> propose(RENEWING) }
#ifdef NO_RECALL_BEFORE_COMMIT
    :: d_step { CAN_SERVE && round < ROUNDS -> write() }
#else
    :: d_step { CAN_SERVE && round < ROUNDS && !HAS_READERS -> write() }
#endif
    :: d_step { IS_MAJORITY(agreed) -> finish_round() }

    /* step_once(), repli_standing_release(), after a failure or an interruption */
#ifdef NO_RECALL_BEFORE_RELEASE
    :: d_step { standing -> released[term - 1] = standing; lose_ballot() }
#else
    :: d_step { standing && !HAS_READERS -> released[term - 1] = standing; lose_ballot() }
#endif

    COMMIT_STEPS(0)
    COMMIT_STEPS(1)
#if ROUNDS > 1
    COMMIT_STEPS(2)
#endif
#if ROUNDS > 2
    COMMIT_STEPS(3)
#endif
    od
}

#ifdef RIVAL
active proctype rival() {
    atomic { /* repli_paxos_pick_ballot() */
        got[0].ballot = 2;
        do
        :: got[0].ballot + 2 < BALLOT_END -> got[0].ballot = got[0].ballot + 2
        :: break
        od
    };
    d_step { IS_MAJORITY(got[0].from) -> propose_as_rival() }
}
#endif

#ifdef READ
active proctype reader() {
    do
    /* repli_leader_serve(), reply() */
    :: d_step { MAY_ANSWER -> assert(known == history); grant() }

    /* answer_watch() */
    :: d_step { HAS_READERS && lease_until > granted_until -> grant() }

    /* replace_lease(), repli_leader_end_lease() */
    :: d_step { view_until -> view_until = 0; view = 0; granted_until = 0 }

    /* Time passes. */
    :: d_step { now < round || (now == ROUNDS && MAY_BE_DISTANT) -> now++;
                leased = (now < sent[round].ends -> leased : 0);
                EXPIRE(lease_until); EXPIRE(granted_until); EXPIRE(view_until);
                expire(0); expire(1); expire(2);
                view = (view_until -> view : 0) }
    od
}
#endif

#ifdef AWAIT
active proctype waiter() {
    /* announce_turn(), repli_standing_lacks_only() */
#ifdef NO_OWN_VOTE
    d_step { phase == WRITING -> early_round = round; await_floor = required };
#else
    d_step { phase == WRITING && (agreed & BIT(0)) -> early_round = round; await_floor = required };
#endif

    /* release_early_replies() */
    d_step {
#ifndef NO_FORWARDER_VOTE
        chained == sent[early_round].ballot;
#endif
        assert(INCLUDES(sent[early_round].base | sent[early_round].own, await_floor));
        assert(INCLUDES(history, sent[early_round].base | sent[early_round].own));
        early_round = 0; await_floor = 0
    }
}
#endif
