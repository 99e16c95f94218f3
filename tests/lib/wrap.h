/* Lets a test program intercept calls between object files. */
#ifndef TESTS_WRAP_H
#define TESTS_WRAP_H

/* Redirects the program's calls of `name` to __wrap_name, which a helper defines and which can call
 * the original as __real_name. The macro must be expanded in the program's own source file, where
 * tests/lib/link finds the symbol. A program that defines the wrapper itself does not need it. */
#define TEST_WRAP(name) __asm__(".globl __wrap_" #name)

#endif
