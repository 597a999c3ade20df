/* The identity of a delivery to a share consumer. A member can acquire the same offset repeatedly,
 * so the offset alone does not identify one. */
#ifndef PGCURSUS_QUEUE_SHARE_DELIVERY_H
#define PGCURSUS_QUEUE_SHARE_DELIVERY_H

#include <stdint.h>

struct share_delivery {
  int64_t log_id;
  int32_t partition;
  int32_t attempt; /* the records' delivery count */
  int64_t first_offset, last_offset;
};

#endif
