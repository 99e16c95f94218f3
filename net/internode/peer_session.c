/* Internode sessions: the handshake ("hello"), key derivation, MAC handles and replay protection.
 * See docs/formats/internode.md.
 *
 * Client hello (offset, field):
 *   0 version u8, 1 credential kind u8 (1 secret, 2 token, 3 certificate),
 *   2 lowest and 3 highest message version u8, 4 generation u32, 8 host id (16 bytes),
 *   24 nonce (32), 56 cluster name (length u8, bytes), fields of later versions, MAC (32)
 * Server response:
 *   0 version u8, 1 zero, 2 lowest and 3 highest message version u8, 4 generation u32,
 *   8 host id (16), 24 session id (16), 40 nonce (32), 72 features u8 (optional),
 *   fields of later versions, MAC (32)
 *
 * Invariants:
 * 1. Both MACs use keys derived from the credential. The response's MAC also covers the whole
 *    hello, so it is not valid for any other hello.
 * 2. The two session keys are derived from the credential, both nonces and the full transcript. An
 *    attacker who replays a hello creates a session but does not know its keys.
 * 3. Such a session stays unproven. Unproven sessions have a separate limit, so a client without
 *    the credential cannot evict a session that is in use.
 * 4. Neither side keeps a session across a restart. */
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#include "net/internode/internode_private.h"

enum {
    HELLO_HEADER_LEN = 57, /* bytes of a hello before the cluster name */
    RESPONSE_LEN = 104,    /* without the optional fields */
    FEATURES_AT = 72,
    FEATURE_DUPLEX = 1,
    KEY_LEN = 32,
    UMAC_KEY_LEN = 16, /* UMAC uses this prefix of a session key */
    CLUSTER_NAME_LEN_MAX = 255
};

/* Versions. */

/* Selects the highest message version that both sides support. If there is none, returns VERSION
 * with a message that names the node to upgrade. */
static int negotiate_version(const struct net_internode_config *config, const uint8_t *peer_bytes,
                             uint8_t *version, struct base_err *err)
{
    struct base_versions own = config->versions, peer = {peer_bytes[2], peer_bytes[3]};
    char id[37], own_id[37];
    struct base_uuid host_id;
    *version = own.greatest < peer.greatest ? own.greatest : peer.greatest;
    if (*version >= own.least && *version >= peer.least)
        return BASE_OK;
    memcpy(host_id.bytes, peer_bytes + 8, sizeof host_id.bytes);
    base_uuid_print(host_id, id);
    base_uuid_print(config->host_id, own_id);
    return base_err_set(err, BASE_E_VERSION,
                        "handshake: node %s supports message versions %u to %u, but node %s "
                        "supports %u to %u; upgrade %s%s",
                        id, peer.least, peer.greatest, own_id, own.least, own.greatest,
                        peer.greatest < own.greatest ? id : own_id,
                        peer.greatest < BASE_VERSION_LEAST ? ": " BASE_UPGRADE_REMEDY : "");
}

/* Keys. */

static gnutls_datum_t datum(const void *data, size_t len)
{
    return (gnutls_datum_t){(unsigned char *)(uintptr_t)data, (unsigned)len};
}

/* Derives a key from the credential with HKDF-SHA256. */
static bool derive_key(const struct neti_credential *credential, struct base_slice salt,
                       const char *label, struct base_slice info, uint8_t key[KEY_LEN])
{
    uint8_t prk[KEY_LEN], text[64 + 2 * KEY_LEN];
    size_t label_len = strlen(label);
    BASE_ASSERT(label_len + info.len <= sizeof text);
    memcpy(text, label, label_len);
    if (info.len)
        memcpy(text + label_len, info.data, info.len);
    gnutls_datum_t secret = datum(credential->bytes, credential->len),
                   salt_datum = datum(salt.data, salt.len);
    gnutls_datum_t out = datum(prk, sizeof prk), info_datum = datum(text, label_len + info.len);
    bool ok = gnutls_hkdf_extract(GNUTLS_MAC_SHA256, &secret, &salt_datum, prk) == 0 &&
              gnutls_hkdf_expand(GNUTLS_MAC_SHA256, &out, &info_datum, key, KEY_LEN) == 0;
    gnutls_memset(prk, 0, sizeof prk);
    return ok;
}

