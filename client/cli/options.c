/* Table-driven option parsing and help output. */
#include "options.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text_nearest.h"

const char *options_program = "pgcursus";

static const struct option_spec *find_in(const struct option_spec *specs, size_t count,
                                         const char *name, size_t length, char letter) {
  for (size_t i = 0; i < count; i++) {
    if (letter ? specs[i].letter == letter
               : strlen(specs[i].name) == length && memcmp(specs[i].name, name, length) == 0) {
      return &specs[i];
    }
  }
  return NULL;
}

const struct option_spec *options_find(const struct option_usage *usage, const char *name,
                                       size_t length, char letter) {
  const struct option_spec *spec =
      find_in(usage->options, usage->option_count, name, length, letter);
  return spec ? spec : find_in(usage->common, usage->common_count, name, length, letter);
}

static enum option_outcome wrong(const struct option_usage *usage, const char *option,
                                 size_t length, const char *problem) {
  fprintf(stderr, "%s: %.*s: %s (see: %s %s%s--help)\n", options_program, (int)length, option,
          problem, options_program, usage->command, *usage->command ? " " : "");
  return OPTIONS_WRONG;
}

static enum option_outcome reject_unknown(const struct option_usage *usage, const char *word,
                                          size_t length) {
  char *name = strndup(word + 2, length - 2);
  struct text_nearest nearest = text_nearest_to(name ? name : "");
  for (size_t i = 0; i < usage->option_count; i++) {
    text_offer(&nearest, slice_text(usage->options[i].name));
  }
  for (size_t i = 0; i < usage->common_count; i++) {
    text_offer(&nearest, slice_text(usage->common[i].name));
  }
  char problem[120] = "unknown option";
  if (nearest.found.length) {
    snprintf(problem, sizeof problem, "unknown option; did you mean --%.*s?",
             SLICE_PRINT(nearest.found));
  }
  free(name);
  return wrong(usage, word, length, problem);
}

static bool store_integer(const struct option_spec *spec, const char *value, char *problem,
                          size_t size) {
  int64_t maximum = spec->minimum == 0 && spec->maximum == 0 ? INT64_MAX : spec->maximum;
  char *end;
  errno = 0;
  int64_t number = (int64_t)strtoll(value, &end, 10);
  if (errno || end == value || *end || number < spec->minimum || number > maximum) {
    if (maximum == INT64_MAX) {
      snprintf(problem, size, "must be an integer of at least %lld", (long long)spec->minimum);
    } else {
      snprintf(problem, size, "must be an integer from %lld to %lld", (long long)spec->minimum,
               (long long)maximum);
    }
    return false;
  }
  *(int64_t *)spec->target = number;
  return true;
}

static bool store_item(const struct option_spec *spec, const char *value, char *problem,
                       size_t size) {
  struct option_list *list = spec->target;
  if (list->count == OPTION_LIST_MAX) {
    snprintf(problem, size, "--%s is given more than %d times", spec->name, OPTION_LIST_MAX);
    return false;
  }
  list->items[list->count++] = value;
  return true;
}

const char *options_given_value(const struct options_given *given, const void *target) {
  for (size_t i = 0; i < given->count; i++) {
    if (given->items[i].target == target) return given->items[i].value;
  }
  return NULL;
}

/* Returns false if the option already has another value, which this one would replace. */
static bool note_given(struct options_given *given, const struct option_spec *spec,
                       const char *value) {
  if (given == NULL || spec->kind == OPTION_FLAG || spec->kind == OPTION_LIST) return true;
  const char *earlier = options_given_value(given, spec->target);
  if (earlier) return strcmp(earlier, value) == 0;
  assert(given->count < OPTIONS_GIVEN_MAX);
  given->items[given->count].target = spec->target;
  given->items[given->count].value = value;
  given->count++;
  return true;
}

static bool store(const struct option_usage *usage, const struct option_spec *spec,
                  const char *value, char *problem, size_t size) {
  if (value == NULL) value = "true";
  if (!note_given(usage->given, spec, value)) {
    snprintf(problem, size, "is given twice, but takes only one value");
    return false;
  }
  switch (spec->kind) {
    case OPTION_FLAG:
      *(bool *)spec->target = true;
      return true;
    case OPTION_SWITCH:
    case OPTION_TEXT:
      *(const char **)spec->target = value;
      return true;
    case OPTION_INTEGER:
      return store_integer(spec, value, problem, size);
    case OPTION_LIST:
      return store_item(spec, value, problem, size);
  }
  return false;
}

bool options_take_value(const struct option_spec *spec) {
  return spec->kind != OPTION_FLAG && spec->kind != OPTION_SWITCH;
}

/* A cursor over the words. */
struct words {
  int count, next;
  char **values;
};

