/* What the endpoints for consumer groups (api_group.c) share with those for queues. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_API_GROUP_H
#define PGCURSUS_HTTP_MANAGEMENT_API_GROUP_H

#include "http/management/routes.h"

/* The parameters of a list, in the order of its statement. */
#define GROUP_LIST_PARAMETERS                                                                      \
  OPTIONAL("search", "Case-insensitive substring of the name"),                                    \
      OPTIONAL("by_name", "Sort by name instead of by lag", .type = DB_BOOL, .has_default = true), \
      OPTIONAL("skip", "Number of results to skip", .type = DB_INT4, .maximum = INT32_MAX,         \
               .has_default = true),                                                               \
      OPTIONAL("limit", "Maximum number of results", .type = DB_INT4, .minimum = 1,                \
               .maximum = 1000, .otherwise = 200, .has_default = true)

/* Responds with the rows of `statement` that the client may list, in the route's `list`. The
 * statement takes the groups that the client may describe, the topics that it may not, whether to
 * list the groups of those topics, and then the route's parameters. */
void api_list_groups(struct api_call *call, const struct control_statement *statement);

/* Whether the client of `request`, a struct request, may see a group and its lag among the
 * consumers of a topic. */
bool api_shows_group(const void *request, const char *group);

/* Parses the result that describes one group, and removes the topics that the client may not
 * describe. Otherwise like api_parse_row(). */
struct json_object *api_parse_group(struct api_call *call, const struct control_result *result);

#endif
