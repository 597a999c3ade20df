/* Listing and changing the stored client quotas (KIP-546). auth/quotas.h enforces them. */
#ifndef PGCURSUS_ADMIN_CLIENT_QUOTAS_H
#define PGCURSUS_ADMIN_CLIENT_QUOTAS_H

#include "server/request.h"

/* The values of a quota, in the order of the columns of client_quotas. */
enum quota_key {
  QUOTA_PRODUCER_BYTE_RATE,
  QUOTA_CONSUMER_BYTE_RATE,
  QUOTA_REQUEST_RATE,
  QUOTA_MAX_GROUPS, /* from here on: counts, which may be 0 and apply only to users */
  QUOTA_MAX_GROUP_MEMBERS,
  QUOTA_MAX_TRANSACTIONAL_IDS,
  QUOTA_MAX_SUBJECTS,
  QUOTA_MAX_TOPICS,
  QUOTA_KEYS
};
extern const char *const quota_key_names[QUOTA_KEYS];
#define QUOTA_KEY_LIST                                                                    \
  "producer_byte_rate, consumer_byte_rate, request_rate, max_groups, max_group_members, " \
  "max_transactional_ids, max_subjects or max_topics"

/* Special values. Others are rates per second, or counts. */
#define QUOTA_UNLIMITED (-1) /* not set */
#define QUOTA_UNCHANGED (-2) /* only when setting */
struct quota_rates {
  int64_t values[QUOTA_KEYS];
};

/* Returns QUOTA_UNCHANGED for every key. */
struct quota_rates quota_rates_unchanged(void);

/* `user` and `client_id` are "*" for the default entity, and empty if they are not part of the
 * entity. */
struct client_quota {
  struct slice user, client_id;
  struct quota_rates rates;
};
struct client_quotas {
  struct client_quota *items;
  size_t count;
};

/* Returns NULL, or why the quota could apply to no client. Removing values is always possible. */
const char *client_quota_check(const struct client_quota *quota);

/* Lists all quotas. */
void client_quotas_list(struct request *request, request_callback on_done);
struct client_quotas client_quotas_listed(struct request *request,
                                          const struct control_result *result);

/* Creates or changes a quota. */
void client_quotas_set(struct request *request, const struct client_quota *quota,
                       request_callback on_done);

struct quota_defaults {
  bool is_enforced;         /* false disables all quotas */
  struct quota_rates rates; /* of the default user */
};

/* Reads the cluster-wide quota settings. */
void client_quotas_get_defaults(struct request *request, request_callback on_done);
struct quota_defaults client_quotas_defaults(const struct control_result *result);

/* Changes the cluster-wide quota settings. `enforces` enables enforcement if positive, disables it
 * if 0, and leaves it unchanged if negative. */
void client_quotas_set_defaults(struct request *request, int enforces, struct quota_rates rates,
                                request_callback on_done);

#endif
