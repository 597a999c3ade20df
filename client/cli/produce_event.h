/* `produce --json`: appends the events of a copied topic to their streams. An ordinary producer
 * would store their versions, but no stream would have them. */
#ifndef PGCURSUS_CLI_PRODUCE_EVENT_H
#define PGCURSUS_CLI_PRODUCE_EVENT_H

#include "cli.h"
#include "produce_record.h"

/* The caller sets the first three members in a zeroed struct. */
struct event_target {
  struct cli *cli;
  const char *topic;
  const char *conflicting_option; /* one that cannot apply to an event, or NULL */
  bool was_asked, is_described;   /* a client with only write access cannot describe the topic */
  bool has_streams, has_replay;
};

/* Decides whether a record is an event. Returns the exit status. */
int event_target_classify(struct event_target *target, const struct input_record *input,
                          bool *is_event) __attribute__((warn_unused_result));

/* Appends an event, and reports a failure with the number of its line. Returns the exit status.
 * `*is_in_doubt` tells whether an event may be stored despite a failure. */
int event_target_append(const struct event_target *target, uint64_t line,
                        const struct pgcursus_record *event, bool *is_in_doubt)
    __attribute__((warn_unused_result));

#endif
