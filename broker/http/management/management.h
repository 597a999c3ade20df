/* The management API, which the console and the CLI use, and the console's pages. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_MANAGEMENT_H
#define PGCURSUS_HTTP_MANAGEMENT_MANAGEMENT_H

struct management;
struct db_health;
struct exchange;
struct listener;
struct relayed_request;
struct services;

extern const struct api management_api; /* routes.c */
extern const struct api status_api;     /* status_routes.c */

/* The referenced objects may be initialized later, but before the event loop starts. */
struct management_options {
  const struct services *parts;
  const struct db_health *health;
  struct listener *const *listener;
};

struct management *management_open(const struct management_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Responds now or asynchronously. */
void management_handle(struct management *management, struct exchange *exchange);

/* Likewise for a request that a wire protocol has received (server/api_relay.h). */
void management_relay(struct management *management, const struct relayed_request *relayed);

/* These do for waiting HTTP requests what their namesakes in server/front_end.h do. */
void management_notify(struct management *management, const char *text);
void management_check_users(struct management *management);
void management_drain(struct management *management);

/* No request may be pending, so close the services first. Accepts NULL. */
void management_close(struct management *management);

#endif
