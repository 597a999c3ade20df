#include "registry/format/protobuf/proto_scan.h"

#include <errno.h>
#include <stdlib.h>

#include "base/text.h"

#define MAX_NUMBER_LENGTH 64

static uint8_t byte_at(const struct proto_scanner *scanner, size_t offset) {
  return offset < scanner->text.length ? scanner->text.data[offset] : 0;
}

static bool is_digit(uint8_t byte) {
  return byte >= '0' && byte <= '9';
}

static bool is_word_byte(uint8_t byte) {
  uint8_t letter = (uint8_t)(byte | 0x20);
  return (letter >= 'a' && letter <= 'z') || byte == '_' || byte == '.' || is_digit(byte);
}

static unsigned line_of(const struct proto_scanner *scanner) {
  size_t end = (size_t)(scanner->written.data - scanner->text.data);
  unsigned line = 1;
  for (size_t i = 0; i < end && scanner->written.data; i++) line += scanner->text.data[i] == '\n';
  return line;
}

bool proto_fail(struct proto_scanner *scanner, const char *expected) {
  if (scanner->has_failed || !scanner->source) return false;
  scanner->has_failed = true;
  struct slice found = scanner->written;
  if (found.length > 50) found.length = 50;
  if (found.length == 0) found = slice_text("the end");
  return schema_error(scanner->source, "line %u: expected %s, found %.*s", line_of(scanner),
                      expected, SLICE_PRINT(found));
}

/* Skips whitespace and comments. */
static size_t skip_space(const struct proto_scanner *scanner, size_t at) {
  struct slice text = scanner->text;
  while (at < text.length) {
    const uint8_t *end = NULL;
    if (text_is_space(text.data[at])) {
      at++;
      continue;
    }
    if (text.data[at] != '/') break;
    if (byte_at(scanner, at + 1) == '/') {
      end = memchr(text.data + at, '\n', text.length - at);
    } else if (byte_at(scanner, at + 1) == '*') {
      end = memmem(text.data + at + 2, text.length - at - 2, "*/", 2);
      if (end) end++;
    } else {
      break;
    }
    at = end ? (size_t)(end - text.data) + 1 : text.length;
  }
  return at;
}

/* The length of a number, including fraction and exponent. */
static size_t number_length(const struct proto_scanner *scanner, size_t at) {
  size_t start = at;
  while (is_word_byte(byte_at(scanner, at)) ||
         ((byte_at(scanner, at) == '+' || byte_at(scanner, at) == '-') &&
          (byte_at(scanner, at - 1) | 0x20) == 'e' && (byte_at(scanner, start + 1) | 0x20) != 'x'))
    at++;
  return at - start;
}

/* The length including both quotes, or 0 if the string is unterminated on its line. */
static size_t quoted_length(const struct proto_scanner *scanner, size_t at) {
  size_t start = at;
  uint8_t quote = byte_at(scanner, at++);
  for (; at < scanner->text.length && scanner->text.data[at] != '\n'; at++) {
    if (scanner->text.data[at] == quote) return at + 1 - start;
    if (scanner->text.data[at] == '\\') at++;
  }
  return 0;
}

void proto_next(struct proto_scanner *scanner) {
  size_t at = skip_space(scanner, scanner->next), length = 1;
  uint8_t first = byte_at(scanner, at);
  if (at >= scanner->text.length) {
    scanner->token = PROTO_TOKEN_END;
    length = 0;
  } else if (is_digit(first) || (first == '.' && is_digit(byte_at(scanner, at + 1)))) {
    scanner->token = PROTO_TOKEN_NUMBER;
    length = number_length(scanner, at);
  } else if (is_word_byte(first)) {
    scanner->token = PROTO_TOKEN_WORD;
    while (is_word_byte(byte_at(scanner, at + length))) length++;
  } else if (first == '"' || first == '\'') {
    scanner->token = PROTO_TOKEN_TEXT;
    length = quoted_length(scanner, at);
  } else {
    scanner->token = PROTO_TOKEN_SIGN;
    while ((byte_at(scanner, at + length) & 0xC0) == 0x80) length++; /* the rest of a character */
  }
  scanner->written = slice_of(scanner->text.data + at, length);
  scanner->next = at + length;
  if (first >= 0x80) proto_fail(scanner, "an ASCII character");
  if (scanner->token == PROTO_TOKEN_TEXT && length == 0) {
    scanner->token = PROTO_TOKEN_END;
    scanner->written.length = 1;
    scanner->next = scanner->text.length;
    proto_fail(scanner, "a closing quote on the same line");
  }
}

struct proto_scanner proto_scan(struct slice text, const struct schema_source *source) {
  struct proto_scanner scanner = {.source = source, .text = text};
  proto_next(&scanner);
  return scanner;
}

