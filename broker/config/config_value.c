/* Parses and frees setting values according to their kind. The functions that return `char *`
 * return NULL or an allocated error message. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/memory.h"
#include "base/text.h"
#include "config/config_private.h"

static void replace_text(char **field, const char *text) {
  char *copy = text ? memory_copy_text(text) : NULL;
  free(*field);
  *field = copy;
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

static char *parse_number(void *field, const struct config_setting *setting, const char *text) {
  int64_t value;
  bool is_duration = setting->kind == CONFIG_DURATION;
  if (!(is_duration ? parse_duration : parse_whole_number)(text, &value)) {
    return memory_format(
        "\"%s\" is not a %s", text,
        is_duration ? "duration such as 30m, 1h30m, 45s or 500ms" : "whole number");
  }
  bool may_be_unlimited = setting->flags & CONFIG_MAY_BE_UNLIMITED;
  bool is_in_range = value >= setting->minimum && value <= setting->maximum;
  if (!is_in_range && !(may_be_unlimited && value == -1)) {
    return memory_format("%s is out of range: expected %" PRId64 " to %" PRId64 "%s%s", text,
                         setting->minimum, setting->maximum, is_duration ? " ms" : "",
                         may_be_unlimited ? ", or -1 for no limit" : "");
  }
  if (setting->kind == CONFIG_PORT) {
    replace_text(field, value ? text : NULL);
  } else if (setting->size == sizeof(unsigned)) {
    *(unsigned *)field = (unsigned)value;
  } else {
    *(int64_t *)field = value;
  }
  return NULL;
}

/* The range is exclusive at both ends. */
static char *parse_real(double *field, const struct config_setting *setting, const char *text) {
  char *end;
  double value = strtod(text, &end);
  if (end == text || *end) {
    return memory_format("\"%s\" is not a number", text);
  }
  if (!(value > (double)setting->minimum && value < (double)setting->maximum)) {
    return memory_format("%s is out of range: expected more than %" PRId64
                         " and less than %" PRId64,
                         text, setting->minimum, setting->maximum);
  }
  *field = value;
  return NULL;
}

/* ------------------------------------------------------------------ words */

static char *parse_choice(unsigned *field, const struct config_setting *setting, const char *text) {
  for (unsigned i = 0; setting->choices[i]; i++) {
    if (strcasecmp(text, setting->choices[i]) != 0) continue;
    *field = i;
    return NULL;
  }
  return memory_format("invalid value \"%s\". %s", text, setting->help);
}

/* Normalizes the policy: "Compact , DELETE" becomes "delete,compact". */
static char *parse_policy(char **field, const char *text) {
  bool deletes = false, compacts = false;
  for (const char *rest = text; rest; rest = strchr(rest, ',') ? strchr(rest, ',') + 1 : NULL) {
    struct slice word = text_trim(slice_of(rest, strcspn(rest, ",")));
    bool is_delete = slice_equals_ignoring_case(word, slice_text("delete"));
    bool is_compact = slice_equals_ignoring_case(word, slice_text("compact"));
    if (!is_delete && !is_compact) {
      return memory_format("\"%s\" is not delete, compact or both", text);
    }
    deletes = deletes || is_delete;
    compacts = compacts || is_compact;
  }
  replace_text(field, !compacts ? "delete" : deletes ? "delete,compact" : "compact");
  return NULL;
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

static char *parse_address(struct config_address *field, const struct config_setting *setting,
                           const char *text) {
  if ((setting->flags & CONFIG_MAY_BE_OFF) && (!*text || strcasecmp(text, "off") == 0)) {
    replace_text(&field->host, NULL);
    replace_text(&field->port, NULL);
    return NULL;
  }
  if (config_parse_address(text, field)) return NULL;
  return memory_format("\"%s\" is not HOST:PORT", text);
}

/* ------------------------------------------------------------------ all kinds */

char *config_value_parse(struct config *config, const struct config_setting *setting,
                         const char *text) {
  void *field = (char *)config + setting->offset;
  switch (setting->kind) {
    case CONFIG_TEXT:
    case CONFIG_DATABASE:
      replace_text(field, text);
      return NULL;
    case CONFIG_POLICY:
      return parse_policy(field, text);
    case CONFIG_BOOLEAN:
      if (config_parse_boolean(text, field)) return NULL;
      return memory_format("\"%s\" is neither true nor false", text);
    case CONFIG_PORT:
    case CONFIG_NUMBER:
    case CONFIG_DURATION:
      return parse_number(field, setting, text);
    case CONFIG_REAL:
      return parse_real(field, setting, text);
    case CONFIG_CHOICE:
      return parse_choice(field, setting, text);
    case CONFIG_ADDRESS:
      return parse_address(field, setting, text);
    case CONFIG_USERS:
    case CONFIG_GROUPS:
      return config_list_parse(config, setting, text);
    case CONFIG_LISTENERS:
      return config_listeners_parse(config, text);
  }
  abort();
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
