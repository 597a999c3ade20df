#include "base/printable.h"

#include "base/text.h"

static bool is_tab_or_line_end(struct slice rest) {
  if (rest.data[0] == '\r') return rest.length > 1 && rest.data[1] == '\n';
  return rest.data[0] == '\t' || rest.data[0] == '\n';
}

void printable_append(struct buffer *out, struct slice bytes) {
  while (bytes.length > 0) {
    size_t length = text_utf8_length(bytes);
    uint8_t first = bytes.data[0];
    if (length == 0) {
      buffer_append_format(out, "\\x%02x", first);
      length = 1;
    } else if ((first < 0x20 || first == 0x7F) && !is_tab_or_line_end(bytes)) {
      buffer_append_format(out, "\\u%04x", first);
    } else if (first == 0xC2 && bytes.data[1] < 0xA0) {
      buffer_append_format(out, "\\u%04x", bytes.data[1]);
    } else {
      buffer_append(out, bytes.data, length);
    }
    bytes = slice_skip(bytes, length);
  }
}

void printable_rewrite(struct buffer *buffer, size_t start) {
  if (start == buffer->length) return;
  struct buffer printable = {0};
  printable_append(&printable, slice_skip(buffer_slice(buffer), start));
  buffer_cut(buffer, start);
  buffer_append_slice(buffer, buffer_slice(&printable));
  buffer_release(&printable);
}