/* Computes the MAC of a hello or, if `response_body` is not empty, of the hello followed by its
 * response. */
static bool hello_mac(const struct neti_credential *credential, const char *label,
                      struct base_slice hello, struct base_slice response_body,
                      uint8_t mac[NETI_MAC_LEN])
{
    uint8_t key[KEY_LEN];
    gnutls_hmac_hd_t handle;
    bool ok = derive_key(credential, BASE_SLICE_LIT("ringlet internode 1 hello"), label,
                         (struct base_slice){0}, key) &&
              gnutls_hmac_init(&handle, GNUTLS_MAC_SHA256, key, sizeof key) == 0;
    gnutls_memset(key, 0, sizeof key);
    if (!ok)
        return false;
    gnutls_hmac(handle, hello.data, hello.len);
    if (response_body.len)
        gnutls_hmac(handle, response_body.data, response_body.len);
    gnutls_hmac_deinit(handle, mac);
    return true;
}

/* Derives the key of each direction and creates the session's MAC handles. Returns false on
 * failure. */
static bool derive_session_keys(struct neti_session *session,
                                const struct neti_credential *credential, struct base_slice hello,
                                struct base_slice response_body)
{
    uint8_t transcript[2 * KEY_LEN], salt[2 * NETI_NONCE_LEN], key[KEY_LEN];
    gnutls_hmac_hd_t handle = NULL;

    memcpy(salt, hello.data + 24, NETI_NONCE_LEN);
    memcpy(salt + NETI_NONCE_LEN, response_body.data + 40, NETI_NONCE_LEN);
    bool ok = gnutls_hash_fast(GNUTLS_DIG_SHA256, hello.data, hello.len, transcript) == 0 &&
              gnutls_hash_fast(GNUTLS_DIG_SHA256, response_body.data, response_body.len,
                               transcript + KEY_LEN) == 0;

    for (int i = 0; ok && i < 2; i++) {
        ok = derive_key(credential, base_slice(salt, sizeof salt),
                        i == 0 ? "to server" : "to client",
                        base_slice(transcript, sizeof transcript), key) &&
             gnutls_hmac_init(&handle, GNUTLS_MAC_UMAC_128, key, UMAC_KEY_LEN) == 0;
        if (ok && i == 0)
            session->mac_to_server = handle;
        else if (ok)
            session->mac_to_client = handle;
    }

    gnutls_memset(key, 0, sizeof key);
    return ok;
}

/* Sets `credential` to `bytes`. A certificate uses a fixed text instead, because TLS has already
 * authenticated the peer. */
static void set_credential(struct neti_credential *credential, enum neti_credential_kind kind,
                           struct base_slice bytes)
{
    static const char none[] = "by certificate";
    credential->kind = kind;
    if (kind == NETI_KIND_CERTIFICATE)
        bytes = BASE_SLICE_LIT(none);
    BASE_ASSERT(bytes.len <= sizeof credential->bytes);
    if (bytes.len)
        memcpy(credential->bytes, bytes.data, bytes.len);
    credential->len = bytes.len;
}

/* Sessions. */

/* Returns the session that a hello and its response establish, with one reference, or NULL if
 * memory is exhausted. `peer_bytes` is whichever of the two the peer has sent. */
