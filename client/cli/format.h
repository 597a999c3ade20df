/* Record output: the format string of `consume -f`, JSON lines, and the listing of `raw`. */
#ifndef PGCURSUS_CLI_FORMAT_H
#define PGCURSUS_CLI_FORMAT_H

#include "base/buffer.h"
#include "pgcursus.h"
#include "registry/format/payload.h"

/* A key or payload after `--decode`. Without a schema, `json` and `problem` are both empty. */
struct decoded_value {
  struct buffer json;
  int32_t schema_id;
  char problem[PAYLOAD_PROBLEM_SIZE];
};

struct decoded_record {
  struct decoded_value key, payload;
  bool is_event; /* of a stream; also set without --decode */
};

/* Returns NULL if the format is valid, otherwise the error. */
const char *format_check(const char *format);

/* Writes RFC 3339 in UTC, or "-" for a time that is not positive. */
void format_time(struct buffer *out, int64_t timestamp_ms);

/* Writes one record. The format must be valid. `decoded` may be NULL, also below. With
 * `is_for_terminal`, control characters are escaped, except those of the format itself. */
void format_record(struct buffer *out, const char *format, bool is_for_terminal,
                   struct pgcursus_bytes topic, int32_t partition,
                   const struct pgcursus_record *record, const struct decoded_record *decoded);

/* Writes one line of JSON. A value that is not UTF-8 becomes a `..._base64` member. */
void format_record_json(struct buffer *out, struct pgcursus_bytes topic, int32_t partition,
                        const struct pgcursus_record *record, const struct decoded_record *decoded);

/* Writes a batch as a header line and one line per record. */
void format_batch_listing(struct buffer *out, const struct pgcursus_batch *batch);

#endif
