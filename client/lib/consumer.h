/* The state of a consumer, for consumer.c, reader.c, lane.c, member.c and transaction.c. Not
 * installed. */
#ifndef PGCURSUS_CLIENT_CONSUMER_H
#define PGCURSUS_CLIENT_CONSUMER_H

#include "protocol/crs2/wire/position.h"
#include "session.h"

#define MEMBER_ID_SIZE 256
#define NO_LOG_EPOCH INT64_MAX /* of a member without partitions */

/* With the session's connection and those for heartbeats and commits, a consumer has seven. */
#define LANE_COUNT 4

/* A connection that fetches for some of the readers, with one request for all of them.
 *
 * The application may still use records that it has polled, which point into `payloads`. Other
 * calls therefore only set `has_changed`, and the next poll acts on that. */
struct lane {
  struct link link;
  enum { LANE_IDLE, LANE_POLLING, LANE_STREAMING } state;
  size_t reader_count;
  size_t active_count;   /* the readers that are not at their end */
  struct buffer listed;  /* the readers of the last request, as an array of pointers */
  size_t turn;           /* the next request begins with this active reader */
  struct arena payloads; /* copies of the last response, or of a stream's last frames */
  size_t untaken;        /* the records and failures that its readers have yet to return */
  bool has_changed;      /* a reader has been added, moved or revoked */
  bool may_stream;       /* every position has been valid in a poll, which has typed errors */
  int64_t responded_us;
};

/* The position in one partition. The offsets are in this order:
 *
 *   base <= marked <= stored <= position <= wanted */
struct reader {
  struct reader *next;
  struct lane *lane;
  int32_t partition;
  /* To which the offsets belong. A member has it from its committed offset, and any other reader
   * from its last response. */
  struct history history;
  uint64_t base;       /* where the records without a commit begin */
  uint64_t marked;     /* `stored` when the application last asked for a commit */
  uint64_t stored;     /* after the records that count as processed */
  uint64_t position;   /* of the next record to return */
  uint64_t wanted;     /* of the next record to fetch */
  uint64_t end_offset; /* UINT64_MAX: none */
  int64_t committed;   /* as last seen at the broker, or PGCURSUS_NO_OFFSET */
  int64_t sent;        /* in the last commit that was sent, or PGCURSUS_NO_OFFSET */
  bool must_commit;    /* its base, because the partition's next owner would begin later */
  bool is_unlisted;    /* its offset belongs in the commit that is being built */

  struct buffer records; /* an array of those that were fetched, of which `taken` were returned */
  size_t taken;
  struct failure *failure; /* to be returned after them; may be NULL */
  bool is_at_end, is_revoked, has_moved;
  char topic[];
};

enum member_state {
  MEMBER_OUTSIDE, /* it must join, after leaving if it has an ID */
  MEMBER_STALE,   /* it must fetch its assignment and the committed offsets */
  MEMBER_STABLE,
};

struct heartbeat;

struct pgcursus_consumer {
  struct pgcursus_session *session;
  unsigned process;
  struct pgcursus_consumer_options options; /* with the defaults filled in */
  struct arena arena;                       /* for their strings */
  struct pgcursus_producer *producer;       /* whose transactions commit the offsets, or NULL */
  struct reader *readers;                   /* the one whose turn is next comes first */
  struct lane lanes[LANE_COUNT];
  size_t next_lane;
  struct pollfd *entries;
  size_t entry_room;

  const char *only_topic; /* NULL if the group has several, or a pattern */
  enum member_state state;
  char member[MEMBER_ID_SIZE];             /* empty: none */
  int64_t generation, assigned_generation; /* the latest one, and that of the readers */
  int64_t log_epoch;  /* of the committed offsets; the broker rejects a commit in a later one */
  bool is_new_member; /* until it has its first assignment */
  /* Since the last commit, it has returned records that it can no longer commit. */
  bool has_lost_records;
  struct heartbeat *heartbeat;
  struct link commit_link; /* for asynchronous commits */
  bool wants_commit;
  int64_t commit_sent_us;
};

/* Every call that may use a connection or the heartbeats begins with this. */
static inline enum pgcursus_result consumer_enter(const struct pgcursus_consumer *consumer) {
  return session_check_process(consumer->session, consumer->process, "a consumer");
}

/* ---- reader.c -------------------------------------------------------------------------------- */

