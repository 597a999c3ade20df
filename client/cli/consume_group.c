/* The member's side of the CRS2 group protocol. */
#include "consume_group.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"

#define HEARTBEAT_US 3000000
#define MEMBER_NAME "pgcursus-cli"

/* The `topic` of a request. Without one, the request applies to the group's whole subscription. */
static const char *only_topic(const struct group_member *member) {
  return member->topic_count == 1 ? member->topics[0] : NULL;
}

/* The member's own copy of an assigned topic's name, or NULL if it does not consume that topic. */
static const char *find_topic(const struct group_member *member, struct pgcursus_bytes name) {
  if (name.length == 0) return only_topic(member);
  for (size_t i = 0; i < member->topic_count; i++) {
    if (slice_equals_text(slice_of(name.data, name.length), member->topics[i]))
      return member->topics[i];
  }
  return NULL;
}

/* Returns the exit status. */
static int take_partitions(struct group_member *member, const struct pgcursus_reply *reply) {
  size_t capacity = reply->payload.length / 2 + 1; /* a partition takes at least two bytes */
  struct pgcursus_assigned *items = memory_allocate_zeroed(capacity, sizeof *items);
  size_t count;
  bool is_valid = pgcursus_parse_assignment(reply->payload, items, capacity, &count);
  member->partitions = memory_resize(member->partitions, (count + 1) * sizeof *member->partitions);
  for (size_t i = 0; is_valid && i < count; i++) {
    const char *topic = find_topic(member, items[i].topic);
    member->partitions[i] = (struct assigned_partition){topic, items[i].partition};
    is_valid = topic != NULL;
  }
  free(items);
  member->partition_count = is_valid ? count : 0;
  if (is_valid) return EXIT_DONE;
  return cli_error("invalid assignment for group \"%s\" in the response \"%.*s\"", member->group,
                   (int)reply->payload.length, (const char *)reply->payload.data);
}

static void report_assignment(const struct group_member *member, const char *what) {
  struct buffer list = {0};
  for (size_t i = 0; i < member->partition_count; i++) {
    buffer_append_text(&list, i ? "," : " ");
    if (!only_topic(member)) buffer_append_format(&list, "%s:", member->partitions[i].topic);
    buffer_append_format(&list, "%" PRId32, member->partitions[i].partition);
  }
  cli_notice(member->cli, "%s: member %s, generation %s, partitions%.*s", what, member->id,
             member->generation, list.length ? (int)list.length : 5,
             list.length ? (const char *)list.data : " none");
  buffer_release(&list);
}

/* Fails if the group has other topics, whose partitions this member would hold without reading
 * them. A group of one topic may be registered with either field. */
static int register_topics(const struct group_member *member) {
  struct pgcursus_reply reply;
  if (only_topic(member)) {
    const struct cli_field fields[] = {{"group", member->group}, {"topic", only_topic(member)}};
    const struct pgcursus_error *error;
    int status = cli_try(member->cli, "REGISTER_GROUP", fields, 2, &reply, &error);
    if (status != EXIT_DONE || !error) return status;
  }
  struct buffer list = {0};
  for (size_t i = 0; i < member->topic_count; i++) {
    buffer_append_format(&list, "%s%s", i ? "," : "", member->topics[i]);
  }
  buffer_append_u8(&list, '\0');
  const struct cli_field fields[] = {{"group", member->group}, {"topics", (const char *)list.data}};
  int status = cli_request(member->cli, "REGISTER_GROUP", fields, 2, &reply);
  buffer_release(&list);
  return status;
}

static int join(struct group_member *member) {
  const struct cli_field fields[] = {
      {"group", member->group}, {"topic", only_topic(member)}, {"member", MEMBER_NAME}};
  struct pgcursus_reply reply;
  member->has_joined = false;
  int status = register_topics(member);
  if (status == EXIT_DONE) status = cli_request(member->cli, "JOIN_GROUP", fields, 3, &reply);
  if (status != EXIT_DONE) return status;
  cli_copy_field(&reply, "member", member->id, sizeof member->id);
  cli_copy_field(&reply, "generation", member->generation, sizeof member->generation);
  member->has_joined = member->is_new = true;
  member->heartbeat_at = clock_monotonic_us() + HEARTBEAT_US;
  status = take_partitions(member, &reply);
  if (status == EXIT_DONE) report_assignment(member, "joined");
  return status;
}

