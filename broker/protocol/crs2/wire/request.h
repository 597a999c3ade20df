/* CRQ2, the field-based request payload (docs/reference/crs2-wire.md#9-requests). */
#ifndef PGCURSUS_PROTOCOL_CRS2_WIRE_REQUEST_H
#define PGCURSUS_PROTOCOL_CRS2_WIRE_REQUEST_H

#include <stdint.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/slice.h"

#define REQUEST_MAX_ARGUMENTS 1024u

struct request_field {
  struct slice name;
  struct slice value; /* any bytes, as sent */
};

struct request_fields {
  uint16_t positional_count;
  uint16_t field_count;
  struct slice *positionals;
  struct request_field *fields; /* in wire order; names are unique */
};

/* Decodes a payload in O(n log n) of its fields. Slices point into it and arrays are in `arena`.
 * Returns NULL, or an error, which closes the connection
 * (docs/reference/crs2-wire.md#15-protocol-errors). */
const char *request_decode(struct slice payload, struct arena *arena,
                           struct request_fields *request) __attribute__((warn_unused_result));

/* Appends the payload. Returns NULL, or an error with `out` unchanged. */
const char *request_encode(const struct request_fields *request, struct buffer *out)
    __attribute__((warn_unused_result));

/* The value of a field, or NULL when it is absent. An empty value is present. */
const struct slice *request_find(const struct request_fields *request, const char *name);

#endif
