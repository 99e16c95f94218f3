/* See loop_client.h. */
#include "tests/unit/node/cluster/loop_client.h"

#include <stdio.h>
#include <unistd.h>

#include "base/consistency.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "features/auth/auth.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/query/administer.h"
#include "node/query/query.h"

struct run {
    struct loop_client *c;
    const char *text;
    struct base_arena arena, exec_arena;
    struct model_schema *schema;
    struct cql_exec exec;
    struct auth_role_wait wait;
    _Atomic bool done;
};
static struct base_buf rows;

static void init_client(void *ctx, struct repl *repl)
{
    struct loop_client *c = ctx;
    (void)repl;
    node_client_init_on_loop(&c->client, daemons[c->daemon].node);
}

void loop_client_init(struct loop_client *c, int daemon)
{
    c->daemon = daemon;
    OK(node_run_on_loop(daemons[daemon].node, init_client, c, &fixture.err));
}

static void exec_done(struct cql_exec *exec)
{
    BASE_CONTAINER(exec, struct run, exec)->done = true;
}

static void execute(struct auth_role_wait *wait)
{
    struct run *run = BASE_CONTAINER(wait, struct run, wait);
    struct node_client *client = &run->c->client;
    struct cql_statement *statement;
    struct cql_prepared *prepared;
    run->schema = node_schema(client->node);
    const struct cql_context context =
        node_cql_context(client->node, client->keyspace, run->schema);
    run->exec.rc = cql_parse(&run->arena, base_slice_str(run->text), &statement, &run->exec.err);
    if (run->exec.rc == BASE_OK)
        run->exec.rc = cql_prepare(&run->arena, statement, &context, &prepared, &run->exec.err);
    if (run->exec.rc != BASE_OK) {
        run->done = true;
        return;
    }
    run->exec.prepared = prepared;
    run->exec.arena = &run->exec_arena;
    run->exec.ports = &client->ports;
    run->exec.consistency = BASE_CL_ONE;
    run->exec.serial_consistency = BASE_CL_SERIAL;
    run->exec.keyspace = base_slice_str(client->keyspace);
    run->exec.done = exec_done;
    run->exec.tracing = client->trace != NULL;
    if (cql_exec_start(&run->exec) == CQL_DONE)
        run->done = true;
}

static void start(void *ctx, struct repl *repl)
{
    struct run *run = ctx;
    struct node_client *client = &run->c->client;
    const uint64_t now_ns = net_loop_now(client->node->cluster->loop).ns;
    (void)repl;
    run->wait.done = execute;
    if (auth_principal_is_current(client->principal, now_ns))
        execute(&run->wait);
    else
        auth_principal_await(client->principal, now_ns, &run->wait);
}

static void put_rows(const struct cql_result *result)
{
    size_t at = 0;
    for (uint32_t r = 0; result->kind == CQL_RESULT_ROWS && r < result->row_count; r++) {
        for (size_t i = 0; i < result->column_count; i++) {
            int32_t len = (int32_t)base_get_be32(result->rows.data + at);
            at += 4;
            if (i)
                OK(base_buf_put_u8(&rows, '|'));
            if (len < 0)
                continue;
            OK(model_value_to_text(result->columns[i].type,
                                   base_slice(result->rows.data + at, (size_t)len), &rows,
                                   &fixture.err));
            at += (size_t)len;
        }
        OK(base_buf_put_u8(&rows, '\n'));
    }
}

int loop_try(struct loop_client *c, const char *text)
{
    struct run run = {.c = c, .text = text};
    base_arena_init(&run.arena);
    base_arena_init(&run.exec_arena);
    cql_result_init(&run.exec.result, 64 << 20);
    fixture.err = (struct base_err){0};
    OK(node_run_on_loop(daemons[c->daemon].node, start, &run, &fixture.err));
    UNTIL(run.done, "%s: no answer", text);
    base_buf_fini(&rows);
    base_buf_init(&rows, 64 << 20);
    if (run.exec.rc == BASE_OK)
        put_rows(&run.exec.result);
    OK(base_buf_put_u8(&rows, 0));
    fixture.err = run.exec.err;
    snprintf(c->warning, sizeof c->warning, "%s",
             run.exec.warning_count ? run.exec.warnings[0] : "");
    cql_result_fini(&run.exec.result);
    base_arena_fini(&run.arena);
    base_arena_fini(&run.exec_arena);
    model_schema_release(run.schema);
    return run.exec.rc;
}

const char *loop_run(struct loop_client *c, const char *text)
{
    int rc = loop_try(c, text);
    ck_assert_msg(rc == BASE_OK, "%s: %s", text, fixture.err.text);
    return (const char *)rows.data;
}

struct login_call {
    struct auth_login login;
    struct node *node;
    _Atomic bool done;
};

static void login_done(struct auth_login *login)
{
    struct login_call *call = login->ctx;
    call->done = true;
}

static void login_start(void *ctx, struct repl *repl)
{
    struct login_call *call = ctx;
    (void)repl;
    auth_login_start(call->node, &call->login);
}

static void release_principal(void *principal, struct repl *repl)
{
    (void)repl;
    auth_principal_release(principal);
}

int loop_login(int daemon, const char *user, const char *password, bool from_loopback,
               struct auth_principal **out)
{
    struct login_call call = {.node = daemons[daemon].node, .login = {.done = login_done}};
    call.login.ctx = &call;
    strcpy(call.login.address, from_loopback ? "127.0.0.1" : "192.0.2.1");
    snprintf(call.login.user, sizeof call.login.user, "%s", user);
    snprintf(call.login.password, sizeof call.login.password, "%s", password);
    OK(node_run_on_loop(call.node, login_start, &call, &fixture.err));
    UNTIL(call.done, "login of %s: no answer", user);
    for (size_t i = 0; i < sizeof call.login.password; i++)
        ck_assert_int_eq(call.login.password[i], 0);
    if (out)
        *out = call.login.principal;
    else
        OK(node_run_on_loop(call.node, release_principal, call.login.principal, &fixture.err));
    fixture.err = call.login.err;
    return call.login.rc;
}
