/* Guardrails on writes. Without these cases, a value could pass unmeasured in one kind of
 * assignment, or a refused statement could write a part of its changes. */
#include "tests/lib/ck.h"
#include "tests/unit/cql/modify/modify_run.h"

static struct model_guardrails guardrails;
static struct cql_limits limits;
static struct cql_port_ops guarded_ops;
static bool is_exempt;
static unsigned report_count;
static enum model_guard_level disk_level;

static bool report_violation(struct cql_ports *ports, const struct model_violation *violation)
{
    (void)ports, (void)violation;
    report_count++;
    return !is_exempt;
}

/* Only table `p` has a replica above a threshold. */
static enum model_guard_level
get_disk_level(struct cql_ports *ports, const struct model_table *table, struct base_slice pkey)
{
    (void)ports, (void)pkey;
    return base_slice_equal(table->name, S("p")) ? disk_level : MODEL_GUARD_PASSES;
}

static void begin_guarded(void)
{
    begin();
    model_guardrails_init(&guardrails);
    limits = cql_limits_default;
    limits.guardrails = &guardrails;
    guarded_ops = *world.ports.ops;
    guarded_ops.report_violation = report_violation;
    guarded_ops.get_disk_level = get_disk_level;
    world.ports = (struct cql_ports){&guarded_ops, &limits};
    is_exempt = false;
    report_count = 0;
    disk_level = MODEL_GUARD_PASSES;
}

static const struct {
    enum model_guardrail id;
    uint64_t value;
    const char *text;
} measured[] = {
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 5, "INSERT INTO t (k, s) VALUES (1, 'abcde')"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 5,
     "INSERT INTO t JSON '{\"k\": 1, \"c\": 1, \"w\": \"abcde\"}'"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 5, "UPDATE l SET m['abcde'] = 1 WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 4, "UPDATE l SET m = {'a': 1} WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 4, "UPDATE l SET u.x = 1 WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 4, "UPDATE l SET u = {y: 1} WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 16, "UPDATE l SET fu = {x: 1, y: 1} WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 13, "UPDATE l SET tu = (1, 'a') WHERE k = 1"},
    {MODEL_GUARD_ITEMS_PER_COLLECTION, 2, "UPDATE l SET m = m + {'a': 1, 'b': 2} WHERE k = 1"},
    {MODEL_GUARD_ITEMS_PER_COLLECTION, 2, "UPDATE l SET fm = {'a': 1, 'b': 2} WHERE k = 1"},
    {MODEL_GUARD_ITEMS_PER_COLLECTION, 2,
     "UPDATE l SET l = [1, 2] + l, st = st - {'a', 'b', 'c'} WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 5, "UPDATE l SET st = st - {'a', 'abcde'} WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 5, "UPDATE l SET m = m - {'abcde'} WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 5, "UPDATE l SET m['abcde'] = null WHERE k = 1"},
    {MODEL_GUARD_COLUMN_VALUE_SIZE, 5, "DELETE m['abcde'] FROM l WHERE k = 1"},
    {MODEL_GUARD_ITEMS_PER_COLLECTION, 3,
     "UPDATE l SET l = l + [1, 2], st = st + {'a'}, l = [3] + l WHERE k = 1"},
    {MODEL_GUARD_ITEMS_PER_COLLECTION, 2,
     "UPDATE l SET m['a'] = 1, m['b'] = 1, m['c'] = null WHERE k = 1"},
    {MODEL_GUARD_COLLECTION_SIZE, 50, "UPDATE l SET m['a'] = 1, m['b'] = 1 WHERE k = 1"},
    {MODEL_GUARD_COLLECTION_SIZE, 50,
     "UPDATE l SET m['a'] = 1, m = m + {'b': 1}, m = m - {'c'} WHERE k = 1"},
    {MODEL_GUARD_COLLECTION_SIZE, 80, "UPDATE l SET l = [1, 2] WHERE k = 1"},
    {MODEL_GUARD_IN_CARTESIAN_PRODUCT, 4,
     "DELETE FROM pp WHERE a IN (1, 2, 1) AND b IN ('a', 'b')"},
    {MODEL_GUARD_IN_CARTESIAN_PRODUCT, 2, "DELETE FROM t WHERE k = 1 AND c IN (1, 2, 1)"},
};

TEST_GROUP(.setup = begin_guarded, .teardown = end);

TEST_LOOP(only_a_greater_value_violates, 0, BASE_COUNT(measured))
{
    const enum model_guardrail id = measured[_i].id;
    guardrails.of[id].warn = guardrails.of[id].fail = measured[_i].value;
    ck_assert_int_eq(execute(measured[_i].text, NULL, 0), BASE_OK);
    ck_assert_uint_eq(exec.warning_count, 0);
    guardrails.of[id].warn--;
    ck_assert_int_eq(execute(measured[_i].text, NULL, 0), BASE_OK);
    ck_assert_uint_eq(exec.warning_count, 1);
    ck_assert_uint_eq(report_count, 1);
    guardrails.of[id].fail--;
    ck_assert_int_eq(execute(measured[_i].text, NULL, 0), BASE_E_INVALID);
    ck_assert_ptr_nonnull(strstr(err.text, model_guardrail_get_name(id)));
    ck_assert_uint_eq(world.written.len, 0);
    is_exempt = true;
    ck_assert_int_eq(execute(measured[_i].text, NULL, 0), BASE_OK);
    ck_assert_uint_eq(exec.warning_count, 0);
    ck_assert_uint_gt(world.written.len, 0);
}

TEST(replica_disks_need_no_local_threshold)
{
    const char *batch =
        "BEGIN BATCH DELETE FROM t WHERE k = 1; DELETE FROM p WHERE k IN ('a', 'b'); APPLY BATCH";
    limits.guardrails = NULL;
    disk_level = MODEL_GUARD_WARNS;
    ck_assert_int_eq(execute(batch, NULL, 0), BASE_OK);
    ck_assert_uint_eq(exec.warning_count, 1);
    disk_level = MODEL_GUARD_FAILS;
    ck_assert_int_eq(execute(batch, NULL, 0), BASE_E_INVALID);
    ck_assert_uint_eq(world.written.len, 0);
    ck_assert_int_eq(execute("DELETE FROM t WHERE k = 1", NULL, 0), BASE_OK);
}
