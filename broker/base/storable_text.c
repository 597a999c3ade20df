#include "base/storable_text.h"

#include <string.h>

#include "base/text.h"

#define ESCAPE "\xEF\xB7\x90"
#define ESCAPE_SIZE (sizeof ESCAPE - 1)
#define REPLACEMENT "\xEF\xBF\xBD"

static bool begins_with_escape(struct slice text) {
  return text.length >= ESCAPE_SIZE && memcmp(text.data, ESCAPE, ESCAPE_SIZE) == 0;
}

/* Removes the first character from nonempty bytes, and returns its storable form. */
static struct slice take_escaped(struct slice *bytes) {
  size_t length = text_utf8_length(*bytes);
  struct slice escaped = length == 0                  ? slice_text(REPLACEMENT)
                         : bytes->data[0] == 0        ? slice_text(ESCAPE "0")
                         : begins_with_escape(*bytes) ? slice_text(ESCAPE ESCAPE)
                                                      : slice_of(bytes->data, length);
  *bytes = slice_skip(*bytes, length ? length : 1);
  return escaped;
}

/* Removes the first byte or escape sequence from nonempty text, and returns what it stands for. */
static struct slice take_restored(struct slice *text) {
  struct slice restored = slice_of(text->data, 1);
  size_t length = 1;
  if (begins_with_escape(*text)) {
    struct slice rest = slice_skip(*text, ESCAPE_SIZE);
    if (begins_with_escape(rest)) {
      restored.length = ESCAPE_SIZE;
      length = 2 * ESCAPE_SIZE;
    } else if (rest.length > 0 && rest.data[0] == '0') {
      restored = slice_of("", 1);
      length = ESCAPE_SIZE + 1;
    }
  }
  *text = slice_skip(*text, length);
  return restored;
}

struct slice storable_text_of(struct slice bytes, struct arena *arena) {
  size_t size = 0;
  for (struct slice rest = bytes; rest.length > 0;) size += take_escaped(&rest).length;
  if (size == bytes.length) return bytes; /* every change adds bytes */
  uint8_t *text = arena_try_allocate(arena, size);
  if (text == NULL) return slice_text("");
  for (size_t at = 0; bytes.length > 0;) {
    struct slice escaped = take_escaped(&bytes);
    memcpy(text + at, escaped.data, escaped.length);
    at += escaped.length;
  }
  return slice_of(text, size);
}

struct slice storable_text_restore(struct slice text, struct buffer *scratch) {
  if (text.length == 0 || memchr(text.data, ESCAPE[0], text.length) == NULL) return text;
  while (text.length > 0) buffer_append_slice(scratch, take_restored(&text));
  return buffer_slice(scratch);
}

size_t storable_text_length(struct slice text) {
  size_t length = 0;
  while (text.length > 0) {
    uint8_t byte = take_restored(&text).data[0];
    if ((byte & 0xC0) != 0x80) length += byte >= 0xF0 ? 2 : 1;
  }
  return length;
}
