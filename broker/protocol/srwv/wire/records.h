/* Codec for SRWV records (docs/reference/srwv-protocol.md#records). All functions are pure. */
#ifndef PGCURSUS_PROTOCOL_SRWV_WIRE_RECORDS_H
#define PGCURSUS_PROTOCOL_SRWV_WIRE_RECORDS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/cursor.h"
#include "log/record.h"

/* Reads the next record of a Produce request; it points into the input. Its cursus-* headers also
 * set record fields (log/record_headers.h). Returns false on malformed input. */
bool srwv_record_read(struct cursor *cursor, struct log_record *record)
    __attribute__((warn_unused_result));

/* Appends a record in Fetch format. `appended_ms` is used if the record has no timestamp. */
void srwv_record_append(const struct log_record *record, int64_t appended_ms, struct buffer *out);

/* The number of bytes that srwv_record_append() appends. */
size_t srwv_record_size(const struct log_record *record);

/* Appends a record in push format: without headers, and with an empty value for a tombstone. */
void srwv_record_append_pushed(const struct log_record *record, int64_t appended_ms,
                               struct buffer *out);

#endif
