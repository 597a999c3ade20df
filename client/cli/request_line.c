/* See request_line.h. Command and field names are validated later, by command_by_name() and
 * request_encode(). */
#include "request_line.h"

#include "base/text.h"

/* Finds `marker` at the start of a word. Returns the text's length if it does not occur. */
static size_t find_marker(struct slice text, const char *marker) {
  size_t length = strlen(marker);
  for (size_t at = 0; at + length <= text.length; at++) {
    if (at > 0 && !text_is_space(text.data[at - 1])) continue;
    if (memcmp(text.data + at, marker, length) == 0) return at;
  }
  return text.length;
}

/* Removes a trailing free-text field from `*rest`. Its value is the trimmed text after the
 * marker. */
static bool take_tail(struct slice *rest, const char *marker, struct request_field *field) {
  size_t at = find_marker(*rest, marker);
  if (at == rest->length) return false;
  size_t length = strlen(marker);
  field->name = slice_of(rest->data + at, length - 1);
  field->value = text_trim(slice_skip(*rest, at + length));
  *rest = text_trim(slice_of(rest->data, at));
  return true;
}

/* Removes and returns the next word of `*rest`. Empty at the end. */
static struct slice take_word(struct slice *rest) {
  struct slice text = text_trim(*rest);
  size_t end = 0;
  while (end < text.length && !text_is_space(text.data[end])) end++;
  *rest = slice_skip(text, end);
  return slice_of(text.data, end);
}

static void count_words(struct slice rest, size_t *fields, size_t *positionals) {
  *fields = *positionals = 0;
  for (struct slice word; (word = take_word(&rest)).length;)
    ++*(memchr(word.data, '=', word.length) ? fields : positionals);
}

static void parse_words(struct slice rest, struct request_fields *request) {
  for (struct slice word; (word = take_word(&rest)).length;) {
    const uint8_t *equals = memchr(word.data, '=', word.length);
    if (!equals) {
      request->positionals[request->positional_count++] = word;
      continue;
    }
    size_t at = (size_t)(equals - word.data);
    request->fields[request->field_count++] =
        (struct request_field){.name = slice_of(word.data, at), .value = slice_skip(word, at + 1)};
  }
}

/* `metadata` is free text only when `message` follows it. Returns the number of fields taken. */
static size_t take_tails(struct slice *rest, struct request_field tails[2]) {
  struct request_field last;
  if (take_tail(rest, "message=", &last)) {
    size_t count = take_tail(rest, "metadata=", &tails[0]) ? 1 : 0;
    tails[count] = last;
    return count + 1;
  }
  return take_tail(rest, "payload=", &tails[0]) ? 1 : 0;
}

const char *request_parse_line(struct slice line, struct arena *arena, struct slice *command,
                               struct request_fields *request) {
  *request = (struct request_fields){0};
  line = text_trim(line);
  if (line.length == 0) return "the line is empty";
  const uint8_t *space = memchr(line.data, ' ', line.length);
  *command = slice_of(line.data, space ? (size_t)(space - line.data) : line.length);
  struct slice rest = slice_skip(line, command->length);
  struct request_field tails[2];
  size_t tail_count = take_tails(&rest, tails), field_count, positional_count;
  count_words(rest, &field_count, &positional_count);
  if (field_count + tail_count > REQUEST_MAX_ARGUMENTS || positional_count > REQUEST_MAX_ARGUMENTS)
    return "more than 1024 arguments";
  request->positionals =
      arena_try_allocate(arena, array_bytes(positional_count, sizeof *request->positionals));
  request->fields =
      arena_try_allocate(arena, array_bytes(field_count + tail_count, sizeof *request->fields));
  parse_words(rest, request);
  for (size_t i = 0; i < tail_count; i++) request->fields[request->field_count++] = tails[i];
  return NULL;
}
