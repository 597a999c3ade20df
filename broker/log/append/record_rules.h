/* The rules that a produced record must meet (docs/operations/sizing.md#rules-for-records). Every
 * append passes them in log/append/produce.c. admit_record() is the counterpart for SQL. */
#ifndef PGCURSUS_LOG_APPEND_RECORD_RULES_H
#define PGCURSUS_LOG_APPEND_RECORD_RULES_H

#include "base/arena.h"
#include "log/record.h"
#include "topic/topics.h"

enum record_rule {
  RULE_NONE,
  RULE_TOPIC,     /* a topic with aggregate_replay accepts only events */
  RULE_SIZE,      /* max.message.bytes, and the limit of any record */
  RULE_TIMESTAMP, /* message.timestamp.after.max.ms and message.timestamp.before.max.ms */
  RULE_DELAY,     /* DELIVER_AT_HEADER */
  RULE_CONTENT,   /* any other */
};

/* The part of the rules that does not depend on the topic. Zero is the strictest value. */
struct record_sender {
  int64_t max_message_bytes; /* applies if the topic has no max.message.bytes; -1: no limit */
  bool is_lenient;           /* CRS2 and SRWV specify no rules for keys and timestamps */
  bool may_delay;            /* the appends of transactions and events ignore a delivery time */
  bool is_event;
};

/* A copy of the topic's rules at one time, which a worker thread may use. Times are Unix ms. */
struct record_rules {
  bool rejects_all, is_compacted, needs_key;
  int64_t max_message_bytes, max_decompressed_bytes;
  int64_t earliest_time, latest_time, latest_delivery;
};

struct record_violation {
  enum record_rule rule;
  const char *text;  /* constant */
  const char *field; /* the name of `value`, or NULL */
  int64_t value, limit;
};

struct record_rules record_rules_for(const struct topic *topic, struct record_sender sender);

/* Returns the first rule that one of the summarized records violates, or RULE_NONE. */
struct record_violation record_rules_check(const struct record_rules *rules,
                                           const struct record_summary *records);

/* The violation's text with its value and limit, possibly allocated in `arena`. */
const char *record_violation_describe(struct record_violation violation, struct arena *arena);

#endif
