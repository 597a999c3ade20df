/* The readable form of a request (docs/reference/crs2-wire.md#91-text-form), used by `raw`. */
#ifndef PGCURSUS_CLI_REQUEST_LINE_H
#define PGCURSUS_CLI_REQUEST_LINE_H

#include "protocol/crs2/wire/request.h"

/* Parses `NAME positional... name=value... [message=...]`. `*command` is NAME as written. Returns
 * NULL or an error message. The slices point into `line`. */
const char *request_parse_line(struct slice line, struct arena *arena, struct slice *command,
                               struct request_fields *request) __attribute__((warn_unused_result));

#endif
