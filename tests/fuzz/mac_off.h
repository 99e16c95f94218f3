/* Makes every MAC verify in a fuzz target that includes this file. Mutated inputs therefore reach
 * the code behind the MAC check, as the output of a buggy peer with the key would. */
#ifndef TESTS_MAC_OFF_H
#define TESTS_MAC_OFF_H

#include "tests/lib/wrap.h"

TEST_WRAP(gnutls_memcmp);

#endif
