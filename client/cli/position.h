/* Positions in a partition, as the options of several commands name them. */
#ifndef PGCURSUS_CLI_POSITION_H
#define PGCURSUS_CLI_POSITION_H

#include "cli.h"

struct position {
  enum { POSITION_EARLIEST, POSITION_LATEST, POSITION_OFFSET, POSITION_LAST, POSITION_TIME } kind;
  int64_t value; /* an offset, the number of last offsets, or positive Unix milliseconds */
};

/* Parses earliest (or beginning, start), latest (or end), N, -N or a time of when.h. A Unix time
 * needs "@" before it, and any other time may have it. `option` is for the error message. Returns
 * the exit status. */
int position_parse(const char *text, const char *option, struct position *position)
    __attribute__((warn_unused_result));

/* Like cli_list_offsets(), with the lookup that position_offset() needs. */
struct cli_offsets *position_list(struct cli *cli, struct position position, const char *topic,
                                  int32_t partition, size_t *count, int *status)
    __attribute__((warn_unused_result));

/* The position's offset in one partition of position_list(). */
uint64_t position_offset(struct position position, const struct cli_offsets *offsets);

/* Both steps for one partition. An offset needs no request. Returns the exit status. */
int position_find(struct cli *cli, struct position position, const char *topic, int32_t partition,
                  uint64_t *offset) __attribute__((warn_unused_result));

#endif
