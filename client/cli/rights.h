/* Prints the broker's preview of a change of users or ACL entries. */
#ifndef PGCURSUS_CLI_RIGHTS_H
#define PGCURSUS_CLI_RIGHTS_H

#include "api_client.h"

/* Prints who gains and who loses what on standard error. With --quiet, it prints only the losses,
 * except in a dry run. */
void rights_report(const struct cli *cli, struct json_object *response, bool is_dry_run);

#endif
