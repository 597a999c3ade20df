/* Parses absolute and relative times. */
#ifndef PGCURSUS_CLI_WHEN_H
#define PGCURSUS_CLI_WHEN_H

#include <stdbool.h>
#include <stdint.h>

#define WHEN_FORMS                                                                 \
  "@14:00, @'2026-03-01 14:00' (with Z or +02:00 if it is not local time), @10m, " \
  "@'2 hours ago', or a Unix time of 10 or 13 digits: @1772373600000"

/* Parses one of WHEN_FORMS, without its "@", into Unix milliseconds. Relative times and times
 * without a date are based on `now_ms`. Returns false for invalid input. */
bool when_parse(const char *text, int64_t now_ms, int64_t *time_ms)
    __attribute__((warn_unused_result));

#endif
