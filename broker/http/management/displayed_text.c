#include "http/management/displayed_text.h"

#include <ctype.h>
#include <string.h>

#include "base/hex.h"
#include "base/json_scan.h"
#include "base/text.h"
#include "base/text_json.h"

static bool take_hex_prefix(struct slice *text) {
  if (text->length < 2 || memcmp(text->data, "0x", 2) != 0) return false;
  *text = slice_of(text->data + 2, text->length - 2);
  return true;
}

bool displayed_text_equals(struct slice bytes, struct slice wanted) {
  static const char digits[] = "0123456789abcdef";
  if (bytes.data == nullptr) return false;
  if (slice_equals(bytes, wanted)) return true;
  if (!take_hex_prefix(&wanted) || wanted.length != 2 * bytes.length) return false;
  for (size_t i = 0; i < bytes.length; i++) {
    if (tolower(wanted.data[2 * i]) != digits[bytes.data[i] >> 4] ||
        tolower(wanted.data[2 * i + 1]) != digits[bytes.data[i] & 15]) {
      return false;
    }
  }
  return true;
}

static const uint8_t *find(struct slice text, struct slice wanted) {
  return text.data ? memmem(text.data, text.length, wanted.data, wanted.length) : nullptr;
}

/* As in the console's tree, each member and element has its own line. */
static void append_json(struct buffer *out, struct slice json) {
  for (struct json_scan scan = {json.data, json.data + json.length}; scan.at < scan.end;) {
    struct slice token = json_scan_next_token(&scan);
    uint8_t first = token.data[0];
    if (first == '}' || first == ']') buffer_append_u8(out, '\n');
    if (first == '"') {
      struct arena arena = {};
      text_append_json_string(out, json_scan_string(token, &arena));
      arena_release(&arena);
    } else {
      buffer_append_slice(out, token);
    }
    if (first == ':') buffer_append_u8(out, ' ');
    if (first == '{' || first == '[' || first == ',') buffer_append_u8(out, '\n');
  }
}

static const uint8_t *find_in_json(struct slice payload, struct slice wanted, struct buffer *form) {
  size_t position;
  bool may_differ =
      memchr(wanted.data, ':', wanted.length) || memchr(payload.data, '\\', payload.length);
  if (!may_differ || !json_scan_is_valid(payload, &position)) return nullptr;
  append_json(form, text_trim(payload));
  return find(buffer_slice(form), wanted);
}

static const uint8_t *find_in_hex(struct slice payload, struct slice wanted, struct buffer *form) {
  take_hex_prefix(&wanted);
  for (size_t i = 0; i < wanted.length; i++) {
    if (!isxdigit(wanted.data[i])) return nullptr;
  }
  if (wanted.length == 0 || text_is_storable(payload)) return nullptr;
  struct buffer digits = {};
  for (size_t i = 0; i < wanted.length; i++)
    buffer_append_u8(&digits, (uint8_t)tolower(wanted.data[i]));
  hex_append(form, payload);
  const uint8_t *match = find(buffer_slice(form), buffer_slice(&digits));
  buffer_release(&digits);
  return match;
}

const uint8_t *displayed_text_find(struct slice payload, struct slice wanted, struct buffer *form) {
  buffer_cut(form, 0);
  const uint8_t *match = find(payload, wanted);
  if (match || payload.length == 0) return match;
  match = find_in_json(payload, wanted, form);
  return form->length ? match : find_in_hex(payload, wanted, form);
}
