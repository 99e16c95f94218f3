/* The virtual table module. */
#ifndef VTAB_MODULE_H
#define VTAB_MODULE_H

#include "vtab/schema/table.h"

/* Registers the module `ringlet`, which takes over a reference to the host even on failure. */
int vtabi_module_register(struct vtabi_host *host);

#endif