static struct neti_session *session_new(const struct neti_credential *credential,
                                        struct base_slice hello, struct base_slice response_body,
                                        const uint8_t *peer_bytes, uint8_t version)
{
    struct neti_session *session = calloc(1, sizeof *session);
    if (!session)
        return NULL;
    session->refs = 1;
    session->version = version;
    memcpy(session->id, response_body.data + 24, NETI_SESSION_ID_LEN);
    memcpy(session->peer.bytes, peer_bytes + 8, 16);
    if (derive_session_keys(session, credential, hello, response_body))
        return session;
    neti_session_release(session);
    return NULL;
}

void neti_session_release(struct neti_session *session)
{
    if (!session || --session->refs > 0)
        return;
    BASE_ASSERT(!session->table);
    if (session->mac_to_server)
        gnutls_hmac_deinit(session->mac_to_server, NULL);
    if (session->mac_to_client)
        gnutls_hmac_deinit(session->mac_to_client, NULL);
    for (int i = 0; i < NET_INTERNODE_LANES; i++)
        free(session->windows[i]);
    free(session);
}

bool neti_replay_window_accept(struct neti_replay_window *window, uint64_t sequence)
{
    if (sequence > window->top) {
        if (sequence - window->top >= NETI_REPLAY_WINDOW_SIZE)
            memset(window->bits, 0, sizeof window->bits);
        else
            for (uint64_t s = window->top + 1; s < sequence; s++)
                window->bits[s % NETI_REPLAY_WINDOW_SIZE / 64] &= ~(UINT64_C(1) << (s % 64));
        window->top = sequence;
    } else if (window->top - sequence >= NETI_REPLAY_WINDOW_SIZE ||
               (window->bits[sequence % NETI_REPLAY_WINDOW_SIZE / 64] >> (sequence % 64) & 1) !=
                   0) {
        return false;
    }
    window->bits[sequence % NETI_REPLAY_WINDOW_SIZE / 64] |= UINT64_C(1) << (sequence % 64);
    return true;
}

/* Client side of the handshake. */

int neti_hello_begin(struct neti_hello *hello, const struct net_internode_config *config,
                     struct base_err *err)
{
    size_t name_len = strlen(config->cluster_name), len = HELLO_HEADER_LEN + name_len;
    uint8_t *p = hello->request;

    BASE_ASSERT(name_len <= CLUSTER_NAME_LEN_MAX);
    if (hello->credential.kind == NETI_KIND_CERTIFICATE)
        set_credential(&hello->credential, NETI_KIND_CERTIFICATE, (struct base_slice){0});

    memset(p, 0, 8);
    p[0] = NETI_VERSION;
    p[1] = (uint8_t)hello->credential.kind;
    p[2] = config->versions.least;
    p[3] = config->versions.greatest;
    base_put_le32(p + 4, config->generation);
    memcpy(p + 8, config->host_id.bytes, 16);
    config->random->ops->fill(config->random, p + 24, NETI_NONCE_LEN);
    p[56] = (uint8_t)name_len;
    memcpy(p + HELLO_HEADER_LEN, config->cluster_name, name_len);

    if (!hello_mac(&hello->credential, "client", base_slice(p, len), (struct base_slice){0},
                   p + len))
        return base_err_no_memory(err, "handshake");
    hello->request_len = len + NETI_MAC_LEN;
    return BASE_OK;
}

static int accept_response(struct neti_hello *hello, const struct net_internode_config *config,
                           struct base_slice response_body, struct neti_session **out,
                           struct base_err *err)
{
    uint8_t mac[NETI_MAC_LEN];
    struct base_slice request = base_slice(hello->request, hello->request_len);
    uint8_t version;

    *out = NULL;
    if (response_body.len > 0 && response_body.data[0] != NETI_VERSION)
        return base_err_set(err, BASE_E_VERSION,
                            "handshake: unsupported response version %u (expected %u)",
                            response_body.data[0], NETI_VERSION);
    if (response_body.len < RESPONSE_LEN)
        return base_err_set(err, BASE_E_CORRUPT, "handshake: truncated response (%zu bytes)",
                            response_body.len);

