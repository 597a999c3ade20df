/* Tuning of glibc's malloc, and returning free memory to the operating system. */
#ifndef PGCURSUS_BASE_HEAP_H
#define PGCURSUS_BASE_HEAP_H

#include <stddef.h>

/* Call before starting any thread. */
void heap_set_up(void);

/* Call periodically, with the peak request memory since the previous call. Trims the heap in the
 * first quiet period after a busy one. */
void heap_end_period(size_t peak);

#endif