int group_member_join(struct group_member *member, struct cli *cli, const char *group,
                      char *const *topics, size_t topic_count) {
  *member = (struct group_member){
      .cli = cli, .group = group, .topics = topics, .topic_count = topic_count};
  return join(member);
}

/* ---- error handling -------------------------------------------------------------------------- */

static bool is_code(const struct pgcursus_error *error, const char *code) {
  return slice_equals_text(slice_of(error->code.data, error->code.length), code);
}

/* A request without a topic gets missing_topic if the group has been deleted. */
static bool must_rejoin(const struct pgcursus_error *error) {
  return is_code(error, "member_not_found") || is_code(error, "group_not_found") ||
         is_code(error, "missing_topic");
}

/* Takes the current generation from a GEN_MISMATCH error. */
static void update_generation(struct group_member *member, const struct pgcursus_error *error) {
  snprintf(member->generation, sizeof member->generation, "%" PRIu64,
           cli_read_number(pgcursus_error_field(error, "current")));
}

static int request_as_member(struct group_member *member, const char *command,
                             struct pgcursus_reply *reply, const struct pgcursus_error **error) {
  const struct cli_field fields[] = {{"group", member->group},
                                     {"topic", only_topic(member)},
                                     {"member", member->id},
                                     {"generation", member->generation}};
  return cli_try(member->cli, command, fields, 4, reply, error);
}

/* Fetches the assignment, retrying while the generation keeps advancing. */
static int synchronize(struct group_member *member) {
  for (;;) {
    struct pgcursus_reply reply;
    const struct pgcursus_error *error;
    int status = request_as_member(member, "SYNC_GROUP", &reply, &error);
    if (status != EXIT_DONE) return status;
    if (!error) {
      status = take_partitions(member, &reply);
      if (status == EXIT_DONE) report_assignment(member, "rebalanced");
      return status;
    }
    if (must_rejoin(error)) return join(member);
    if (!is_code(error, "GEN_MISMATCH")) return cli_report(member->cli->client, PGCURSUS_REJECTED);
    update_generation(member, error);
  }
}

/* A fenced member syncs or rejoins. Any other error ends the command. */
static int handle_error(struct group_member *member, const struct pgcursus_error *error,
                        bool *changed) {
  *changed = true;
  if (is_code(error, "GEN_MISMATCH")) {
    update_generation(member, error);
    return synchronize(member);
  }
  if (is_code(error, "NOT_OWNER")) return synchronize(member);
  if (is_code(error, "offset_regression"))
    return EXIT_DONE; /* a later offset is already committed */
  return must_rejoin(error) ? join(member) : cli_report(member->cli->client, PGCURSUS_REJECTED);
}

/* ---- heartbeat, commit, leave ---------------------------------------------------------------- */

int group_member_heartbeat(struct group_member *member, bool *changed) {
  if (clock_monotonic_us() < member->heartbeat_at) return EXIT_DONE;
  struct pgcursus_reply reply;
  const struct pgcursus_error *error;
  int status = request_as_member(member, "HEARTBEAT", &reply, &error);
  member->heartbeat_at = clock_monotonic_us() + HEARTBEAT_US;
  return status == EXIT_DONE && error ? handle_error(member, error, changed) : status;
}

int group_member_commit(struct group_member *member, const char *topic, const char *offsets,
                        bool *is_committed, bool *changed) {
  const struct cli_field fields[] = {
      {"topic", topic},       {"group", member->group},
      {"member", member->id}, {"generation", member->generation},
      {"offsets", offsets},
  };
  struct pgcursus_reply reply;
  const struct pgcursus_error *error;
  int status = cli_try(member->cli, "BATCH_COMMIT", fields, 5, &reply, &error);
  *is_committed = status == EXIT_DONE && !error;
  return status == EXIT_DONE && error ? handle_error(member, error, changed) : status;
}

void group_member_end(struct group_member *member) {
  if (member->cli->client && member->has_joined) {
    const struct cli_field fields[] = {
        {"topic", only_topic(member)}, {"group", member->group}, {"member", member->id}};
    struct pgcursus_reply reply;
    /* If this fails, the session timeout removes the member. */
    (void)!cli_call(member->cli->client, "LEAVE_GROUP", fields, 3, &reply);
  }
  free(member->partitions);
}
