/* Compares a filter with the forms in which the console displays a key, header or payload. Pure
 * functions. console/src/records/records_sql.ts writes the same comparisons in SQL. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_DISPLAYED_TEXT_H
#define PGCURSUS_HTTP_MANAGEMENT_DISPLAYED_TEXT_H

#include "base/buffer.h"
#include "base/slice.h"

/* Whether `wanted` is these bytes, or 0x and their hexadecimal digits in either case. */
bool displayed_text_equals(struct slice bytes, struct slice wanted);

/* Finds `wanted` in a payload as it is stored, as JSON without needless escapes and with a space
 * after each name, or in the hexadecimal digits of binary data. Returns the match or NULL. A match
 * in another form than the stored one is in `form`, which is otherwise left empty. */
const uint8_t *displayed_text_find(struct slice payload, struct slice wanted, struct buffer *form);

#endif
