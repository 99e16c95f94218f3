/* The encryption and signing of objects with libsodium (docs/formats/backup.md).
 *
 * A set of keys has two key pairs. Objects are encrypted to the first, whose secret half, the
 * identity, only a restore needs. The job signs them with the second. A signature covers the
 * object's name, so that no object can take the place of another. Loaded keys are immutable, and
 * any thread may use them. */
#ifndef FEATURES_BACKUP_OBJECTS_KEYS_H
#define FEATURES_BACKUP_OBJECTS_KEYS_H

#include "features/backup/objects/objects.h"

enum { BACKUP_KEY_SIZE = 32, BACKUP_SIGNATURE_SIZE = 64, BACKUP_KEY_ID_SIZE = 17 };
enum backup_key_kind { BACKUP_KEY_RECIPIENT, BACKUP_KEY_IDENTITY, BACKUP_KEY_SIGNING };

/* A zeroed struct has no key. Each kind of key file supplies both public keys. */
struct backup_keys {
    char id[BACKUP_KEY_ID_SIZE]; /* a hash of the public keys in hexadecimal */
    struct {
        uint8_t recipient[BACKUP_KEY_SIZE], signer[BACKUP_KEY_SIZE];
    } public_keys;
    uint8_t identity[BACKUP_KEY_SIZE], signing_key[2 * BACKUP_KEY_SIZE];
    bool can_decrypt, can_sign;
};

/* Durably writes new keys to NAME.pub, NAME.key and NAME.sign. Returns EXISTS if one of them
 * exists. After a failure no file has been created. */
BASE_MUST int backup_keys_generate(const char *name, struct base_err *err);
/* Adds the key in a file to `keys`. Returns CONFIG if the file has no valid key of that kind, or if
 * the key belongs to another set than those that were added before. */
BASE_MUST int backup_keys_load(struct backup_keys *keys, enum backup_key_kind kind,
                               const char *path, struct base_err *err);
/* Erases the keys. The caller of backup_keys_load() must call it in the end, also after a
 * failure. */
void backup_keys_wipe(struct backup_keys *keys);

/* These sign and check `text` as the contents of the object `name`. */
void backupi_sign(const struct backup_keys *keys, const char *name, struct base_slice text,
                  uint8_t signature[BACKUP_SIGNATURE_SIZE]);
bool backupi_is_signed(const struct backup_keys *keys, const char *name, struct base_slice text,
                       struct base_slice signature);

/* Returns the size of the encrypted object that holds `size_bytes`. */
uint64_t backupi_get_sealed_size(uint64_t size_bytes);
/* Works like the store's `put`, but encrypts and signs the object if the store has keys. */
BASE_MUST int backupi_put_sealed(struct backup_objects *store, const char *name,
                                 const struct backup_object_input *input, struct base_err *err);
/* Works like the `get` of a store with keys, for an encrypted object that holds `size_bytes`.
 * Without the identity, `write` receives as many meaningless bytes. Returns CORRUPT unless the job
 * has signed the whole object under this name. That is known only at the end, so the caller must
 * not interpret the bytes before. */
BASE_MUST int backupi_get_sealed(struct backup_objects *store, const char *name,
                                 uint64_t size_bytes, backup_object_write_fn *write, void *ctx,
                                 struct base_err *err);

#endif
