/* Topic creation for protocols that specify topics by Kafka-style configs. */
#ifndef PGCURSUS_SERVER_CREATE_TOPIC_H
#define PGCURSUS_SERVER_CREATE_TOPIC_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct control_result;
struct request;

struct new_topic {
  struct slice name;
  int32_t partitions, replication_factor; /* below 1: the broker's default */
  /* JSON objects, or null slices. See topic/topic_configs.h and admin/topic_admin.h. */
  struct slice columns, configs, assignments;
  bool validate_only;
};

/* Creates a topic. The result has the columns of enum topic_column. */
void create_topic(struct request *request, const struct new_topic *topic,
                  void (*on_done)(struct request *, const struct control_result *));

#endif
