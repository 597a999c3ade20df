/* A request as a line of text (crs2-wire 9.1), which `raw` reads. */
#ifndef PGCURSUS_CLI_REQUEST_LINE_H
#define PGCURSUS_CLI_REQUEST_LINE_H

#include "protocol/crs2/wire/request.h"

/* Parses one line `NAME positional... name=value... [message=...]`. `*command` is the word as
 * written. Returns NULL or why it cannot be parsed. Slices view `line`. */
const char *request_parse_line(struct slice line, struct arena *arena, struct slice *command,
                               struct request_fields *request) __attribute__((warn_unused_result));

#endif
