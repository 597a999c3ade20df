/* Classification, encoding and rendering of CRS2 errors. Fields are always sorted by name, so that
 * the encoding is canonical. */
#include "protocol/crs2/wire/error.h"

#include <stdlib.h>
#include <strings.h>

#include "base/cursor.h"
#include "base/memory.h"
#include "base/text.h"
#include "base/text_json.h"
#include "protocol/crs2/wire/frame.h"

/* Minimum size of a field: two lengths and a one-byte name. */
#define ERROR_FIELD_MIN_SIZE 9u

static const char cut_short[] = "the error is truncated";

/* ---- classes ---- */

/* Codes whose class cannot be derived from their name. */
static const struct {
  const char *code;
  enum error_class error_class;
} listed[] = {
    {"batch_decode_failed", ERROR_VALIDATION},
    {"distribution_not_enabled", ERROR_VALIDATION},
    {"distribution_required", ERROR_VALIDATION},
    {"event_sourcing_not_enabled", ERROR_VALIDATION},
    {"fetch_batch_too_large", ERROR_VALIDATION},
    {"fetch_wait_too_large", ERROR_VALIDATION},
    {"unknown_command", ERROR_VALIDATION},
    {"authentication_failed", ERROR_AUTHORIZATION},
    {"authentication_required", ERROR_AUTHORIZATION},
    {"internal_command_unauthorized", ERROR_AUTHORIZATION},
    {"internal_topic_delete_forbidden", ERROR_AUTHORIZATION},
    {"internal_topic_truncate_forbidden", ERROR_AUTHORIZATION},
    {"internal_topic_write_forbidden", ERROR_AUTHORIZATION},
    {"internal_txn_publish_forbidden", ERROR_AUTHORIZATION},
    {"transaction_metadata_forbidden", ERROR_AUTHORIZATION},
    {"cluster_metadata_unavailable", ERROR_AVAILABILITY},
    {"coordinator_not_available", ERROR_AVAILABILITY},
    {"fsm_not_available", ERROR_AVAILABILITY},
    {"insufficient_in_sync_replicas", ERROR_AVAILABILITY},
    {"join_group_failed", ERROR_AVAILABILITY},
    {"leader_election_result_unavailable", ERROR_AVAILABILITY},
    {"replication_unavailable", ERROR_AVAILABILITY},
    {"request_cancelled", ERROR_AVAILABILITY},
    {"request_timeout", ERROR_AVAILABILITY},
    {"too_many_connections", ERROR_AVAILABILITY},
    {"transaction_commit_failed", ERROR_AVAILABILITY},
    {"transaction_sync_failed", ERROR_AVAILABILITY},
    {"OFFSET_OUT_OF_RANGE", ERROR_CONFLICT},
    {"aggregate_identity_conflict", ERROR_CONFLICT},
    {"leader_election_rejected", ERROR_CONFLICT},
    {"limit_exceeded", ERROR_CONFLICT},
    {"offset_regression", ERROR_CONFLICT},
    {"producer_reinitialization_required", ERROR_CONFLICT},
    {"snapshot_version_exceeds_stream", ERROR_CONFLICT},
    {"stream_version_conflict", ERROR_CONFLICT},
    {"stream_version_reserved", ERROR_CONFLICT},
    {"topic_delete_blocked", ERROR_CONFLICT},
    {"topic_not_assigned_to_group", ERROR_CONFLICT},
    {"topic_revision_conflict", ERROR_CONFLICT},
    {"topic_truncate_blocked", ERROR_CONFLICT},
    {"transaction_aborted", ERROR_CONFLICT},
    {"transaction_already_committed", ERROR_CONFLICT},
    {"transaction_not_abortable", ERROR_CONFLICT},
    {"version_conflict", ERROR_CONFLICT},
    {"GEN_MISMATCH", ERROR_FENCING},
    {"NOT_OWNER", ERROR_FENCING},
    {"group_epoch_mismatch", ERROR_FENCING},
    {"history_changed", ERROR_FENCING},
    {"member_not_found", ERROR_FENCING},
    {"producer_fenced", ERROR_FENCING},
    {"stale_producer_epoch", ERROR_FENCING},
};

