/* Tells the user what a deletion destroys, as the broker's routes for effects report it. */
#ifndef PGCURSUS_CLI_EFFECTS_H
#define PGCURSUS_CLI_EFFECTS_H

#include "api_client.h"

/* Prints a notice for each element of a response's `effects`. Returns whether one needs --force. */
bool effects_report(const struct cli *cli, struct json_object *response);

/* Requests the effects as api_request() does, and prints them: as the result of a dry run, or else
 * as notices. Only a dry run reports an error response, since the deletion gets the same one.
 * Returns the exit status. */
int effects_show(struct cli *cli, const char *route, struct json_object *parameters, bool is_dry)
    __attribute__((warn_unused_result));

/* The option of the commands that can ask before they change anything. */
#define INTERACTIVE_OPTION(flag)                                                              \
  {                                                                                           \
    'i', "interactive", NULL, OPTION_FLAG, &(flag), 0, 0,                                     \
        "Show the effect and ask for a confirmation. It then does no more than it has shown." \
  }

/* Prints a question on stderr, and reads the answer from stdin. Returns EXIT_DONE for yes, and
 * otherwise reports an error. */
int effects_confirm(const char *format, ...)
    __attribute__((format(printf, 1, 2), warn_unused_result));

/* Prints the sentences of an array of effects on stderr, also with --quiet. */
void effects_print_question(struct json_object *effects);

/* Requests the effects as api_request() does, and asks whether to go on. If so, adds them to
 * `change`, the parameters of the deletion, as `shown`. Returns the exit status. */
int effects_ask(struct cli *cli, const char *route, struct json_object *parameters,
                struct json_object *change) __attribute__((warn_unused_result));

#endif
