/* Keeps passwords out of messages and out of the process list, for the broker and the CLI. */
#ifndef PGCURSUS_BASE_SECRET_H
#define PGCURSUS_BASE_SECRET_H

#include <stdbool.h>

/* Returns a copy of the text, which the caller frees, with *** in place of the user information of
 * each URL, and of each value that follows "password=" or a similar name. */
char *secret_mask(const char *text) __attribute__((warn_unused_result));

/* Whether secret_mask() would change the text. */
bool secret_occurs_in(const char *text);

/* Overwrites the arguments that may contain a password, because every local user can read them in
 * the process list. These are the values of the long options for which `is_secret` returns true,
 * and the arguments that secret_mask() would change.
 *
 * Returns a copy of the original arguments, which lasts until the process ends. Call it once. */
char **secret_hide_arguments(int argc, char **argv, bool (*is_secret)(const char *option))
    __attribute__((warn_unused_result));

#endif
