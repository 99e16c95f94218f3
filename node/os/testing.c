/* The lease scale and the pause points of tests (testing.h). */
#include "node/os/testing.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/os/host.h"

#define PAUSE_VARIABLE "RINGLET_TEST_PAUSE"

enum { LEASE_SCALE_MAX = 100, PAUSE_POLL_US = 2000 };

unsigned node_get_lease_scale(void)
{
    const char *text = secure_getenv("RINGLET_TEST_LEASE_SCALE");
    if (!text)
        return 1;

    char *end;
    const long scale = strtol(text, &end, 10);
    return !*end && scale >= 1 && scale <= LEASE_SCALE_MAX ? (unsigned)scale : 1;
}

bool node_has_pause_points(void)
{
    return secure_getenv(PAUSE_VARIABLE) != NULL;
}

void node_pause_point(const char *name)
{
    char armed[NODE_PATH_LEN_MAX], reached[sizeof armed + sizeof ".reached"];
    const char *prefix = secure_getenv(PAUSE_VARIABLE);
    if (!prefix || snprintf(armed, sizeof armed, "%s%s", prefix, name) >= (int)sizeof armed)
        return;

    snprintf(reached, sizeof reached, "%s.reached", armed);
    if (rename(armed, reached) != 0)
        return;

    while (access(reached, F_OK) == 0)
        usleep(PAUSE_POLL_US);
}
