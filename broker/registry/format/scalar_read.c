/* Reads the JSON forms of scalar values. See conversion.h. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <openssl/bn.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/base64.h"
#include "base/json_scan.h"
#include "registry/format/conversion.h"

static bool is_number(struct slice value) {
  return value.data[0] == '-' || isdigit(value.data[0]);
}

bool scalar_read_bool(struct conversion *conversion, struct slice value, uint64_t *bit) {
  *bit = slice_equals_text(value, "true");
  return *bit || slice_equals_text(value, "false") ||
         conversion_expected(conversion, "true or false", value);
}

bool scalar_read_string(struct conversion *conversion, struct slice value, struct slice *text) {
  if (value.data[0] != '"') return conversion_expected(conversion, "a string", value);
  *text = json_scan_string(value, &conversion->arena);
  return true;
}

bool scalar_read_bytes(struct conversion *conversion, struct slice value, struct slice *bytes) {
  struct arena *arena = &conversion->arena;
  size_t length = 0;
  const char *decoded =
      value.data[0] == '"' ? base64_decode(json_scan_string(value, arena), arena, &length) : NULL;
  *bytes = slice_of(decoded, length);
  return decoded || conversion_expected(conversion, "a base64 string", value);
}

bool scalar_read_real(struct conversion *conversion, struct slice value, size_t size,
                      uint64_t *bits) {
  bool is_special = slice_equals_text(value, "\"NaN\"") ||
                    slice_equals_text(value, "\"Infinity\"") ||
                    slice_equals_text(value, "\"-Infinity\"");
  if (!is_special && !is_number(value)) return conversion_expected(conversion, "a number", value);
  const char *text = arena_copy_text(&conversion->arena, value) + is_special;
  float narrow = strtof(text, NULL);
  double wide = strtod(text, NULL);
  uint32_t narrow_bits;
  memcpy(&narrow_bits, &narrow, sizeof narrow);
  memcpy(bits, &wide, sizeof wide);
  if (size == 4) *bits = narrow_bits;
  return is_special || isfinite(size == 4 ? narrow : wide) ||
         conversion_expected(conversion, "a smaller number", value);
}

bool scalar_read_integer(struct conversion *conversion, struct slice value, int64_t minimum,
                         uint64_t maximum, uint64_t *bits) {
  char text[24] = "", *end, expected[80];
  if (value.length < sizeof text) memcpy(text, value.data, value.length);
  errno = 0;
  *bits = *text == '-' ? (uint64_t)strtoll(text, &end, 10) : strtoull(text, &end, 10);
  bool fits = *text == '-' ? (int64_t)*bits >= minimum : *bits <= maximum;
  if (errno == 0 && end > text && *end == '\0' && fits) return true;
  snprintf(expected, sizeof expected, "an integer from %" PRId64 " to %" PRIu64, minimum, maximum);
  return conversion_expected(conversion, expected, value);
}

/* ------------------------------------------------------------------ decimals */

static bool to_twos_complement(struct arena *arena, const char *digits, bool is_negative,
                               struct slice *unscaled) {
  BIGNUM *magnitude = NULL;
  if (!BN_dec2bn(&magnitude, digits)) return false;
  is_negative = is_negative && !BN_is_zero(magnitude) && BN_sub_word(magnitude, 1);
  int length = BN_num_bits(magnitude) / 8 + 1;
  uint8_t *bytes = arena_try_allocate(arena, (size_t)length);
  BN_bn2binpad(magnitude, bytes, length);
  BN_free(magnitude);
  for (int i = 0; is_negative && i < length; i++) bytes[i] ^= 0xFF;
  *unscaled = slice_of(bytes, (size_t)length);
  return true;
}

