/* The encoding and the sending of claims (claims.h). */
#include "node/session/claims.h"

#include "node/backend/backend.h"
#include "node/client.h"
#include "node/cluster/service.h"
#include "replication/metadata/client_reports.h"

static void report_on_loop(void *line, struct repl *repl)
{
    if (repl)
        repl_report_statement(repl, base_buf_view(line));
}

void node_send_claim(struct node *node, const struct node_claim *claim)
{
    uint8_t bytes[NODE_SLOW_LINE_MAX];
    struct base_buf line = base_buf_fixed(bytes, sizeof bytes);
    struct node_session *session;

    /* The native protocol's server records reads and writes itself. */
    if (!node->coordinator_only || (node->foreign && claim->kind <= NODE_CLAIM_WRITE) ||
        node_session_new(node, &session, NULL) != BASE_OK)
        return;

    base_buf_add_u8(&line, (uint8_t)claim->kind);
    base_buf_add_bytes(&line, claim->keyspace);
    base_buf_add_bytes(&line, claim->text);

    if (!node->foreign)
        (void)!node_run_on_loop(node, report_on_loop, &line, NULL);
    else if (node->backend->relay_statement)
        node->backend->relay_statement(session, base_buf_view(&line), true);
    node_session_free(session);
}

bool node_decode_claim(struct base_slice line, struct node_claim *out)
{
    struct base_reader in = base_reader(line);
    uint8_t kind;
    if (!base_get_u8(&in, &kind) || kind >= NODE_CLAIM_KINDS)
        return false;

    out->kind = kind;
    return base_get_bytes(&in, &out->keyspace) && base_get_bytes(&in, &out->text);
}