    if (!hello_mac(&hello->credential, "server", request,
                   base_slice(response_body.data, response_body.len - NETI_MAC_LEN), mac) ||
        gnutls_memcmp(mac, response_body.data + response_body.len - NETI_MAC_LEN, NETI_MAC_LEN) !=
            0)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "handshake: the response does not prove that the peer has the %s",
                            hello->credential.kind == NETI_KIND_SECRET ? "cluster secret"
                                                                       : "token");

    BASE_TRY(negotiate_version(config, response_body.data, &version, err));
    *out = session_new(&hello->credential, request, response_body, response_body.data, version);
    if (!*out)
        return base_err_no_memory(err, "handshake");
    (*out)->accepts_duplex =
        response_body.len > RESPONSE_LEN && (response_body.data[FEATURES_AT] & FEATURE_DUPLEX);
    return BASE_OK;
}

int neti_hello_end(struct neti_hello *hello, const struct net_internode_config *config,
                   struct base_slice response_body, struct neti_session **out, struct base_err *err)
{
    int rc = accept_response(hello, config, response_body, out, err);
    neti_hello_erase_credential(hello);
    return rc;
}

void neti_hello_erase_credential(struct neti_hello *hello)
{
    gnutls_memset(&hello->credential, 0, sizeof hello->credential);
}

/* The server's session table. */

static void list_append(struct neti_session_list *list, struct neti_session *session)
{
    TAILQ_INSERT_TAIL(&list->lru, session, lru_link);
    list->count++;
}

static void list_remove(struct neti_session_list *list, struct neti_session *session)
{
    BASE_ASSERT(list->count > 0);
    TAILQ_REMOVE(&list->lru, session, lru_link);
    list->count--;
}

static void remove_session(struct neti_sessions *sessions, struct neti_session *session)
{
    base_hash_remove(&sessions->by_id, &session->by_id);
    list_remove(session->proven ? &sessions->proven : &sessions->unproven, session);
    session->table = NULL;
    neti_session_release(session);
}

/* Removes the least recently used sessions of `list` while it has more than `count_max` or they
 * have been idle too long. */
static void expire_sessions(struct neti_sessions *sessions, struct neti_session_list *list,
                            unsigned count_max, uint64_t now_ns)
{
    struct neti_session *oldest;
    while ((oldest = TAILQ_FIRST(&list->lru)) &&
           (list->count > count_max || now_ns - oldest->used_ns > NETI_SESSION_IDLE_NS))
        remove_session(sessions, oldest);
}

void neti_sessions_init(struct neti_sessions *sessions)
{
    memset(sessions, 0, sizeof *sessions);
    TAILQ_INIT(&sessions->proven.lru);
    TAILQ_INIT(&sessions->unproven.lru);
}

void neti_sessions_fini(struct neti_sessions *sessions)
{
    BASE_HASH_FOREACH (struct neti_session, session, &sessions->by_id, by_id)
        remove_session(sessions, session);
    base_hash_fini(&sessions->by_id);
}

/* The server generates session ids at random, so their first bytes serve as the hash. */
struct neti_session *neti_sessions_peek(const struct neti_sessions *sessions,
                                        const uint8_t id[NETI_SESSION_ID_LEN])
{
    BASE_HASH_FOREACH_MATCH (struct neti_session, session, &sessions->by_id, base_get_le64(id),
                             by_id)
        if (memcmp(session->id, id, NETI_SESSION_ID_LEN) == 0)
            return session;
    return NULL;
}

struct neti_session *neti_sessions_find(struct neti_sessions *sessions,
                                        const uint8_t id[NETI_SESSION_ID_LEN], uint64_t now_ns)
{
    expire_sessions(sessions, &sessions->proven, NETI_SESSIONS_MAX, now_ns);
    return neti_sessions_peek(sessions, id);
}

