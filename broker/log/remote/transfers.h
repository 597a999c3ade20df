/* The uploads and offloads that a broker has in progress. transfers.c takes them from
 * begin_transfer() and limits their number and memory; uploader.c and offloader.c run one each. */
#ifndef PGCURSUS_LOG_REMOTE_TRANSFERS_H
#define PGCURSUS_LOG_REMOTE_TRANSFERS_H

#include "log/remote/remote_private.h"

/* The columns of transfer.task. */
enum task_column {
  TASK_LOG_ID,
  TASK_PARTITION,
  TASK_BEGAN_AT,
  TASK_IS_RETRY,
  TASK_BASE_OFFSET,
  TASK_END_OFFSET,
  TASK_KEY,
  TASK_BLOCKS
};

/* The first member of an upload or offload, which is allocated with it. */
struct transfer {
  struct remote_storage *remote;
  PGresult *task;                             /* the row from begin_transfer() */
  void (*release)(struct transfer *transfer); /* frees what the upload or offload holds */
  bool is_building;                           /* it reads and encodes records */
  size_t charged;                             /* bytes in the memory budget */
  struct control_call finish;                 /* of finish_upload() or finish_offload() */
  ev_timer repeat;
  struct transfer *prev, *next;
};

/* Allocates `size` zeroed bytes that begin with a running transfer, which owns `task`. */
void *transfer_create(struct remote_storage *remote, size_t size, PGresult *task,
                      void (*release)(struct transfer *transfer))
    __attribute__((returns_nonnull, warn_unused_result));

/* Sets the memory that is charged to the budget of the requests. It never waits, so a transfer can
 * neither starve nor deadlock with a client. */
void transfer_charge(struct transfer *transfer, size_t bytes);

/* The memory that one more object may fill. When a transfer begins, it is between a twelfth and a
 * third of the budget. */
size_t transfers_room(const struct transfers *transfers);

/* The most that a transfer should read at once, from PostgreSQL or from the store. */
size_t transfers_step_bytes(const struct transfers *transfers, size_t wanted);

/* Whether the result of `finish` says that the partition is locked. The call is then repeated until
 * its deadline, because waiting for the lock would take a connection from the clients. */
bool transfer_repeats_finish(struct transfer *transfer, const struct control_result *result);

/* Counts the transfer in its metric, frees it and begins the next. */
void transfer_end(struct transfer *transfer, const char *outcome);

/* Each starts a transfer, and takes the task. */
void upload_start(struct remote_storage *remote, PGresult *task, int64_t begun_us);
void offload_start(struct remote_storage *remote, PGresult *task);

#endif
