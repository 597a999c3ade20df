/* The state of a producer, for producer.c, partitioner.c, sender.c and transaction.c. Not
 * installed.
 *
 * A record joins the open batch of its partition in `unsent`. sender.c moves batches to
 * `in_flight`, and reports each one's outcome or moves it back. */
#ifndef PGCURSUS_CLIENT_PRODUCER_H
#define PGCURSUS_CLIENT_PRODUCER_H

#include "session.h"

/* Where records go, and how they are numbered there. */
struct destination {
  struct destination *next; /* of its topic; see struct topic */
  struct topic *owner;
  const char *topic;
  int32_t partition;            /* PGCURSUS_ANY_PARTITION: the broker chooses, record by record */
  struct send_batch *open;      /* the batch that takes the next record, or NULL */
  struct send_batch *last_sent; /* NULL if that one is no longer in flight */
  size_t accepted_bytes;        /* of the largest record that the broker has stored */
  uint64_t last_sequence;
  int64_t restarts;      /* added to the producer's epoch */
  uint64_t failed_round; /* see `round` of the producer */
};

/* Records that are sent in one request, and stored atomically. */
struct send_batch {
  struct send_batch *next;
  struct destination *destination;
  struct arena arena; /* for the bytes of the records */
  struct pgcursus_record *records;
  void **tags;
  size_t count, room;
  size_t charged;       /* its part of `buffered_bytes` */
  size_t largest_bytes; /* of one record */
  bool is_split;        /* it is a part of a batch that was rejected */
  int64_t opened_us;
  uint64_t first_sequence; /* 0: not numbered yet */
  int64_t restarts;        /* of its destination when it was numbered */
  bool may_be_stored;      /* it has been sent, and the outcome was not learned */
};

struct batch_list {
  struct send_batch *first, *last;
  size_t count;
};

struct pgcursus_producer {
  struct pgcursus_session *session;
  unsigned process;
  struct pgcursus_producer_options options; /* with the defaults filled in */
  struct arena arena;                       /* for their strings */
  struct topic *topics;                     /* a hash table, by name */
  struct topic *topics_by_use;              /* a list, with the least recently used first */
  size_t topic_bytes;                       /* of those and their destinations */
  int64_t first_restarts;                   /* of a new destination */
  bool has_generated_id, numbers_records, awaits_responses;

  struct link link;
  struct batch_list unsent, in_flight;
  size_t buffered_bytes;
  int64_t responded_us; /* or since when it has been waiting for the first response */
  bool is_flushing;

  /* After a failure, nothing is sent until all responses have arrived. The batches that must be
   * sent again collect in `returned`, and the next round begins with them. */
  uint64_t round;
  bool is_draining, must_pause;
  struct batch_list returned;

  struct failure first_failure; /* since the last flush */
  bool is_stopped;              /* by that failure */

  struct {
    bool is_open;
    bool has_lost_consumer; /* which was closed */
    int64_t pause_us;       /* before the next one begins */
    bool has_failed;        /* the last one */
    char producer_id[256];
    int64_t epoch;
    int64_t log_epoch, began_us; /* of its beginning */
    uint64_t last_sequence;
  } transaction;
};

/* Every call begins with this. In a child of fork(2), it forgets the parent's records and
 * connection, and takes a new ID. It fails if the ID is the application's. */
enum pgcursus_result producer_enter(struct pgcursus_producer *producer) PGCURSUS_MUST_CHECK;

void batch_list_append(struct batch_list *list, struct send_batch *batch);

/* Does what is possible without waiting. Fails if it has given up retrying or has stopped, and then
 * no batch is left. */
enum pgcursus_result sender_work(struct pgcursus_producer *producer,
                                 bool sends_partial_batches) PGCURSUS_MUST_CHECK;

/* When sender_work() must run even without a response, or INT64_MAX. */
int64_t sender_due_us(const struct pgcursus_producer *producer);

/* Reports the outcome of all batches without waiting for responses. */
void sender_abandon(struct pgcursus_producer *producer, const struct failure *reason);

/* Remembers the failure for the next flush, and stops the producer if its options say so. */
void sender_note_failure(struct pgcursus_producer *producer, const struct failure *failure);

void send_batch_free(struct send_batch *batch);

/* Moves the later half of the records to a new batch. Returns NULL if out of memory. */
struct send_batch *send_batch_split(struct pgcursus_producer *producer, struct send_batch *batch);

/* Finds the destination of a record. It waits only if it needs a description and has none. */
enum pgcursus_result partitioner_route(struct pgcursus_producer *producer, const char *topic,
                                       int32_t partition, struct pgcursus_bytes key,
                                       struct destination **destination) PGCURSUS_MUST_CHECK;

/* An old description stays in use. The request for a new one precedes the topic's next batch. */
void partitioner_request_refresh(const struct destination *destination, struct pgcursus *client);
void partitioner_take_refresh(struct pgcursus_producer *producer, struct pgcursus_bytes response);

/* Discards the description of a topic that the broker has not found as described. */
void partitioner_invalidate(const struct destination *destination);

/* Begins the numbers at 1 for a new ID, and keeps the descriptions. */
void partitioner_restart(struct pgcursus_producer *producer);

/* Forgets all topics. No batch may be left. */
void partitioner_release(struct pgcursus_producer *producer);

/* Each batch keeps its topic from being forgotten. */
void destination_hold(struct destination *destination);
void destination_release(struct destination *destination);

/* Returns why the options' consumer cannot belong to a new producer, or NULL. */
const char *transaction_check_consumer(const struct pgcursus_session *session,
                                       const struct pgcursus_producer_options *options);

/* What to do after a failure that has ended a transaction, or will. */
enum pgcursus_action transaction_action(const struct failure *failure);

/* As pgcursus_transaction_abort(). With `is_brief`, it has only the time of an exit. */
void transaction_abort(struct pgcursus_producer *producer, bool is_brief);

/* Adds the fields that name the producer's transaction. */
void transaction_add_fields(const struct pgcursus_producer *producer, struct field_list *list);

#endif
