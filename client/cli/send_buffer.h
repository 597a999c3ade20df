/* Records of `produce` on their way to the broker: what was sent and is not yet known to be stored.
 *
 * Numbered records (idempotent publishing) can be sent again without being stored twice, and the
 * broker stores none of them before the one that precedes it in its partition. So after a refusal
 * that may pass, or a lost connection, the outbox sends what is not stored again, in its order.
 * Everything else ends the run at the first line that was not stored. */
#ifndef PGCURSUS_CLI_OUTBOX_H
#define PGCURSUS_CLI_OUTBOX_H

#include "base/buffer.h"
#include "cli.h"
#include "produce_txn.h"
#include "retry.h"

#define OUTBOX_PARCELS 64u

/* A record in a parcel: positions in its bytes. */
struct parcel_record {
  size_t key, key_length, payload, payload_length;
  int64_t timestamp_ms;
};

/* Records of one partition that travel together and are stored whole or not at all. */
struct parcel {
  int32_t partition; /* -1: the broker chooses; then there is one record */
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
  struct pgcursus *client; /* NULL: lost, and connected again when there is something to send */
  const char *topic, *acks, *producer_id;
  int64_t epoch;
  bool is_numbered;
  struct produce_txn txn;

  /* A ring in the order of the input. The first `sent` have been sent over this connection, of
   * these the first `answered` have been answered. */
  struct parcel parcels[OUTBOX_PARCELS];
  size_t first, count, sent, answered;
  size_t bytes; /* of all parcels */
  struct pgcursus_record *records;
  size_t record_room;
  uint64_t stored; /* records; with acks 0: sent */
  int64_t last_answer_at;

  /* The first parcel in the ring that failed, and why. While one is noted nothing is sent. */
  struct {
    bool is_noted, may_pass;
    size_t place;
    int status; /* what the program ends with */
    char reason[CLI_PROBLEM];
  } failure;
  int64_t retry_at; /* when the rest is sent again; 0: no need */
  struct retry retry;
};

/* False while answers, or the end of a trouble, have to come first. */
bool outbox_has_room(const struct outbox *outbox);

/* Takes the records out of `parcel`, which is then empty. Needs room. */
void outbox_add(struct outbox *outbox, struct parcel *parcel);

/* Does everything that can be done without waiting. EXIT_DONE, or the status to end with: then the
 * reason and its lines have been reported. */
int outbox_work(struct outbox *outbox);

/* Monotonic microseconds at which outbox_work() has something to do even if the broker is silent.
 */
int64_t outbox_due(const struct outbox *outbox);

/* Nothing is ever answered (acks 0), so nothing is known of what becomes of the records. */
bool outbox_is_silent(const struct outbox *outbox);

/* The first line in the outbox that is not known to be stored; 0: there is none. */
uint64_t outbox_first_line(const struct outbox *outbox);

/* Records that were sent and not answered. */
uint64_t outbox_unanswered(const struct outbox *outbox);

/* Closes the connection and frees everything but the struct. */
void outbox_release(struct outbox *outbox);

#endif
