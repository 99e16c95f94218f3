/* The words that audit_logging_options accepts (values.h). */
#include "node/config/values.h"

#include <stddef.h>

const char *const node_audit_category_names[] = {
    [NODE_AUDIT_QUERY] = "QUERY", [NODE_AUDIT_DML] = "DML",         [NODE_AUDIT_DDL] = "DDL",
    [NODE_AUDIT_DCL] = "DCL",     [NODE_AUDIT_OTHER] = "OTHER",     [NODE_AUDIT_AUTH] = "AUTH",
    [NODE_AUDIT_ERROR] = "ERROR", [NODE_AUDIT_PREPARE] = "PREPARE", NULL};

/* Cassandra takes these names from Chronicle Queue, where cycles of the same length differ in the
 * capacity of a file's index. */
/* clang-format off */
#define ROLL_CYCLES(X) \
    X(MINUTELY, 1) X(FIVE_MINUTELY, 5) X(TEN_MINUTELY, 10) X(TWENTY_MINUTELY, 20) \
    X(HALF_HOURLY, 30) X(HOURLY, 60) X(FAST_HOURLY, 60) X(LARGE_HOURLY, 60) X(TWO_HOURLY, 120) \
    X(FOUR_HOURLY, 240) X(SIX_HOURLY, 360) X(DAILY, 1440) X(FAST_DAILY, 1440) \
    X(LARGE_DAILY, 1440) X(XLARGE_DAILY, 1440) X(HUGE_DAILY, 1440)
/* clang-format on */
#define NAME_OF(name, minutes) #name,
#define MINUTES_OF(name, minutes) minutes,

const char *const node_roll_cycle_names[] = {ROLL_CYCLES(NAME_OF) NULL};
const unsigned node_roll_cycle_minutes[] = {ROLL_CYCLES(MINUTES_OF)};
