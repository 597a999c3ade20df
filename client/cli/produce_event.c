/* See produce_event.h. */
#include "produce_event.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/text.h"
#include "explain.h"

static bool has_flag(struct pgcursus_bytes definition, const char *name) {
  struct pgcursus_bytes value = pgcursus_json_field(definition, name);
  return slice_equals_text(slice_of(value.data, value.length), "true");
}

static int describe(struct event_target *target) {
  const struct cli_field fields[] = {{"topic", target->topic}};
  const struct pgcursus_error *error;
  struct pgcursus_reply reply;
  int status = cli_try(target->cli, "DESCRIBE", fields, 1, &reply, &error);
  target->was_asked = true;
  if (status != EXIT_DONE) return status;
  if (error) {
    bool is_denied = strcmp(error->class_name, "authorization") == 0;
    return is_denied ? EXIT_DONE : cli_report_session(target->cli, PGCURSUS_REJECTED);
  }
  struct pgcursus_bytes definition = pgcursus_json_field(reply.payload, "definition");
  target->is_described = true;
  target->has_streams = has_flag(definition, "event_sourcing");
  target->has_replay = has_flag(pgcursus_json_field(definition, "policy"), "aggregate_replay");
  return EXIT_DONE;
}

int event_target_classify(struct event_target *target, const struct input_record *input,
                          bool *is_event) {
  bool may_be_event = input->aggregate_version > 0 && input->headers.length == 0;
  int status =
      (input->is_event || may_be_event) && !target->was_asked ? describe(target) : EXIT_DONE;
  *is_event = input->is_event || (may_be_event && target->has_streams);
  return status;
}

/* Returns NULL, or why an append would not store the event as it is. */
static const char *find_obstacle(const struct event_target *target,
                                 const struct pgcursus_record *event) {
  struct slice key = slice_of(event->key.data, event->key.length);
  if (target->is_described && !target->has_streams) {
    return "the topic has no event streams. Create it with --event-sourcing, or delete the member "
           "\"is_event\" to publish an ordinary record";
  }
  if (target->is_described && event->event_id.length && !target->has_replay)
    return "it has an event ID. Create the topic with --idempotent --aggregate-replay";
  if (key.length == 0 || !text_is_storable(key) || event->aggregate_version == 0)
    return "it needs a key that is text, and an aggregate_version";
  if (event->headers.length || event->payload.length == 0) return "it has headers or no payload";
  return NULL;
}

static struct pgcursus_bytes number_text(char text[static 24], uint64_t number) {
  snprintf(text, 24, "%" PRIu64, number);
  return pgcursus_text(text);
}

/* The session retries the request, which the broker recognizes by its append ID. Unlike
 * pgcursus_aggregate_append(), it needs no loaded state, and keeps a schema version of 0. */
static enum pgcursus_result send_event(const struct event_target *target,
                                       const struct pgcursus_record *event) {
  char numbers[5][24], timestamp[24];
  snprintf(timestamp, sizeof timestamp, "%" PRId64, event->timestamp_ms);
  const struct pgcursus_field all[] = {
      {pgcursus_text("topic"), pgcursus_text(target->topic)},
      {pgcursus_text("key"), event->key},
      {pgcursus_text("version"), number_text(numbers[0], event->aggregate_version)},
      {pgcursus_text("append_id"), number_text(numbers[1], cli_new_append_id())},
      {pgcursus_text("timestamp_ms"), pgcursus_text(timestamp)},
      {pgcursus_text("event_type"), event->event_type},
      {pgcursus_text("schema_version"), number_text(numbers[2], event->schema_version)},
      {pgcursus_text("metadata"), event->metadata},
      {pgcursus_text("event_id"), event->event_id},
      {pgcursus_text("producerId"), event->producer_id},
      {pgcursus_text("seqNum"), number_text(numbers[3], event->sequence)},
      {pgcursus_text("epoch"), number_text(numbers[4], (uint64_t)event->epoch)},
      {pgcursus_text("message"), event->payload}};
  struct pgcursus_field fields[sizeof all / sizeof *all];
  size_t count = 0;
  for (size_t i = 0; i < sizeof all / sizeof *all; i++)
    if (all[i].value.length) fields[count++] = all[i];
  struct pgcursus_reply reply;
  return pgcursus_session_call(target->cli->session, "APPEND_STREAM", fields, count, &reply);
}

int event_target_append(const struct event_target *target, uint64_t line,
                        const struct pgcursus_record *event, bool *is_in_doubt) {
  *is_in_doubt = false;
  if (target->conflicting_option) {
    return cli_error("line %" PRIu64 ": an event of a stream cannot be appended with %s", line,
                     target->conflicting_option);
  }
  const char *obstacle = find_obstacle(target, event);
  if (obstacle) {
    (void)cli_error("line %" PRIu64 ": cannot append the event: %s", line, obstacle);
    return EXIT_REJECTED;
  }
  enum pgcursus_result result = send_event(target, event);
  if (result == PGCURSUS_OK) return EXIT_DONE;
  const struct pgcursus_error *error = pgcursus_session_error(target->cli->session);
  *is_in_doubt = result != PGCURSUS_REJECTED || error->retryable;
  if (result == PGCURSUS_INTERRUPTED) return EXIT_UNUSABLE; /* the final message says so */
  bool is_conflict =
      slice_equals_text(slice_of(error->code.data, error->code.length), "version_conflict");
  char *reason = explain_error(error);
  (void)cli_error("line %" PRIu64 ": %s%s", line, reason,
                  is_conflict ? ". Copy whole streams to a topic that does not have them" : "");
  free(reason);
  return error->error_class ? EXIT_REJECTED : EXIT_UNUSABLE;
}
