/* Delayed delivery for CRS2, which has no record headers. Consumers receive headers as a JSON
 * object in the record's metadata, and producers set the delivery time in the same way. */
#ifndef PGCURSUS_PROTOCOL_CRS2_DELAY_H
#define PGCURSUS_PROTOCOL_CRS2_DELAY_H

#include "log/record.h"

/* Sets `deliver_at` if the record's metadata is a JSON object with the member DELIVER_AT_HEADER, as
 * a string or a number. Thread-safe. */
void delay_read_metadata(struct log_record *record);

#endif
