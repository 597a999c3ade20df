/* Output of --help and check-config, and masking of passwords in connection strings. */
#include <ctype.h>
#include <libpq-fe.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "base/secret.h"
#include "config/config_private.h"

/* How the value is written in --help. */
static const char *placeholder(const struct config_setting *setting) {
  switch (setting->kind) {
    case CONFIG_BOOLEAN:
      return "";
    case CONFIG_ADDRESS:
      return "HOST:PORT";
    case CONFIG_DATABASE:
      return "DSN";
    case CONFIG_USERS:
    case CONFIG_GROUPS:
      return "FILE";
    case CONFIG_LISTENERS:
      return "LIST";
    case CONFIG_DURATION:
      return "DURATION";
    case CONFIG_NUMBER:
    case CONFIG_PORT:
    case CONFIG_REAL:
      return "N";
    case CONFIG_TEXT:
    case CONFIG_POLICY:
    case CONFIG_CHOICE:
      break;
  }
  size_t length = strlen(setting->name);
  bool is_path = length > 5 && strcmp(setting->name + length - 5, "_path") == 0;
  return is_path || (setting->flags & CONFIG_NOT_IN_FILE) ? "FILE" : "TEXT";
}

static void print_setting_help(const struct config_setting *setting, FILE *out) {
  char *flag = memory_format("--%s %s", setting->name, placeholder(setting));
  for (char *c = flag; *c; c++) {
    if (*c == '_') *c = '-';
  }
  fprintf(out, "  %-42s %s", flag, setting->help);
  if (*setting->default_text) fprintf(out, " [%s]", setting->default_text);
  fputs(setting->flags & CONFIG_UNSTABLE ? " (unstable)\n" : "\n", out);
  free(flag);
}

void config_print_help(FILE *out) {
  fputs(
      "pgcursusd: a message broker whose only state is PostgreSQL\n"
      "\n"
      "  pgcursusd [--SETTING VALUE ...]               run a broker\n"
      "  pgcursusd migrate [--SETTING VALUE ...]       apply migrations and functions, then exit\n"
      "  pgcursusd migrate --print                     write them as SQL for psql -1 -f instead\n"
      "  pgcursusd check-config [--SETTING VALUE ...]  print every setting and where it came from\n"
      "  pgcursusd --help | --version\n"
      "\n"
      "A setting has one name and three spellings: --min-insync-replicas 2 (or =2), the "
      "environment\n"
      "variable PGCURSUS_MIN_INSYNC_REPLICAS=2, and min_insync_replicas: 2 in the YAML file. A "
      "flag wins\n"
      "over the environment, the environment over the file, the file over the default [in "
      "brackets].\n",
      out);
  for (unsigned row = 0; row < config_setting_count; row++) {
    const struct config_setting *setting = &config_settings[row];
    if (setting->heading) fprintf(out, "\n%s:\n", setting->heading);
    if (!(setting->flags & CONFIG_PART)) print_setting_help(setting, out);
  }
}

/* Prints a YAML scalar, quoted unless it is safe as a plain scalar. */
static void print_text(const char *text, FILE *out) {
  bool is_bare = isalnum((unsigned char)*text) || *text == '/' || strcmp(text, "-1") == 0;
  for (const char *c = text; *c && is_bare; c++) {
    is_bare = isalnum((unsigned char)*c) || strchr("_-./", *c) != NULL;
  }
  if (is_bare && strcmp(text, "null") != 0) {
    fputs(text, out);
    return;
  }
  fputc('"', out);
  for (const char *c = text; *c; c++) {
    if ((unsigned char)*c < 0x20) {
      fprintf(out, "\\x%02x", (unsigned)*c);
      continue;
    }
    if (*c == '"' || *c == '\\') fputc('\\', out);
    fputc(*c, out);
  }
  fputc('"', out);
}

/* True for a host or port setting that does not override its address. */
static bool is_unset_part(const struct config *config, unsigned row) {
  return (config_settings[row].flags & CONFIG_PART) &&
         config->values[row].source == CONFIG_FROM_DEFAULT;
}

