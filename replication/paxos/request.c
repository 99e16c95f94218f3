/* The requests of the Paxos acceptor: admission, decoding and responses. A request comes from a
 * peer or from a proposer on this node, and both get the same response. acceptor.c decides on it,
 * and scheduler.c decides when. */
#include <inttypes.h>
#include <stdlib.h>

#include "model/row/condition.h"
#include "model/type/key.h"
#include "replication/core/delta.h"
#include "replication/paxos/acceptor_private.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

/* A ballot is only compared with other ballots, so one that was picked under a clock that was ahead
 * is valid, and all later ones follow it. This limit leaves room for them. */
#define BALLOT_MAX (INT64_MAX / 2)
#define REQUEST_OVERHEAD_BYTES 1024u

#define TRACE(repl, request, format, ...)                                                          \
    REPLI_PAXOS_TRACE(repl, (request)->table_id, (request)->token, (request)->ballot,              \
                      "%s: " format, repli_verb_name((request)->verb), __VA_ARGS__)

void repli_request_set_phase(struct repl *repl, struct repli_paxos_request *request,
                             enum repli_request_phase phase, const char *reason)
{
    static const char *const names[] = {"new",        "queued",          "awaits reservation",
                                        "reads rows", "reads summary",   "reads done ballot",
                                        "syncs",      "awaits catch-up", "stores"};
    TRACE(repl, request, "%s -> %s: %s", names[request->phase], names[phase], reason);

    BASE_ASSERT(request->accept == (phase >= REQUEST_AWAITS_CATCH_UP));
    BASE_ASSERT(phase > request->phase || request->phase <= REQUEST_AWAITS_RESERVATION);
    request->phase = phase;
}

/* Responses. */

static void request_free(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;

    if (request->vote)
        request->vote->own = NULL;
    if (request->admitted_bytes)
        repli_release_admission(repl, request->admitted_bytes);

    base_shared_release(request->shared);
    model_schema_release(request->schema);
    base_buf_fini(&request->page);
    base_buf_fini(&request->group);
    base_arena_fini(&request->arena);
    free(request);

    if (!i)
        return;
    BASE_ASSERT(i->busy > 0);
    i->busy--;
    if (!repl->closing)
        repli_instance_free_if_idle(repl, i);
}

void repli_request_drop(struct repl *repl, struct repli_paxos_request *request)
{
    if (request->in)
        repli_drop(repl, request->in);
    request_free(repl, request);
}

/* Sends `body`, or the error `rc` with `text`, to the peer or the local caller. Frees the
 * request. */
static void send_response(struct repl *repl, struct repli_paxos_request *request, int rc,
                          struct base_slice body, const char *text)
{
    struct repli_vote *vote = request->vote;
    if (request->in && repli_is_expired(repl, request->in)) {
        repli_drop_expired(repl, request->in);
    } else if (request->in) {
        repli_respond(repl, request->in, rc, body, text);
    } else if (vote) {
        request->vote = NULL;
        vote->own = NULL;
        repli_vote_record(repl, vote, rc, rc == BASE_E_NOSPACE ? base_slice_str(text) : body);
    }
    request_free(repl, request);
}

void repli_request_fail(struct repl *repl, struct repli_paxos_request *request, int rc,
                        const char *text)
{
    TRACE(repl, request, "%s: %s", base_err_describe(rc), text);
    send_response(repl, request, rc, (struct base_slice){0}, text);
}

void repli_request_respond(struct repl *repl, struct repli_paxos_request *request,
                           const char *reason)
{
    const struct repli_instance *i = request->instance;
    TRACE(repl, request, "%s: %s (promised %" PRIu64 ", accepted %" PRIu64 ", done %" PRIu64 ")",
          repli_promise_describe(&request->promise), reason, i->promised, i->accepted, i->done);

    struct base_buf body;
    base_buf_init(&body, SIZE_MAX / 2);
    int rc = repli_promise_put(&body, &request->promise);
    base_buf_fini(&request->page); /* sending makes further copies */
    send_response(repl, request, rc, base_buf_view(&body), base_err_describe(rc));
    base_buf_fini(&body);
}

