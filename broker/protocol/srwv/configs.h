/* Configs of topics as clients set them. */
#ifndef PGCURSUS_PROTOCOL_SRWV_CONFIGS_H
#define PGCURSUS_PROTOCOL_SRWV_CONFIGS_H

#include <stdbool.h>

#include "base/buffer.h"
#include "base/slice.h"

struct srwv_call;

/* A zeroed struct, then each config that the client gives, then the end. */
struct srwv_configs {
  struct buffer column_members, other_members;
  const char *error;            /* about the first invalid config; in the call's arena */
  bool is_unreplicated;         /* records are to be stored in a way that there is not */
  struct slice columns, others; /* afterwards: the JSON objects of topic/topic_configs.h */
};

void srwv_configs_add(struct srwv_call *call, struct srwv_configs *configs, struct slice name,
                      struct slice value);

/* False, and answered: one of them cannot be. */
bool srwv_configs_end(struct srwv_call *call, struct srwv_configs *configs)
    __attribute__((warn_unused_result));

#endif
