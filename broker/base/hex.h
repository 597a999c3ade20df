/* Bytes as hexadecimal digits, in lower case. */
#ifndef PGCURSUS_BASE_HEX_H
#define PGCURSUS_BASE_HEX_H

#include "base/buffer.h"
#include "base/slice.h"

/* Writes two digits for each byte, and a NUL. Returns `text`. */
char *hex_format(char *text, struct slice bytes);

void hex_append(struct buffer *out, struct slice bytes);

#define HEX_UUID_SIZE 37 /* with the NUL */

/* Writes a UUID in groups of 8, 4, 4, 4 and 12 digits, with hyphens. Returns `text`. */
char *hex_format_uuid(char text[static HEX_UUID_SIZE], const uint8_t uuid[static 16]);

#endif
