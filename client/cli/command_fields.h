/* The field names of each CRS2 command. tools/list_commands.c generates this table from the
 * broker's. */
#ifndef PGCURSUS_CLI_COMMAND_FIELDS_H
#define PGCURSUS_CLI_COMMAND_FIELDS_H

/* Ends with a row whose command is NULL. Field names are separated by spaces. */
extern const struct command_fields { const char *command, *fields; } command_fields[];

#endif
