/* `produce --json`: the inverse of format_record_json(). */
#ifndef PGCURSUS_CLI_PRODUCE_JSON_H
#define PGCURSUS_CLI_PRODUCE_JSON_H

#include "produce_record.h"

/* Sets the record's key, payload and, if the line has one, timestamp. Adds its headers to the block
 * `headers`. Returns NULL, or why the line is invalid. The bytes and the reason are in `arena`. */
const char *produce_json_parse(struct slice line, struct arena *arena, struct buffer *headers,
                               struct input_record *record) __attribute__((warn_unused_result));

#endif
