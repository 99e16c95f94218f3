/* Deliberate bugs in Paxos, reads and the store that no port can cause. They replace functions at
 * link time, so a program that uses them must expand SW_WRAP_CANARIES. */
#ifndef TESTS_SIM_SWARM_CANARIES_H
#define TESTS_SIM_SWARM_CANARIES_H

#include <stdbool.h>

#include "tests/lib/wrap.h"

#define SW_WRAP_CANARIES                                                                           \
    TEST_WRAP(lsm_table_discard);                                                                  \
    TEST_WRAP(lsm_write_is_throttled);                                                             \
    TEST_WRAP(repli_needs_pieces);                                                                 \
    TEST_WRAP(repli_instance_catch_up);                                                            \
    TEST_WRAP(repli_round_has_equal_rows);                                                         \
    TEST_WRAP(repli_rollback_is_suspected);                                                        \
    TEST_WRAP(repli_rollback_is_checking);                                                         \
    TEST_WRAP(model_view_update);                                                                  \
    TEST_WRAP(repli_hint_move);                                                                    \
    TEST_WRAP(repli_batchlog_schedule_replay);                                                     \
    TEST_WRAP(repli_write_find_undelivered);                                                       \
    TEST_WRAP(repli_move_wants_replica);                                                           \
    TEST_WRAP(repl_ticket_submit);                                                                 \
    TEST_WRAP(repl_is_rolled_back)

/* Enables a canary for the rest of the process. Returns false if none has this name. */
bool sw_enable_canary(const char *name);

#endif
