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

#endif