static bool begins_with(struct slice code, const char *prefix) {
  size_t length = strlen(prefix);
  return code.length >= length && strncasecmp((const char *)code.data, prefix, length) == 0;
}

static bool ends_with(struct slice code, const char *suffix) {
  size_t length = strlen(suffix);
  return code.length >= length &&
         strncasecmp((const char *)code.data + code.length - length, suffix, length) == 0;
}

/* The first matching rule wins. */
static enum error_class class_of_name(struct slice code) {
  static const struct {
    bool (*fits)(struct slice code, const char *part);
    const char *part;
    enum error_class error_class;
  } rules[] = {
      {begins_with, "not_authorized", ERROR_AUTHORIZATION},
      {begins_with, "authorization_", ERROR_AUTHORIZATION},
      {ends_with, "_not_found", ERROR_NOT_FOUND},
      {ends_with, "_missing", ERROR_NOT_FOUND},
      {begins_with, "missing_", ERROR_VALIDATION},
      {begins_with, "invalid_", ERROR_VALIDATION},
      {begins_with, "empty_", ERROR_VALIDATION},
      {begins_with, "malformed_", ERROR_VALIDATION},
      {begins_with, "decode_", ERROR_VALIDATION},
      {begins_with, "unmarshal_", ERROR_VALIDATION},
  };
  for (size_t i = 0; i < sizeof rules / sizeof *rules; i++)
    if (rules[i].fits(code, rules[i].part)) return rules[i].error_class;
  return ERROR_INTERNAL;
}

enum error_class error_class_of(struct slice code) {
  for (size_t i = 0; i < sizeof listed / sizeof *listed; i++)
    if (slice_equals_text(code, listed[i].code)) return listed[i].error_class;
  return class_of_name(code);
}

bool error_is_retryable(enum error_class error_class) {
  return error_class == ERROR_ROUTING || error_class == ERROR_AVAILABILITY;
}

static const char *const class_names[] = {
    [ERROR_VALIDATION] = "validation", [ERROR_AUTHORIZATION] = "authorization",
    [ERROR_ROUTING] = "routing",       [ERROR_AVAILABILITY] = "availability",
    [ERROR_CONFLICT] = "conflict",     [ERROR_FENCING] = "fencing",
    [ERROR_NOT_FOUND] = "not_found",   [ERROR_INTERNAL] = "internal",
};

static bool is_class(unsigned value) {
  return value >= ERROR_VALIDATION && value <= ERROR_INTERNAL;
}

const char *error_class_name(enum error_class error_class) {
  return is_class((unsigned)error_class) ? class_names[error_class] : "unknown";
}

/* ---- field order ---- */

static int compare_fields(const void *left, const void *right) {
  struct slice a = (*(const struct error_field *const *)left)->name;
  struct slice b = (*(const struct error_field *const *)right)->name;
  return slice_compare(a, b);
}

/* Fills `sorted` (room for all fields) in name order. */
static void sort_fields(const struct wire_error *error, const struct error_field **sorted) {
  for (unsigned i = 0; i < error->field_count; i++) sorted[i] = &error->fields[i];
  qsort(sorted, error->field_count, sizeof *sorted, compare_fields);
}

static const char *check_sorted(const struct error_field *const *sorted, unsigned count) {
  if (count && sorted[0]->name.length == 0) return "an error field has no name";
  for (unsigned i = 1; i < count; i++)
    if (slice_equals(sorted[i - 1]->name, sorted[i]->name)) return "an error field is repeated";
  return NULL;
}

/* ---- payload ---- */

/* Limiting each part to the frame size prevents length overflow. */
static bool fits_a_frame(const struct wire_error *error) {
  size_t longest =
      error->code.length > error->message.length ? error->code.length : error->message.length;
  for (unsigned i = 0; i < error->field_count; i++) {
    if (error->fields[i].name.length > longest) longest = error->fields[i].name.length;
    if (error->fields[i].value.length > longest) longest = error->fields[i].value.length;
  }
  return longest <= FRAME_MAX_PAYLOAD;
}

