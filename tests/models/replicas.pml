/* Changes of the replicas of one range (ring/moves.c and replication/streaming/), while one write
 * is in flight. The model asserts the rule of docs/design/membership.md#new-quorums: once a quorum has acknowledged the
 * write, every quorum that may serve has it, unless a loss has taken it from all read replicas.
 *
 * The range begins with RF of the NODES nodes. CHANGES times, it gets any other target, which
 * stands for a join, a decommission or ALTER KEYSPACE. LOSSES times, a member is removed, with or
 * without a successor, as by removenode, a replacement or each step of a recovery. A removed node
 * keeps answering requests that were planned earlier. ROLLBACKS nodes forget what they had.
 *
 * With PAXOS, the write is a value that replicas accept, and write only in a later round. Every
 * quorum must then have the record of that round, on which is_resolution_conclusive() relies.
 *
 * With LATE, a rollback is detected at any later time, and no copy is announced before that. The
 * code ensures this by asking the members that could prove one (repli_rollback_check_source()).
 *
 * Sets of nodes are bit masks. The metadata log is atomic, and a node learns of an entry as late as
 * it can. A request that a node had answered before its rollback has ended by the time of the
 * rollback. The model leaves out data centres and exclusions, which
 * tests/unit/ring/moves_test.c covers, and readers whose ring is outdated. The round that completes
 * a value is one step here, and partition.pml has its details.
 *
 *   holds: -DPAXOS -DROLLBACKS=1
 *   holds: -DLATE -DROLLBACKS=1
 *   holds: -DNODES=3 -DCHANGES=2 -DLOSSES=1
 *   holds: -DRF=4 -DLOSSES=2 -DCHANGES=0
 *   large: -DCHANGES=2 -DLOSSES=1
 *   large: -DPAXOS -DLOSSES=2 -DROLLBACKS=1
 *   large: -DNODES=5 -DRF=5 -DLOSSES=3 -DCHANGES=0
 *
 * Release 0.7.0 lacked the safeguards that these checks remove:
 *
 *   fails: -DNO_COPY_AFTER_LOSS -DNODES=5 -DRF=5 -DLOSSES=2 -DCHANGES=0
 *   fails: -DNO_LARGER_QUORUM -DNODES=5 -DRF=5 -DLOSSES=2 -DCHANGES=0
 *   fails: -DNO_ROLLBACK_REFUSAL -DROLLBACKS=1
 *   fails: -DNO_COPY_AFTER_DETECTION -DLATE -DROLLBACKS=1
 *   fails: -DNO_WAIT_FOR_CHECK -DLATE -DROLLBACKS=1
 *   fails: -DNO_OVERALL_QUORUM
 *
 * It had these:
 *
 *   fails: -DNO_JOINT_QUORUM
 *   fails: -DNO_PLACEMENT_EPOCH
 *   fails: -DNO_COPY_ON_SHRINKING
 *   fails: -DNO_RESTART -DCHANGES=2
 *   fails: -DNO_WAIT_FOR_ACCEPTED -DPAXOS
 *   fails: -DNO_RECORDS -DPAXOS
 */
#ifndef NODES
#define NODES 4
#endif
#ifndef RF
#define RF 3
#endif
#ifndef CHANGES
#define CHANGES 1
#endif
#ifndef LOSSES
#define LOSSES 0
#endif
#ifndef ROLLBACKS
#define ROLLBACKS 0
#endif

#define BIT(n) (1 << (n))
#define COUNT(s) bit_counts[s]
#define IS_MAJORITY(s, set) (2 * COUNT((s) & (set)) > COUNT(set))
#define READ_SET (lacking -> from : to)
#define READ_LOST (lacking -> from_lost : to_lost)

/* ring_set_quorum(). Rolled-back nodes count only if all respond: on_read_failed() and
 * count_set_votes(). */
#ifdef NO_LARGER_QUORUM
#define MAX_STALE(set, lost) (COUNT(set) / 2)
#else
#define MAX_STALE(set, lost) ((COUNT(set) + (lost -> lost - 1 : 0)) / 2)
#endif
#define IS_QUORUM(s, set, lost, distrusted) \
    (((s) & (set)) == (set) || COUNT((s) & (set) & ~(distrusted)) > MAX_STALE(set, lost))

#ifdef NO_ROLLBACK_REFUSAL
#define REFUSING 0
#else
#define REFUSING (rolled_back & ~undetected)
#endif
#ifdef NO_WAIT_FOR_CHECK
#define ANNOUNCING copied
#else
#define ANNOUNCING (undetected -> 0 : copied)
#endif

