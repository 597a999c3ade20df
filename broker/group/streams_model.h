/* The topologies, tasks and members of streams groups (KIP-1071), as the protocols see them. A list
 * with a negative count is absent. */
#ifndef PGCURSUS_GROUP_STREAMS_MODEL_H
#define PGCURSUS_GROUP_STREAMS_MODEL_H

#include <stdint.h>

#include "base/arena.h"
#include "base/slice.h"
#include "server/name_list.h"

/* Allocates the zeroed items of one of the lists below, unless `number` is negative. At the arena's
 * ceiling, the list is empty. */
#define STREAMS_LIST(arena, list, number)                                                      \
  ((list).count = (int32_t)(number),                                                           \
   (list).items = arena_try_allocate_zeroed(                                                   \
       arena, (list).count > 0 ? array_bytes((size_t)(list).count, sizeof *(list).items) : 0), \
   (list).count = (list).items ? (list).count : 0)

/* Topic configs or client tags. */
struct streams_pairs {
  struct streams_pair {
    struct slice key, value;
  } * items;
  int32_t count;
};

/* Tasks by subtopology ID, or partitions by topic name. */
struct streams_partitions {
  struct streams_partition_set {
    struct slice name;
    int32_t *partitions;
    int32_t count;
  } * items;
  int32_t count;
};

/* For each task, the sum of the offsets of its changelog partitions. */
struct streams_offsets {
  struct streams_offset {
    struct slice subtopology;
    int32_t partition;
    int64_t offset;
  } * items;
  int32_t count;
};

struct streams_tasks {
  struct streams_partitions active, standby;
};

struct streams_internal_topics {
  struct streams_internal_topic {
    struct slice name;
    int32_t partitions;         /* 0: derived from the topology */
    int16_t replication_factor; /* 0: the default */
    struct streams_pairs configs;
  } * items;
  int32_t count;
};

struct streams_subtopology {
  struct slice id;
  struct name_list sources;                    /* the application's input topics */
  struct name_list sinks;                      /* the repartition topics that it writes */
  struct streams_internal_topics repartitions; /* the repartition topics that it reads */
  struct streams_internal_topics changelogs;
  struct {
    struct name_list *items; /* input topics that must have equal numbers of partitions */
    int32_t count;
  } copartitioned;
};

struct streams_topology {
  int32_t epoch;
  struct streams_subtopology *items;
  int32_t count;
};

/* Where a member serves interactive queries. Absent if `host` has no data. */
struct streams_endpoint {
  struct slice host;
  uint16_t port;
};

/* The facts that a member reports about itself. */
struct streams_member_details {
  struct slice rack_id, process_id; /* absent if they have no data */
  struct streams_endpoint endpoint;
  struct streams_pairs client_tags;
  struct streams_offsets task_offsets, task_end_offsets;
};

#endif
