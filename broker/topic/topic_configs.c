#include "topic/topic_configs.h"

#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"

#define MAX_NUMBER_LENGTH 31
#define LONG_MAX_TEXT "9223372036854775807"
#define CONFIG(name_, effect_, type_, ...) \
  { .name = name_, .effect = effect_, .type = TOPIC_CONFIG_##type_, .initial = __VA_ARGS__ }
#define ENFORCED(name, type, ...) CONFIG(name, TOPIC_CONFIG_ENFORCED, type, __VA_ARGS__)
#define DEFAULT_ONLY(name, type, ...) CONFIG(name, TOPIC_CONFIG_DEFAULT_ONLY, type, __VA_ARGS__)
#define STORAGE_ONLY(name, type, ...) CONFIG(name, TOPIC_CONFIG_STORAGE_ONLY, type, __VA_ARGS__)

/* The topic configs of Kafka 4, and three of Kafka 3 that replication tools still copy.
 * docs/guides/kafka.md has the same table. */
const struct topic_config topic_configs[] = {
    ENFORCED("cleanup.policy", LIST, "delete", .choices = "delete,compact",
             .column = "cleanup_policy", .synonym = "log.cleanup.policy"),
    ENFORCED("retention.ms", LONG, "604800000", .min = -1, .column = "retention_ms",
             .synonym = "log.retention.ms", .synonym_lacks_default = true),
    ENFORCED("retention.bytes", LONG, "-1", .min = -1, .column = "retention_bytes",
             .synonym = "log.retention.bytes"),
    ENFORCED("segment.ms", LONG, "604800000", .min = 1, .column = "segment_ms",
             .synonym = "log.roll.ms", .synonym_lacks_default = true),
    ENFORCED("segment.jitter.ms", LONG, "0", .column = "segment_jitter_ms"),
    /* The minimum is that of Kafka 3. */
    ENFORCED("segment.bytes", INT, "1073741824", .min = 14, .column = "segment_bytes",
             .synonym = "log.segment.bytes"),
    ENFORCED("min.compaction.lag.ms", LONG, "0", .column = "min_compaction_lag_ms",
             .synonym = "log.cleaner.min.compaction.lag.ms"),
    ENFORCED("max.compaction.lag.ms", LONG, LONG_MAX_TEXT, .min = 1,
             .column = "max_compaction_lag_ms", .synonym = "log.cleaner.max.compaction.lag.ms"),
    ENFORCED("min.cleanable.dirty.ratio", DOUBLE, "0.5", .column = "min_cleanable_dirty_ratio",
             .synonym = "log.cleaner.min.cleanable.ratio"),
    ENFORCED("delete.retention.ms", LONG, "86400000", .column = "delete_retention_ms",
             .synonym = "log.cleaner.delete.retention.ms"),
    ENFORCED("min.insync.replicas", INT, "1", .min = 1, .column = "min_in_sync_replicas",
             .synonym = "min.insync.replicas"),
    ENFORCED("max.message.bytes", INT, "1048588", .column = "max_batch_bytes",
             .synonym = "message.max.bytes"),
    ENFORCED("max.decompressed.message.bytes", INT, "2147483639", .min = 1, .max = 2147483639,
             .column = "max_record_bytes", .synonym = "max.decompressed.message.bytes"),
    ENFORCED("compression.type", STRING, "producer",
             .choices = "producer,uncompressed,gzip,snappy,lz4,zstd",
             .synonym = "compression.type"),
    ENFORCED("compression.gzip.level", INT, "-1", .min = -1, .max = 9,
             .synonym = "compression.gzip.level"),
    ENFORCED("compression.lz4.level", INT, "9", .min = 1, .max = 17,
             .synonym = "compression.lz4.level"),
    ENFORCED("compression.zstd.level", INT, "3", .min = -131072, .max = 22,
             .synonym = "compression.zstd.level"),
    ENFORCED("message.timestamp.type", STRING, "CreateTime", .choices = "CreateTime,LogAppendTime",
             .column = "stamps_on_append", .synonym = "log.message.timestamp.type"),
    ENFORCED("message.timestamp.after.max.ms", LONG, "3600000", .column = "max_ahead_ms",
             .synonym = "log.message.timestamp.after.max.ms"),
    ENFORCED("message.timestamp.before.max.ms", LONG, LONG_MAX_TEXT, .column = "max_behind_ms",
             .synonym = "log.message.timestamp.before.max.ms"),
    /* Not a config of Kafka. It can be set only when the topic is created. */
    ENFORCED("pgcursus.storage.format", STRING, "arrays", .choices = "arrays,packed",
             .is_unlisted = true),

    DEFAULT_ONLY("remote.storage.enable", BOOLEAN, "false",
                 .hint = "tiered storage is not supported"),
    DEFAULT_ONLY("errors.deadletterqueue.group.enable", BOOLEAN, "false",
                 .hint = "share groups always write dead letters to TOPIC.dlq"),
    DEFAULT_ONLY("message.timestamp.difference.max.ms", LONG, LONG_MAX_TEXT,
                 .hint = "use message.timestamp.before.max.ms and message.timestamp.after.max.ms",
                 .is_unlisted = true),

    /* Every append is flushed before it is acknowledged, which satisfies any value. */
    STORAGE_ONLY("flush.messages", LONG, LONG_MAX_TEXT, .min = 1,
                 .synonym = "log.flush.interval.messages"),
    STORAGE_ONLY("flush.ms", LONG, LONG_MAX_TEXT),
    /* PostgreSQL decides how records are stored. */
    STORAGE_ONLY("segment.index.bytes", INT, "10485760", .min = 4,
                 .synonym = "log.index.size.max.bytes"),
    STORAGE_ONLY("index.interval.bytes", INT, "4096", .synonym = "log.index.interval.bytes"),
    STORAGE_ONLY("file.delete.delay.ms", LONG, "60000", .synonym = "log.segment.delete.delay.ms"),
    STORAGE_ONLY("preallocate", BOOLEAN, "false", .synonym = "log.preallocate"),
    STORAGE_ONLY("message.format.version", STRING, "", .is_unlisted = true),
    STORAGE_ONLY("message.downconversion.enable", BOOLEAN, "true", .is_unlisted = true),
    /* PostgreSQL handles replication and failover. */
    STORAGE_ONLY("unclean.leader.election.enable", BOOLEAN, "false",
                 .synonym = "unclean.leader.election.enable"),
    STORAGE_ONLY("leader.replication.throttled.replicas", LIST, ""),
    STORAGE_ONLY("follower.replication.throttled.replicas", LIST, ""),
    /* Kafka, too, ignores these without remote.storage.enable (KIP-405). */
    STORAGE_ONLY("local.retention.ms", LONG, "-2", .min = -2, .synonym = "log.local.retention.ms"),
    STORAGE_ONLY("local.retention.bytes", LONG, "-2", .min = -2,
                 .synonym = "log.local.retention.bytes"),
    STORAGE_ONLY("remote.copy.lag.ms", LONG, "0", .min = -1, .synonym = "log.remote.copy.lag.ms"),
    STORAGE_ONLY("remote.copy.lag.bytes", LONG, "-1", .min = -1,
                 .synonym = "log.remote.copy.lag.bytes"),
    STORAGE_ONLY("remote.log.copy.disable", BOOLEAN, "false"),
    STORAGE_ONLY("remote.log.delete.on.disable", BOOLEAN, "false"),
};
const unsigned topic_config_count = sizeof topic_configs / sizeof *topic_configs;

const struct topic_config *topic_config_find(struct slice name) {
  for (unsigned i = 0; i < topic_config_count; i++) {
    if (slice_equals_text(name, topic_configs[i].name)) return &topic_configs[i];
  }
  return NULL;
}

/* Kafka ignores white space around values and around the items of a list. */
static bool is_among(struct slice value, struct slice choices) {
  struct slice choice;
  while (text_take_item(&choices, ',', &choice)) {
    if (slice_equals(text_trim(value), text_trim(choice))) return true;
  }
  return false;
}

/* The list may be empty, but an item must not. */
static bool are_among(struct slice list, struct slice choices) {
  struct slice item;
  bool are = list.length == 0 || list.data[list.length - 1] != ',';
  while (are && text_take_item(&list, ',', &item)) are = is_among(item, choices);
  return are;
}

/* The functions below return NULL if `text` is valid, or else a description of the expected
 * value. */

static const char *check_integer(const struct topic_config *config, const char *text,
                                 struct arena *arena) {
  int64_t max = config->type == TOPIC_CONFIG_INT ? INT32_MAX : INT64_MAX;
  if (config->max) max = config->max;
  char *end;
  errno = 0;
  long long number = strtoll(text, &end, 10);
  if (end > text && *end == '\0' && errno == 0 && number >= config->min && number <= max) {
    bool is_gzip_level = strcmp(config->name, "compression.gzip.level") == 0;
    return is_gzip_level && number == 0 ? "-1 or an integer between 1 and 9" : NULL;
  }
  return arena_format(arena, "an integer between %lld and %lld", (long long)config->min,
                      (long long)max);
}

static const char *check_ratio(const char *text) {
  char *end;
  errno = 0;
  double number = strtod(text, &end);
  bool is_decimal = end > text && *end == '\0' && text[strspn(text, "0123456789.eE+-")] == '\0';
  return is_decimal && errno == 0 && number >= 0 && number <= 1 ? NULL : "a number between 0 and 1";
}

static bool is_number(struct slice text) {
  for (size_t i = 0; i < text.length; i++) {
    if (text.data[i] < '0' || text.data[i] > '9') return false;
  }
  return text.length > 0;
}

static const char *check_throttled_replicas(struct slice list) {
  struct slice item, partition;
  if (slice_equals_text(list, "*")) return NULL;
  while (text_take_item(&list, ',', &item)) {
    item = text_trim(item);
    if (text_take_item(&item, ':', &partition) && !(is_number(partition) && is_number(item)))
      return "* or a list of PARTITION:BROKER";
  }
  return NULL;
}

static const char *check_type(const struct topic_config *config, const char *text,
                              struct arena *arena) {
  switch (config->type) {
    case TOPIC_CONFIG_BOOLEAN:
      return strcasecmp(text, "true") == 0 || strcasecmp(text, "false") == 0 ? NULL
                                                                             : "true or false";
    case TOPIC_CONFIG_STRING:
      if (!config->choices || is_among(slice_text(text), slice_text(config->choices))) return NULL;
      return arena_format(arena, "one of %s", config->choices);
    case TOPIC_CONFIG_LIST:
      if (!config->choices) return check_throttled_replicas(slice_text(text));
      if (are_among(slice_text(text), slice_text(config->choices))) return NULL;
      return arena_format(arena, "a list of %s", config->choices);
    case TOPIC_CONFIG_DOUBLE:
      return check_ratio(text);
    default:
      return check_integer(config, text, arena);
  }
}

const char *topic_config_check(const struct topic_config *config, struct slice value,
                               struct arena *arena) {
  if (!text_is_utf8(value) || (value.length && memchr(value.data, 0, value.length))) {
    return arena_format(arena,
                        "invalid value for topic config \"%s\": expected UTF-8 text without NUL",
                        config->name);
  }
  const char *text = arena_copy_text(arena, text_trim(value));
  if (strlen(text) > MAX_NUMBER_LENGTH && config->type != TOPIC_CONFIG_STRING &&
      config->type != TOPIC_CONFIG_LIST) {
    return arena_format(arena, "invalid value for topic config \"%s\": it is too long",
                        config->name);
  }
  const char *expected = check_type(config, text, arena);
  if (expected) {
    return arena_format(arena, "invalid value \"%s\" for topic config \"%s\": expected %s",
                        strlen(text) > 100 ? "..." : text, config->name, expected);
  }
  if (config->effect == TOPIC_CONFIG_DEFAULT_ONLY && strcasecmp(text, config->initial) != 0) {
    return arena_format(arena, "unsupported value \"%s\" for topic config \"%s\": %s", text,
                        config->name, config->hint);
  }
  return NULL;
}

static void append_member(struct buffer *object, const char *name, struct slice value,
                          bool is_integer) {
  buffer_append_u8(object, object->length ? ',' : '{');
  text_append_json_string(object, slice_text(name));
  buffer_append_u8(object, ':');
  if (value.data == NULL) {
    buffer_append_text(object, "null");
  } else if (is_integer) { /* JSON allows neither "+7" nor "007" */
    char text[MAX_NUMBER_LENGTH + 1];
    snprintf(text, sizeof text, "%.*s", SLICE_PRINT(value));
    buffer_append_format(object, "%lld", strtoll(text, NULL, 10));
  } else {
    text_append_json_string(object, value);
  }
}

void topic_config_append(const struct topic_config *config, struct slice value,
                         struct buffer *columns, struct buffer *others) {
  if (config->column == NULL) {
    append_member(others, config->name, value, false);
    return;
  }
  if (value.data == NULL) {
    append_member(columns, config->column, value, false);
    return;
  }
  value = text_trim(value);
  if (config->type == TOPIC_CONFIG_STRING) { /* stored as a boolean; the default is false */
    value = slice_text(slice_equals_text(value, config->initial) ? "0" : "1");
  }
  append_member(columns, config->column, value,
                config->type != TOPIC_CONFIG_LIST && config->type != TOPIC_CONFIG_DOUBLE);
}

struct slice topic_config_end(struct buffer *members, struct arena *arena) {
  buffer_append_text(members, members->length ? "}" : "{}");
  struct slice object = slice_text(arena_copy_text(arena, buffer_slice(members)));
  buffer_release(members);
  return object;
}

static void append_items(struct buffer *out, struct slice items, struct slice others) {
  struct slice item;
  while (text_take_item(&items, ',', &item)) {
    item = text_trim(item);
    if (is_among(item, others)) continue;
    if (out->length) buffer_append_u8(out, ',');
    buffer_append_slice(out, item);
  }
}

/* Repeated items are removed only from a list of choices, where that takes linear time. */
static struct slice normalize_list(const struct topic_config *config, struct slice list,
                                   struct arena *arena) {
  struct buffer out = {0};
  struct slice item;
  while (text_take_item(&list, ',', &item)) {
    append_items(&out, item, config->choices ? buffer_slice(&out) : slice_of(NULL, 0));
  }
  struct slice normalized = slice_text(arena_copy_text(arena, buffer_slice(&out)));
  buffer_release(&out);
  return normalized;
}

struct slice topic_config_normalize(const struct topic_config *config, struct slice value,
                                    struct arena *arena) {
  value = text_trim(value);
  const char *text = arena_copy_text(arena, value);
  switch (config->type) {
    case TOPIC_CONFIG_BOOLEAN:
      return slice_text(strcasecmp(text, "true") == 0 ? "true" : "false");
    case TOPIC_CONFIG_INT:
    case TOPIC_CONFIG_LONG:
      return slice_text(arena_format(arena, "%lld", strtoll(text, NULL, 10)));
    case TOPIC_CONFIG_LIST:
      return normalize_list(config, value, arena);
    default:
      return slice_text(text);
  }
}

struct slice topic_config_edit_list(struct slice list, struct slice items, bool removes,
                                    struct arena *arena) {
  struct buffer out = {0};
  append_items(&out, list, removes ? items : slice_of(NULL, 0));
  if (!removes) append_items(&out, items, list);
  struct slice edited = slice_text(arena_copy_text(arena, buffer_slice(&out)));
  buffer_release(&out);
  return edited;
}
