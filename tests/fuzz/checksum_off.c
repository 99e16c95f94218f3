/* Defines the wrappers that checksum_off.h requests. */
#include "base/checksum.h"

uint64_t __wrap_base_checksum(const void *data, size_t len);
uint64_t __wrap_base_checksum_seeded(const void *data, size_t len, uint64_t seed);

uint64_t __wrap_base_checksum(const void *data, size_t len)
{
    (void)data;
    (void)len;
    return UINT64_C(0x0101010101010101);
}

uint64_t __wrap_base_checksum_seeded(const void *data, size_t len, uint64_t seed)
{
    (void)data;
    (void)len;
    (void)seed;
    return UINT64_C(0x0101010101010101);
}
