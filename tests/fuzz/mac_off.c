/* Defines the wrappers that mac_off.h requests. */
#include <stddef.h>

int __wrap_gnutls_memcmp(const void *a, const void *b, size_t len);

int __wrap_gnutls_memcmp(const void *a, const void *b, size_t len)
{
    (void)a;
    (void)b;
    (void)len;
    return 0;
}
