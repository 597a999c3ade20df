/* The rows of a topic with pgcursus.storage.format=packed. PostgreSQL stores their packed records
 * (log/packed.h) instead of column arrays. All functions are pure. */
#ifndef PGCURSUS_LOG_PACKED_ROW_H
#define PGCURSUS_LOG_PACKED_ROW_H

#include "log/batch.h"
#include "log/columns.h"

/* Limits of a producer's compressed batch that is stored as it is. A larger one is split, because
 * readers of other protocols decompress a whole row at a time. */
#define PACKED_ROW_MAX_PLAIN (8u << 20)
#define PACKED_ROW_MAX_RECORDS 50000
#define PACKED_ROW_MAX_HEADERS 131072

/* Whether packed_row_pack() accepts the row. A small row stays in arrays, where it can be merged
 * with others, and so does one with fields that packed records lack. */
bool packed_row_is_packable(const struct columns *row);

/* Replaces the arrays of a packable row by its packed records, compressed with `compression`. */
void packed_row_pack(struct columns *row, struct compression_choice compression);

/* The reverse, for a row with `is_packed`. */
void packed_row_unpack(struct columns *row);

#endif
