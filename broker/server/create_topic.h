/* Topic creation for protocols that specify topics by Kafka-style configs. */
#ifndef PGCURSUS_SERVER_CREATE_TOPIC_H
#define PGCURSUS_SERVER_CREATE_TOPIC_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct control_result;
struct request;

/* Creates a topic. Counts below 1 select the broker's defaults. `columns` and `configs` are JSON
 * objects (topic/topic_configs.h). The result has the columns of enum topic_column. */
void create_topic(struct request *request, struct slice name, int32_t partitions,
                  int32_t replication_factor, struct slice columns, struct slice configs,
                  bool is_trial, void (*on_done)(struct request *, const struct control_result *));

#endif