void repli_request_reject(struct repl *repl, struct repli_paxos_request *request, uint64_t promised,
                          const char *reason)
{
    request->promise = (struct repli_promise){.ballot = promised};
    repli_request_respond(repl, request, reason);
}

/* Decoding. */

/* Decodes the rest of a PREPARE after the ballot. Returns false if it is malformed. */
static bool decode_prepare(struct repli_paxos_request *request, struct base_reader *in)
{
    uint64_t since_us = 0, precedence_ms = 0;
    uint8_t flags, priority = REPLI_PRIORITY_ORDINARY;
    if (!base_get_u64le(in, &request->previous_ballot) || !base_get_u8(in, &flags) ||
        (flags & REPLI_PREPARE_SUMMARY && !base_get_u64le(in, &since_us)) ||
        (flags & REPLI_PREPARE_PRECEDENCE &&
         !(base_get_varint(in, &precedence_ms) && base_get_u8(in, &priority))) ||
        precedence_ms > REPLI_PAXOS_RECOVER_MAX_NS / 1000000 ||
        (priority & ~REPLI_PRIORITY_ALLOWS_DIGEST) > REPLI_PRIORITY_RESOLVER ||
        !base_get_bytes(in, &request->read_spec))
        return false;

    request->precedence_ns = precedence_ms * 1000000;
    request->priority = (enum repli_priority)(priority & ~REPLI_PRIORITY_ALLOWS_DIGEST);
    request->allows_digest = priority & REPLI_PRIORITY_ALLOWS_DIGEST;
    request->holds_others = flags & REPLI_PREPARE_HOLDS_OTHERS;
    request->since_us = (int64_t)since_us;
    request->needs_summary = flags & REPLI_PREPARE_SUMMARY;
    request->deep = flags & REPLI_PREPARE_DEEP;
    request->waits = flags & REPLI_PREPARE_WAITS;
    request->has_reads = flags & REPLI_PREPARE_READS;
    request->is_confirmation = flags & REPLI_PREPARE_CONFIRM;
    request->is_own_transaction = flags & REPLI_PREPARE_OWN_TRANSACTION;
    request->mutation = base_slice(in->next, base_reader_left(in));
    return model_mutation_decode(in, &request->footprint) && base_reader_left(in) == 0 &&
           model_mutation_check(&request->footprint);
}

int repli_request_decode(struct repl *repl, struct repli_paxos_request *request,
                         struct base_err *err)
{
    struct base_reader in = base_reader(request->body);

    const bool has_ballot = base_get_u64le(&in, &request->ballot);
    request->value_bytes = base_slice(in.next, base_reader_left(&in));
    if (!has_ballot || request->ballot == 0 || request->ballot > BALLOT_MAX ||
        !(request->accept ? repli_value_get(request->value_bytes, &request->value)
                          : decode_prepare(request, &in)))
        return base_err_set(err, BASE_E_CORRUPT, "malformed message");

    request->table_id = request->accept ? request->value.table_id : request->footprint.table_id;
    const struct base_slice pkey = request->accept ? request->value.pkey : request->footprint.pkey;
    const struct model_table *table = model_schema_table_by_id(repl->schema, request->table_id);
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
    const struct model_keyspace *keyspace = model_schema_keyspace(repl->schema, table->keyspace);
    request->token = model_token_get(pkey.data);

