/* Parses the record filter `field`. Text that could be meant in another way, such as SQL's or a
 * path with an index, is an error, because it would otherwise just match nothing. */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/json_scan.h"
#include "base/text.h"
#include "http/management/field_filter.h"

#define QUOTE_IT ", or put it in double quotes"

/* A comparison cannot be cancelled, and is repeated for each element of an array. */
enum { MAX_FILTER_BYTES = 4096, MAX_NUMBER_BYTES = 100 };

struct parser {
  const uint8_t *at, *end;
  struct arena *arena;
  bool follows_bare_text; /* the last value was a string without quotes */
};

static bool is_at(const struct parser *parser, const char *text) {
  size_t length = strlen(text);
  return (size_t)(parser->end - parser->at) >= length &&
         strncasecmp((const char *)parser->at, text, length) == 0;
}

static bool take(struct parser *parser, const char *text) {
  if (!is_at(parser, text)) return false;
  parser->at += strlen(text);
  return true;
}

static void skip_spaces(struct parser *parser) {
  while (parser->at < parser->end && text_is_space(*parser->at)) parser->at++;
}

/* Takes a word that follows white space. */
static bool take_word(struct parser *parser, const char *word) {
  struct parser rest = *parser;
  skip_spaces(&rest);
  if (rest.at == parser->at || !take(&rest, word)) return false;
  if (rest.at < rest.end && !text_is_space(*rest.at)) return false;
  *parser = rest;
  return true;
}

static bool is_at_end_of_condition(struct parser parser) {
  return parser.at == parser.end || take_word(&parser, "and") || take_word(&parser, "or");
}

static const char *take_quoted(struct parser *parser, struct slice *text) {
  const uint8_t *start = parser->at++;
  while (parser->at < parser->end && *parser->at != '"')
    parser->at += *parser->at == '\\' && parser->at + 1 < parser->end ? 2 : 1;
  if (!take(parser, "\"")) return "a closing double quote is missing";
  struct slice json = slice_of(start, (size_t)(parser->at - start));
  size_t position;
  if (!json_scan_is_valid(json, &position)) return "text in double quotes must be a JSON string";
  *text = json_scan_string(json, parser->arena);
  return NULL;
}

static const char *take_name(struct parser *parser, struct slice *name) {
  if (is_at(parser, "\"")) return take_quoted(parser, name);
  const uint8_t *start = parser->at;
  while (parser->at < parser->end && !text_is_space(*parser->at) && !strchr(".=!<>", *parser->at)) {
    if (strchr("\"'()[]*&|,~", *parser->at))
      return arena_format(parser->arena, "remove %c from the name" QUOTE_IT, *parser->at);
    parser->at++;
  }
  *name = slice_of(start, (size_t)(parser->at - start));
  if (slice_equals_text(*name, "$")) return "remove $ from the name" QUOTE_IT;
  return name->length ? NULL : "the name of a field is missing";
}

static bool take_operator(struct parser *parser, struct field_condition *condition) {
  static const struct {
    const char *text;
    unsigned accepted;
  } operators[] = {{"!=", FIELD_EQUAL},
                   {"==", FIELD_EQUAL},
                   {"<=", FIELD_LESS | FIELD_EQUAL},
                   {">=", FIELD_GREATER | FIELD_EQUAL},
                   {"=", FIELD_EQUAL},
                   {"<", FIELD_LESS},
                   {">", FIELD_GREATER}};
  skip_spaces(parser);
  for (size_t i = 0; i < sizeof operators / sizeof *operators; i++) {
    if (!take(parser, operators[i].text)) continue;
    condition->operator= operators[i].text;
    condition->accepted = operators[i].accepted;
    return true;
  }
  return false;
}

