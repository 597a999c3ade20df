/* Registry of waiters for new records. A waiter is woken once and must then read the partition.
 * Wake-ups may be spurious. A missed one only adds latency, because partitions with waiters are
 * also polled. */
#ifndef PGCURSUS_LOG_WAKE_H
#define PGCURSUS_LOG_WAKE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct wake;

/* Embedded in the waiter's struct. Register before reading, so that no append is missed in
 * between. */
struct wake_waiter {
  /* May register and remove waiters, itself and others. */
  void (*on_wake)(struct wake_waiter *waiter);
  int64_t offset; /* the first offset not yet seen */
  bool follows;   /* it will read the records from `offset` soon, so they are worth loading */
  /* Set before on_wake: the new end offset, or INT64_MAX if the log itself changed. */
  int64_t end_offset;
  /* private to log/wake.c */
  struct wake_partition *partition;
  struct wake_waiter *prev, *next;
};

struct wake *wake_create(void) __attribute__((returns_nonnull, warn_unused_result));
void wake_free(struct wake *wake);

void wake_add(struct wake *wake, struct wake_waiter *waiter, int64_t log_id, int32_t partition);

/* Harmless when the waiter is not registered. A zeroed waiter is not registered. */
void wake_remove(struct wake *wake, struct wake_waiter *waiter);

/* Wakes the waiters whose offset is below `end_offset`. They are removed before they are called.
 * Returns whether the partition had any waiter, woken or not. */
bool wake_signal(struct wake *wake, int64_t log_id, int32_t partition, int64_t end_offset);

/* The lowest offset of the partition's waiters that follow it, or INT64_MAX. */
int64_t wake_follower_offset(const struct wake *wake, int64_t log_id, int32_t partition);

/* Wakes all waiters of a changed or deleted log, or of every log if `log_id` is 0. */
void wake_signal_log(struct wake *wake, int64_t log_id);

/* Count and visit the partitions that have waiters. The visitor must not add or remove waiters. */
size_t wake_partition_count(const struct wake *wake);
void wake_each_partition(struct wake *wake,
                         void (*visit)(void *context, int64_t log_id, int32_t partition),
                         void *context);

#endif
