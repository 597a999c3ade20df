/* `consume`: delivers records to stdout or to a command, and tracks which are processed.
 *
 * A record counts as processed when:
 *   - by default, it has been written;
 *   - for a group member writing to a pipe, it has been read from the pipe;
 *   - with --ack, a line on standard input has acknowledged it;
 *   - with --exec, its command has succeeded;
 *   - if --key skips it, the records before it are processed.
 * For a group member, delivery never blocks, so that a slow reader cannot delay commits. */
#ifndef PGCURSUS_CLI_DELIVERY_H
#define PGCURSUS_CLI_DELIVERY_H

#include <poll.h>

#include "base/buffer.h"
#include "cli.h"
#include "format.h"
#include "runner.h"

#define DELIVERY_POLL_ENTRIES 2

enum delivery_end { DELIVERY_WRITTEN, DELIVERY_READ, DELIVERY_ACKNOWLEDGED, DELIVERY_EXECUTED };

/* A record that is delivered but not yet known to be processed. */
struct delivery_entry {
  const char *topic;
  int32_t partition; /* -1: will not be committed */
  uint64_t next_offset;
  uint64_t end; /* byte position in the output after this record */
  bool is_skipped;
};

struct delivery {
  const char *format; /* a valid format string, or "json" */
  enum delivery_end end;
  bool is_nonblocking; /* set for group members */
  bool is_to_terminal; /* control characters are escaped here, because `text` bypasses stdio */
  struct runner runner;

  struct buffer text; /* text.data[sent ..] has not been written */
  size_t sent;
  uint64_t written;               /* total bytes */
  struct delivery_entry *entries; /* ring buffer */
  size_t room, first, count;
  uint64_t acknowledged; /* acknowledgements not yet matched to entries */
  bool is_closed;        /* the peer has closed stdout or, with --ack, stdin */
};

/* `acknowledges` is --ack; a runner with a command is --exec. */
void delivery_begin(struct delivery *delivery, const char *format, bool is_member,
                    bool acknowledges, const struct runner *runner);

/* How many records may be added now: 0 while the output is backed up. */
size_t delivery_room(const struct delivery *delivery);

/* Copies a record, and keeps the pointer `topic`. Returns the exit
 * status. */
int delivery_add(struct delivery *delivery, const char *topic, int32_t partition,
                 const struct pgcursus_record *record, const struct decoded_record *decoded)
    __attribute__((warn_unused_result));

/* Notes a record that is not delivered, so that it is committed in its turn. It needs no room.
 * Keeps the pointer `topic`, which must be the same for all records of a topic. */
void delivery_skip(struct delivery *delivery, const char *topic, int32_t partition,
                   const struct pgcursus_record *record);

/* Fills DELIVERY_POLL_ENTRIES poll entries. Some may be unused. */
void delivery_watch(const struct delivery *delivery, struct pollfd *entries);

/* Writes output, reads acknowledgements or runs the command. Reports errors and returns the exit
 * status. */
int delivery_work(struct delivery *delivery, int64_t now) __attribute__((warn_unused_result));

/* The time at which delivery_work() must run even without a poll event, in monotonic
 * microseconds. */
int64_t delivery_due(const struct delivery *delivery, int64_t now);

/* Pops the next processed record, in delivery order. */
bool delivery_take_done(struct delivery *delivery, struct delivery_entry *entry);

/* True when no record is pending. */
bool delivery_is_idle(const struct delivery *delivery);

/* Excludes the pending records from future commits. */
void delivery_forget(struct delivery *delivery);

/* After an interrupt, finishes the partly written record or the running command, and drops the
 * rest. */
void delivery_stop(struct delivery *delivery);

void delivery_end(struct delivery *delivery);

#endif
