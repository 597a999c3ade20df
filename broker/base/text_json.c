#include "base/text_json.h"

#include "base/text.h"

static void append_json_ascii(struct buffer *out, uint8_t byte) {
  static const char short_forms[] = "\bb\tt\nn\ff\rr\"\"\\\\";
  for (const char *form = short_forms; *form; form += 2) {
    if ((uint8_t)*form != byte) continue;
    buffer_append_u8(out, '\\');
    buffer_append_u8(out, (uint8_t)form[1]);
    return;
  }
  if (byte < 0x20 || byte == 0x7F)
    buffer_append_format(out, "\\u%04x", byte);
  else
    buffer_append_u8(out, byte);
}

void text_append_json_string(struct buffer *out, struct slice bytes) {
  if (buffer_is_full(out)) return;
  buffer_reserve(out, bytes.length + 2);
  buffer_append_u8(out, '"');
  while (bytes.length) {
    size_t length = text_utf8_length(bytes);
    if (length == 0) {
      buffer_append_text(out, "\\ufffd");
      length = 1;
    } else if (length == 1) {
      append_json_ascii(out, bytes.data[0]);
    } else {
      buffer_append(out, bytes.data, length);
    }
    bytes.data += length;
    bytes.length -= length;
  }
  buffer_append_u8(out, '"');
}
