/* Parses and frees setting values according to their kind. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/memory.h"
#include "base/text.h"
#include "config/config_private.h"

static enum config_parsed replace_text(char **field, const char *text) {
  char *copy = text ? memory_copy_text(text) : NULL;
  free(*field);
  *field = copy;
  return CONFIG_PARSE_OK;
}

/* ------------------------------------------------------------------ numbers */

static bool parse_whole_number(const char *text, int64_t *value) {
  char *end;
  errno = 0;
  *value = strtoll(text, &end, 10);
  return end != text && !*end && errno == 0 && !isspace((unsigned char)*text);
}

/* 30m, 1h30m, 500ms. */
static bool parse_duration(const char *text, int64_t *milliseconds) {
  static const struct {
    const char *name;
    int64_t milliseconds;
  } units[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", 86400000}};
  *milliseconds = 0;
  do {
    char *end;
    size_t unit = 0, count = sizeof units / sizeof *units;
    errno = 0;
    int64_t part = strtoll(text, &end, 10);
    if (end == text || errno != 0 || isspace((unsigned char)*text)) return false;
    while (unit < count && strncmp(end, units[unit].name, strlen(units[unit].name)) != 0) unit++;
    if (unit == count || __builtin_mul_overflow(part, units[unit].milliseconds, &part) ||
        __builtin_add_overflow(*milliseconds, part, milliseconds)) {
      return false;
    }
    text = end + strlen(units[unit].name);
  } while (*text);
  return true;
}

static enum config_parsed parse_number(void *field, const struct config_setting *setting,
                                       const char *text, char **problem) {
  int64_t value;
  bool is_duration = setting->kind == CONFIG_DURATION;
  if (!(is_duration ? parse_duration : parse_whole_number)(text, &value)) {
    *problem =
        memory_format("\"%s\" is not a %s", text,
                      is_duration ? "duration such as 30m, 1h30m, 45s or 500ms" : "whole number");
    return CONFIG_PARSE_FAILED;
  }
  if (value < setting->minimum) {
    *problem = memory_format("%" PRId64 " is below %" PRId64, value, setting->minimum);
    return CONFIG_PARSE_OUT_OF_RANGE;
  }
  if (value > setting->maximum) {
    *problem = memory_format("%" PRId64 " is above the largest allowed value, %" PRId64, value,
                             setting->maximum);
    return CONFIG_PARSE_FAILED;
  }
  if (setting->kind == CONFIG_PORT) return replace_text(field, value ? text : NULL);
  if (setting->size == sizeof(unsigned)) {
    *(unsigned *)field = (unsigned)value;
  } else {
    *(int64_t *)field = value;
  }
  return CONFIG_PARSE_OK;
}

/* The range is exclusive at both ends. */
static enum config_parsed parse_real(double *field, const struct config_setting *setting,
                                     const char *text, char **problem) {
  char *end;
  double value = strtod(text, &end);
  if (end == text || *end) {
    *problem = memory_format("\"%s\" is not a number", text);
    return CONFIG_PARSE_FAILED;
  }
  if (!(value > (double)setting->minimum && value < (double)setting->maximum)) {
    *problem = memory_format("%s is not between %" PRId64 " and %" PRId64, text, setting->minimum,
                             setting->maximum);
    return CONFIG_PARSE_OUT_OF_RANGE;
  }
  *field = value;
  return CONFIG_PARSE_OK;
}

/* ------------------------------------------------------------------ words */

bool config_parse_boolean(const char *text, bool *value) {
  static const char *const words[] = {"false", "true", "no", "yes", "off", "on", "0", "1"};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    if (strcasecmp(text, words[i]) != 0) continue;
    *value = i % 2;
    return true;
  }
  return false;
}

static enum config_parsed parse_choice(unsigned *field, const struct config_setting *setting,
                                       const char *text, char **problem) {
  for (unsigned i = 0; setting->choices[i]; i++) {
    if (strcasecmp(text, setting->choices[i]) != 0) continue;
    *field = i;
    return CONFIG_PARSE_OK;
  }
  *problem = memory_format("invalid value \"%s\". %s", text, setting->help);
  return CONFIG_PARSE_FAILED;
}

