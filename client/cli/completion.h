/* Shell completion.
 *
 * There is no separate list of commands and options. The command runs with `cli->completion` set,
 * and cli_parse() prints the candidates instead of parsing. */
#ifndef PGCURSUS_CLI_COMPLETION_H
#define PGCURSUS_CLI_COMPLETION_H

#include "cli.h"

struct completion {
  int count; /* words from the command name up to the one being completed */
  char **words;
  const char *prefix; /* the prefix being completed */
};

/* Prints one candidate per line. Returns the exit status. */
int completion_print(struct cli *cli, const struct option_usage *usage);

#endif
