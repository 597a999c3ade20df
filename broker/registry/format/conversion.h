/* The state of one payload_decode() or payload_encode(), and the scalar values that the formats
 * share. A function that returns false has recorded the reason, unless it states otherwise. */
#ifndef PGCURSUS_REGISTRY_FORMAT_CONVERSION_H
#define PGCURSUS_REGISTRY_FORMAT_CONVERSION_H

#include "base/arena.h"
#include "registry/format/payload.h"

#define CONVERSION_MAX_DEPTH 100

/* The steps for formatting a floating-point number, and for scanning JSON text. */
#define REAL_STEPS 16
#define SCANNED_BYTES_PER_STEP 16

struct conversion {
  const struct schema *schema;
  struct buffer out;
  struct arena arena;
  struct buffer path; /* of the current value, for messages */
  size_t steps_left;  /* a step takes some tens of nanoseconds */
  unsigned depth;
  size_t rounded_integers; /* in `out`, as floating-point numbers */
  bool is_over_limit;      /* final: alternatives such as union branches cannot succeed either */
  char *problem;
};

/* Records the reason for a failure, after the path. Always returns false. */
bool conversion_fail(struct conversion *conversion, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Fails with "expected ..., but found ...", quoting the start of the JSON value. */
bool conversion_expected(struct conversion *conversion, const char *what, struct slice value);

/* Accounts for work, and checks all limits. */
bool conversion_step(struct conversion *conversion, size_t steps);

/* Append a member name or an array index to the path. They return the previous length, which the
 * caller restores with buffer_cut(). */
size_t conversion_push_name(struct conversion *conversion, struct slice name);
size_t conversion_push_index(struct conversion *conversion, size_t index);

/* Appends a comma unless an object or array has just been opened. */
void conversion_separate(struct conversion *conversion);

/* ---- writing JSON (scalar_write.c) ---- */

bool scalar_write_string(struct conversion *conversion, struct slice text);
void scalar_write_bytes(struct buffer *out, struct slice bytes);
void scalar_write_uuid(struct buffer *out, const uint8_t bytes[static 16]); /* without quotes */

/* Writes an IEEE 754 number of 4 or 8 bytes. */
void scalar_write_real(struct buffer *out, uint64_t bits, size_t size);

/* Writes a big-endian two's complement integer times 10^-scale. Returns false, without a reason or
 * output, if it is too large. */
#define DECIMAL_MAX_BYTES 512
#define DECIMAL_MAX_SCALE 1000
bool scalar_write_decimal(struct buffer *out, struct slice unscaled, int64_t scale);

enum time_form { TIME_DATE, TIME_OF_DAY, TIME_LOCAL, TIME_INSTANT };

/* A time since 1970. */
struct instant {
  int64_t seconds, nanos;
};

/* Writes an RFC 3339 string. Returns false, without a reason or output, if it is out of range. */
bool scalar_write_time(struct buffer *out, struct instant instant, enum time_form form);

/* Writes nanoseconds as a fraction with 0, 3, 6 or 9 digits. */
void scalar_write_fraction(struct buffer *out, int64_t nanos);

/* ---- reading JSON values (scalar_read.c); see base/json_scan.h ---- */

bool scalar_read_bool(struct conversion *conversion, struct slice value, uint64_t *bit);
bool scalar_read_string(struct conversion *conversion, struct slice value, struct slice *text);
bool scalar_read_bytes(struct conversion *conversion, struct slice value, struct slice *bytes);
bool scalar_read_real(struct conversion *conversion, struct slice value, size_t size,
                      uint64_t *bits);

/* Reads an integer from `minimum` to `maximum` into two's complement. */
bool scalar_read_integer(struct conversion *conversion, struct slice value, int64_t minimum,
                         uint64_t maximum, uint64_t *bits);

struct decimal {
  struct slice unscaled; /* the shortest two's complement, big-endian */
  int64_t scale, precision;
};

/* Reads a number without an exponent. `scale` is the required one, or negative for any. */
bool scalar_read_decimal(struct conversion *conversion, struct slice value, int64_t scale,
                         struct decimal *decimal);

/* TIME_INSTANT also accepts an offset such as +02:00. */
bool scalar_read_time(struct conversion *conversion, struct slice value, enum time_form form,
                      struct instant *instant);

/* Reads an optional fraction of a second and advances `*at`. */
int64_t scalar_take_fraction(const char **at);

/* Removes trailing zero bytes. Some producers send their whole buffer. */
static inline struct slice conversion_trim_padding(struct slice data) {
  while (data.length > 0 && data.data[data.length - 1] == 0) data.length--;
  return data;
}

#endif
