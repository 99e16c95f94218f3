/* The linker uses this main() for every test program that does not define its own. */
#include "tests/lib/ck.h"

int main(int argc, char **argv)
{
    return ck_main(argc > 1 ? argv[1] : NULL);
}
