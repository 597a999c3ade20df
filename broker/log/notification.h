/* Codec for the notification that a broker sends after appending: partitions and their end offsets.
 * Pure functions.
 *
 * The format is `SENDER LOG:PARTITION=END,PARTITION=END;LOG:...` with decimal numbers. SENDER lets
 * a broker recognize its own notifications. */
#ifndef PGCURSUS_LOG_NOTIFICATION_H
#define PGCURSUS_LOG_NOTIFICATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A NOTIFY payload must be shorter than 8000 bytes. */
#define NOTIFICATION_SIZE 8000

struct partition_end {
  int64_t log_id;
  int32_t partition;
  int64_t end_offset;
};

/* Orders by log and partition, as notification_encode() expects. */
int partition_end_compare(const void *left, const void *right);

/* Writes as many end offsets as fit, NUL-terminated, and returns their number (at least one if
 * count > 0). `sender` has at most 64 bytes and no spaces. */
size_t notification_encode(const char *sender, const struct partition_end *ends, size_t count,
                           char text[NOTIFICATION_SIZE]) __attribute__((warn_unused_result));

/* Calls `visit` for each end offset, unless the notification is from `own_sender`. Returns false if
 * the text is malformed; the entries before the error have then been visited. */
bool notification_decode(const char *text, const char *own_sender,
                         void (*visit)(void *context, const struct partition_end *end),
                         void *context) __attribute__((warn_unused_result));

#endif
