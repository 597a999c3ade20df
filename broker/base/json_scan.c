#include "base/json_scan.h"

#include <ctype.h>
#include <string.h>

#include "base/text.h"

/* Each escape letter is followed by the character that it stands for. */
static const char escapes[] = "\"\"\\\\//b\bf\fn\nr\rt\t";

static bool take(struct json_scan *scan, char byte) {
  if (scan->at == scan->end || *scan->at != (uint8_t)byte) return false;
  scan->at++;
  return true;
}

static bool take_word(struct json_scan *scan, const char *word) {
  size_t length = strlen(word);
  if ((size_t)(scan->end - scan->at) < length || memcmp(scan->at, word, length) != 0) return false;
  scan->at += length;
  return true;
}

static void skip_space(struct json_scan *scan) {
  while (take(scan, ' ') || take(scan, '\n') || take(scan, '\r') || take(scan, '\t')) continue;
}

static bool take_digits(struct json_scan *scan) {
  const uint8_t *start = scan->at;
  while (scan->at < scan->end && isdigit(*scan->at)) scan->at++;
  return scan->at > start;
}

static bool take_number(struct json_scan *scan) {
  take(scan, '-');
  if (!take(scan, '0') && !take_digits(scan)) return false;
  if (take(scan, '.') && !take_digits(scan)) return false;
  if (!take(scan, 'e') && !take(scan, 'E')) return true;
  if (!take(scan, '+')) take(scan, '-');
  return take_digits(scan);
}

static bool take_code_unit(struct json_scan *scan, uint32_t *unit) {
  *unit = 0;
  for (int i = 0; i < 4; i++, scan->at++) {
    if (scan->at == scan->end || !isxdigit(*scan->at)) return false;
    int digit = isdigit(*scan->at) ? *scan->at - '0' : tolower(*scan->at) - 'a' + 10;
    *unit = *unit << 4 | (uint32_t)digit;
  }
  return true;
}

/* Reads an escape after its backslash. */
static bool take_escape(struct json_scan *scan, uint32_t *code_point) {
  for (const char *escape = escapes; *escape; escape += 2) {
    *code_point = (uint8_t)escape[1];
    if (take(scan, escape[0])) return true;
  }
  if (!take(scan, 'u') || !take_code_unit(scan, code_point)) return false;
  if (*code_point < 0xD800 || *code_point > 0xDFFF) return true;
  uint32_t low;
  if (*code_point > 0xDBFF || !take_word(scan, "\\u") || !take_code_unit(scan, &low)) return false;
  *code_point = 0x10000 + ((*code_point & 0x3FF) << 10) + (low & 0x3FF);
  return low >= 0xDC00 && low <= 0xDFFF;
}

static bool take_string(struct json_scan *scan) {
  if (!take(scan, '"')) return false;
  while (scan->at < scan->end && *scan->at >= ' ') {
    uint32_t code_point;
    if (*scan->at >= 0x80) {
      size_t length = text_utf8_length(slice_of(scan->at, (size_t)(scan->end - scan->at)));
      if (length == 0) return false;
      scan->at += length;
      continue;
    }
    uint8_t byte = *scan->at++;
    if (byte == '"') return true;
    if (byte == '\\' && !take_escape(scan, &code_point)) return false;
  }
  return false;
}

/* NOLINTNEXTLINE(misc-no-recursion): bounded by max_depth */
static bool take_value(struct json_scan *scan, unsigned max_depth) {
  bool is_object = take(scan, '{');
  if (!is_object && !take(scan, '[')) {
    if (scan->at < scan->end && *scan->at == '"') return take_string(scan);
    return take_word(scan, "true") || take_word(scan, "false") || take_word(scan, "null") ||
           take_number(scan);
  }
  if (max_depth == 0) return false;
  char closing = is_object ? '}' : ']';
  skip_space(scan);
  if (take(scan, closing)) return true;
  do {
    skip_space(scan);
    if (is_object) {
      if (!take_string(scan)) return false;
      skip_space(scan);
      if (!take(scan, ':')) return false;
      skip_space(scan);
    }
    if (!take_value(scan, max_depth - 1)) return false;
    skip_space(scan);
  } while (take(scan, ','));
  return take(scan, closing);
}

bool json_scan_is_valid_to_depth(struct slice text, unsigned max_depth, size_t *position) {
  *position = 0;
  if (text.length == 0) return false;
  struct json_scan scan = {text.data, text.data + text.length};
  skip_space(&scan);
  bool is_valid = take_value(&scan, max_depth);
  skip_space(&scan);
  *position = (size_t)(scan.at - text.data);
  return is_valid && scan.at == scan.end;
}

bool json_scan_is_valid(struct slice text, size_t *position) {
  return json_scan_is_valid_to_depth(text, JSON_SCAN_MAX_DEPTH, position);
}

/* ------------------------------------------------------------------ walking valid text */

struct slice json_scan_next_token(struct json_scan *scan) {
  skip_space(scan);
  const uint8_t *start = scan->at;
  if (strchr("[]{},:", *start)) {
    scan->at++;
  } else {
    (void)take_value(scan, 1);
  }
  return slice_of(start, (size_t)(scan->at - start));
}

struct json_scan json_scan_open(struct slice container) {
  return (struct json_scan){container.data + 1, container.data + container.length - 1};
}

bool json_scan_next_element(struct json_scan *array, struct slice *value) {
  skip_space(array);
  const uint8_t *start = array->at;
  if (!take_value(array, JSON_SCAN_MAX_DEPTH)) return false;
  *value = slice_of(start, (size_t)(array->at - start));
  skip_space(array);
  if (!take(array, ',')) take(array, ':');
  return true;
}

bool json_scan_next_member(struct json_scan *object, struct slice *name, struct slice *value) {
  return json_scan_next_element(object, name) && json_scan_next_element(object, value);
}

struct slice json_scan_string(struct slice value, struct arena *arena) {
  struct json_scan scan = json_scan_open(value);
  size_t length = value.length - 2;
  if (memchr(scan.at, '\\', length) == NULL) return slice_of(scan.at, length);
  uint8_t *text = arena_try_allocate(arena, length), *out = text; /* escapes only shrink */
  if (text == NULL) return slice_text("");
  while (scan.at < scan.end) {
    uint32_t code_point;
    if (!take(&scan, '\\')) {
      *out++ = *scan.at++;
    } else if (take_escape(&scan, &code_point)) {
      out += text_encode_utf8(out, code_point);
    }
  }
  return slice_of(text, (size_t)(out - text));
}

bool json_scan_find(struct slice object, struct slice name, struct slice *value) {
  if (object.data[0] != '{') return false;
  struct json_scan scan = json_scan_open(object);
  struct arena arena = {0};
  struct slice quoted, member;
  bool is_found = false;
  while (json_scan_next_member(&scan, &quoted, &member)) {
    if (!slice_equals(json_scan_string(quoted, &arena), name)) continue;
    *value = member;
    is_found = true;
  }
  arena_release(&arena);
  return is_found;
}

bool json_scan_natural(struct slice value, int64_t *number) {
  *number = 0;
  for (size_t i = 0; i < value.length; i++) {
    int digit = value.data[i] - '0';
    if (digit < 0 || digit > 9 || *number > (INT64_MAX - digit) / 10) return false;
    *number = *number * 10 + digit;
  }
  return true;
}
