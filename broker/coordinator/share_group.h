/* Work queues: groups whose records are handed out one by one, to whichever worker asks. The rules
 * are in SQL (sql/functions/queue), so workers may sit on different nodes. PostgreSQL only says
 * which records a worker gets; the records come from where all readers get them. */
#ifndef PGCURSUS_COORDINATOR_SHARE_GROUP_H
#define PGCURSUS_COORDINATOR_SHARE_GROUP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "coordinator/park.h"
#include "db/array.h"
#include "db/control.h"
#include "log/read/read.h"
#include "log/read/visible.h"
#include "log/wake.h"

struct request;
struct topic;

/* How long records are a worker's that does not say more, and how long a worker may be silent. */
#define WORK_LEASE_MS 30000
#define WORK_BEAT_MS 5000
#define WORK_SESSION_MS 45000

/* ------------------------------------------------------------------ who works, and how far it is
 */

#define WORK_LEAVES (-1)

/* A worker joins, says that it is still there, or leaves. The texts are valid for PostgreSQL. */
struct work_beat {
  struct slice group, worker;
  int64_t epoch;       /* that it was told last; 0: it joins; WORK_LEAVES */
  struct slice topics; /* an array of those that it wants records of; without data: as before */
  struct slice rack_id, client_id;
};

/* `on_done` gets a row; see beat_worker.sql. */
enum work_beat_column { BEAT_STATUS, BEAT_EPOCH, BEAT_TOPICS };
void work_beat(struct request *request, const struct work_beat *beat,
               void (*on_done)(struct request *request, const struct control_result *result));

/* Queues with their workers, how far they have come, and what is set for them: see the functions in
 * SQL. And how somebody has one go on elsewhere (move_queues.sql) or sets where it begins. */
extern const struct control_statement queue_workers, queue_offsets, queue_settings, queue_move,
    queue_set;
enum worker_column {
  WORKER_GROUP,
  WORKER_ID,
  WORKER_RACK,
  WORKER_CLIENT_ID,
  WORKER_CLIENT_HOST,
  WORKER_TOPICS,
  WORKER_EPOCH,
};
enum queue_offset_column {
  QUEUE_TOPIC,
  QUEUE_PARTITION,
  QUEUE_START,
  QUEUE_LEADER_EPOCH,
  QUEUE_LOG,
  QUEUE_LAG,
};
enum queue_setting_column { QUEUE_NAME, QUEUE_FROM_END };

/* ------------------------------------------------------------------ taking records */

/* Where a worker wants records from. */
struct work_source {
  const struct topic *topic; /* stays as long as the request */
  int32_t partition;
  /* private to share_group.c */
  struct work_take *take;
  struct wake_waiter waiter;
  int64_t known_end;
};

/* Neighbouring records that the worker has from now on. */
struct work_lot {
  int64_t log_id;
  int32_t partition;
  int32_t delivery_count; /* 1: nobody has had them before */
  int64_t first_offset, last_offset;
  int64_t end_offset;     /* of the partition, as far as was seen */
  struct visible records; /* holds them, and perhaps some behind the last */
};

/* The caller fills a zeroed struct in the request's arena, but for the first part. Until the answer
 * the request's `state` is this struct. */
struct work_take {
  struct parked;       /* first; the group is there */
  struct slice worker; /* who has joined */
  struct work_source *sources;
  unsigned source_count;
  int64_t most_records;
  int64_t most_bytes; /* about; one record always comes */
  int64_t wait_ms;    /* for records to come; 0: not at all */
  bool from_end;      /* a queue that had nothing of a partition begins there with what comes now */
  bool may_join_late; /* a worker that has not joined waits, too, before it is refused */
  /* `result` says whether it went well; then there may be no lots. */
  void (*on_done)(struct request *request, const struct control_result *result);

  /* In on_done(), until work_take_release(): by log, partition and offset, each with a record. */
  struct work_lot *lots;
  unsigned lot_count;

  /* private to share_group.c */
  struct slice logs, partitions;
  int64_t until_us;
  bool has_waited;
  unsigned current;
  struct read_request read;
};

void work_take(struct request *request, struct work_take *take);
void work_take_release(struct work_take *take);

/* ------------------------------------------------------------------ what became of them */

enum work_outcome {
  WORK_SKIPPED,  /* there is no record */
  WORK_ACCEPTED, /* done */
  WORK_RELEASED, /* for others to try */
  WORK_REJECTED, /* nobody can do it: to the dead letters */
  WORK_EXTENDED, /* it takes longer */
  WORK_OUTCOMES
};

/* A zeroed struct, then each stretch, then work_settle(). */
struct work_settlement {
  struct slice group, worker;
  struct db_array logs, partitions, firsts, lasts, outcomes;
};

void work_settlement_add(struct work_settlement *settlement, int64_t log_id, int32_t partition,
                         int64_t first_offset, int64_t last_offset, enum work_outcome outcome);

/* `on_done` gets what work_was_settled() reads. The settlement is empty then. */
void work_settle(struct request *request, struct work_settlement *settlement,
                 void (*on_done)(struct request *request, const struct control_result *result));

/* Gives back whatever the worker has of some partitions: two arrays. */
void work_release(struct request *request, struct slice group, struct slice worker,
                  struct slice logs, struct slice partitions,
                  void (*on_done)(struct request *request, const struct control_result *result));

/* False: a record of the partition was not the worker's any more. Then nothing has happened there,
 * and others may have it. */
bool work_was_settled(const PGresult *rows, int64_t log_id, int32_t partition);

#endif