void config_print_effective(const struct config *config, FILE *out) {
  for (unsigned i = 0; i < config->warning_count; i++) {
    fprintf(out, "# warning: %s\n", config->warnings[i]);
  }
  for (unsigned row = 0; row < config_setting_count; row++) {
    const struct config_setting *setting = &config_settings[row];
    const struct config_value *value = &config->values[row];
    if (is_unset_part(config, row)) continue;
    /* Comment out settings that a file cannot contain, so that the output is a valid file. */
    fprintf(out, "%s%s: ", setting->flags & CONFIG_NOT_IN_FILE ? "# " : "", setting->name);
    char *masked = setting->kind == CONFIG_DATABASE ? config_mask_database(value->text)
                   : setting->kind == CONFIG_USERS  ? config_mask_users(value->text)
                                                    : secret_mask(value->text);
    if (config_is_list(setting)) {
      fputs(masked, out);
    } else {
      print_text(masked, out);
    }
    fprintf(out, "  # %s\n", value->origin);
    free(masked);
  }
}

void config_append_numbers(const struct config *config, struct buffer *json) {
  char separator = '{';
  for (unsigned row = 0; row < config_setting_count; row++) {
    const struct config_setting *setting = &config_settings[row];
    const void *field = (const char *)config + setting->offset;
    if (setting->kind == CONFIG_REAL) {
      buffer_append_format(json, "%c\"%s\":%.17g", separator, setting->name,
                           *(const double *)field);
    } else if (setting->kind == CONFIG_NUMBER && setting->size == sizeof(int64_t)) {
      buffer_append_format(json, "%c\"%s\":%lld", separator, setting->name,
                           (long long)*(const int64_t *)field);
    } else {
      continue;
    }
    separator = ',';
  }
  buffer_append_u8(json, '}');
}

bool config_next(const struct config *config, unsigned *row, struct config_view *view) {
  while (*row < config_setting_count && is_unset_part(config, *row)) ++*row;
  if (*row == config_setting_count) return false;
  const struct config_setting *setting = &config_settings[*row];
  const struct config_value *value = &config->values[(*row)++];
  *view = (struct config_view){.name = setting->name,
                               .text = value->text,
                               .help = setting->help,
                               .is_default = value->source == CONFIG_FROM_DEFAULT};
  if (setting->kind == CONFIG_DATABASE || setting->kind == CONFIG_USERS ||
      secret_occurs_in(value->text)) {
    view->text = NULL;
  } else if (setting->kind == CONFIG_BOOLEAN) { /* normalize the spelling */
    view->text = *(const bool *)((const char *)config + setting->offset) ? "true" : "false";
  }
  return true;
}

const char *config_origin_of(const struct config *config, const char *name) {
  int row = config_setting_find(name);
  return row < 0 ? NULL : config->values[row].origin;
}

/* Quotes `value` for a libpq "keyword=value" string. */
static void print_connection_value(const char *value, FILE *out) {
  fputc('\'', out);
  for (const char *c = value; *c; c++) {
    if (*c == '\'' || *c == '\\') fputc('\\', out);
    fputc(*c, out);
  }
  fputc('\'', out);
}

char *config_mask_database(const char *database) {
  if (!*database) return memory_copy_text("");
  if (config_check_connection_string(database)) return memory_copy_text("***");
  /* libpq parses both DSN forms and marks secret options with dispchar "*". */
  PQconninfoOption *options = PQconninfoParse(database, NULL);
  if (!options) return memory_copy_text("***");
  char *text = NULL;
  size_t size;
  FILE *out = open_memstream(&text, &size);
  if (!out) {
    PQconninfoFree(options);
    return memory_copy_text("***");
  }
  const char *separator = "";
  for (const PQconninfoOption *option = options; option->keyword; option++) {
    if (!option->val) continue;
    fprintf(out, "%s%s=", separator, option->keyword);
    separator = " ";
    if (option->dispchar[0] == '*' || secret_occurs_in(option->val)) {
      fputs("***", out);
    } else if (strpbrk(option->val, " '\\") || !*option->val) {
      print_connection_value(option->val, out);
    } else {
      fputs(option->val, out);
    }
  }
  fclose(out);
  PQconninfoFree(options);
  return text;
}
