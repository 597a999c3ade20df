/* The JSON forms of scalar values. See conversion.h. */
#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <openssl/bn.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/hex.h"
#include "base/text.h"
#include "base/text_json.h"
#include "base/timestamp.h"
#include "registry/format/conversion.h"

/* The years 1 to 9999. */
#define MIN_SECONDS (-62135596800)
#define MAX_SECONDS 253402300799

bool scalar_write_string(struct conversion *conversion, struct slice text) {
  if (!text_is_utf8(text)) return conversion_fail(conversion, "a string is not UTF-8");
  text_append_json_string(&conversion->out, text);
  return true;
}

void scalar_write_bytes(struct buffer *out, struct slice bytes) {
  buffer_append_u8(out, '"');
  base64_append(out, bytes);
  buffer_append_u8(out, '"');
}

void scalar_write_uuid(struct buffer *out, const uint8_t bytes[static 16]) {
  char text[HEX_UUID_SIZE];
  buffer_append_text(out, hex_format_uuid(text, bytes));
}

void scalar_write_real(struct buffer *out, uint64_t bits, size_t size) {
  float narrow;
  double value;
  memcpy(&narrow, &(uint32_t){(uint32_t)bits}, sizeof narrow);
  memcpy(&value, &bits, sizeof value);
  if (size == 4) value = narrow;
  if (!isfinite(value)) {
    buffer_append_format(out, "\"%s\"",
                         isnan(value) ? "NaN"
                         : value < 0  ? "-Infinity"
                                      : "Infinity");
    return;
  }
  /* %g drops trailing zeros, so fewer digits matter only for subnormal numbers. */
  char text[40];
  int digits = size == 4 ? (isnormal(narrow) ? FLT_DIG : 1) : isnormal(value) ? DBL_DIG : 1;
  do snprintf(text, sizeof text, "%.*g", digits, value);
  while (digits++ < DBL_DECIMAL_DIG &&
         (size == 4 ? strtof(text, NULL) : strtod(text, NULL)) != value);
  buffer_append_text(out, text);
}

static void write_zeros(struct buffer *out, int64_t count) {
  while (count-- > 0) buffer_append_u8(out, '0');
}

bool scalar_write_decimal(struct buffer *out, struct slice unscaled, int64_t scale) {
  if (unscaled.length > DECIMAL_MAX_BYTES || llabs(scale) > DECIMAL_MAX_SCALE) return false;
  uint8_t bytes[DECIMAL_MAX_BYTES] = {0};
  bool is_negative = unscaled.length && unscaled.data[0] >= 0x80;
  for (size_t i = 0; i < unscaled.length; i++)
    bytes[i] = unscaled.data[i] ^ (is_negative ? 0xFF : 0);
  BIGNUM *magnitude = BN_bin2bn(bytes, (int)unscaled.length, NULL);
  char *digits = magnitude && BN_add_word(magnitude, is_negative) ? BN_bn2dec(magnitude) : NULL;
  BN_free(magnitude);
  if (digits == NULL) return false;
  int64_t whole = (int64_t)strlen(digits) - scale; /* digits before the point */
  if (is_negative) buffer_append_u8(out, '-');
  if (scale <= 0) {
    buffer_append_text(out, digits);
    if (*digits != '0') write_zeros(out, -scale);
  } else if (whole > 0) {
    buffer_append_format(out, "%.*s.%s", (int)whole, digits, digits + whole);
  } else {
    buffer_append_text(out, "0.");
    write_zeros(out, -whole);
    buffer_append_text(out, digits);
  }
  OPENSSL_free(digits);
  return true;
}

void scalar_write_fraction(struct buffer *out, int64_t nanos) {
  int digits = 9;
  if (nanos == 0) return;
  for (; nanos % 1000 == 0; nanos /= 1000) digits -= 3;
  buffer_append_format(out, ".%0*" PRId64, digits, nanos);
}

bool scalar_write_time(struct buffer *out, struct instant instant, enum time_form form) {
  int64_t seconds = instant.seconds;
  if (seconds < MIN_SECONDS || seconds > MAX_SECONDS || instant.nanos < 0 ||
      instant.nanos > 999999999 || (form == TIME_OF_DAY && (seconds < 0 || seconds >= 86400))) {
    return false;
  }
  char text[TIMESTAMP_SIZE];
  timestamp_format(text, seconds, TIMESTAMP_SECONDS);
  const char *start = form == TIME_OF_DAY ? strchr(text, 'T') + 1 : text;
  buffer_append_u8(out, '"');
  buffer_append(out, start, strcspn(start, form == TIME_DATE ? "T" : "Z"));
  if (form != TIME_DATE) scalar_write_fraction(out, instant.nanos);
  buffer_append_text(out, form == TIME_INSTANT ? "Z\"" : "\"");
  return true;
}