    /* Safeguard NO_PLACEMENT_EPOCH: A request that was planned before the replicas changed is
     * refused, because its round does not need the votes of the new replicas. */
    if (request->epoch < repl->ring->placement_epoch)
        return base_err_set(err, BASE_E_STALE,
                            "range ownership changed after the request was planned");
    if (!request->accept && repli_check_purge_horizon(repl, request->epoch, err) != BASE_OK)
        return BASE_E_STALE;
    if (request->verb != REPL_VERB_PAXOS_ACCEPT && request->epoch < table->truncated_epoch)
        return base_err_set(err, BASE_E_STALE,
                            "the table was truncated after the request was planned");
    if (!repli_owns(repl, keyspace, request->token))
        return base_err_set(err, BASE_E_STALE, "this node is not a replica of the partition");

    if (request->read_spec.len && !request->has_reads)
        BASE_TRY(model_conditions_check(request->read_spec, table, err));
    if (request->needs_summary) {
        request->schema = model_schema_acquire(repl->schema);
        request->table = table;
    }

    if (request->instance)
        return BASE_OK;
    request->instance = repli_instance_find_or_create(repl, &request->table_id, pkey);
    if (!request->instance)
        return base_err_set(err, BASE_E_OVERLOADED,
                            "too many conditional writes are in flight on this node");
    request->instance->busy++;
    return BASE_OK;
}

/* Entry points. */

/* Admits and decodes a request, and passes it to the acceptor. */
static void start_request(struct repl *repl, struct repli_paxos_request *request)
{
    struct base_err err = {0};
    int rc = BASE_OK;

    if (!repl->paxos->loaded || repl->is_too_old)
        rc = base_err_set(&err, BASE_E_OVERLOADED, "this node is still starting");
    else if (!repli_admit(repl, request->body.len + REQUEST_OVERHEAD_BYTES))
        rc = base_err_set(&err, BASE_E_OVERLOADED, "too many requests are in flight on this node");
    else
        request->admitted_bytes = request->body.len + REQUEST_OVERHEAD_BYTES;

    request->epoch = request->in ? request->in->message.epoch : repl_epoch(repl);
    if (rc == BASE_OK)
        rc = repli_request_decode(repl, request, &err);

    if (rc == BASE_OK && request->verb == REPL_VERB_PAXOS_CHAIN)
        repli_delta_set_base(repl, request->value.table_id, REPLI_BASE_CHAIN, request->body, NULL);

    if (rc == BASE_OK)
        repli_acceptor_handle_request(repl, request);
    else
        repli_request_fail(repl, request, rc, err.text);
}

static struct repli_paxos_request *request_new(unsigned verb)
{
    struct repli_paxos_request *request = calloc(1, sizeof *request);
    if (!request)
        return NULL;
    request->verb = verb;
    request->accept = verb != REPL_VERB_PAXOS_PREPARE;
    base_buf_init(&request->page, SIZE_MAX / 2);
    base_buf_init(&request->group, SIZE_MAX);
    base_arena_init(&request->arena);
    return request;
}

void repli_paxos_handle_request(struct repl *repl, struct repl_inbound *in)
{
    struct repli_paxos_request *request = request_new(in->message.verb);
    if (!request) {
        repli_refuse(repl, in, BASE_E_NOMEM, "out of memory");
        return;
    }
    request->in = in;
    request->body = in->message.body;
    start_request(repl, request);
}

void repli_paxos_submit_local(struct repl *repl, enum repl_verb verb, struct base_slice body,
                              struct base_shared *shared, struct repli_vote *vote)
{
    struct repli_paxos_request *request = vote->own = request_new(verb);
    if (!request) {
        repli_vote_record(repl, vote, BASE_E_NOMEM, (struct base_slice){0});
        return;
    }
    request->vote = vote;
    request->body = body;
    request->shared = base_shared_acquire(shared);
    if (shared || base_arena_copy(&request->arena, body, &request->body) == BASE_OK)
        start_request(repl, request);
    else
        repli_request_fail(repl, request, BASE_E_NOMEM, "out of memory");
}

void repli_paxos_request_cancel(struct repli_paxos_request *request)
{
    if (!request)
        return;

    request->vote = NULL;
    if (!request->accept)
        atomic_store_explicit(&request->store_op.unwanted, true, memory_order_relaxed);
}
