/* Records as clients send and get them. Pure functions over bytes. */
#ifndef PGCURSUS_PROTOCOL_SRWV_WIRE_RECORDS_H
#define PGCURSUS_PROTOCOL_SRWV_WIRE_RECORDS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/cursor.h"
#include "log/record.h"

/* Reads the next record of a Produce, viewing the input. Its cursus-* headers also set their fields
 * (log/record_headers.h). False: the bytes are no record. */
bool srwv_record_read(struct cursor *cursor, struct log_record *record)
    __attribute__((warn_unused_result));

/* Appends a record as Fetch answers it, with `appended_ms` when it has no time of its own. */
void srwv_record_append(const struct log_record *record, int64_t appended_ms, struct buffer *out);

/* ... and as a subscription gets it: without headers, and with an empty value for none. */
void srwv_record_append_pushed(const struct log_record *record, int64_t appended_ms,
                               struct buffer *out);

/* Bytes that a record takes in the first form. */
size_t srwv_record_size(const struct log_record *record);

#endif