bool scalar_read_decimal(struct conversion *conversion, struct slice value, int64_t scale,
                         struct decimal *decimal) {
  char digits[2 * DECIMAL_MAX_SCALE + 4];
  size_t count = 0;
  bool is_plain = is_number(value) && value.length <= DECIMAL_MAX_SCALE + 3;
  const uint8_t *point = memchr(value.data, '.', value.length);
  for (size_t i = value.data[0] == '-'; is_plain && i < value.length; i++) {
    if (value.data + i == point) continue;
    is_plain = isdigit(value.data[i]);
    digits[count++] = (char)value.data[i];
  }
  if (!is_plain) return conversion_expected(conversion, "a number without an exponent", value);
  decimal->scale = point ? value.data + value.length - point - 1 : 0;
  for (; decimal->scale < scale; decimal->scale++) digits[count++] = '0';
  for (; scale >= 0 && decimal->scale > scale; decimal->scale--) {
    if (digits[--count] == '0') continue;
    return conversion_fail(conversion, "the number has more than %d digits after the point",
                           (int)scale);
  }
  digits[count] = '\0';
  size_t zeros = strspn(digits, "0");
  decimal->precision = zeros == count ? 1 : (int64_t)(count - zeros);
  return conversion_step(conversion, count) &&
         (to_twos_complement(&conversion->arena, digits, value.data[0] == '-',
                             &decimal->unscaled) ||
          conversion_fail(conversion, "out of memory"));
}

/* ------------------------------------------------------------------ times */

/* Reads digits and then `after`, unless that is NUL. Clears `*is_valid` on a mismatch. */
static int take_part(const char **at, int digits, int maximum, char after, bool *is_valid) {
  int value = 0;
  for (; digits > 0 && isdigit((unsigned char)**at); digits--) value = value * 10 + *(*at)++ - '0';
  *is_valid &= digits == 0 && value <= maximum && (!after || **at == after);
  if (after && **at == after) ++*at;
  return value;
}

int64_t scalar_take_fraction(const char **at) {
  int64_t nanos = 0;
  if (**at != '.' || !isdigit((unsigned char)(*at)[1])) return 0;
  ++*at;
  for (int64_t unit = 100000000; unit > 0 && isdigit((unsigned char)**at); unit /= 10) {
    nanos += unit * (*(*at)++ - '0');
  }
  return nanos;
}

static int64_t take_date(const char **at, char after, bool *is_valid) {
  struct tm parts = {0};
  parts.tm_year = take_part(at, 4, 9999, '-', is_valid) - 1900;
  int month = parts.tm_mon = take_part(at, 2, 12, '-', is_valid) - 1;
  parts.tm_mday = take_part(at, 2, 31, after, is_valid);
  int64_t seconds = timegm(&parts); /* moves a day that does not exist to another month */
  *is_valid &= parts.tm_mon == month;
  return seconds;
}

/* Returns the seconds east of UTC. */
static int take_zone(const char **at, bool *is_valid) {
  char sign = **at;
  if (sign) ++*at;
  if (sign == 'Z') return 0;
  *is_valid &= sign == '+' || sign == '-';
  int seconds = take_part(at, 2, 23, ':', is_valid) * 3600;
  seconds += take_part(at, 2, 59, 0, is_valid) * 60;
  return sign == '-' ? -seconds : seconds;
}

bool scalar_read_time(struct conversion *conversion, struct slice value, enum time_form form,
                      struct instant *instant) {
  static const char *const examples[] = {
      [TIME_DATE] = "a date such as \"2024-05-17\"",
      [TIME_OF_DAY] = "a time such as \"08:30:00\"",
      [TIME_LOCAL] = "a time such as \"2024-05-17T08:30:00\"",
      [TIME_INSTANT] = "a time such as \"2024-05-17T08:30:00Z\""};
  char text[48] = "";
  const char *at = text + 1;
  if (value.length < sizeof text) memcpy(text, value.data, value.length);
  bool is_valid = *text == '"';
  *instant = (struct instant){0};
  if (form != TIME_OF_DAY)
    instant->seconds = take_date(&at, form == TIME_DATE ? 0 : 'T', &is_valid);
  if (form != TIME_DATE) {
    instant->seconds += (int64_t)take_part(&at, 2, 23, ':', &is_valid) * 3600;
    instant->seconds += (int64_t)take_part(&at, 2, 59, ':', &is_valid) * 60;
    instant->seconds += take_part(&at, 2, 59, 0, &is_valid);
    instant->nanos = scalar_take_fraction(&at);
  }
  if (form == TIME_INSTANT) instant->seconds -= take_zone(&at, &is_valid);
  return (is_valid && *at == '"') || conversion_expected(conversion, examples[form], value);
}
