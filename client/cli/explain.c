/* See explain.h. Errors without a template fall back to their own message or reason. */
#include "explain.h"

#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"

/* {name} is replaced by that field of the error. A template applies only if all of its fields are
 * present. */
static const struct {
  const char *code, *message;
} messages[] = {
    {"topic_not_found", "topic {topic} does not exist"},
    {"group_not_found", "group {group} does not exist"},
    {"partition_not_found", "partition {partition} does not exist"},
    {"transaction_not_found", "{reason}"},
    {"authentication_required",
     "authentication required: use --user and --password-file, or set $PGCURSUS_USER and "
     "$PGCURSUS_PASSWORD"},
    {"authentication_failed", "user {principal} no longer exists"},
    {"authentication_failed",
     "authentication failed: invalid user name or password, or authentication is disabled on this "
     "broker (see its setting enable_sasl)"},
    {"NOT_AUTHORIZED_FOR_OPERATION", "permission denied: {permission} is required"},
    {"NOT_AUTHORIZED_FOR_TOPIC", "access to group {group} or to one of its topics is denied"},
    {"NOT_AUTHORIZED_FOR_TOPIC",
     "an ACL or the access policy of topic {topic} denies {operation} access"},
    {"OFFSET_OUT_OF_RANGE",
     "the last {lost} offsets that were read are lost, after a restore, a failover or a "
     "truncation: read again from offset {latest}"},
    {"OFFSET_OUT_OF_RANGE",
     "offset {requested} is out of range: the partition starts at {earliest} and ends at {latest}"},
    {"event_sourcing_not_enabled",
     "topic {topic} has no event streams: it was created without --event-sourcing"},
    {"version_conflict",
     "version conflict: the aggregate is at version {current}, so event {expected} cannot be "
     "appended"},
    {"insufficient_in_sync_replicas",
     "not enough in-sync replicas: {current} in sync, {required} required; nothing was stored. "
     "{reason}"},
    {"fsm_not_available", "PostgreSQL is not available"},
    {"request_timeout", "the request timed out on the broker and was not executed"},
    {"transaction_aborted", "transaction {transactional_id} was aborted"},
    {"producer_fenced",
     "producer fenced: another producer is using transactional ID {transactional_id}"},
    {"stale_producer_epoch", "producer fenced: another producer is using producer ID {producer}"},
};

static struct pgcursus_bytes field_of(const struct pgcursus_error *error, const char *name,
                                      size_t length) {
  for (size_t i = 0; i < error->field_count; i++) {
    const struct pgcursus_field *field = &error->fields[i];
    if (field->name.length == length && memcmp(field->name.data, name, length) == 0) {
      return field->value;
    }
  }
  return (struct pgcursus_bytes){0};
}

static void append(struct buffer *out, struct pgcursus_bytes bytes) {
  buffer_append(out, bytes.data, bytes.length);
}

/* Returns false, and writes nothing, if a field is missing. */
static bool fill_in(const char *message, const struct pgcursus_error *error, struct buffer *out) {
  size_t start = out->length;
  while (*message) {
    size_t plain = strcspn(message, "{");
    buffer_append(out, message, plain);
    message += plain;
    if (!*message) break;
    size_t length = strcspn(++message, "}");
    struct pgcursus_bytes value = field_of(error, message, length);
    if (value.length == 0) {
      buffer_cut(out, start);
      return false;
    }
    append(out, value);
    message += length + 1;
  }
  return true;
}

/* Turns "create_topic_failed" into "create topic failed". */
static void write_code(struct pgcursus_bytes code, struct buffer *out) {
  const char *letters = code.data;
  for (size_t i = 0; i < code.length; i++) {
    buffer_append_u8(out, letters[i] == '_' ? ' ' : (uint8_t)letters[i]);
  }
}

static bool begins_with(struct pgcursus_bytes bytes, const char *start) {
  size_t length = strlen(start);
  return bytes.length >= length && memcmp(bytes.data, start, length) == 0;
}

/* Writes the reason. One such as "must be a positive integer" lacks a subject, which is taken from
 * the error code: "invalid_partitions" gives "partitions must be ...". */
static void write_reason(const struct pgcursus_error *error, struct pgcursus_bytes reason,
                         struct buffer *out) {
  static const char invalid[] = "invalid_";
  struct pgcursus_bytes subject = error->code;
  if (begins_with(subject, invalid) && begins_with(reason, "must ")) {
    subject.data = (const char *)subject.data + strlen(invalid);
    subject.length -= strlen(invalid);
    write_code(subject, out);
    buffer_append_text(out, " ");
  }
  append(out, reason);
}

/* Writes the error's message, reason or code, followed by its other fields except the command
 * name. */
static void write_generic(const struct pgcursus_error *error, struct buffer *out) {
  struct pgcursus_bytes reason = field_of(error, "reason", 6);
  if (error->message.length) {
    append(out, error->message);
  } else if (reason.length) {
    write_reason(error, reason, out);
  } else {
    write_code(error->code, out);
  }
  const char *separator = " (";
  for (size_t i = 0; i < error->field_count; i++) {
    const struct pgcursus_field *field = &error->fields[i];
    bool is_command = slice_equals_text(slice_of(field->name.data, field->name.length), "command");
    if (field->value.data == reason.data || field->value.length == 0 || is_command) continue;
    buffer_append_text(out, separator);
    write_code(field->name, out);
    buffer_append_text(out, " ");
    append(out, field->value);
    separator = ", ";
  }
  if (*separator == ',') buffer_append_text(out, ")");
}

char *explain_error(const struct pgcursus_error *error) {
  if (error->error_class == 0) return memory_copy_text(error->readable); /* from the library */
  struct buffer out = {0};
  bool has_template = false;
  for (size_t i = 0; i < sizeof messages / sizeof *messages && !has_template; i++) {
    const char *code = messages[i].code;
    has_template = error->code.length == strlen(code) &&
                   memcmp(error->code.data, code, error->code.length) == 0 &&
                   fill_in(messages[i].message, error, &out);
  }
  if (!has_template) write_generic(error, &out);
  buffer_append_u8(&out, '\0');
  return (char *)out.data;
}