const char *error_encode(const struct wire_error *error, struct buffer *out) {
  const struct error_field *sorted[ERROR_MAX_FIELDS];
  if (error->code.length == 0) return "an error has no code";
  if (!is_class((unsigned)error->error_class)) return "unknown error class";
  if (error->field_count > ERROR_MAX_FIELDS) return "more than 256 error fields";
  if (!fits_a_frame(error)) return "the error is larger than a frame";
  sort_fields(error, sorted);
  const char *reason = check_sorted(sorted, error->field_count);
  if (reason) return reason;
  buffer_append_string(out, error->code);
  buffer_append_u8(out, (uint8_t)error->error_class);
  buffer_append_u8(out, error->retryable);
  buffer_append_string(out, error->message);
  buffer_append_u16(out, error->field_count);
  for (unsigned i = 0; i < error->field_count; i++) {
    buffer_append_string(out, sorted[i]->name);
    buffer_append_string(out, sorted[i]->value);
  }
  return NULL;
}

static const char *decode_head(struct cursor *cursor, struct wire_error *error) {
  error->code = cursor_bytes(cursor);
  uint8_t error_class = cursor_u8(cursor);
  uint8_t retryable = cursor_u8(cursor);
  error->message = cursor_bytes(cursor);
  error->field_count = cursor_u16(cursor);
  if (cursor->failed) return cut_short;
  if (error->code.length == 0) return "an error has no code";
  if (!is_class(error_class)) return "unknown error class";
  if (retryable > 1) return "the retryable flag is neither 0 nor 1";
  error->error_class = (enum error_class)error_class;
  error->retryable = retryable == 1;
  return error->field_count > cursor_remaining(cursor) / ERROR_FIELD_MIN_SIZE ? cut_short : NULL;
}

const char *error_decode(struct slice payload, struct arena *arena, struct wire_error *error) {
  *error = (struct wire_error){0};
  struct cursor cursor = cursor_over(payload);
  const char *reason = decode_head(&cursor, error);
  if (reason) return reason;
  error->fields = arena_try_allocate(arena, array_bytes(error->field_count, sizeof *error->fields));
  const struct error_field **sorted =
      arena_try_allocate(arena, array_bytes(error->field_count, sizeof *sorted));
  if (!error->fields || !sorted) return memory_is_exhausted;
  for (unsigned i = 0; i < error->field_count; i++) {
    error->fields[i].name = cursor_bytes(&cursor);
    error->fields[i].value = cursor_bytes(&cursor);
  }
  if (!cursor_is_finished(&cursor)) return "the error has the wrong length";
  sort_fields(error, sorted);
  return check_sorted(sorted, error->field_count);
}

/* ---- readable form ---- */

static bool has_space(struct slice value) {
  for (size_t i = 0; i < value.length; i++)
    if (text_is_space(value.data[i])) return true;
  return false;
}

static void render_field(const struct error_field *field, struct buffer *out) {
  buffer_append_u8(out, ' ');
  buffer_append_slice(out, field->name);
  buffer_append_u8(out, '=');
  if (has_space(field->value))
    text_append_json_string(out, field->value);
  else
    buffer_append_slice(out, field->value);
}

void error_render(const struct wire_error *error, struct buffer *out) {
  buffer_append_text(out, "ERROR: ");
  buffer_append_slice(out, error->code);
  buffer_append_format(out, " class=%s retryable=%s", error_class_name(error->error_class),
                       error->retryable ? "true" : "false");
  const struct error_field **sorted =
      memory_allocate(array_bytes(error->field_count, sizeof *sorted));
  if (!sorted) {
    out->is_short = true;
    return;
  }
  sort_fields(error, sorted);
  for (unsigned i = 0; i < error->field_count; i++) render_field(sorted[i], out);
  free(sorted);
  if (error->message.length) {
    buffer_append_u8(out, ' ');
    buffer_append_slice(out, error->message);
  }
}
