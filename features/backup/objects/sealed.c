/* Encrypted and signed objects (keys.h). An object is a sequence of parts, whose sizes follow from
 * that of the plaintext: a random key in a sealed box together with the header of a secretstream,
 * the stream's messages, and a signature of the name and all earlier parts. */
#include <sodium.h>

#include "base/scoped.h"
#include "features/backup/objects/keys.h"

#define STREAM(name) crypto_secretstream_xchacha20poly1305_##name
enum {
    BOX_SIZE = crypto_box_SEALBYTES + STREAM(KEYBYTES),
    HEADER_SIZE = BOX_SIZE + STREAM(HEADERBYTES),
    MESSAGE_SIZE = 64 << 10,
};

/* Signatures are Ed25519 of a BLAKE2b-512 hash, as in Minisign. */

static void begin_signature(crypto_generichash_state *state, const char *name,
                            struct base_slice text)
{
    crypto_generichash_init(state, NULL, 0, crypto_generichash_BYTES_MAX);
    crypto_generichash_update(state, (const uint8_t *)name, strlen(name) + 1);
    crypto_generichash_update(state, text.data, text.len);
}

static void create_signature(crypto_generichash_state *state, const struct backup_keys *keys,
                             uint8_t *signature)
{
    uint8_t hash[crypto_generichash_BYTES_MAX];
    BASE_ASSERT(keys->can_sign);
    crypto_generichash_final(state, hash, sizeof hash);
    crypto_sign_detached(signature, NULL, hash, sizeof hash, keys->signing_key);
}

static bool verify_signature(crypto_generichash_state *state, const struct backup_keys *keys,
                             const uint8_t *signature)
{
    uint8_t hash[crypto_generichash_BYTES_MAX];
    crypto_generichash_final(state, hash, sizeof hash);
    return crypto_sign_verify_detached(signature, hash, sizeof hash, keys->public_keys.signer) == 0;
}

void backupi_sign(const struct backup_keys *keys, const char *name, struct base_slice text,
                  uint8_t signature[BACKUP_SIGNATURE_SIZE])
{
    crypto_generichash_state state;
    begin_signature(&state, name, text);
    create_signature(&state, keys, signature);
}

bool backupi_is_signed(const struct backup_keys *keys, const char *name, struct base_slice text,
                       struct base_slice signature)
{
    crypto_generichash_state state;
    begin_signature(&state, name, text);
    return signature.len == BACKUP_SIGNATURE_SIZE && verify_signature(&state, keys, signature.data);
}

/* The parts of an object. */

struct codec {
    const struct backup_keys *keys;
    STREAM(state) stream;
    crypto_generichash_state signature;
    enum { HEADER, MESSAGE, SIGNATURE, END } part;
    size_t part_size, part_offset; /* of the current part in `sealed` */
    uint64_t left_bytes;           /* the plaintext that follows the current part */
    uint8_t plain[MESSAGE_SIZE], sealed[MESSAGE_SIZE + STREAM(ABYTES)];

    const struct backup_object_input *input; /* for encrypting */
    backup_object_write_fn *write;           /* for decrypting */
    void *ctx;
};

uint64_t backupi_get_sealed_size(uint64_t size_bytes)
{
    const uint64_t message_count = (size_bytes + MESSAGE_SIZE - 1) / MESSAGE_SIZE;
    return HEADER_SIZE + size_bytes + message_count * STREAM(ABYTES) + BACKUP_SIGNATURE_SIZE;
}

static struct codec *new_codec(const struct backup_keys *keys, const char *name,
                               uint64_t size_bytes)
{
    struct codec *c = aligned_alloc(_Alignof(struct codec), sizeof *c);
    if (!c)
        return NULL;

    memset(c, 0, sizeof *c);
    c->keys = keys;
    c->part_size = HEADER_SIZE;
    c->left_bytes = size_bytes;
    begin_signature(&c->signature, name, BASE_SLICE_LIT(""));
    return c;
}

static void begin_next_part(struct codec *c)
{
    const size_t len = c->left_bytes < MESSAGE_SIZE ? (size_t)c->left_bytes : MESSAGE_SIZE;
    if (c->part != SIGNATURE)
        crypto_generichash_update(&c->signature, c->sealed, c->part_size);

    c->part = c->part == SIGNATURE ? END : len > 0 ? MESSAGE : SIGNATURE;
    c->part_size = len > 0 ? len + STREAM(ABYTES) : BACKUP_SIGNATURE_SIZE;
    c->part_offset = 0;
    c->left_bytes -= len;
}

/* Encrypting. */

