/* Subscriptions to client metrics (KIP-714). Each broker caches all of them, so that a client's
 * request for its subscription needs no query. */
#ifndef PGCURSUS_ADMIN_METRICS_SUBSCRIPTIONS_H
#define PGCURSUS_ADMIN_METRICS_SUBSCRIPTIONS_H

#include "auth/table_cache.h"
#include "base/arena.h"
#include "server/name_list.h"
#include "server/request.h"

enum subscription_config {
  SUBSCRIPTION_METRICS,
  SUBSCRIPTION_INTERVAL,
  SUBSCRIPTION_MATCH,
  SUBSCRIPTION_CONFIGS
};
extern const char *const subscription_config_names[SUBSCRIPTION_CONFIGS];

#define SUBSCRIPTION_DEFAULT_INTERVAL_MS 300000

/* The properties of a client that a subscription can match. */
enum client_attribute {
  CLIENT_INSTANCE_ID,
  CLIENT_ID,
  CLIENT_SOFTWARE_NAME,
  CLIENT_SOFTWARE_VERSION,
  CLIENT_SOURCE_ADDRESS,
  CLIENT_SOURCE_PORT,
  CLIENT_ATTRIBUTES
};

struct metrics_subscription {
  struct slice name;
  struct slice configs[SUBSCRIPTION_CONFIGS]; /* a null slice: not set */
  /* Set by metrics_subscription_parse(): */
  int32_t interval_ms;
  const struct regex *patterns[CLIENT_ATTRIBUTES]; /* NULL: any value */
};

struct metrics_subscriptions {
  struct table_cache table;
  struct arena arena;
  struct metrics_subscription *items; /* valid until control returns to the event loop */
  size_t count;
};

/* Starts loading the cache. Stop `table` before closing `control`, and close this after it. */
struct metrics_subscriptions *metrics_subscriptions_open(struct ev_loop *loop,
                                                         struct control *control);
void metrics_subscriptions_close(struct metrics_subscriptions *subscriptions); /* accepts NULL */

/* Copies a subscription's configs into the request's arena. None is set if it does not exist. */
struct metrics_subscription metrics_subscriptions_find(struct request *request, struct slice name);

/* Validates the configs and compiles them into the arena. Returns NULL or an error message. */
const char *metrics_subscription_parse(struct metrics_subscription *subscription,
                                       struct arena *arena);

/* Replaces a valid subscription, or deletes it if no config is set. */
void metrics_subscriptions_store(struct request *request,
                                 const struct metrics_subscription *subscription,
                                 request_callback on_done);

/* The union of the subscriptions that match a client. */
struct requested_metrics {
  struct name_list prefixes; /* in the request's arena; only "*" if all metrics are requested */
  int32_t interval_ms;
  int32_t id; /* the same on every broker; changes with the other members and the instance ID */
};
struct requested_metrics metrics_subscriptions_match(struct request *request,
                                                     const struct slice client[CLIENT_ATTRIBUTES]);

#endif