bool proto_is(const struct proto_scanner *scanner, const char *written) {
  return slice_equals_text(scanner->written, written);
}

bool proto_accept(struct proto_scanner *scanner, const char *written) {
  if (!proto_is(scanner, written)) return false;
  proto_next(scanner);
  return true;
}

bool proto_expect(struct proto_scanner *scanner, const char *written) {
  return proto_accept(scanner, written) || proto_fail(scanner, written);
}

bool proto_take_word(struct proto_scanner *scanner, const char *what, struct slice *word) {
  if (scanner->token != PROTO_TOKEN_WORD) return proto_fail(scanner, what);
  *word = scanner->written;
  proto_next(scanner);
  return true;
}

static bool continues_name(const struct proto_scanner *scanner, struct slice name) {
  return scanner->token == PROTO_TOKEN_WORD &&
         (name.data[name.length - 1] == '.') != (scanner->written.data[0] == '.');
}

bool proto_take_dotted(struct proto_scanner *scanner, struct arena *arena, const char *what,
                       struct slice *name) {
  if (!proto_take_word(scanner, what, name)) return false;
  if (!continues_name(scanner, *name)) return true;
  struct buffer joined = {0};
  buffer_append_slice(&joined, *name);
  for (; continues_name(scanner, buffer_slice(&joined)); proto_next(scanner))
    buffer_append_slice(&joined, scanner->written);
  *name = arena_copy(arena, buffer_slice(&joined));
  buffer_release(&joined);
  return true;
}

/* Reads up to `max` digits in a base of at most 16. */
static uint32_t read_digits(struct slice *rest, unsigned base, unsigned max) {
  uint32_t value = 0;
  while (rest->length && max--) {
    uint8_t byte = rest->data[0], letter = (uint8_t)(byte | 0x20);
    unsigned digit = is_digit(byte)                   ? byte - (unsigned)'0'
                     : letter >= 'a' && letter <= 'f' ? letter - (unsigned)'a' + 10
                                                      : base;
    if (digit >= base) break;
    value = value * base + digit;
    *rest = slice_of(rest->data + 1, rest->length - 1);
  }
  return value;
}

/* Decodes the escape sequence after a backslash. */
static void append_escaped(struct buffer *out, struct slice *rest) {
  static const char letters[] = "n\nt\tr\ra\ab\bf\fv\v";
  uint8_t byte = rest->data[0];
  if (byte >= '0' && byte <= '7') {
    buffer_append_u8(out, (uint8_t)read_digits(rest, 8, 3));
    return;
  }
  *rest = slice_of(rest->data + 1, rest->length - 1);
  if (byte == 'x' || byte == 'X') {
    buffer_append_u8(out, (uint8_t)read_digits(rest, 16, 2));
  } else if (byte == 'u' || byte == 'U') {
    uint8_t encoded[4];
    uint32_t code_point = read_digits(rest, 16, byte == 'u' ? 4 : 8) & 0x1FFFFF;
    buffer_append(out, encoded, text_encode_utf8(encoded, code_point));
  } else {
    for (const char *letter = letters; *letter; letter += 2)
      if (byte == (uint8_t)*letter) byte = (uint8_t)letter[1];
    buffer_append_u8(out, byte);
  }
}

bool proto_take_text(struct proto_scanner *scanner, struct arena *arena, struct slice *text) {
  if (scanner->token != PROTO_TOKEN_TEXT) return proto_fail(scanner, "a quoted string");
  struct buffer out = {0};
  for (; scanner->token == PROTO_TOKEN_TEXT; proto_next(scanner)) {
    struct slice rest = slice_of(scanner->written.data + 1, scanner->written.length - 2);
    while (rest.length) {
      uint8_t byte = rest.data[0];
      rest = slice_of(rest.data + 1, rest.length - 1);
      if (byte == '\\' && rest.length)
        append_escaped(&out, &rest);
      else
        buffer_append_u8(&out, byte);
    }
  }
  *text = arena_copy(arena, buffer_slice(&out));
  buffer_release(&out);
  return true;
}

bool proto_take_integer(struct proto_scanner *scanner, bool *is_negative, uint64_t *bits) {
  char digits[MAX_NUMBER_LENGTH] = "", *end;
  *is_negative = proto_accept(scanner, "-");
  if (scanner->token != PROTO_TOKEN_NUMBER || scanner->written.length >= sizeof digits)
    return proto_fail(scanner, "an integer");
  memcpy(digits, scanner->written.data, scanner->written.length);
  errno = 0;
  *bits = strtoull(digits, &end, 0);
  if (errno || *end) return proto_fail(scanner, "an integer");
  if (*is_negative) *bits = -*bits;
  proto_next(scanner);
  return true;
}