static const char *take_bare_value(struct parser *parser, struct field_condition *condition) {
  const uint8_t *start = parser->at;
  if (is_at(parser, "'") || is_at(parser, "“"))
    return "text needs no quotes, or straight double quotes";
  while (!is_at_end_of_condition(*parser)) {
    if (strchr("=<>\"", *parser->at) || is_at(parser, "&&") || is_at(parser, "||")) {
      return arena_format(parser->arena,
                          "a value contains %c: join conditions with \"and\" or \"or\"" QUOTE_IT,
                          *parser->at);
    }
    if (text_is_space(*parser->at)) {
      skip_spaces(parser);
    } else {
      parser->at++;
    }
  }
  struct slice value = condition->value = slice_of(start, (size_t)(parser->at - start));
  if (value.length == 0) return "a value is missing: the empty string is \"\"";
  size_t position;
  if (!json_scan_is_valid(value, &position)) {
    parser->follows_bare_text = true;
  } else if (value.data[0] == '[' || value.data[0] == '{') {
    return "an array or an object cannot be compared: name one of its elements or members";
  } else if (value.length > MAX_NUMBER_BYTES) {
    return arena_format(parser->arena, "a number has more than %d characters", MAX_NUMBER_BYTES);
  } else {
    condition->kind = isalpha(value.data[0]) ? FIELD_KEYWORD : FIELD_NUMBER;
  }
  return NULL;
}

static const char *take_path(struct parser *parser, struct field_condition *condition) {
  do {
    if (condition->depth == FIELD_MAX_DEPTH) return "the path is too long";
    const char *problem = take_name(parser, &condition->names[condition->depth++]);
    if (problem) return problem;
  } while (take(parser, "."));
  return NULL;
}

/* Whether the text begins as a date or a time of day in ISO 8601 does, which sort as text. */
static bool is_date_or_time(struct slice text) {
  size_t digits = 0;
  while (digits < text.length && isdigit(text.data[digits])) digits++;
  if (digits + 1 >= text.length || !isdigit(text.data[digits + 1])) return false;
  return (digits == 4 && text.data[digits] == '-') || (digits == 2 && text.data[digits] == ':');
}

static bool has_digit(struct slice text) {
  for (size_t i = 0; i < text.length; i++) {
    if (isdigit(text.data[i])) return true;
  }
  return false;
}

/* As text, "99" would be greater than "120", and $100 or 100,5 could not be compared with a number
 * at all. */
static const char *check_order(struct parser *parser, struct field_condition *condition) {
  struct slice value = condition->value;
  if (condition->kind == FIELD_KEYWORD) return "true, false and null have no order";
  if (value.length <= MAX_NUMBER_BYTES && field_is_decimal(value)) condition->kind = FIELD_NUMBER;
  if (!parser->follows_bare_text || !has_digit(value) || is_date_or_time(value)) return nullptr;
  return arena_format(parser->arena,
                      "%.*s is neither a number such as 100.5 nor a date such as 2027-01-31. To "
                      "compare it as text, put it in double quotes",
                      SLICE_PRINT(text_truncate(value, MAX_NUMBER_BYTES)));
}

/* Without a path, it compares the whole payload. */
static const char *take_condition(struct parser *parser, struct field_condition *condition) {
  bool follows_bare_text = parser->follows_bare_text;
  parser->follows_bare_text = false;
  if (!take_operator(parser, condition)) {
    const char *problem = take_path(parser, condition);
    if (problem) return problem;
    if (is_at_end_of_condition(*parser)) {
      /* As in "title=Tom and Jerry". */
      return follows_bare_text ? "put the text before \"and\" or \"or\" in double quotes" : NULL;
    }
    if (!take_operator(parser, condition))
      return "expected =, !=, <, <=, > or >= after a name; a name with spaces needs double quotes";
  }
  skip_spaces(parser);
  const char *problem = is_at(parser, "\"") ? take_quoted(parser, &condition->value)
                                            : take_bare_value(parser, condition);
  return problem || condition->accepted == FIELD_EQUAL ? problem : check_order(parser, condition);
}

const char *field_filter_parse(struct slice text, struct arena *arena,
                               struct field_filter *filter) {
  if (text.length > MAX_FILTER_BYTES)
    return arena_format(arena, "it has more than %d bytes", MAX_FILTER_BYTES);
  text = text_trim(text);
  struct parser parser = {.at = text.data, .end = text.data + text.length, .arena = arena};
  for (bool follows_or = false;;) {
    if (filter->count == FIELD_MAX_CONDITIONS)
      return arena_format(arena, "it has more than %d conditions", FIELD_MAX_CONDITIONS);
    struct field_condition *condition = &filter->conditions[filter->count++];
    condition->follows_or = follows_or;
    const char *problem = take_condition(&parser, condition);
    if (problem || parser.at == parser.end) return problem;
    follows_or = take_word(&parser, "or");
    if (!follows_or && !take_word(&parser, "and"))
      return "expected \"and\" or \"or\" after a value";
  }
}
