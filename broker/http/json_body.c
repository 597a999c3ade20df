/* A scan of the tokens bounds the memory of the tree, and finds the strings and numbers that
 * PostgreSQL rejects. */
#include "http/json_body.h"

#include <ctype.h>
#include <errno.h>
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "base/text.h"

enum {
  MAX_DEPTH = 32,
  MAX_CONTAINERS = 2000,
  MAX_VALUES = 20000,
  MAX_NUMBER_LENGTH = 40,
  /* Upper bounds for json-c. A string is copied while it is decoded. */
  BASE_BYTES = 4096,
  CONTAINER_BYTES = 1024,
  VALUE_BYTES = 384,
  TEXT_COPIES = 4,
};

static const char not_an_object[] = "The body must be a JSON object.";

/* Advances past the string that starts at `*at`. */
static const char *skip_string(const uint8_t **at, const uint8_t *end) {
  for (const uint8_t *next = *at + 1; next < end; next++) {
    if (*next == '"') {
      *at = next + 1;
      return NULL;
    }
    if (*next == '\0') break;
    if (*next != '\\') continue;
    if (end - next >= 6 && memcmp(next, "\\u0000", 6) == 0) {
      return "The body must not contain the character \\u0000.";
    }
    if (++next == end) break;
  }
  return not_an_object;
}

static const char *skip_digits(const char *text) {
  return isdigit((unsigned char)*text) ? text + strspn(text, "0123456789") : NULL;
}

/* RFC 8259, section 6, within the range of a double. */
static bool is_number(const char *text) {
  const char *digits = text + (*text == '-'), *at = skip_digits(digits);
  if (at == NULL || (*digits == '0' && at > digits + 1)) return false;
  if (*at == '.') at = skip_digits(at + 1);
  if (at && (*at == 'e' || *at == 'E')) {
    const char *exponent = at + 1 + (at[1] == '+' || at[1] == '-');
    at = skip_digits(exponent);
    if (at && at - exponent > 3) return false;
  }
  if (at == NULL || *at) return false;
  errno = 0;
  (void)strtod(text, NULL);
  return errno == 0;
}

/* Advances past a number, true, false or null. */
static const char *skip_literal(const uint8_t **at, const uint8_t *end) {
  char word[MAX_NUMBER_LENGTH + 1];
  size_t length = 0;
  for (; *at < end && (isalnum(**at) || **at == '-' || **at == '+' || **at == '.'); (*at)++) {
    if (length == MAX_NUMBER_LENGTH) return not_an_object;
    word[length++] = (char)**at;
  }
  word[length] = '\0';
  bool is_valid = strcmp(word, "true") == 0 || strcmp(word, "false") == 0 ||
                  strcmp(word, "null") == 0 || is_number(word);
  return is_valid ? NULL : not_an_object;
}

const char *json_body_measure(struct slice text, size_t *bytes) {
  if (text.length == 0) return not_an_object;
  size_t containers = 0, values = 0;
  for (const uint8_t *at = text.data, *end = at + text.length; at < end;) {
    const char *problem = NULL;
    if (*at == '{' || *at == '[') {
      if (++containers > MAX_CONTAINERS) return "The body has more than 2000 objects and arrays.";
      at++;
    } else if (*at == '}' || *at == ']' || *at == ',' || *at == ':' || text_is_space(*at)) {
      at++;
    } else if (++values > MAX_VALUES) {
      problem = "The body has more than 20000 names and values.";
    } else {
      problem = *at == '"' ? skip_string(&at, end) : skip_literal(&at, end);
    }
    if (problem) return problem;
  }
  *bytes =
      BASE_BYTES + containers * CONTAINER_BYTES + values * VALUE_BYTES + text.length * TEXT_COPIES;
  return NULL;
}

const char *json_body_parse(struct slice text, struct json_object **object) {
  size_t bytes;
  *object = NULL;
  const char *problem = json_body_measure(text, &bytes);
  if (problem) return problem;
  if (!text_is_utf8(text)) return "The body must be UTF-8.";
  struct json_object *value;
  json_scan_parse(text, MAX_DEPTH, &value, NULL);
  if (!json_object_is_type(value, json_type_object)) {
    json_object_put(value);
    return not_an_object;
  }
  *object = value;
  return NULL;
}
