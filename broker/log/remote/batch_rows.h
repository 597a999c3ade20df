/* Converts between the column arrays of a batch and rows in Parquet pages. Pure functions. */
#ifndef PGCURSUS_LOG_REMOTE_BATCH_ROWS_H
#define PGCURSUS_LOG_REMOTE_BATCH_ROWS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "log/batch.h"
#include "log/remote/parquet_page.h"

/* Adds a row for each record of a valid batch. Sets `is_exact` for each array that
 * batch_rows_restore() can restore from the pages. */
void batch_rows_add(struct page_writer pages[PARQUET_COLUMN_COUNT], const struct log_batch *batch,
                    bool is_exact[COLUMN_COUNT]);

/* Converts the next `count` rows of a page to array elements. For the headers, `page` is the page
 * of the keys, and is followed by that of the values. False if a page is malformed, or if the
 * elements do not take exactly `length` bytes. */
bool batch_rows_restore(struct page_reader *page, uint32_t count, uint8_t *elements, size_t length)
    __attribute__((warn_unused_result));

#endif
