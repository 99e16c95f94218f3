/* What a connection keeps for vtab/read/forecast.c between statements. */
#ifndef VTAB_CONNECTION_FORECASTER_H
#define VTAB_CONNECTION_FORECASTER_H

#include "vtab/sqlite/value.h"

#define VTABI_LOOKUP_ARGUMENTS_MAX 32 /* of an xFilter call that can be predicted */

struct vtabi_forecaster {
    /* SQLite has no function that creates a value, so a private database evaluates SELECT ?. */
    sqlite3 *db;
    sqlite3_stmt *echo;
    sqlite3_value *values[VTABI_LOOKUP_ARGUMENTS_MAX]; /* its latest results, or NULL */

    /* The lookups in the latest executions of some plans, as in struct vtabi_forecast. */
    struct vtabi_lookup_log {
        uint64_t plan_id;
        uint32_t varying;
        struct base_buf tuples;
    } logs[16];
    unsigned next_log; /* the one to replace, modulo their number */
};

#endif
