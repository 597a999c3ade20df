#include "base/text.h"

/* The length of a sequence by its first byte, or 0; the smallest and largest valid second byte rule
 * out overlong forms, surrogates and values above U+10FFFF (Unicode standard, table 3-7). */
static size_t utf8_lead(uint8_t lead, uint8_t *smallest, uint8_t *largest) {
  *smallest = 0x80;
  *largest = 0xBF;
  if (lead < 0x80) return 1;
  if (lead >= 0xC2 && lead <= 0xDF) return 2;
  if (lead >= 0xE0 && lead <= 0xEF) {
    if (lead == 0xE0) *smallest = 0xA0;
    if (lead == 0xED) *largest = 0x9F;
    return 3;
  }
  if (lead >= 0xF0 && lead <= 0xF4) {
    if (lead == 0xF0) *smallest = 0x90;
    if (lead == 0xF4) *largest = 0x8F;
    return 4;
  }
  return 0;
}

size_t text_utf8_length(struct slice bytes) {
  if (bytes.length == 0) return 0;
  uint8_t smallest, largest;
  size_t length = utf8_lead(bytes.data[0], &smallest, &largest);
  if (length > bytes.length) return 0;
  if (length > 1 && (bytes.data[1] < smallest || bytes.data[1] > largest)) return 0;
  for (size_t i = 2; i < length; i++)
    if ((bytes.data[i] & 0xC0) != 0x80) return 0;
  return length;
}

size_t text_encode_utf8(uint8_t *out, uint32_t code_point) {
  static const uint8_t leads[] = {0x00, 0xC0, 0xE0, 0xF0};
  size_t trailing = (size_t)(code_point >= 0x80) + (code_point >= 0x800) + (code_point >= 0x10000);
  out[0] = (uint8_t)(leads[trailing] | code_point >> 6 * trailing);
  for (size_t i = trailing; i > 0; i--, code_point >>= 6)
    out[i] = (uint8_t)(0x80 | (code_point & 0x3F));
  return trailing + 1;
}

bool text_is_utf8(struct slice bytes) {
  while (bytes.length) {
    size_t length = text_utf8_length(bytes);
    if (length == 0) return false;
    bytes.data += length;
    bytes.length -= length;
  }
  return true;
}

bool text_is_storable(struct slice bytes) {
  return bytes.length == 0 || (memchr(bytes.data, 0, bytes.length) == NULL && text_is_utf8(bytes));
}

void text_append_utf8(struct buffer *out, struct slice bytes) {
  while (bytes.length > 0) {
    size_t length = text_utf8_length(bytes);
    struct slice character = length ? slice_of(bytes.data, length) : slice_text("?");
    buffer_append_slice(out, character);
    bytes = slice_of(bytes.data + character.length, bytes.length - character.length);
  }
}

struct slice text_truncate(struct slice bytes, size_t max_length) {
  if (bytes.length <= max_length) return bytes;
  bytes.length = max_length;
  while (bytes.length > 0 && (bytes.data[bytes.length] & 0xC0) == 0x80) bytes.length--;
  return bytes;
}

bool text_is_space(uint8_t byte) {
  return byte == ' ' || (byte >= '\t' && byte <= '\r');
}

struct slice text_trim(struct slice bytes) {
  while (bytes.length && text_is_space(bytes.data[0])) {
    bytes.data++;
    bytes.length--;
  }
  while (bytes.length && text_is_space(bytes.data[bytes.length - 1])) bytes.length--;
  return bytes;
}
