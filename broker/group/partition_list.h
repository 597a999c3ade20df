/* A list of partitions to pass to SQL as two parallel arrays. */
#ifndef PGCURSUS_GROUP_PARTITION_LIST_H
#define PGCURSUS_GROUP_PARTITION_LIST_H

#include "db/array.h"

/* A zeroed struct is an empty list. The function that takes the list frees its memory. */
struct partition_list {
  struct db_array log_ids, partitions;
};

static inline void partition_list_add(struct partition_list *list, int64_t log_id,
                                      int32_t partition) {
  if (list->log_ids.count == 0) {
    db_array_begin(&list->log_ids, DB_INT8);
    db_array_begin(&list->partitions, DB_INT4);
  }
  db_array_add_int8(&list->log_ids, log_id);
  db_array_add_int4(&list->partitions, partition);
}

static inline bool partition_list_is_empty(const struct partition_list *list) {
  return list->log_ids.count == 0;
}

/* Moves the encoded arrays into the arena and empties the list. */
static inline void partition_list_keep(struct partition_list *list, struct arena *arena,
                                       struct slice *log_ids, struct slice *partitions) {
  if (partition_list_is_empty(list)) {
    db_array_begin(&list->log_ids, DB_INT8);
    db_array_begin(&list->partitions, DB_INT4);
  }
  *log_ids = db_array_keep(&list->log_ids, arena);
  *partitions = db_array_keep(&list->partitions, arena);
}

#endif