/* The ring. Without a move, `from` and `to` equal `target`. */
byte from = BIT(RF) - 1, to = BIT(RF) - 1, target = BIT(RF) - 1, lacking, from_lost, to_lost;
byte removed, rolled_back, undetected, changes;

/* The nodes that have the rows, the accepted value and the record of its round. */
byte rows, accepted, records;
/* The nodes that have finished a copy and not announced it, and those that used a single source. */
byte copied, copied_from_one;

/* The write. The nodes in `rejecting` know that its plan is outdated. */
byte plan_from, plan_to, acks, rejecting;
bool is_outdated, is_acknowledged, was_lost, is_owed, is_record_owed;

byte node, some; /* the choices of a step */
hidden byte bit_counts[64], ready, trusted, old_to;

#define MAY_PICK(n, among) :: (among) & BIT(n) -> node = BIT(n)
inline choose_node(among)
{
    if
    MAY_PICK(0, among) MAY_PICK(1, among) MAY_PICK(2, among)
    MAY_PICK(3, among) MAY_PICK(4, among) MAY_PICK(5, among)
    fi
}

#define MAY_ADD(n, among) if :: (among) & BIT(n) -> some = some | BIT(n) :: skip fi
inline choose_some(among)
{
    MAY_ADD(0, among); MAY_ADD(1, among); MAY_ADD(2, among);
    MAY_ADD(3, among); MAY_ADD(4, among); MAY_ADD(5, among)
}

/* changes_replica_sets() */
inline advance_placement_epoch()
{
#ifndef NO_PLACEMENT_EPOCH
    is_outdated = plan_from != 0
#else
    skip
#endif
}

/* find_lacking() and has_unreplaced_departures(), followed by can_continue(). */
inline redirect()
{
    ready = to & ~lacking;
    trusted = (!(target & ready & ~from) ||
               COUNT(target & ready & ~from) < COUNT(target & from & ~ready) -> from : ready);
#ifndef NO_COPY_ON_SHRINKING
    trusted = (COUNT(target) < COUNT(from) + from_lost || COUNT(target) < COUNT(to) + to_lost ||
               (from_lost && (lacking & from)) -> 0 : trusted);
#endif
    lacking = target & ~trusted & ~(COUNT(from) == 1 -> from : 0);
#ifndef NO_COPY_AFTER_LOSS
    lacking = (from == target && !from_lost -> 0 : lacking);
#else
    lacking = (from == target -> 0 : lacking);
#endif
    from_lost = (from == target && !lacking -> 0 : from_lost);
    to = target;
    to_lost = 0;
#ifndef NO_RESTART
    copied = 0;
#endif
    advance_placement_epoch()
}

/* compute_range_move(). A move that has been streamed is finalized before it is redirected. */
inline compute_move(is_streamed)
{
    if
    :: is_streamed && to && from != to
    :: else ->
        from_lost = (is_streamed && to -> to_lost : from_lost);
        if
        :: to != target || to_lost -> redirect()
        :: else -> from_lost = (from == to && !lacking -> 0 : from_lost)
        fi
    fi
}

/* The rule demands nothing that no read replica has after a loss. */
inline excuse_loss()
{
    was_lost = was_lost || (acks && !((rows | accepted) & READ_SET));
    is_owed = is_owed && ((rows | accepted) & READ_SET);
    is_record_owed = is_record_owed && (records & READ_SET)
}

/* repli_write_plan() or repli_round_plan() */
inline plan_write()
{
    plan_from = from;
#ifndef NO_JOINT_QUORUM
    plan_to = to
#else
    plan_to = from
#endif
}

/* A replica stores the write, or repli_instance_accept() stores the value. */
inline deliver_write()
{
#ifdef PAXOS
    accepted = accepted | node & ~records;
#else
    rows = rows | node;
#endif
    acks = acks | node;
    if
    :: IS_MAJORITY(acks, plan_from) && IS_MAJORITY(acks, plan_to) ->
        is_acknowledged = true;
        is_owed = !(was_lost || (acks & removed)) || ((rows | accepted) & READ_SET);
        acks = 0; plan_from = 0; plan_to = 0; rejecting = 0; is_outdated = false; was_lost = false
    :: else
    fi
}

/* ring_move_find_source() */
#define IS_SINGLE_SOURCE \
    (!from_lost && some == (from & ~to) && COUNT(some) == 1 && node == (to & ~from) && !(some & REFUSING))