void neti_session_mark_used(struct neti_session *session, uint64_t now_ns)
{
    struct neti_sessions *sessions = session->table;
    BASE_ASSERT(sessions);
    list_remove(session->proven ? &sessions->proven : &sessions->unproven, session);
    session->proven = true;
    session->used_ns = now_ns;
    list_append(&sessions->proven, session);
    expire_sessions(sessions, &sessions->proven, NETI_SESSIONS_MAX, now_ns);
}

/* Server side of the handshake. */

/* Finds the local credential, of the kind that the hello specifies, that verifies its MAC. Returns
 * UNAUTHORIZED if none does. */
static int find_credential(const struct net_internode_config *config, bool certified,
                           struct base_slice request, struct neti_credential *credential,
                           struct base_err *err)
{
    static const char *const names[] = {[NETI_KIND_SECRET] = "cluster secret",
                                        [NETI_KIND_TOKEN] = "token",
                                        [NETI_KIND_CERTIFICATE] = "certificate"};
    const enum neti_credential_kind kind = request.data[1];
    const struct base_slice transcript = base_slice(request.data, request.len - NETI_MAC_LEN);
    bool has_any = false;

    /* A client cannot tell whether its secret_file holds a secret or the token, so the token is the
     * last candidate for a secret. It then has only a token's rights. */
    for (size_t i = 0; i < (kind == NETI_KIND_SECRET ? NET_SECRETS + 1 : 1); i++) {
        const enum neti_credential_kind tried = i == NET_SECRETS ? NETI_KIND_TOKEN : kind;
        uint8_t mac[NETI_MAC_LEN];
        struct base_slice bytes = {0};
        if (tried == NETI_KIND_SECRET && config->secrets)
            bytes = base_slice(config->secrets->text[i], config->secrets->len[i]);
        else if (tried == NETI_KIND_TOKEN)
            bytes = config->token;
        set_credential(credential, tried, bytes);

        if (credential->len == 0 || (kind == NETI_KIND_CERTIFICATE && !certified))
            continue;
        has_any |= tried == kind;
        if (!hello_mac(credential, "client", transcript, (struct base_slice){0}, mac))
            return base_err_no_memory(err, "handshake");
        if (gnutls_memcmp(mac, request.data + transcript.len, NETI_MAC_LEN) == 0)
            return BASE_OK;
    }

    if (has_any)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "handshake: the %s does not match this node's", names[kind]);
    return base_err_set(
        err, BASE_E_UNAUTHORIZED, "handshake: the client authenticates with a %s, but this node %s",
        names[kind],
        kind == NETI_KIND_CERTIFICATE ? "received no trusted certificate on this connection"
                                      : "has none");
}

bool neti_is_outdated(const struct net_internode_config *config, struct base_uuid sender,
                      bool is_coordinator_only, unsigned version)
{
    return version < config->versions.greatest && config->get_cluster_version &&
           version < config->get_cluster_version(config->ctx) &&
           (is_coordinator_only || !config->is_peer || config->is_peer(config->ctx, sender));
}

/* Checks a hello's format, MAC and cluster name, and stores the matching credential in
 * `credential`. `certified` is true if the client presented a trusted certificate. */
static int check_hello(const struct net_internode_config *config, bool certified,
                       struct base_slice request, struct neti_credential *credential,
                       struct base_err *err)
{
    if (request.len > 0 && request.data[0] != NETI_VERSION)
        return base_err_set(err, BASE_E_VERSION, "handshake: unsupported version %u (expected %u)",
                            request.data[0], NETI_VERSION);
    if (request.len < HELLO_HEADER_LEN ||
        request.len < (size_t)HELLO_HEADER_LEN + request.data[56] + NETI_MAC_LEN)
        return base_err_set(err, BASE_E_CORRUPT, "handshake: truncated request (%zu bytes)",
                            request.len);

    if (request.data[1] < NETI_KIND_SECRET || request.data[1] > NETI_KIND_CERTIFICATE)
        return base_err_set(err, BASE_E_CORRUPT, "handshake: unknown credential type %u",
                            request.data[1]);

