/* State shared by the source files of the management API. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_MANAGEMENT_PRIVATE_H
#define PGCURSUS_HTTP_MANAGEMENT_MANAGEMENT_PRIVATE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/container_of.h"
#include "http/api/api.h"
#include "http/management/management.h"

struct history;
struct pages;

struct management {
  struct api_server api;
  struct front_end relay_front_end; /* for the calls of relay.c */
  struct protocol relay_protocol;
  struct management_options options;
  struct pages *pages;
  struct history *history;
  int64_t changed_us; /* last topic change through this broker's API */
  /* Cached status of the PostgreSQL server, as JSON. */
  struct buffer server;
  int64_t server_us; /* time of that query */
  bool is_querying_server;
};

static inline struct management *management_of(const struct api_call *call) {
  return container_of(call->server, struct management, api);
}

#endif
