/* Encoding of the topic configs in a request. */
#ifndef PGCURSUS_PROTOCOL_SRWV_CONFIGS_H
#define PGCURSUS_PROTOCOL_SRWV_CONFIGS_H

#include <stdbool.h>

#include "base/buffer.h"
#include "base/slice.h"

struct srwv_call;

/* Zero-initialize, call srwv_configs_add() for each config, then srwv_configs_end(). */
struct srwv_configs {
  struct buffer members;
  const char *error;    /* for the first invalid config; in the call's arena */
  bool is_unreplicated; /* an unsupported storage.mode was requested */
  struct slice object;  /* output: JSON for struct topic_change */
};

void srwv_configs_add(struct srwv_call *call, struct srwv_configs *configs, struct slice name,
                      struct slice value);

/* Responds with an error and returns false if a config is invalid. */
bool srwv_configs_end(struct srwv_call *call, struct srwv_configs *configs)
    __attribute__((warn_unused_result));

#endif
