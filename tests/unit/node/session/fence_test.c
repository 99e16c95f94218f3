/* Tests write fences in a standalone store. Without these tests, a write could slip past the build
 * of an index or a backfill, or a dead client could block a table permanently. */
#include <sys/wait.h>

#include "model/row/write_fence.h"
#include "model/schema/table_changes.h"
#include "node/client.h"
#include "node/session/ddl.h"
#include "node/session/fence.h"
#include "tests/unit/node/node_fixture.h"

static struct node_session *other;

static void setup(void)
{
    fixture_setup();
    OK(node_session_new(fixture.node, &other, &fixture.err));
}

static void teardown(void)
{
    node_session_free(other);
    fixture_teardown();
}

static void raise_fence(void)
{
    OK(node_fence_raise(fixture.session, fixture.table->id, &fixture.err));
    fixture_find_table();
}

static void lower_fence(void)
{
    OK(node_fence_lower(fixture.session, fixture.table->id, &fixture.err));
    fixture_find_table();
}

/* Implements node_ddl_fn. It ends the lease of the table's fence. */
static int end_lease(struct node_session *session, struct base_arena *arena,
                     const struct model_schema *schema, void *ctx, struct model_change *change,
                     bool *nothing, struct base_err *err)
{
    const struct model_table *table = model_schema_table_by_id(schema, fixture.table->id);
    struct model_table_changes changes;
    (void)session, (void)ctx, (void)err;

    /* Another holder keeps the renewal thread from undoing this. */
    struct model_write_fence fence = model_table_get_fence(table);
    fence.holder = 2;
    fence.expires_us = 1;

    *nothing = false;
    model_table_changes_init(&changes, arena, schema);
    BASE_TRY(model_table_set_fence(arena, model_table_changes_alter(&changes, table, table->name),
                                   fence));
    return model_table_changes_end(&changes, change);
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

TEST(only_the_holder_writes)
{
    raise_fence();
    raise_fence();
    OK(fixture_write(fixture.session, "a", 1, 10));
    FAILS(BASE_E_BUSY, fixture_write(other, "a", 2, 20));
    FAILS(BASE_E_OVERLOADED, fixture_try_cql("TRUNCATE lab.readings"));

    /* CQL cannot remove the fence. */
    fixture_cql("ALTER TABLE lab.readings WITH extensions = {'sqlite_fence': 0x}");
    lower_fence();
    FAILS(BASE_E_BUSY, fixture_write(other, "a", 2, 20));

    lower_fence();
    OK(fixture_write(other, "a", 2, 20));
    ck_assert_int_eq(fixture_count(other), 2);
}

TEST(earlier_transaction_cannot_commit)
{
    OK(node_txn_begin(other, &fixture.err));
    OK(fixture_write(other, "a", 1, 10));
    OK(node_txn_begin(fixture.session, &fixture.err));
    OK(fixture_write(fixture.session, "b", 1, 10));

    raise_fence();
    lower_fence();
    FAILS(BASE_E_CONFLICT, node_txn_apply(other, &fixture.err));
    node_txn_end(other);

    OK(node_txn_apply(fixture.session, &fixture.err));
    node_txn_end(fixture.session);
    ck_assert_int_eq(fixture_count(other), 1);
}

TEST(transaction_of_another_process_cannot_commit)
{
    int to_parent[2], to_child[2], status;
    char byte = 0;
    ck_assert(pipe(to_parent) == 0 && pipe(to_child) == 0);

    const pid_t child = fork();
    if (child == 0) {
        const bool is_ready =
            node_txn_begin(other, NULL) == BASE_OK && fixture_write(other, "a", 1, 10) == BASE_OK &&
            write(to_parent[1], &byte, 1) == 1 && read(to_child[0], &byte, 1) == 1;
        _exit(is_ready ? node_txn_apply(other, NULL) : BASE_E_INTERNAL);
    }

    close(to_parent[1]);
    ck_assert(read(to_parent[0], &byte, 1) == 1);
    raise_fence();
    lower_fence();
    ck_assert(write(to_child[1], &byte, 1) == 1 && waitpid(child, &status, 0) == child);
    ck_assert_int_eq(WEXITSTATUS(status), BASE_E_CONFLICT);
    ck_assert_int_eq(fixture_count(other), 0);
}

TEST(definition_from_before_the_fence_is_refused)
{
    const struct base_uuid id = fixture.table->id;
    OK(node_fence_raise(fixture.session, id, &fixture.err));
    OK(node_fence_lower(fixture.session, id, &fixture.err));
    FAILS(BASE_E_CONFLICT, fixture_write(other, "a", 1, 10));
}

TEST(expired_fence_is_lifted)
{
    raise_fence();
    OK(node_txn_begin(fixture.session, &fixture.err));
    OK(fixture_write(fixture.session, "a", 1, 10));
    OK(node_run_ddl(other, end_lease, NULL, &fixture.err));

    OK(node_fence_await(other, fixture.table->id, false, &fixture.err));
    fixture_find_table();
    OK(fixture_write(other, "a", 2, 20));

    FAILS(BASE_E_CONFLICT, fixture_write(fixture.session, "a", 3, 30));
    FAILS(BASE_E_CONFLICT, node_txn_apply(fixture.session, &fixture.err));
    FAILS(BASE_E_CONFLICT, node_fence_lower(fixture.session, fixture.table->id, &fixture.err));
}

TEST(lease_is_renewed)
{
    raise_fence();
    const int64_t first_us = model_table_get_fence(fixture.table).expires_us;
    UNTIL((fixture_find_table(), model_table_get_fence(fixture.table).expires_us > first_us),
          "the lease was not renewed");
    lower_fence();
}
