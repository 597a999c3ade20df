/* `consume`: reads one partition over its own reconnecting connection.
 *
 * The reader sends the next fetch as soon as a response arrives, so that the broker works while the
 * records are processed. */
#ifndef PGCURSUS_CLI_READER_H
#define PGCURSUS_CLI_READER_H

#include "link.h"

/* Shared by all readers of a command. */
struct read_options {
  const char *isolation;
  bool stream;          /* use STREAM instead of CONSUME */
  bool stop_at_end;     /* do not wait for new records */
  unsigned max_records; /* 0: broker default; may change between requests */
};

struct reader {
  struct link link;
  const struct read_options *options;
  const char *topic;
  int32_t partition;
  uint64_t offset; /* of the next record to take */
  uint64_t until;  /* with stop_at_end, the first offset not to read; initially UINT64_MAX */

  struct pgcursus_batch batch; /* points into the connection's buffer */
  size_t taken;                /* records taken from the batch */
  uint64_t wanted;             /* next offset to fetch, or expected on the stream */
  bool is_requested, is_at_end;
  bool skips_removed; /* on OFFSET_OUT_OF_RANGE, skip to the log start offset */
  int64_t waits_since;

  /* For a group member: the offset after the last processed record, and the committed offset. */
  uint64_t done, committed;
};

void reader_begin(struct reader *reader, struct cli *cli, const struct read_options *options,
                  const char *topic, int32_t partition, uint64_t offset);

/* Makes progress without waiting. Reports errors and returns the exit status. */
int reader_work(struct reader *reader, int64_t now) __attribute__((warn_unused_result));

/* Returns the next buffered record, valid until reader_work(), or NULL. */
const struct pgcursus_record *reader_take(struct reader *reader);

/* The time at which reader_work() must run even without input, in monotonic microseconds. */
int64_t reader_due(const struct reader *reader);

void reader_end(struct reader *reader);

#endif
