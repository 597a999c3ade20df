/* Making a topic that there is not yet, for protocols whose clients set it up by configs. */
#ifndef PGCURSUS_SERVER_CREATE_TOPIC_H
#define PGCURSUS_SERVER_CREATE_TOPIC_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct control_result;
struct request;

/* Asks PostgreSQL for a topic. Numbers below 1 mean the broker's defaults; `columns` and `configs`
 * are JSON objects, see topic/topic_configs.h. The result has the columns of enum topic_column. */
void create_topic(struct request *request, struct slice name, int32_t partitions,
                  int32_t replication_factor, struct slice columns, struct slice configs,
                  bool is_trial, void (*on_done)(struct request *, const struct control_result *));

#endif
