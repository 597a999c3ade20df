/* The headers of a record, as clients send and get them and as record_batches keeps them: their
 * number, then key and value of each. Every number is a big-endian 32-bit one. The length of a
 * value may be -1: it has none, which is not the same as an empty one. */
#ifndef PGCURSUS_LOG_HEADERS_H
#define PGCURSUS_LOG_HEADERS_H

#include "base/buffer.h"
#include "log/record.h"

/* Appends the record's headers as a JSON object, the one that the column `headers` of the view
 * records shows: texts for values, null, or {"base64": "..."} for bytes that are no text; of equal
 * keys the last. A header that repeats a field of the record is left out, and nothing is appended
 * when no header remains. */
void headers_to_json(const struct log_record *record, struct buffer *out);

#endif