/* Returns NULL if the consumer does not have the partition. */
struct reader *reader_find(const struct pgcursus_consumer *consumer, const char *topic,
                           int32_t partition);

/* What a member has learned with its committed offset. */
struct committed {
  int64_t offset; /* PGCURSUS_NO_OFFSET: none */
  struct history history;
  int64_t log_epoch;
  bool is_added;       /* the group gained the partition after it had subscribed */
  int64_t added_start; /* where every member begins there without a commit, or PGCURSUS_NO_OFFSET */
};

/* Adds a reader, or moves the one that exists. `committed` is NULL outside a rebalance. */
enum pgcursus_result reader_assign(struct pgcursus_consumer *consumer,
                                   const struct pgcursus_partition *partition,
                                   const struct committed *committed) PGCURSUS_MUST_CHECK;

/* Sets the partition's offset to its `bound`, which is "earliest" or "latest". */
enum pgcursus_result reader_look_up(const struct pgcursus_consumer *consumer,
                                    struct pgcursus_partition *partition,
                                    const char *bound) PGCURSUS_MUST_CHECK;

/* Makes `offset` the position, with no record between it and the base. */
void reader_move(struct reader *reader, uint64_t offset);

/* If all that it has fetched is processed, so are the markers and erased records that follow. */
void reader_pass_gap(struct reader *reader);

/* Frees its records and its failure, whether or not it has returned them. */
void reader_discard(struct reader *reader);

/* Moves the reader as the failure of its partition requires. Returns false if the application has
 * to see the failure. */
bool reader_recover(struct pgcursus_consumer *consumer, struct reader *reader,
                    const struct failure *failure) PGCURSUS_MUST_CHECK;

/* Returns up to `max_records`, or else its failure if it has one. */
enum pgcursus_result reader_take(const struct pgcursus_consumer *consumer, struct reader *reader,
                                 size_t max_records,
                                 struct pgcursus_batch *batch) PGCURSUS_MUST_CHECK;

void reader_free(struct reader *reader);

/* ---- lane.c ---------------------------------------------------------------------------------- */

/* Both invalidate the records that the lane's readers have returned. The first acts on
 * `has_changed`. The second sends and receives without waiting. */
void lane_follow_changes(const struct pgcursus_consumer *consumer, struct lane *lane);
enum pgcursus_result lane_work(struct pgcursus_consumer *consumer,
                               struct lane *lane) PGCURSUS_MUST_CHECK;

/* When lane_work() or reader_take() must run even without input, or INT64_MAX. */
int64_t lane_due_us(const struct lane *lane);

void lane_release(struct lane *lane);

/* ---- member.c -------------------------------------------------------------------------------- */

/* Makes the member stable, if the heartbeats or a commit have shown that it is not. */
enum pgcursus_result member_update(struct pgcursus_consumer *consumer) PGCURSUS_MUST_CHECK;

/* Sends the stored offsets with `command`, once for each topic, after `fields`. */
enum pgcursus_result member_send_offsets(struct pgcursus_consumer *consumer, uint16_t command,
                                         const struct field_list *fields) PGCURSUS_MUST_CHECK;

/* The offsets that were sent last are committed now. */
void member_note_commit(struct pgcursus_consumer *consumer);

/* Returns to the committed offsets. If a transaction with later ones may still commit, the consumer
 * first joins as a new member, which fences that transaction. */
void member_rewind(struct pgcursus_consumer *consumer, bool must_fence);

/* Sends and completes asynchronous commits without waiting. */
void member_continue_commit(struct pgcursus_consumer *consumer);

enum pgcursus_result member_leave(struct pgcursus_consumer *consumer) PGCURSUS_MUST_CHECK;

/* ---- heartbeat.c ----------------------------------------------------------------------------- */

/* Starts the thread, which sends nothing until it has a member. The consumer's options must stay
 * unchanged. */
enum pgcursus_result heartbeat_start(struct pgcursus_consumer *consumer) PGCURSUS_MUST_CHECK;

/* Sets the member, which may be empty, and the generation of its assignment. */
void heartbeat_set_member(struct heartbeat *heartbeat, const char *member, int64_t generation);

/* Notes that the application is alive. Returns whether the assignment may have changed. */
bool heartbeat_has_news(struct heartbeat *heartbeat);

void heartbeat_stop(struct heartbeat *heartbeat);

#endif
