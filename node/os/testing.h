/* The hooks with which tests control the timing of real processes (docs/testing.md). They have no
 * effect unless their environment variables are set, and a set-user-ID program ignores those. All
 * functions are thread-safe. */
#ifndef NODE_OS_TESTING_H
#define NODE_OS_TESTING_H

#include <stdbool.h>

/* Returns the value for repl_config.lease_scale, which is $RINGLET_TEST_LEASE_SCALE if that is an
 * integer from 1 to 100, and otherwise 1. */
unsigned node_get_lease_scale(void);

/* Returns true if $RINGLET_TEST_PAUSE is set, so that node_pause_point() may block. */
bool node_has_pause_points(void);

/* Blocks the calling thread if a test has armed the pause point `name`, which it does by creating
 * the file ${RINGLET_TEST_PAUSE}name. The first thread of any process to arrive adds ".reached" to
 * the file's name, and waits until the test removes the file. Other threads pass. Each call
 * searches the environment, so a frequent caller should test node_has_pause_points() once. */
void node_pause_point(const char *name);

#endif
