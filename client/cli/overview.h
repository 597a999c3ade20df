/* A cluster snapshot for `cluster` and `top`. */
#ifndef PGCURSUS_CLI_OVERVIEW_H
#define PGCURSUS_CLI_OVERVIEW_H

#include "cli.h"
#include "table.h"

/* Groups beyond this many are only counted, because loading one costs a request per partition. */
#define OVERVIEW_GROUPS 100u

struct overview_broker {
  char *id, *address;
  bool is_alive;
  int64_t leader_count; /* partitions that it leads */
  int64_t connections;  /* to PostgreSQL; -1: unknown */
};

struct overview_topic {
  char *name;
  int64_t partitions, end; /* sum of end offsets */
};

struct overview_group {
  char *name, *state;
  int64_t members, lag, committed; /* sum of committed offsets */
  bool is_lag_uncertain;
};

/* A PostgreSQL session that holds a partition lock. */
#define OVERVIEW_HOLDERS 20u
struct overview_holder {
  char *topic, *partition, *group, *application, *state, *seconds, *waiting;
};

struct overview {
  int64_t taken_at; /* monotonic microseconds */
  struct overview_broker *brokers;
  struct overview_topic *topics;
  struct overview_group *groups;
  struct overview_holder *holders;
  size_t broker_count, topic_count, group_count, holder_count;
  size_t more_groups;
  char *database_problem; /* why holders and connections are unknown, as a sentence; or NULL */
  char *storage;          /* the broker's summary of disk usage; NULL: unknown */
  bool has_storage_problem;
  int64_t connections, max_connections; /* server-wide; 0: unknown */
};

/* Loads brokers, topics and optionally groups. Returns the exit status. Call overview_release()
 * even after a failure. */
int overview_take(struct cli *cli, bool with_groups, struct overview *overview)
    __attribute__((warn_unused_result));

void overview_release(struct overview *overview);

/* The table of brokers. */
extern const struct table_column overview_broker_columns[5];
void overview_add_brokers(const struct overview *overview, struct table *table);

#endif
