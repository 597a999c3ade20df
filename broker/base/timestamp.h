/* Times as text, in UTC (RFC 3339). */
#ifndef PGCURSUS_BASE_TIMESTAMP_H
#define PGCURSUS_BASE_TIMESTAMP_H

#include <stdint.h>

/* Each value is the number of digits after the decimal point. */
enum timestamp_unit { TIMESTAMP_SECONDS = 0, TIMESTAMP_MS = 3, TIMESTAMP_US = 6 };

#define TIMESTAMP_SIZE 40

/* Writes a time, given in `unit` since 1970, as in "2006-01-02T15:04:05.000Z". Returns `text`,
 * which is empty if the year does not fit an int. */
char *timestamp_format(char text[static TIMESTAMP_SIZE], int64_t time, enum timestamp_unit unit);

#endif