static enum option_outcome parse_long(const struct option_usage *usage, const char *word,
                                      struct words *words) {
  const char *name = word + 2;
  const char *equals = strchr(name, '=');
  size_t length = equals ? (size_t)(equals - name) : strlen(name);
  const struct option_spec *spec = options_find(usage, name, length, 0);
  if (!spec) return reject_unknown(usage, word, length + 2);
  const char *value = equals ? equals + 1 : NULL;
  if (value && spec->kind == OPTION_FLAG) return wrong(usage, word, length + 2, "takes no value");
  if (!value && options_take_value(spec)) {
    if (words->next == words->count) return wrong(usage, word, length + 2, "needs a value");
    value = words->values[words->next++];
  }
  char problem[96];
  if (!store(usage, spec, value, problem, sizeof problem))
    return wrong(usage, word, length + 2, problem);
  return OPTIONS_PARSED;
}

/* Parses short options: -e, -en5, -n5 or -n 5. */
static enum option_outcome parse_letters(const struct option_usage *usage, const char *word,
                                         struct words *words) {
  for (const char *letter = word + 1; *letter; letter++) {
    const char shown[] = {'-', *letter, '\0'};
    const struct option_spec *spec = options_find(usage, NULL, 0, *letter);
    if (*letter == 'h' && !spec) {
      options_show_help(usage);
      return OPTIONS_HELP_SHOWN;
    }
    if (!spec) return wrong(usage, shown, 2, "unknown option");
    const char *value = NULL;
    if (options_take_value(spec)) {
      value = letter + 1;
      if (!*value && words->next == words->count) return wrong(usage, shown, 2, "needs a value");
      if (!*value) value = words->values[words->next++];
    }
    char problem[96];
    if (!store(usage, spec, value, problem, sizeof problem)) return wrong(usage, shown, 2, problem);
    if (value) break;
  }
  return OPTIONS_PARSED;
}

enum option_outcome options_parse(const struct option_usage *usage, int argc, char **argv,
                                  int *word_count) {
  struct words words = {.count = argc, .next = 1, .values = argv};
  int kept = 0;
  bool ended = false;
  while (words.next < argc) {
    char *word = argv[words.next++];
    bool is_option = word[0] == '-' && word[1] != '\0' &&
                     !(usage->takes_negative_numbers && isdigit((unsigned char)word[1]));
    if (ended || !is_option) {
      argv[kept++] = word;
      ended = ended || usage->stop_at_word;
      continue;
    }
    if (strcmp(word, "--") == 0) {
      ended = true;
      continue;
    }
    if (strcmp(word, "--help") == 0) {
      options_show_help(usage);
      return OPTIONS_HELP_SHOWN;
    }
    enum option_outcome outcome =
        word[1] == '-' ? parse_long(usage, word, &words) : parse_letters(usage, word, &words);
    if (outcome != OPTIONS_PARSED) return outcome;
  }
  *word_count = kept;
  return OPTIONS_PARSED;
}

/* ---- help ------------------------------------------------------------------------------------ */

#define HELP_WIDTH 100
#define HELP_INDENT 27

/* Prints word-wrapped, indented text, keeping its newlines. The cursor is at `column`. */
static void print_wrapped(const char *text, int indent, int column) {
  bool begins = true;
  while (*text) {
    int length = (int)strcspn(text, " \n");
    if (!begins && column + 1 + length > HELP_WIDTH) {
      putchar('\n');
      column = 0;
      begins = true;
    }
    column += begins ? printf("%*s", indent - column, "") : printf(" ");
    column += printf("%.*s", length, text);
    begins = false;
    text += length;
    if (*text == '\n') {
      while (*text == '\n') putchar(*text++);
      column = 0;
      begins = true;
    } else if (*text) {
      text++;
    }
  }
  putchar('\n');
}

static void print_options(const char *title, const struct option_spec *specs, size_t count) {
  if (count == 0) return;
  printf("\n%s\n", title);
  for (size_t i = 0; i < count; i++) {
    const struct option_spec *spec = &specs[i];
    if (!spec->help) continue;
    int column = spec->letter ? printf("  -%c, ", spec->letter) : printf("      ");
    column += printf("--%s", spec->name);
    if (spec->argument && spec->kind == OPTION_SWITCH) column += printf("[=%s]", spec->argument);
    if (spec->argument && spec->kind != OPTION_SWITCH) column += printf(" %s", spec->argument);
    if (column >= HELP_INDENT) {
      putchar('\n');
      column = 0;
    }
    print_wrapped(spec->help, HELP_INDENT, column);
  }
}

void options_show_common(const struct option_usage *usage) {
  print_options("Global options:", usage->common, usage->common_count);
}

void options_show_help(const struct option_usage *usage) {
  printf("Usage: %s %s%s%s\n\n", options_program, usage->command, *usage->command ? " " : "",
         usage->synopsis);
  print_wrapped(usage->description, 2, 0);
  print_options("Options:", usage->options, usage->option_count);
  if (usage->examples) printf("\nExamples:\n%s", usage->examples);
  if (*usage->command) {
    puts(
        "\n"
        "For global options (-b HOST:PORT, --json, --retry-ms N, ...), see: pgcursus --help");
  }
}
