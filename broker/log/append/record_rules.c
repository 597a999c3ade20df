#include "log/append/record_rules.h"

#include <inttypes.h>

#include "base/clock.h"

struct record_rules record_rules_for(const struct topic *topic, struct record_sender sender) {
  int64_t now = clock_wall_us() / 1000;
  int64_t limit = topic->max_batch_bytes >= 0 ? topic->max_batch_bytes : sender.max_message_bytes;
  bool checks_time = !sender.is_lenient && !topic->stamps_on_append;
  bool is_compacted = strstr(topic->cleanup_policy, "compact");
  return (struct record_rules){.rejects_all = topic->aggregate_replay && !sender.is_event,
                               .is_compacted = is_compacted,
                               .needs_key = is_compacted && !sender.is_lenient,
                               .max_message_bytes = limit >= 0 ? limit : INT64_MAX,
                               .max_decompressed_bytes = topic->max_record_bytes,
                               .earliest_time = checks_time && topic->max_behind_ms < INT64_MAX
                                                    ? now - topic->max_behind_ms
                                                    : INT64_MIN,
                               .latest_time = checks_time && topic->max_ahead_ms < INT64_MAX - now
                                                  ? now + topic->max_ahead_ms
                                                  : INT64_MAX,
                               .latest_delivery = sender.may_delay ? INT64_MAX : now};
}

#define REQUIRE(condition, broken, ...)                \
  if (!(condition)) return (struct record_violation) { \
      .rule = broken, .text = __VA_ARGS__              \
    }
#define REQUIRE_AT_MOST(name, actual, max, broken, message) \
  REQUIRE((actual) <= (max), broken, message, .field = (name), .value = (actual), .limit = (max))

struct record_violation record_rules_check(const struct record_rules *rules,
                                           const struct record_summary *records) {
  int64_t message_bytes = records->batch_bytes ? records->batch_bytes : records->max_bytes;
  REQUIRE(!rules->rejects_all, RULE_TOPIC, "the topic accepts only event stream appends");
  REQUIRE_AT_MOST("size", message_bytes, rules->max_message_bytes, RULE_SIZE,
                  "the records are larger than max.message.bytes");
  REQUIRE_AT_MOST("size", records->max_bytes, RECORD_MAX_BYTES, RULE_SIZE,
                  "the record is too large to be fetched");
  REQUIRE(!rules->needs_key || !records->lacks_key, RULE_CONTENT,
          "compacted topic cannot accept a record without a key");
  REQUIRE(!rules->is_compacted || !records->has_keyless_tombstone, RULE_CONTENT,
          "compacted topic cannot accept a tombstone without a key");
  if (records->has_timestamp) {
    REQUIRE_AT_MOST("timestamp", records->max_timestamp, rules->latest_time, RULE_TIMESTAMP,
                    "record timestamp is later than message.timestamp.after.max.ms allows");
    REQUIRE(records->min_timestamp >= rules->earliest_time, RULE_TIMESTAMP,
            "record timestamp is earlier than message.timestamp.before.max.ms allows",
            .field = "timestamp", .value = records->min_timestamp, .limit = rules->earliest_time);
  }
  REQUIRE_AT_MOST("size", records->max_decompressed_bytes, rules->max_decompressed_bytes,
                  RULE_CONTENT,
                  "the decompressed record is larger than max.decompressed.message.bytes");
  REQUIRE_AT_MOST("headers", records->max_headers, RECORD_MAX_HEADERS, RULE_CONTENT,
                  "the record has too many headers");
  REQUIRE(!records->has_invalid_delay, RULE_DELAY,
          "invalid " DELIVER_AT_HEADER ": expected a Unix time in milliseconds, as decimal digits");
  REQUIRE(records->max_deliver_at <= rules->latest_delivery, RULE_DELAY,
          DELIVER_AT_HEADER
          " is in the future, but a record of a transaction or an event stream cannot be delayed");
  return (struct record_violation){.rule = RULE_NONE};
}

const char *record_violation_describe(struct record_violation violation, struct arena *arena) {
  if (violation.field == NULL) return violation.text;
  return arena_format(arena, "%s (%s %" PRId64 ", limit %" PRId64 ")", violation.text,
                      violation.field, violation.value, violation.limit);
}
