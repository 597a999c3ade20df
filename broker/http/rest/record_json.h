/* The JSON form of records: the schemas NewRecord and Record in openapi.yaml. Pure functions. */
#ifndef PGCURSUS_HTTP_REST_RECORD_JSON_H
#define PGCURSUS_HTTP_REST_RECORD_JSON_H

#include "base/arena.h"
#include "base/buffer.h"
#include "log/record.h"

/* Per request and per response. */
enum { REST_MAX_RECORDS = 1000 };

struct new_record {
  struct log_record record;
  int32_t partition; /* -1: chosen by the topic's partitioner */
};

struct new_records {
  struct new_record *items;
  unsigned count;
};

/* Decodes the body of a produce request, which has at least one record. The records point into
 * `body` and `arena`. Returns NULL, or a sentence that names the invalid member. */
const char *record_json_decode(struct slice body, struct arena *arena, struct new_records *records)
    __attribute__((warn_unused_result));

/* The preferred form of a value. A value that does not have that form gets the next one. */
enum record_format { RECORD_AS_JSON, RECORD_AS_TEXT, RECORD_AS_BASE64, RECORD_FORMATS };

/* Appends the members of a record's object, without the braces. `appended_at` is in Unix
 * microseconds. */
void record_json_append(struct buffer *out, const struct log_record *record, int32_t partition,
                        int64_t appended_at, enum record_format format);

#endif
