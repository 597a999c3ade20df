/* The send buffer of `produce`: batches that are not yet acknowledged.
 *
 * With idempotent publishing, a batch can be resent without creating duplicates, and the broker
 * stores a partition's batches only in sequence. After a retriable error or a lost connection, all
 * unacknowledged batches are therefore resent in order. Any other failure ends the run at the first
 * line that was not stored. */
#ifndef PGCURSUS_CLI_OUTBOX_H
#define PGCURSUS_CLI_OUTBOX_H

#include "base/buffer.h"
#include "cli.h"
#include "produce_txn.h"
#include "retry.h"

#define OUTBOX_PARCELS 64u

/* A record, as offsets into its batch's bytes. */
struct parcel_record {
  size_t key, key_length, payload, payload_length;
  int64_t timestamp_ms;
};

/* Records of one partition, sent together and stored atomically. */
struct parcel {
  int32_t partition; /* -1: the broker chooses; single record */
  uint64_t first_sequence;
  uint64_t first_line, last_line;
  struct buffer bytes;
  struct parcel_record *records;
  size_t count, room;
  bool is_stored;
};

void parcel_add(struct parcel *parcel, uint64_t line, struct slice key, struct slice payload);
void parcel_release(struct parcel *parcel);

struct outbox {
  struct cli *cli;
  struct pgcursus *client; /* NULL: reconnect before the next send */
  const char *topic, *acks, *producer_id;
  int64_t epoch;
  bool is_numbered;
  struct produce_txn txn;

  /* A ring in input order. The first `sent` batches were sent on this connection, and the first
   * `answered` of those have a response. */
  struct parcel parcels[OUTBOX_PARCELS];
  size_t first, count, sent, answered;
  size_t bytes; /* total of all batches */
  struct pgcursus_record *records;
  size_t record_room;
  uint64_t stored; /* records; with acks 0: sent */
  int64_t last_answer_at;

  /* The earliest failed batch. Nothing is sent while a failure is recorded. */
  struct {
    bool is_noted, may_pass;
    size_t place;
    int status; /* exit status */
    char reason[CLI_PROBLEM];
  } failure;
  int64_t retry_at; /* time of the next retry, or 0 */
  struct retry retry;
};

/* False while the buffer is full or a failure is being handled. */
bool outbox_has_room(const struct outbox *outbox);

/* Moves the records out of `batch`. Requires send_buffer_has_room(). */
void outbox_add(struct outbox *outbox, struct parcel *parcel);

/* Makes progress without waiting. Reports errors with their line numbers and returns the exit
 * status. */
int outbox_work(struct outbox *outbox);

/* When send_buffer_work() must run even without input, in monotonic microseconds. */
int64_t outbox_due(const struct outbox *outbox);

/* True with acks 0, where the outcome of a send is never known. */
bool outbox_is_silent(const struct outbox *outbox);

/* The first buffered line that is not known to be stored, or 0. */
uint64_t outbox_first_line(const struct outbox *outbox);

/* The number of records in flight. */
uint64_t outbox_unanswered(const struct outbox *outbox);

/* Closes the connection and frees everything but the struct. */
void outbox_release(struct outbox *outbox);

#endif
