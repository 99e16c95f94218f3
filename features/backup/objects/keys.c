/* Key files (keys.h). Each is one line: its kind, both public keys, and its secret if it has
 * one. */
#include "features/backup/objects/keys.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <unistd.h>

#include "base/hex.h"

struct key_file {
    uint8_t recipient[BACKUP_KEY_SIZE], signer[BACKUP_KEY_SIZE], secret[BACKUP_KEY_SIZE];
};
enum { PUBLIC_SIZE = offsetof(struct key_file, secret), LINE_SIZE = 256 };

static const struct {
    const char *label, *suffix;
    size_t size_bytes; /* the part of struct key_file that it holds */
    mode_t mode;
} kinds[] = {
    [BACKUP_KEY_RECIPIENT] = {"ringlet-recipient-1:", ".pub", PUBLIC_SIZE, 0644},
    [BACKUP_KEY_IDENTITY] = {"RINGLET-IDENTITY-1:", ".key", sizeof(struct key_file), 0600},
    [BACKUP_KEY_SIGNING] = {"RINGLET-SIGNING-KEY-1:", ".sign", sizeof(struct key_file), 0600},
};

static int start_sodium(struct base_err *err)
{
    return sodium_init() < 0 ? base_err_set(err, BASE_E_INTERNAL, "cannot initialize libsodium")
                             : BASE_OK;
}

static int write_key(const char *path, size_t kind, const struct key_file *key,
                     struct base_err *err)
{
    char line[LINE_SIZE];
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kinds[kind].mode);
    if (fd < 0)
        return base_err_errno(err, "create", path);

    /* dprintf() would leave a copy of the secret in a buffer of its own. */
    base_hex_print(base_slice(key, kinds[kind].size_bytes), stpcpy(line, kinds[kind].label));
    const size_t len = strlen(strcat(line, "\n"));
    errno = ENOSPC; /* a short write sets no error */
    const int rc = write(fd, line, len) != (ssize_t)len || fsync(fd) != 0
                       ? base_err_errno(err, "write", path)
                       : BASE_OK;
    sodium_memzero(line, sizeof line);
    close(fd);
    if (rc != BASE_OK)
        unlink(path);
    return rc;
}

int backup_keys_generate(const char *name, struct base_err *err)
{
    struct key_file identity, signing;
    uint8_t signing_key[crypto_sign_SECRETKEYBYTES];
    BASE_TRY(start_sodium(err));
    crypto_box_keypair(identity.recipient, identity.secret);
    crypto_sign_keypair(identity.signer, signing_key);
    signing = identity;
    crypto_sign_ed25519_sk_to_seed(signing.secret, signing_key);
    sodium_memzero(signing_key, sizeof signing_key);

    char paths[BASE_COUNT(kinds)][PATH_MAX + 8];
    size_t count = 0;
    int rc = BASE_OK;
    for (; rc == BASE_OK && count < BASE_COUNT(kinds); count += rc == BASE_OK) {
        snprintf(paths[count], sizeof *paths, "%s%s", name, kinds[count].suffix);
        rc =
            write_key(paths[count], count, count == BACKUP_KEY_SIGNING ? &signing : &identity, err);
    }
    sodium_memzero(&identity, sizeof identity);
    sodium_memzero(&signing, sizeof signing);
    if (rc == BASE_OK)
        rc = backupi_sync_parent(paths[0], err);

    while (rc != BASE_OK && count > 0)
        unlink(paths[--count]);
    return rc;
}

/* Adds the secret of a key file to `keys`, and returns whether it matches its public key. */
static bool add_secret(struct backup_keys *keys, enum backup_key_kind kind,
                       const struct key_file *key)
{
    struct key_file derived;
    memcpy(&derived, key, PUBLIC_SIZE);
    if (kind == BACKUP_KEY_IDENTITY) {
        memcpy(keys->identity, key->secret, sizeof key->secret);
        keys->can_decrypt = crypto_scalarmult_base(derived.recipient, key->secret) == 0;
    } else if (kind == BACKUP_KEY_SIGNING) {
        keys->can_sign =
            crypto_sign_seed_keypair(derived.signer, keys->signing_key, key->secret) == 0;
    }
    return memcmp(&derived, key, PUBLIC_SIZE) == 0;
}

int backup_keys_load(struct backup_keys *keys, enum backup_key_kind kind, const char *path,
                     struct base_err *err)
{
    uint8_t line[LINE_SIZE] = {0}, hash[crypto_generichash_BYTES];
    struct key_file key = {0};
    const size_t label_len = strlen(kinds[kind].label);
    BASE_TRY(start_sodium(err));

    FILE *file = fopen(path, "re");
    if (!file)
        return base_err_errno(err, "open", path);
    setvbuf(file, NULL, _IONBF, 0);           /* a buffer would keep a copy of the secret */
    (void)!fread(line, 1, sizeof line, file); /* a short line fails below */
    fclose(file);

    const bool is_valid =
        memcmp(line, kinds[kind].label, label_len) == 0 &&
        base_hex_parse(line + label_len, (uint8_t *)&key, kinds[kind].size_bytes) &&
        add_secret(keys, kind, &key);
    sodium_memzero(line, sizeof line);
    sodium_memzero(key.secret, sizeof key.secret);

    if (!is_valid)
        return base_err_set(err, BASE_E_CONFIG,
                            "%s is not a valid %s file of `ringlet backup keygen`", path,
                            kinds[kind].suffix);
    if (keys->id[0] && memcmp(&keys->public_keys, &key, PUBLIC_SIZE) != 0)
        return base_err_set(err, BASE_E_CONFIG,
                            "%s does not belong to the other key; use the files of one run of "
                            "`ringlet backup keygen`",
                            path);

    memcpy(&keys->public_keys, &key, PUBLIC_SIZE);
    crypto_generichash(hash, sizeof hash, (const uint8_t *)&key, PUBLIC_SIZE, NULL, 0);
    base_hex_print(base_slice(hash, BACKUP_KEY_ID_SIZE / 2), keys->id);
    return BASE_OK;
}

void backup_keys_wipe(struct backup_keys *keys)
{
    sodium_memzero(keys, sizeof *keys);
}