    BASE_TRY(find_credential(config, certified, request, credential, err));
    struct base_slice cluster = base_slice(request.data + HELLO_HEADER_LEN, request.data[56]);

    /* A hello that names a cluster comes from a node that is or wants to become a member. If this
     * node has a cluster secret, such a node must authenticate with it. The token, a file in the
     * data directory that only the same user can read, then admits only coordinator-only nodes
     * (clients without data), which send no cluster name. */
    if (cluster.len && credential->kind != NETI_KIND_SECRET && config->secrets &&
        config->secrets->len[0])
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "handshake: a joining node requires the cluster secret; start it with "
                            "the same cluster_secret_file as the members");

    struct base_uuid sender;
    memcpy(sender.bytes, request.data + 8, sizeof sender.bytes);
    if (neti_is_outdated(config, sender, !cluster.len, request.data[3]))
        return base_err_set(err, BASE_E_VERSION, "handshake: %s",
                            cluster.len ? "the connecting node was downgraded, but the cluster's "
                                          "upgrade is complete; start the newer release again"
                                        : "this client is older than all nodes of the cluster; "
                                          "upgrade it, or use a cassandra:// URL");

    if (cluster.len && !base_slice_equal(cluster, base_slice_str(config->cluster_name))) {
        char shown[CLUSTER_NAME_LEN_MAX + 1];
        for (size_t i = 0; i < cluster.len; i++) /* sanitize it for the log */
            shown[i] =
                cluster.data[i] < 0x20 || cluster.data[i] == 0x7f ? '?' : (char)cluster.data[i];
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "handshake: the connecting node belongs to cluster \"%.*s\", but this "
                            "node belongs to \"%s\"",
                            (int)cluster.len, shown, config->cluster_name);
    }
    return BASE_OK;
}

int neti_hello_respond(struct neti_sessions *sessions, const struct net_internode_config *config,
                       bool certified, struct base_slice request, uint64_t now_ns,
                       struct base_buf *response_body, struct base_err *err)
{
    struct neti_credential credential;
    struct neti_session *session = NULL;
    uint8_t p[RESPONSE_LEN + 1] = {NETI_VERSION, 0, config->versions.least,
                                   config->versions.greatest, [FEATURES_AT] = FEATURE_DUPLEX};
    const size_t signed_len = FEATURES_AT + (config->accepts_duplex ? 1 : 0);
    uint8_t version = 0;

    int rc = check_hello(config, certified, request, &credential, err);
    if (rc == BASE_OK)
        rc = negotiate_version(config, request.data, &version, err);
    if (rc != BASE_OK)
        goto out;

    base_put_le32(p + 4, config->generation);
    memcpy(p + 8, config->host_id.bytes, 16);
    config->random->ops->fill(config->random, p + 24, NETI_SESSION_ID_LEN + NETI_NONCE_LEN);

    rc = base_buf_put(response_body, p, signed_len + NETI_MAC_LEN);
    if (rc == BASE_OK && hello_mac(&credential, "server", request, base_slice(p, signed_len),
                                   response_body->data + signed_len))
        session =
            session_new(&credential, request, base_buf_view(response_body), request.data, version);
    if (!session) {
        base_buf_reset(response_body);
        rc = base_err_set(err, rc == BASE_OK ? BASE_E_NOMEM : rc, "handshake: out of memory");
        goto out;
    }

    session->is_coordinator_only = request.data[56] == 0;
    session->used_ns = now_ns;
    session->table = sessions;
    base_hash_insert(&sessions->by_id, &session->by_id, base_get_le64(session->id));
    list_append(&sessions->unproven, session);
    expire_sessions(sessions, &sessions->unproven, NETI_SESSIONS_UNPROVEN_MAX, now_ns);

out:
    gnutls_memset(&credential, 0, sizeof credential);
    return rc;
}
