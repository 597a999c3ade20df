/* The CRS2 protocol's per-broker state, shared by all connections. */
#ifndef PGCURSUS_PROTOCOL_CRS2_CRS2_H
#define PGCURSUS_PROTOCOL_CRS2_CRS2_H

#include "server/front_end.h"

struct push;

struct crs2 {
  struct front_end base; /* first; provides crs2->topics and so on */
  struct push *pushes;   /* active STREAM pushes */
};

extern const struct protocol crs2_protocol;

#endif
