/* CQL's functions for UUIDs and times, under the names that Cassandra's tutorials use.
 *
 * These names have no prefix, so a function of the host must win whenever it is defined. A name
 * that the connection already has is skipped. The others are registered for any number of arguments
 * and for big-endian UTF-16, which SQLite ranks lowest when it chooses among the functions of one
 * name. A later definition thus hides them without having to replace them, which would fail while a
 * statement runs.
 *
 * now() and to_timestamp() are omitted, because they mean something else in other dialects of SQL.
 * `DELETE … WHERE expires < now()` would compare times with the text of a time UUID. */
#include "node/client.h"
#include "vtab/functions/functions.h"
#include "vtab/schema/owned.h"
#include "vtab/sqlite/time.h"

static const struct cql_name {
    const char *name;
    int argc; /* 1 if the time is an argument, or 0 if it is the present */
    enum { RANDOM_UUID, TIMEUUID, LEAST_UUID, GREATEST_UUID, TIMESTAMP, DATE, NUMBER } result;
} names[] = {
    /** `uuid()`, `currentTimeuuid()`, `minTimeuuid(time)`, `maxTimeuuid(time)`: Returns a UUID as
     * in CQL. A function of your program with the same name takes precedence. */
    {"uuid", 0, RANDOM_UUID},
    {"currentTimeuuid", 0, TIMEUUID},
    {"minTimeuuid", 1, LEAST_UUID},
    {"maxTimeuuid", 1, GREATEST_UUID},
    /** `currentTimestamp()`, `currentDate()`, `toTimestamp(time)`, `toDate(time)`,
     * `toUnixTimestamp(time)`: Returns the present, or converts a time or a time UUID, as in CQL.
     * The last returns milliseconds since 1970. A function of your program with the same name takes
     * precedence. */
    {"currentTimestamp", 0, TIMESTAMP},
    {"currentDate", 0, DATE},
    {"toTimestamp", 1, TIMESTAMP},
    {"toDate", 1, DATE},
    {"toUnixTimestamp", 1, NUMBER},
};

static void call_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    const struct vtabi_registration *registration = sqlite3_user_data(context);
    const struct cql_name *f = registration->function;
    struct base_err err;
    int64_t ms = node_wall_us() / 1000;

    base_err_clear(&err);
    int rc =
        argc == f->argc ? BASE_OK : base_err_set(&err, BASE_E_INVALID, "wrong number of arguments");
    if (rc == BASE_OK && argc && sqlite3_value_type(argv[0]) == SQLITE_NULL)
        return;
    if (rc == BASE_OK && argc)
        rc = vtabi_get_timeuuid_time(argv[0], &ms, &err);

    if (rc != BASE_OK)
        vtabi_fail_function(context, base_err_wrap(&err, rc, "%s", f->name), &err);
    else if (f->result == RANDOM_UUID)
        vtabi_set_uuid_result(context, vtabi_make_random_uuid());
    else if (f->result == TIMEUUID)
        vtabi_set_uuid_result(context, vtabi_make_timeuuid(registration->host, NULL));
    else if (f->result == LEAST_UUID || f->result == GREATEST_UUID)
        vtabi_set_uuid_result(context, vtabi_bound_timeuuid(ms, f->result == GREATEST_UUID));
    else if (f->result == NUMBER)
        sqlite3_result_int64(context, ms);
    else
        vtabi_set_time_result(context, ms, f->result == DATE);
}

/* Returns true if the connection has a function that ours could hide: one for any number of
 * arguments, or a built-in one. A statement must be running. SQLite then refuses to delete a
 * function that exists, and ignores the deletion of any other. PRAGMA function_list would add a
 * tenth to a connection that reads one row. */
static bool has_function(sqlite3 *db, const char *name)
{
    static const int forms[][2] = {{-1, SQLITE_UTF16LE}, {-1, SQLITE_UTF16BE}, {-1, SQLITE_UTF8},
                                   {0, SQLITE_UTF8},     {1, SQLITE_UTF8},     {2, SQLITE_UTF8}};
    for (size_t i = 0; i < BASE_COUNT(forms); i++)
        if (sqlite3_create_function(db, name, forms[i][0], forms[i][1], NULL, NULL, NULL, NULL) ==
            SQLITE_BUSY)
            return true;
    return false;
}

int vtabi_cql_names_register(struct vtabi_host *host)
{
    bool is_taken[BASE_COUNT(names)] = {0};
    sqlite3_stmt *running = NULL;
    sqlite3_prepare_v2(host->db, "PRAGMA busy_timeout", -1, &running, NULL);
    const bool is_running = running && sqlite3_step(running) == SQLITE_ROW;
    for (size_t i = 0; is_running && i < BASE_COUNT(names); i++)
        is_taken[i] = has_function(host->db, names[i].name);
    sqlite3_finalize(running);

    for (size_t i = 0; i < BASE_COUNT(names); i++) {
        if (is_taken[i])
            continue;

        struct vtabi_registration *registration = vtabi_registration_new(host, &names[i]);
        if (!registration)
            return SQLITE_NOMEM;
        const int flags =
            SQLITE_UTF16BE | SQLITE_INNOCUOUS | (names[i].argc ? SQLITE_DETERMINISTIC : 0);
        BASE_TRY(sqlite3_create_function_v2(host->db, names[i].name, -1, flags, registration,
                                            call_function, NULL, NULL, vtabi_registration_free));
    }
    return SQLITE_OK;
}
