/* CRS2 typed errors and their classes (docs/reference/crs2-wire.md#12-errors). */
#ifndef PGCURSUS_PROTOCOL_CRS2_WIRE_ERROR_H
#define PGCURSUS_PROTOCOL_CRS2_WIRE_ERROR_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/slice.h"

#define ERROR_MAX_FIELDS 256u

enum error_class {
  ERROR_VALIDATION = 1,
  ERROR_AUTHORIZATION = 2,
  ERROR_ROUTING = 3,
  ERROR_AVAILABILITY = 4,
  ERROR_CONFLICT = 5,
  ERROR_FENCING = 6,
  ERROR_NOT_FOUND = 7,
  ERROR_INTERNAL = 8,
};

struct error_field {
  struct slice name;
  struct slice value;
};

struct wire_error {
  struct slice code;
  enum error_class error_class;
  bool retryable;
  struct slice message;
  uint16_t field_count;
  struct error_field *fields;
};

/* The class and retryable flag depend only on the code. */
enum error_class error_class_of(struct slice code);
bool error_is_retryable(enum error_class error_class);

/* "validation", "authorization", ... */
const char *error_class_name(enum error_class error_class);

/* Appends the payload, with fields sorted bytewise by name. Returns NULL, or an error. */
const char *error_encode(const struct wire_error *error, struct buffer *out)
    __attribute__((warn_unused_result));

/* Decodes a payload. Slices point into it and fields are in `arena`. Returns NULL, or an error. */
const char *error_decode(struct slice payload, struct arena *arena, struct wire_error *error)
    __attribute__((warn_unused_result));

/* Appends the readable form: `ERROR: <code> class=<c> retryable=<b> name=value ... message`. */
void error_render(const struct wire_error *error, struct buffer *out);

#endif
