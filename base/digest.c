/* Digests by algorithm name (base/checksum.h), computed by libnettle, on which GnuTLS depends. */
#include <nettle/nettle-meta.h>

#include "base/checksum.h"

/* The names are those of Java's MessageDigest. */
static const struct algorithm {
    const char *name, *alias;
    const struct nettle_hash *hash;
} digests[] = {
    {"MD5", NULL, &nettle_md5},
    {"SHA-1", "SHA1", &nettle_sha1},
    {"SHA", NULL, &nettle_sha1},
    {"SHA-224", "SHA224", &nettle_sha224},
    {"SHA-256", "SHA256", &nettle_sha256},
    {"SHA-384", "SHA384", &nettle_sha384},
    {"SHA-512", "SHA512", &nettle_sha512},
    {"SHA-512/224", "SHA512/224", &nettle_sha512_224},
    {"SHA-512/256", "SHA512/256", &nettle_sha512_256},
    {"SHA3-224", NULL, &nettle_sha3_224},
    {"SHA3-256", NULL, &nettle_sha3_256},
    {"SHA3-384", NULL, &nettle_sha3_384},
    {"SHA3-512", NULL, &nettle_sha3_512},
};

static const struct nettle_hash *find_digest(struct base_slice name)
{
    for (size_t i = 0; i < BASE_COUNT(digests); i++) {
        const struct algorithm *d = &digests[i];
        if (base_slice_equal_nocase(name, base_slice_str(d->name)) ||
            (d->alias && base_slice_equal_nocase(name, base_slice_str(d->alias))))
            return d->hash;
    }
    return NULL;
}

size_t base_digest_named(struct base_slice name, struct base_slice bytes,
                         uint8_t out[BASE_DIGEST_NAMED_LEN_MAX])
{
    _Alignas(16) uint8_t context[1024];
    const struct nettle_hash *hash = find_digest(name);
    if (!hash)
        return 0;
    BASE_ASSERT(hash->context_size <= sizeof context &&
                hash->digest_size <= BASE_DIGEST_NAMED_LEN_MAX);
    hash->init(context);
    if (bytes.len)
        hash->update(context, bytes.len, bytes.data);
    hash->digest(context, hash->digest_size, out);
    return hash->digest_size;
}
