/* Record headers (KIP-82) as stored in record_batches: a count, then a length-prefixed key and
 * value for each. All integers are 32-bit big-endian. A value length of -1 means null, which
 * differs from empty. */
#ifndef PGCURSUS_LOG_HEADERS_H
#define PGCURSUS_LOG_HEADERS_H

#include "base/buffer.h"
#include "log/record.h"

/* Appends the record's headers as a JSON object, like the `headers` column of the records view.
 * Values are strings, null, or {"base64": "..."} for binary data. The last of duplicate keys wins.
 * Headers that repeat a record field are omitted, and nothing is appended if none remains. */
void headers_to_json(const struct log_record *record, struct buffer *out);

/* Appends all headers in order, as a JSON array of [key, value], or nothing if there are none. */
void headers_to_json_list(const struct log_record *record, struct buffer *out);

#endif