/* repli_check_sources() */
#ifndef NO_OVERALL_QUORUM
#define ARE_ENOUGH_SOURCES IS_QUORUM(some, from, from_lost, REFUSING)
#else
#define ARE_ENOUGH_SOURCES IS_MAJORITY(some, from & to)
#endif
/* repli_replica_read_handle() and has_unrecorded_round() */
#ifndef NO_WAIT_FOR_ACCEPTED
#define WAITING accepted
#else
#define WAITING 0
#endif

/* write_page() and handle_records_reply(). Each source learns of the ring before it responds, and
 * then gets no earlier write, so reading them all in one step hides no schedule. */
inline copy()
{
    rejecting = (is_outdated -> rejecting | some | node : 0);
    rows = (rows & some -> rows | node : rows);
#ifndef NO_RECORDS
    records = (records & some -> records | node : records);
#endif
    copied = copied | node;
    copied_from_one = (IS_SINGLE_SOURCE -> copied_from_one | node : copied_from_one)
}

/* set_lose(). The range keeps at least one old replica. */
inline remove_node()
{
    old_to = (lacking -> 0 : to);
    removed = removed | node;
    from_lost = from_lost + COUNT(from & node);
    to_lost = to_lost + COUNT(to & node);
    from = from & ~node;
    to = to & ~node;
    lacking = lacking & ~node;
    target = target & ~node | some;
    copied = copied & ~copied_from_one;
    advance_placement_epoch();
    compute_move(old_to);
    excuse_loss()
}

/* Discards what former replicas have (node/core/stale_data.c), and asserts the rule. */
inline end_step()
{
    rows = rows & (from | to);
    accepted = accepted & (from | to);
    records = records & (from | to);
    copied = copied & lacking;
    copied_from_one = copied_from_one & copied;
    node = 0;
    some = 0;

    ready = READ_SET;
    trusted = READ_LOST;
    assert(!is_owed || !IS_QUORUM(~(rows | accepted), ready, trusted, rolled_back));
    assert(!is_record_owed || !IS_QUORUM(~records, ready, trusted, rolled_back))
}

active proctype range()
{
    d_step {
        for (ready : 1 .. 63) { bit_counts[ready] = bit_counts[ready / 2] + ready % 2 }
        skip
    }
    do
    :: atomic {
        if
        :: !plan_from && !is_acknowledged -> plan_write()
        :: choose_node((plan_from | plan_to) & ~acks & ~rejecting) -> skip; d_step { deliver_write() }
        :: accepted -> /* a round completes the value: repli_round_is_met(), then prune.c */
            choose_some(from | to);
            if
            :: (some & accepted) && IS_MAJORITY(some, from) && IS_MAJORITY(some, to) ->
                rows = rows | some;
                records = records | some;
                accepted = accepted & ~some;
                is_record_owed = true
            :: else
            fi
        :: choose_node(lacking & ~copied) ->
            choose_some(from & ~WAITING);
            if
            :: d_step { IS_SINGLE_SOURCE || ARE_ENOUGH_SOURCES -> copy() }
            :: else
            fi
        :: choose_node(ANNOUNCING) -> /* announce_ready() */
            skip;
            d_step {
                lacking = lacking & ~node;
                if
                :: !lacking && from != to -> advance_placement_epoch()
                :: else
                fi;
                compute_move(!lacking)
            }
        :: !lacking && from != to -> /* finalize_ranges() */
            d_step { from = to; advance_placement_epoch(); compute_move(true) }
        :: changes < CHANGES -> /* ring_state_apply() or ring_state_advance() */
            choose_some((BIT(NODES) - 1) & ~removed);
            if
            :: some && some != target -> d_step { changes++; target = some; compute_move(!lacking) }
            :: else
            fi
        :: COUNT(removed) < LOSSES -> /* RING_CHANGE_REMOVE, or ringi_apply_recovery() */
            if
            :: choose_node((BIT(NODES) - 1) & ~removed & ~target) -> some = node /* the successor */
            :: skip
            fi;
            choose_node(from | to);
            if
            :: from != node && some != node && (target != node || some) ->
                d_step { remove_node() }
            :: else
            fi
        :: undetected -> /* record_detection(), and then distrust_source() */
#ifndef NO_COPY_AFTER_DETECTION
            copied = 0;
#endif
            undetected = 0
        :: COUNT(rolled_back) < ROLLBACKS -> /* record_detection(), unless LATE is defined */
            choose_node(from | to);
#ifdef LATE
            undetected = undetected | node;
#endif
            rolled_back = rolled_back | node;
            acks = acks & ~node;
            rows = rows & ~node;
            accepted = accepted & ~node;
            records = records & ~node;
            copied = copied & ~node;
            excuse_loss()
        fi;
        skip;
        d_step { end_step() }
    }
    od
}
