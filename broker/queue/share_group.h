/* Share groups (KIP-932): consumers acquire and acknowledge individual records. The state is kept
 * in SQL, so consumers may be connected to different brokers. The SQL functions only assign
 * offsets; the records come through the normal read path. */
#ifndef PGCURSUS_QUEUE_SHARE_GROUP_H
#define PGCURSUS_QUEUE_SHARE_GROUP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/array.h"
#include "db/control.h"
#include "group/park.h"
#include "group/partition_list.h"
#include "log/read/read.h"
#include "log/read/visible.h"
#include "log/wake.h"
#include "topic/topics.h"

struct front_end;
struct request;
struct share_delivery;

/* The acquisition lock duration that responses report if the group's could not be read. */
#define SHARE_LOCK_DURATION_MS 30000

/* ---- acquiring records ---- */

/* A partition to acquire records from. */
struct share_source {
  const struct topic *topic; /* must outlive the request */
  int32_t partition;
  int64_t max_bytes; /* like that of share_acquire, for this partition; 0 or less: no limit */
  /* private to share_group.c */
  struct share_acquire *acquire;
  struct wake_waiter waiter;
  int64_t known_end;
};

/* A range of consecutive acquired records. */
struct share_range {
  int64_t log_id;
  int32_t partition;
  int32_t delivery_count; /* 1 on first delivery */
  bool has_copy;          /* redriven or kept jobs, which are not read from the log */
  int64_t first_offset, last_offset;
  int64_t end_offset;     /* the last stable offset, with needs_end_offsets */
  struct visible records; /* may extend beyond last_offset */
};

/* A request to acquire records. The caller allocates it zeroed in the request's arena and fills in
 * `base.group` and the public members. The request's `state` points to it until `on_done`. */
struct share_acquire {
  struct parked base;  /* first */
  struct slice worker; /* member id */
  struct share_source *sources;
  unsigned source_count;
  int64_t max_records;
  int64_t max_bytes; /* of the encoded records; the first record may exceed it */
  /* An upper bound of a record's encoded size, and the bytes that each stored batch adds. */
  size_t (*measure)(const struct share_acquire *acquire, const struct log_record *record);
  size_t batch_overhead;
  int64_t wait_ms;        /* maximum wait for records; 0: none */
  bool from_end;          /* start at the end of a partition that is new to the group */
  bool may_join_late;     /* wait up to wait_ms before rejecting an unknown member */
  bool needs_end_offsets; /* read the records from PostgreSQL, together with their end_offset */
  bool has_no_member;     /* see queue/queue_worker.h */
  int64_t lease_ms;       /* with has_no_member; 0: the group's */
  /* A successful result may have no ranges. */
  void (*on_done)(struct request *request, const struct control_result *result);

  /* Valid from on_done() until share_acquire_release(). Sorted by log, partition and offset; none
   * is empty. */
  struct share_range *ranges;
  unsigned range_count;
  int32_t lock_duration_ms; /* the group's; unchanged if the query failed */
  int64_t group_id;         /* only with has_no_member */

  /* private to share_group.c */
  struct slice logs, partitions;
  int64_t until_us;
  bool has_waited;
  bool was_rejected; /* the last query did not know the member */
  unsigned checked;  /* the sources whose topics have been checked since the last wake-up */
  struct topic_load load;
  unsigned current;
  int64_t read_bytes;
  struct read_request read;
  struct control_result outcome; /* a success, unless reading the records has failed */
};

void share_acquire(struct request *request, struct share_acquire *acquire);
void share_acquire_release(struct share_acquire *acquire);

/* ---- acknowledging records ---- */

enum share_ack_type {
  SHARE_ACK_GAP,     /* no record at this offset */
  SHARE_ACK_ACCEPT,  /* processed */
  SHARE_ACK_RELEASE, /* failed: available for redelivery after the group's backoff */
  SHARE_ACK_REJECT,  /* unprocessable: dead-letter it */
  SHARE_ACK_RENEW,   /* extend the acquisition lock (KIP-1222) */
  SHARE_ACK_UNDO,    /* never sent to the consumer: available for redelivery at once */
  SHARE_ACK_TYPES
};

/* Zero the struct, add each range, then call share_acknowledge(). */
struct share_acks {
  struct slice group, worker;
  struct db_array logs, partitions, firsts, lasts, outcomes;
};

void share_acks_add(struct share_acks *acks, int64_t log_id, int32_t partition,
                    int64_t first_offset, int64_t last_offset, enum share_ack_type outcome);

/* Sends and clears the acknowledgements, of which there may be none. Pass a CONTROL_OK result to
 * share_was_acknowledged() and share_lock_duration_ms(). */
void share_acknowledge(struct request *request, struct share_acks *acks,
                       void (*on_done)(struct request *request,
                                       const struct control_result *result));

/* Releases those of the deliveries that the member still holds. */
void share_release(struct request *request, struct slice group, struct slice worker,
                   const struct share_delivery *deliveries, size_t count,
                   void (*on_done)(struct request *request, const struct control_result *result));

/* Like share_release(), for a member whose connection has closed. If it fails, or the broker is
 * shutting down, the acquisition locks just expire. */
void share_release_abandoned(struct front_end *front_end, struct slice group, struct slice worker,
                             const struct share_delivery *deliveries, size_t count);

/* False if the member no longer held one of the records that it acknowledged in this partition, or
 * may not renew it. In that case none of the partition's acknowledgements were applied. */
bool share_was_acknowledged(const struct control_result *result, int64_t log_id, int32_t partition);

/* The group's share.record.lock.duration.ms. */
int32_t share_lock_duration_ms(const struct control_result *result);

#endif
