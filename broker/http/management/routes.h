/* The route tables of the management API, one per subject. routes.c lists them. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_ROUTES_H
#define PGCURSUS_HTTP_MANAGEMENT_ROUTES_H

#include "http/api/api.h"

/* Required and optional parameters. */
#define REQUIRED(title, text, ...) \
  { .name = title, .help = text, .is_required = true, __VA_ARGS__ }
#define OPTIONAL(title, text, ...) \
  { .name = title, .help = text, __VA_ARGS__ }

extern const struct api_route check_routes[];        /* api_checks.c */
extern const struct api_route group_routes[];        /* api_group.c */
extern const struct api_route effect_routes[];       /* api_effects.c */
extern const struct api_route erasure_routes[];      /* api_erasure.c */
extern const struct api_route queue_routes[];        /* api_queue.c */
extern const struct api_route schedule_routes[];     /* api_schedules.c */
extern const struct api_route bucket_routes[];       /* api_buckets.c */
extern const struct api_route connector_routes[];    /* api_connectors.c */
extern const struct api_route topic_detail_routes[]; /* api_topic_details.c */
extern const struct api_route topic_effect_routes[]; /* api_topic_effects.c */
extern const struct api_route remote_routes[];       /* api_remote.c */
extern const struct api_route schema_routes[];       /* api_schemas.c */
extern const struct api_route user_routes[];         /* api_users.c */
extern const struct api_route acl_routes[];          /* api_acls.c */
extern const struct api_route quota_routes[];        /* api_quotas.c */
extern const struct api_route right_routes[];        /* api_rights.c */

/* The users in sasl_users with their permissions, as a JSON object in the request's arena. */
struct slice api_configured_users(struct request *request);

/* The response of a route that previews a deletion. */
#define EFFECTS "`effects`, each with a `kind`, a `name`, a `count`, a `message` and `needs_force`."

/* The parameter with which a change is bounded by its preview; see check_effects_shown(). */
#define SHOWN                                                                                    \
  OPTIONAL("shown",                                                                              \
           "The `effects` of the preview. The request fails with `effects_changed` if it would " \
           "do more",                                                                            \
           .convert = api_convert_shown)
const char *api_convert_shown(struct arena *arena, struct slice *text);

/* For a list whose response also has `total`. */
#define PAGE_PARAMETERS                                                                          \
  OPTIONAL("limit", "Maximum number of results", .type = DB_INT8, .minimum = 1, .maximum = 1000, \
           .otherwise = 1000, .has_default = true),                                              \
      OPTIONAL("skip", "Number of results to skip", .type = DB_INT8, .maximum = INT32_MAX,       \
               .has_default = true)

#endif
