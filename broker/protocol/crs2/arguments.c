/* Validates and stores request fields, independently of any command. */
#include "protocol/crs2/arguments.h"

#include <string.h>

#include "base/memory.h"
#include "base/text.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/offset_list.h"

#define MAX_PATTERN_CHARACTERS 256u

struct slice field_find(const struct field *field, const struct request_fields *request,
                        unsigned *given) {
  struct slice names = slice_text(field->names), value = slice_of(NULL, 0);
  *given = 0;
  for (struct slice name; text_take_item(&names, ' ', &name);) {
    for (unsigned i = 0; i < request->field_count; i++) {
      if (!slice_equals(request->fields[i].name, name)) continue;
      if (value.length == 0) value = request->fields[i].value;
      if (value.data == NULL) value = slice_of("", 0);
      *given += request->fields[i].value.length > 0;
    }
  }
  /* Cursus's Java and Python SDKs send a list of offsets without its name. */
  if (value.data == nullptr && field->rule == IS_OFFSETS && request->positional_count == 1) {
    value = request->positionals[0];
    *given = value.length > 0;
  }
  return value;
}

/* ------------------------------------------------------------------ values */

static const char *read_word(const struct field *field, struct slice text, struct arena *arena,
                             struct slice *target) {
  struct slice words = slice_text(field->words);
  for (struct slice word; text_take_item(&words, ' ', &word);) {
    if (!slice_equals_ignoring_case(text, word)) continue;
    *target = word;
    return NULL;
  }
  return arena_format(arena, "must be one of: %s", field->words);
}

static const char *read_words(const struct field *field, struct slice text, struct arena *arena,
                              struct slice *target) {
  struct slice words = slice_text(field->words), items = field_canonical_csv(arena, text);
  char *out = arena_try_allocate(arena, words.length + 1);
  if (out == NULL) return memory_is_exhausted;
  size_t length = 0, unknown = 0;
  for (struct slice item, rest = items; text_take_item(&rest, ',', &item);) unknown++;
  for (struct slice word; text_take_item(&words, ' ', &word);) {
    unsigned found = 0;
    struct slice rest = items;
    for (struct slice item; text_take_item(&rest, ',', &item);)
      found += slice_equals_ignoring_case(item, word);
    if (found == 0) continue;
    if (length) out[length++] = ',';
    memcpy(out + length, word.data, word.length);
    length += word.length;
    unknown -= found;
  }
  *target = slice_of(out, length);
  return length && unknown == 0 ? NULL
                                : arena_format(arena, "must be one or more of: %s", field->words);
}

static size_t count_characters(struct slice text) {
  size_t count = 0;
  for (size_t i = 0; i < text.length; i++) count += (text.data[i] & 0xC0) != 0x80;
  return count;
}

static const char *check_text(const struct field *field, struct slice text, struct arena *arena) {
  if (field->rule != IS_BYTES && !text_is_storable(text)) return "must be UTF-8 without NUL";
  if (field->rule == IS_PATTERN && count_characters(text) > MAX_PATTERN_CHARACTERS) {
    return "a pattern has at most 256 characters";
  }
  if (field->maximum == 0 || text.length <= (size_t)field->maximum) return NULL;
  return arena_format(arena, "must have at most %lld bytes", (long long)field->maximum);
}

static int64_t *number_at(struct arguments *arguments, uint16_t offset) {
  return (int64_t *)((char *)arguments + offset);
}

uint64_t field_maximum(const struct field *field, const struct arguments *arguments) {
  if (field->ceiling) return *(const uint64_t *)((const char *)arguments + field->ceiling);
  return field->maximum ? (uint64_t)field->maximum : INT64_MAX;
}

static const char *describe_range(const struct field *field, struct arena *arena, bool is_above,
                                  uint64_t maximum) {
  if (is_above) return arena_format(arena, "must be at most %llu", (unsigned long long)maximum);
  if (field->minimum == INT64_MIN) return "must be an integer";
  if (field->minimum == 1) return "must be a positive integer";
  return arena_format(arena, "must be a number of at least %lld", (long long)field->minimum);
}

