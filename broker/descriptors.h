/* The process's file descriptor limit, and the clients' share of it. */
#ifndef PGCURSUS_DESCRIPTORS_H
#define PGCURSUS_DESCRIPTORS_H

#include <stdbool.h>

/* Raises the soft limit to the hard limit. */
void descriptors_raise_limit(void);

/* Returns the bound that client descriptor numbers must stay below, so that `reserved` descriptors
 * remain for other uses; 0 if there is no limit. Warns if it is below `max_connections`. */
unsigned descriptors_for_clients(unsigned reserved, unsigned max_connections);

/* Logs an error and returns false if the broker's `own` descriptors would take all of the half
 * that clients get of a low limit. */
bool descriptors_check(unsigned own);

#endif
