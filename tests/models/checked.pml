/* Checked commits of SQL transactions (node/checked/).
 *
 * Each row is a partition. A read is one step for each row, and a commit is a single step, which
 * transaction.pml justifies. Two transactions each withdraw from one account if both together cover
 * that. A third copies the finished events by a scan, and deletes them by another, while a blind
 * writer adds and finishes events.
 *
 * The model asserts that:
 *  - the accounts are never overdrawn together;
 *  - an event is deleted only if it has been copied.
 *
 * It leaves out loads, unlogged mode and LOCAL_SERIAL, which check less.
 *
 *   holds: -DEVENTS=3
 *   fails: -DNO_READ_PARTITIONS
 *   fails: -DNO_MISSED_ROWS
 */
#ifndef EVENTS
#define EVENTS 2
#endif
#define FINISHED 2 /* an event is absent at 0, and open at 1 */

short balance[2] = 1;
byte event[EVENTS];

active [2] proctype withdraw() {
    short own, other;
    own = balance[_pid];
    other = balance[1 - _pid];
    own + other >= 2;

    /* add_read_partitions() and decide() */
    atomic {
#ifdef NO_READ_PARTITIONS
        own == balance[_pid];
#else
        own == balance[_pid] && other == balance[1 - _pid];
#endif
        balance[_pid] = own - 2;
        assert(balance[0] + balance[1] >= 0)
    }
}

active proctype write_blindly() {
    byte i;
    do
    :: atomic { select (i : 0 .. EVENTS - 1); event[i] < FINISHED -> event[i]++ }
    od
}

active proctype archive() {
    bool is_copied[EVENTS], is_deleted[EVENTS], has_conflict;
    byte i;
    for (i : 0 .. EVENTS - 1) { is_copied[i] = event[i] == FINISHED }
    for (i : 0 .. EVENTS - 1) { is_deleted[i] = event[i] == FINISHED }

    /* add_misses() and decide() */
    atomic {
#ifndef NO_MISSED_ROWS
        for (i : 0 .. EVENTS - 1) {
            has_conflict = has_conflict || is_deleted[i] && !is_copied[i] && event[i] == FINISHED
        }
#endif
        for (i : 0 .. EVENTS - 1) { assert(has_conflict || !is_deleted[i] || is_copied[i]) }
    }
}