static const char *read_number(const struct field *field, struct slice text, struct arena *arena,
                               struct arguments *arguments, bool *is_above) {
  int64_t *target = number_at(arguments, field->offset);
  const int64_t *minimum = field->floor ? number_at(arguments, field->floor) : &field->minimum;
  uint64_t maximum = field_maximum(field, arguments), number = 0;
  bool is_number, is_below;
  if (field->words && slice_equals_ignoring_case(text, slice_text(field->words))) {
    *target = field->otherwise;
    return NULL;
  }
  if (field->rule == IS_UNSIGNED) {
    is_number = field_parse_u64(text, &number);
    is_below = number < (uint64_t)*minimum;
    *target = (int64_t)number;
    *is_above = is_number && number > maximum;
  } else {
    is_number = field_parse_int(text, target);
    is_below = is_number && *target < *minimum;
    *is_above = is_number && *target > (int64_t)maximum;
  }
  if (is_number && !is_below && !*is_above) return NULL;
  *target = -1;
  return describe_range(field, arena, *is_above, maximum);
}

/* Returns NULL, or the reason why the value is invalid. `sent` is the untrimmed text. */
static const char *read_value(const struct field *field, struct slice sent, struct slice text,
                              struct arena *arena, struct arguments *arguments, bool *is_above) {
  void *target = (char *)arguments + field->offset;
  bool flag = false;
  struct offset_list *list;
  switch (field->rule) {
    case IS_THERE:
    case IS_ONLY_ONE:
      return NULL;
    case IS_NOT_ALLOWED:
      return "must not be sent";
    case IS_NOT_INTERNAL:
      return slice_equals_text(text, INTERNAL_TOPIC) ? "the topic is internal" : NULL;
    case IS_BYTES:
    case IS_TEXT:
    case IS_PATTERN:
      *(struct slice *)target = text;
      return check_text(field, text, arena);
    case IS_IDENTIFIER:
      *(struct slice *)target = text;
      return field_is_identifier(text) ? NULL : "is no identifier";
    case IS_INSTANCE_ID:
      *(struct slice *)target = text;
      return field_is_instance_id(text) ? nullptr : "is no instance ID";
    case IS_TOPIC:
      *(struct slice *)target = text;
      return field_check_topic_name(sent);
    case IS_LIST:
      *(struct slice *)target = field_canonical_csv(arena, text);
      return check_text(field, text, arena);
    case IS_WORD:
      return read_word(field, text, arena, target);
    case IS_WORDS:
      return read_words(field, text, arena, target);
    case IS_OFFSETS:
      *(struct offset_list **)target = list = arena_try_allocate(arena, sizeof *list);
      return list ? offset_list_parse(text, list) : memory_is_exhausted;
    case IS_BOOLEAN:
      if (!field_parse_bool(text, &flag)) return "must be true or false";
      *(int64_t *)target = flag;
      return NULL;
    case IS_INTEGER:
    case IS_UNSIGNED:
      break;
  }
  return read_number(field, text, arena, arguments, is_above);
}

static const char *describe_missing(const struct field *field, struct arena *arena) {
  if (strchr(field->names, ' ')) {
    return arena_format(arena, "one of these fields is required: %s", field->names);
  }
  return arena_format(arena, "the field \"%s\" is missing", field->names);
}

bool arguments_read(const struct field *fields, unsigned phases,
                    const struct request_fields *request, struct arena *arena,
                    struct arguments *arguments, struct field_error *failure) {
  for (const struct field *field = fields; field->names; field++) {
    bool is_late = field->phase & (AFTER_TOPIC | AFTER_REPLAY_TOPIC);
    if (phases == AT_ONCE ? is_late : !(field->phase & phases)) continue;
    unsigned given;
    bool is_above = false;
    struct slice sent = field_find(field, request, &given);
    struct slice text = field->is_trimmed ? text_trim(sent) : sent;
    const char *error = NULL, *reason = NULL;
    bool is_missing = text.length == 0 && field->missing;
    if (is_missing) {
      error = field->missing;
      reason = describe_missing(field, arena);
    } else if (sent.data == NULL || (text.length == 0 && field->may_be_empty)) {
      if (field->rule >= IS_BOOLEAN) {
        uint64_t maximum = field_maximum(field, arguments);
        bool is_above_ceiling = field->ceiling && (uint64_t)field->otherwise > maximum;
        *number_at(arguments, field->offset) =
            is_above_ceiling ? (int64_t)maximum : field->otherwise;
      }
    } else if (given > 1 && field->rule == IS_ONLY_ONE) {
      error = field->invalid;
      reason = "specify exactly one of topic, topics, or pattern";
    } else {
      reason = read_value(field, sent, text, arena, arguments, &is_above);
      if (reason) error = is_above && field->above ? field->above : field->invalid;
    }
    if (error == NULL) continue;
    *failure = (struct field_error){field, error, reason, sent, is_missing};
    return false;
  }
  return true;
}