static int seal_part(struct codec *c, struct base_err *err)
{
    if (c->part == HEADER) {
        uint8_t key[STREAM(KEYBYTES)];
        BASE_AUTO_WIPE(key);
        STREAM(keygen)(key);
        STREAM(init_push)(&c->stream, c->sealed + BOX_SIZE, key);
        if (crypto_box_seal(c->sealed, key, sizeof key, c->keys->public_keys.recipient) != 0)
            return base_err_set(err, BASE_E_CONFIG, "the recipient's key is invalid");
    } else if (c->part == MESSAGE) {
        const size_t len = c->part_size - STREAM(ABYTES);
        const uint8_t tag = c->left_bytes > 0 ? STREAM(TAG_MESSAGE) : STREAM(TAG_FINAL);
        BASE_TRY(c->input->read(c->input->ctx, c->plain, len, err));
        STREAM(push)(&c->stream, c->sealed, NULL, c->plain, len, NULL, 0, tag);
    } else {
        create_signature(&c->signature, c->keys, c->sealed);
    }
    return BASE_OK;
}

static int read_sealed(void *codec, void *buf, size_t len, struct base_err *err)
{
    struct codec *c = codec;
    for (size_t done = 0, n; done < len; done += n) {
        BASE_ASSERT(c->part != END);
        if (c->part_offset == 0)
            BASE_TRY(seal_part(c, err));

        n = c->part_size - c->part_offset < len - done ? c->part_size - c->part_offset : len - done;
        memcpy((uint8_t *)buf + done, c->sealed + c->part_offset, n);
        if ((c->part_offset += n) == c->part_size)
            begin_next_part(c);
    }
    return BASE_OK;
}

int backupi_put_sealed(struct backup_objects *store, const char *name,
                       const struct backup_object_input *input, struct base_err *err)
{
    if (!store->keys)
        return store->ops->put(store, name, input, err);
    struct codec *c = new_codec(store->keys, name, input->size_bytes);
    if (!c)
        return base_err_no_memory(err, name);

    c->input = input;
    const struct backup_object_input sealed = {backupi_get_sealed_size(input->size_bytes),
                                               read_sealed, c};
    const int rc = store->ops->put(store, name, &sealed, err);
    sodium_memzero(&c->stream, sizeof c->stream);
    free(c);
    return rc;
}

/* Decrypting. */

static bool open_part(struct codec *c)
{
    const struct backup_keys *keys = c->keys;
    if (c->part == SIGNATURE)
        return verify_signature(&c->signature, keys, c->sealed);
    if (!keys->can_decrypt)
        return true;
    if (c->part == MESSAGE)
        return STREAM(pull)(&c->stream, c->plain, NULL, NULL, c->sealed, c->part_size, NULL, 0) ==
               0;

    uint8_t key[STREAM(KEYBYTES)];
    BASE_AUTO_WIPE(key);
    return crypto_box_seal_open(key, c->sealed, BOX_SIZE, keys->public_keys.recipient,
                                keys->identity) == 0 &&
           STREAM(init_pull)(&c->stream, c->sealed + BOX_SIZE, key) == 0;
}

static int fail_unsigned(struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "it is not the object that the backup job has signed");
}

static int write_sealed(void *codec, struct base_slice bytes, struct base_err *err)
{
    struct codec *c = codec;
    for (size_t done = 0, n; done < bytes.len; done += n) {
        const size_t missing = c->part_size - c->part_offset;
        if (c->part == END)
            return fail_unsigned(err);
        n = missing < bytes.len - done ? missing : bytes.len - done;
        memcpy(c->sealed + c->part_offset, bytes.data + done, n);
        if ((c->part_offset += n) < c->part_size)
            break;

        if (!open_part(c))
            return fail_unsigned(err);
        if (c->part == MESSAGE)
            BASE_TRY(c->write(c->ctx, base_slice(c->plain, c->part_size - STREAM(ABYTES)), err));
        begin_next_part(c);
    }
    return BASE_OK;
}

int backupi_get_sealed(struct backup_objects *store, const char *name, uint64_t size_bytes,
                       backup_object_write_fn *write, void *ctx, struct base_err *err)
{
    struct codec *c = new_codec(store->keys, name, size_bytes);
    if (!c)
        return base_err_no_memory(err, name);

    c->write = write;
    c->ctx = ctx;
    int rc = store->ops->get(store, name, write_sealed, c, err);
    if (rc == BASE_OK && c->part != END)
        rc = fail_unsigned(err);
    sodium_memzero(&c->stream, sizeof c->stream);
    free(c);
    return rc;
}
