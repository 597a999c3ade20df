/* Chooses the broker or database that a command acts on. A connection option on the command line is
 * either used or a usage error. */
#ifndef PGCURSUS_CLI_TARGET_H
#define PGCURSUS_CLI_TARGET_H

#include "cli.h"

/* Sets `cli->target` after the command line has been parsed, and completes the settings if the
 * command connects. Reports a global option that the command would ignore. Returns the exit status.
 */
int target_choose(struct cli *cli, const struct option_usage *usage)
    __attribute__((warn_unused_result));

/* The row for --database in the options of a command that reads it. */
struct option_spec target_database_option(struct cli *cli);

#endif
