/* What the benchmarks share: options, connections on one event loop, the clock, the report.
 */
#ifndef PGCURSUS_CLI_BENCH_H
#define PGCURSUS_CLI_BENCH_H

#include "bench/histogram.h"
#include "link.h"

struct bench_options {
  const char *topic, *acks;
  int64_t partitions, connections, batch, size, records, seconds, pipeline, rate;
  bool keyed, idempotent, verify, end_to_end, event_sourcing, stream;
  const char *consume_from; /* broker of the consumers; NULL: the same */
  const char *protocol;     /* "crs2" or "srwv" */
};

/* A request in flight. */
struct bench_request {
  int64_t sent_at; /* or, at a fixed rate, when it should have been */
  uint32_t tag;    /* the benchmark's own */
};

struct bench_connection {
  struct link link;
  size_t index;
  bool is_troubled; /* nothing is sent until all is answered and the link may be used again */
  struct bench_request *requests; /* ring */
  size_t capacity, first, in_flight;
  bool watches_output;
  uint32_t turn; /* the benchmark's own */
};

struct bench {
  struct cli *cli;
  struct bench_options options;
  const char *kind;
  struct bench_connection *connections;
  size_t connection_count;
  int epoll_fd;
  int timer_fd; /* -1 unless bench_set_timer() was used */

  /* Queues what the connection may send now; called at the start and after each answer. */
  int (*fill)(struct bench *bench, struct bench_connection *connection);
  /* Takes an answer; `result` is OK or REFUSED. Both return an exit status, and any but 0 ends the
   * run. */
  int (*take)(struct bench *bench, struct bench_connection *connection,
              const struct pgcursus_reply *reply, enum pgcursus_result result,
              struct bench_request request);
  /* A request failed and will be sent again, because `fill` is called when that is possible. With a
   * lost connection it may have been carried out (`is_unknown`). Called for the last request first.
   * NULL: there is nothing to take back. */
  void (*take_back)(struct bench *bench, struct bench_connection *connection,
                    struct bench_request request, bool is_unknown);
  /* The timer fired. */
  int (*tick)(struct bench *bench);
  void *own;

  bool stopping; /* nothing new is sent; the run ends when nothing is in flight */
  int64_t started_at, stop_at, last_answer_at, progress_at;
  int64_t finished_at; /* when the last answer that counts came */
  uint64_t progress_records;

  size_t troubled; /* connections */

  uint64_t records, bytes, requests, errors; /* answered */
  uint64_t repeated;                         /* requests that failed and were sent again */
  uint64_t unanswered; /* of records or events: may be stored or not, and are not sent again */
  uint64_t gaps, verified, damaged; /* offsets missing; payloads checked; of those, wrong */
  struct histogram latency;
  struct histogram end_to_end;
};

/* Opens `bench->options.connections` connections more; EXIT_DONE or reported. */
int bench_open(struct bench *bench, size_t connections);

/* Makes sure that the topic exists; its partition count goes to the options. */
int bench_prepare_topic(struct bench *bench, bool create);

/* To be called with the result of queueing a request, which is noted. Returns the exit status: a
 * connection that was found broken is dealt with later, together with all that it has in flight. */
int bench_note_request(struct bench_connection *connection, enum pgcursus_result result,
                       int64_t sent_at, uint32_t tag) __attribute__((warn_unused_result));

/* What was sent is to be sent again, so the run is not over although enough had been sent. */
void bench_resume(struct bench *bench);

/* One shot, or off with 0. */
void bench_set_timer(struct bench *bench, int64_t at_us);

/* Writes what is queued on a connection, and sees to it that the rest follows. */
int bench_flush(struct bench *bench, struct bench_connection *connection);

/* Runs until `stopping` and all is answered. */
int bench_run(struct bench *bench);

/* Counts a refusal and reports the first one. */
void bench_note_refusal(struct bench *bench, const struct bench_connection *connection);

/* Prints the result and returns the exit status of the whole. */
int bench_report(struct bench *bench, int status);

void bench_close(struct bench *bench);

/* The whole of a benchmark over the protocol of Surgewave: publish, consume or latency. */
int bench_srwv(struct cli *cli, const char *kind, const struct bench_options *options);

/* An option of these three, for their tables. */
#define BENCH_PROTOCOL_OPTION(values)                                    \
  {                                                                      \
    0, "protocol", "NAME", OPTION_TEXT, &(values).protocol, 0, 0,        \
        "crs2 or srwv, the native protocol of Surgewave. Default: crs2." \
  }
bool bench_uses_srwv(const struct bench_options *options);

#endif
