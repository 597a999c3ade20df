#include "registry/format/json_number.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define MAX_EXPONENT (INT64_MAX / 2) /* leaves room to add the position of the point */
#define MAX_WRITTEN_ZEROS 20

/* sign * 0.DIGITS * 10^point. The digits neither begin nor end with 0, and zero has none. */
struct exact {
  int sign;
  int64_t point, count;
  char digits[JSON_NUMBER_MAX_LENGTH + 1];
};

/* `text` follows the letter e. */
static int64_t read_exponent(const uint8_t *text, const uint8_t *end) {
  int sign = text < end && *text == '-' ? -1 : 1;
  int64_t exponent = 0;
  for (; text < end; text++) {
    if (!isdigit(*text)) continue;
    exponent = exponent < MAX_EXPONENT / 10 ? exponent * 10 + (*text - '0') : MAX_EXPONENT;
  }
  return sign * exponent;
}

static void read_text(struct slice number, struct exact *exact) {
  const uint8_t *text = number.data, *end = text + number.length;
  bool is_fraction = false;
  exact->sign = *text == '-' ? -1 : 1;
  exact->point = exact->count = 0;
  for (text += *text == '-'; text < end && *text != 'e' && *text != 'E'; text++) {
    if (*text == '.') {
      is_fraction = true;
    } else if (*text == '0' && exact->count == 0) {
      exact->point -= is_fraction;
    } else {
      if (exact->count < JSON_NUMBER_MAX_LENGTH) exact->digits[exact->count++] = (char)*text;
      exact->point += !is_fraction;
    }
  }
  if (text < end) exact->point += read_exponent(text + 1, end);
  while (exact->count > 0 && exact->digits[exact->count - 1] == '0') exact->count--;
  exact->digits[exact->count] = '\0';
  if (exact->count == 0) exact->point = exact->sign = 0;
}

static void read_number(struct json_object *number, struct exact *exact) {
  if (json_object_is_type(number, json_type_double)) { /* the parser keeps the original text */
    read_text(slice_text(json_object_get_userdata(number)), exact);
    return;
  }
  char text[24];
  if (json_object_get_int64(number) < 0) {
    snprintf(text, sizeof text, "%" PRId64, json_object_get_int64(number));
  } else {
    snprintf(text, sizeof text, "%" PRIu64, json_object_get_uint64(number));
  }
  read_text(slice_text(text), exact);
}

bool json_is_number(struct json_object *value) {
  return json_object_is_type(value, json_type_int) || json_object_is_type(value, json_type_double);
}

bool json_is_integer(struct json_object *value) {
  return json_is_number(value) && json_number_is_multiple(value, 1);
}

static int compare(const struct exact *left, const struct exact *right) {
  if (left->sign != right->sign) return left->sign < right->sign ? -1 : 1;
  if (left->point != right->point) return left->point < right->point ? -left->sign : left->sign;
  int order = strcmp(left->digits, right->digits);
  return left->sign * ((order > 0) - (order < 0));
}

int json_number_compare(struct json_object *a, struct json_object *b) {
  struct exact left, right;
  read_number(a, &left);
  read_number(b, &right);
  return compare(&left, &right);
}

int json_number_compare_texts(struct slice a, struct slice b) {
  struct exact left, right;
  read_text(a, &left);
  read_text(b, &right);
  return compare(&left, &right);
}

bool json_number_is_multiple(struct json_object *number, uint64_t factor) {
  struct exact exact;
  read_number(number, &exact);
  if (exact.point < exact.count) return false;
  /* A factor of 64 bits has fewer than 64 twos and fives, so further zeros change nothing. */
  int64_t length = MIN(exact.point, exact.count + 64);
  __extension__ unsigned __int128 rest = 0;
  for (int64_t i = 0; i < length; i++)
    rest = (rest * 10 + (i < exact.count ? (unsigned)(exact.digits[i] - '0') : 0)) % factor;
  return rest == 0;
}

static void write_zeros(struct buffer *out, int64_t count) {
  for (int64_t i = 0; i < count; i++) buffer_append_u8(out, '0');
}

void json_number_write(struct buffer *out, struct json_object *number) {
  struct exact exact;
  read_number(number, &exact);
  if (exact.sign < 0) buffer_append_u8(out, '-');
  if (exact.sign == 0) {
    buffer_append_u8(out, '0');
  } else if (exact.point < -MAX_WRITTEN_ZEROS || exact.point > exact.count + MAX_WRITTEN_ZEROS) {
    buffer_append_format(out, "%se%" PRId64, exact.digits, exact.point - exact.count);
  } else if (exact.point <= 0) {
    buffer_append_text(out, "0.");
    write_zeros(out, -exact.point);
    buffer_append_text(out, exact.digits);
  } else if (exact.point < exact.count) {
    buffer_append_format(out, "%.*s.%s", (int)exact.point, exact.digits,
                         exact.digits + exact.point);
  } else {
    buffer_append_text(out, exact.digits);
    write_zeros(out, exact.point - exact.count);
  }
}