/* Normalizes the policy: "Compact , DELETE" becomes "delete,compact". */
static enum config_parsed parse_policy(char **field, const char *text, char **problem) {
  bool deletes = false, compacts = false;
  for (const char *rest = text; rest; rest = strchr(rest, ',') ? strchr(rest, ',') + 1 : NULL) {
    struct slice word = text_trim(slice_of(rest, strcspn(rest, ",")));
    bool is_delete = slice_equals_ignoring_case(word, slice_text("delete"));
    bool is_compact = slice_equals_ignoring_case(word, slice_text("compact"));
    if (!is_delete && !is_compact) {
      *problem = memory_format("\"%s\" is not delete, compact or both", text);
      return CONFIG_PARSE_OUT_OF_RANGE;
    }
    deletes = deletes || is_delete;
    compacts = compacts || is_compact;
  }
  return replace_text(field, !compacts ? "delete" : deletes ? "delete,compact" : "compact");
}

/* ------------------------------------------------------------------ addresses */

/* Splits "host:port", "[v6]:port", ":port" or "*:port" in place. */
static bool split_address(char *text, char **host, char **port) {
  char *colon = strrchr(text, ':');
  int64_t number;
  if (!colon || !isdigit((unsigned char)colon[1]) || !parse_whole_number(colon + 1, &number) ||
      number > 65535) {
    return false;
  }
  *colon = 0;
  *port = colon + 1;
  *host = text;
  if (text[0] == '[') {
    if (colon[-1] != ']') return false;
    colon[-1] = 0;
    *host = text + 1;
    return true;
  }
  if (strcmp(text, "*") == 0) *text = 0;
  return !strchr(text, ':') && !strpbrk(text, " \t/");
}

bool config_parse_address(const char *text, struct config_address *address) {
  char *copy = memory_copy_text(text), *host, *port;
  bool is_valid = split_address(copy, &host, &port);
  if (is_valid) {
    replace_text(&address->host, host);
    replace_text(&address->port, port);
  }
  free(copy);
  return is_valid;
}

static enum config_parsed parse_address(struct config_address *field,
                                        const struct config_setting *setting, const char *text,
                                        char **problem) {
  if ((setting->flags & CONFIG_MAY_BE_OFF) && (!*text || strcasecmp(text, "off") == 0)) {
    replace_text(&field->host, NULL);
    return replace_text(&field->port, NULL);
  }
  if (config_parse_address(text, field)) return CONFIG_PARSE_OK;
  *problem = memory_format("\"%s\" is not HOST:PORT", text);
  return CONFIG_PARSE_FAILED;
}

/* ------------------------------------------------------------------ all kinds */

enum config_parsed config_value_parse(struct config *config, const struct config_setting *setting,
                                      const char *text, char **problem) {
  void *field = (char *)config + setting->offset;
  switch (setting->kind) {
    case CONFIG_TEXT:
    case CONFIG_DATABASE:
      return replace_text(field, text);
    case CONFIG_POLICY:
      return parse_policy(field, text, problem);
    case CONFIG_BOOLEAN:
      if (config_parse_boolean(text, field)) return CONFIG_PARSE_OK;
      *problem = memory_format("\"%s\" is neither true nor false", text);
      return CONFIG_PARSE_FAILED;
    case CONFIG_PORT:
    case CONFIG_NUMBER:
    case CONFIG_DURATION:
      return parse_number(field, setting, text, problem);
    case CONFIG_REAL:
      return parse_real(field, setting, text, problem);
    case CONFIG_CHOICE:
      return parse_choice(field, setting, text, problem);
    case CONFIG_ADDRESS:
      return parse_address(field, setting, text, problem);
    case CONFIG_USERS:
    case CONFIG_GROUPS:
      *problem = config_list_parse(config, setting, text);
      break;
    case CONFIG_LISTENERS:
      *problem = config_listeners_parse(config, text);
      break;
  }
  return *problem ? CONFIG_PARSE_FAILED : CONFIG_PARSE_OK;
}

void config_value_free(struct config *config, const struct config_setting *setting) {
  void *field = (char *)config + setting->offset;
  if (setting->flags & CONFIG_PART) return; /* freed with its address */
  switch (setting->kind) {
    case CONFIG_TEXT:
    case CONFIG_DATABASE:
    case CONFIG_POLICY:
      free(*(char **)field);
      break;
    case CONFIG_ADDRESS:
      free(((struct config_address *)field)->host);
      free(((struct config_address *)field)->port);
      break;
    case CONFIG_USERS:
    case CONFIG_GROUPS:
      config_list_free(config, setting);
      break;
    case CONFIG_LISTENERS:
      config_listeners_free(field);
      break;
    default:
      break;
  }
}
