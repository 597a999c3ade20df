/* Connection settings and the file of saved contexts.
 *
 * Options take precedence over the context, and the context over the environment. The context is
 * the one named by --context or $PGCURSUS_CONTEXT, or else the current one. The current context is
 * ignored if -b, --database or $PGCURSUS_BROKER is set, so that its password is not sent to a
 * different broker.
 *
 * The broker and the database come from one source, because two sources may describe different
 * installations. */
#ifndef PGCURSUS_CLI_SETTINGS_H
#define PGCURSUS_CLI_SETTINGS_H

#include <json-c/json.h>

#include "cli.h"

/* Fills in the settings that no option has set. Only the first call has an effect. Returns the exit
 * status. */
int settings_complete(struct cli *cli) __attribute__((warn_unused_result));

/* Loads {"current": NAME, "contexts": {NAME: {"broker": "HOST:PORT", ...}}}. Returns an empty
 * object if the file does not exist. Reports an error and returns NULL if it is unreadable. */
struct json_object *settings_load_file(void) __attribute__((warn_unused_result));

/* Replaces the file atomically, with mode 0600. Returns the exit status. */
int settings_store_file(struct json_object *file) __attribute__((warn_unused_result));

/* The "contexts" object, created if missing. */
struct json_object *settings_contexts(struct json_object *file);

/* Builds a context from the options, with absolute file paths. Reports an error and returns NULL if
 * a file is missing. */
struct json_object *settings_describe(const struct cli *cli) __attribute__((warn_unused_result));

/* Finds a context. If it does not exist, reports that with a suggestion and returns NULL. */
struct json_object *settings_find(struct json_object *file, const char *name);

#endif
