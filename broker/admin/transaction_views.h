/* ListTransactions, DescribeTransactions and DescribeProducers (KIP-664), covering all protocols.
 */
#ifndef PGCURSUS_ADMIN_TRANSACTION_VIEWS_H
#define PGCURSUS_ADMIN_TRANSACTION_VIEWS_H

#include "admin/partition_logs.h"
#include "server/name_list.h"
#include "server/request.h"

struct txn_filter {
  const struct name_list *states; /* from txn_state_from_name(); NULL: any */
  const int64_t *producers;
  int32_t producer_count;  /* below 1: any */
  int64_t min_duration_ms; /* negative: any */
};

struct txn_listing {
  struct slice id;
  int64_t producer, epoch;
  const char *state; /* Kafka's name, such as "Ongoing" */
};
struct txn_listings {
  struct txn_listing *items;
  size_t count;
};

/* Lists transactional IDs. */
void transaction_views_list(struct request *request, const struct txn_filter *filter,
                            request_callback on_done);
struct txn_listings transaction_views_listed(struct request *request,
                                             const struct control_result *result);

struct txn_partition {
  struct slice topic;
  int32_t partition;
};
struct txn_description {
  struct slice id; /* first */
  int64_t producer, epoch;
  const char *state; /* Kafka's name */
  bool is_open;
  int32_t timeout_ms;
  int64_t begun_ms;                 /* Unix time; -1: not begun */
  struct txn_partition *partitions; /* sorted by topic */
  uint32_t partition_count;
};
struct txn_descriptions {
  struct txn_description *items;
  size_t count;
};

/* Describes the transactional IDs that exist, sorted by ID. */
void transaction_views_describe(struct request *request, struct name_list ids,
                                request_callback on_done);
struct txn_descriptions transaction_views_described(struct request *request,
                                                    const struct control_result *result);

/* Returns NULL if the ID is not listed. */
const struct txn_description *txn_descriptions_find(struct txn_descriptions list, struct slice id);

struct active_producer {
  size_t query; /* index of the partition's query */
  int64_t producer, epoch;
  int64_t appended_ms;      /* Unix time */
  int32_t last_sequence;    /* -1: none */
  int64_t txn_start_offset; /* -1: no open transaction */
};
struct active_producers {
  struct active_producer *items;
  size_t count;
};

/* Lists the active producers of partitions, in the order of `queries`. The `number` of a query is
 * ignored. */
void transaction_views_list_producers(struct request *request,
                                      const struct partition_query *queries, size_t count,
                                      request_callback on_done);
struct active_producers transaction_views_producers(struct request *request,
                                                    const struct control_result *result);

#endif
