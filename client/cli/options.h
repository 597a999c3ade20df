/* Command-line options. One table per command drives both parsing and --help. */
#ifndef PGCURSUS_CLI_OPTIONS_H
#define PGCURSUS_CLI_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The program name in usage lines and errors. */
extern const char *options_program;

enum option_kind {
  OPTION_FLAG,    /* bool *: set to true */
  OPTION_SWITCH,  /* const char **: "true", or what follows `=` */
  OPTION_TEXT,    /* const char ** */
  OPTION_INTEGER, /* int64_t *: between minimum and maximum */
  OPTION_LIST,    /* struct option_list *: may be repeated */
};

#define OPTION_LIST_MAX 100

struct option_list {
  const char *items[OPTION_LIST_MAX];
  size_t count;
};

struct option_spec {
  char letter; /* 0 = none */
  const char *name;
  const char *argument; /* as shown in the help; NULL for flags */
  enum option_kind kind;
  void *target;
  int64_t minimum, maximum; /* for integers; both 0: any non-negative value */
  const char *help;         /* NULL: omitted from the help and from completions */
};

#define OPTIONS_GIVEN_MAX 64 /* more than any command has */

/* The options with a single value that have been parsed so far. */
struct options_given {
  struct {
    const void *target;
    const char *value;
  } items[OPTIONS_GIVEN_MAX];
  size_t count;
};

/* The value that the command line has for the option with this target, or NULL. */
const char *options_given_value(const struct options_given *given, const void *target);

/* The target of a command, which determines the global options that it accepts (target.c). */
enum command_target {
  TARGET_BROKER,
  TARGET_DATABASE,
  TARGET_IMPORT,               /* a database */
  TARGET_IMPORT_WITH_REGISTRY, /* a database and --target-registry */
  TARGET_NEW_CONTEXT,
  TARGET_NONE,
  TARGET_BROKER_OR_DATABASE,
};

/* A command's options and help text. */
struct option_usage {
  const char *command;     /* "topic create" */
  const char *synopsis;    /* what follows the command */
  const char *description; /* paragraphs */
  const char *examples;    /* may be NULL */
  const struct option_spec *options;
  size_t option_count;
  const struct option_spec *common; /* global options */
  size_t common_count;
  struct options_given *given; /* if set, a second, different value for an option is an error */
  enum command_target target;
  bool stop_at_word;           /* stop at the first positional argument */
  bool takes_negative_numbers; /* a word such as -7 is a positional argument */
};

enum option_outcome { OPTIONS_PARSED, OPTIONS_HELP_SHOWN, OPTIONS_WRONG };

/* Parses argv[1 ..]. Positional arguments are moved to argv[0 ..] and counted in `word_count`. `--`
 * ends the options. On OPTIONS_WRONG, an error has been written to stderr. */
enum option_outcome options_parse(const struct option_usage *usage, int argc, char **argv,
                                  int *word_count) __attribute__((warn_unused_result));

/* Prints the help on stdout. Global options are described only by `pgcursus --help`. */
void options_show_help(const struct option_usage *usage);
void options_show_common(const struct option_usage *usage);

/* Finds an option by letter or, if `letter` is 0, by long name. Returns NULL if there is none. */
const struct option_spec *options_find(const struct option_usage *usage, const char *name,
                                       size_t length, char letter);

/* Whether the option requires a value. */
bool options_take_value(const struct option_spec *spec);

#endif
