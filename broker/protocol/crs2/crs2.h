/* The CRS2 front end of a node: what its sessions and commands share. */
#ifndef PGCURSUS_PROTOCOL_CRS2_CRS2_H
#define PGCURSUS_PROTOCOL_CRS2_CRS2_H

#include "server/front_end.h"

struct push;

struct crs2 {
  struct front_end;         /* first; so the node's parts are crs2->topics and the like */
  struct push *pushes;      /* list of those that STREAMs have begun */
  unsigned open_push_count; /* of those */
};

extern const struct protocol crs2_protocol;

#endif
