/* The `offsets` field of BATCH_COMMIT and SEND_OFFSETS_TO_TXN: `P<partition>:<next>,...`. Pure. */
#ifndef PGCURSUS_PROTOCOL_CRS2_OFFSET_LIST_H
#define PGCURSUS_PROTOCOL_CRS2_OFFSET_LIST_H

#include <stdint.h>

#include "base/slice.h"

#define OFFSET_LIST_MAX 1024u

struct offset_list {
  unsigned count;
  int32_t partitions[OFFSET_LIST_MAX];
  int64_t offsets[OFFSET_LIST_MAX]; /* next offset to read */
};

/* Parses 1 to 1024 entries with distinct partitions. Returns NULL, or the reason for failure. */
const char *offset_list_parse(struct slice text, struct offset_list *list)
    __attribute__((warn_unused_result));

#endif
