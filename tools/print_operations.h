/* The operations column of the reference pages. */
#ifndef PGCURSUS_TOOLS_PRINT_OPERATIONS_H
#define PGCURSUS_TOOLS_PRINT_OPERATIONS_H

#include <stdio.h>

#include "auth/operations.h"

/* Prints the operations of a row of a dispatch table, as links to their rights. */
static inline void print_operations(const enum operation *listed) {
  for (unsigned i = 0; i <= MAX_OTHER_OPERATIONS && listed[i] != OPERATION_UNSET; i++) {
    const char *name = operations[listed[i]].name;
    printf("%s[%s](operations.md#%s)", i ? ", " : "", name, name);
  }
}

#endif
