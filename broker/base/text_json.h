/* Untrusted text as a JSON string. */
#ifndef PGCURSUS_BASE_TEXT_JSON_H
#define PGCURSUS_BASE_TEXT_JSON_H

#include "base/buffer.h"
#include "base/slice.h"

/* Appends a quoted JSON string. Valid UTF-8 is kept as it is; every byte that is not becomes
 * U+FFFD, so the output is always valid JSON. */
void text_append_json_string(struct buffer *out, struct slice bytes);

#endif
