/* REGISTER_GROUP, JOIN_GROUP, SYNC_GROUP, LEAVE_GROUP and HEARTBEAT
 * (docs/reference/crs2.md#groups-and-offsets). Group state is in PostgreSQL; the broker caches only
 * the generation, for heartbeats. */
#include "admin/topic_admin.h"
#include "config/config.h"
#include "group/assigned_group.h"
#include "group/heartbeats.h"
#include "protocol/crs2/auth.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/uuid_member.h"
#include "server/access.h"

#define ID_SUFFIX_LENGTH 5u /* appended to the member name on joining */
#define MAX_ID_LENGTH 249u

static struct assigned_member member_of(const struct call *call) {
  const struct arguments *given = &call->arguments;
  return (struct assigned_member){given->group, given->member, given->topic, given->generation};
}

/* ------------------------------------------------------------------ deferred field errors */

static void reject_field(struct call *call, const struct control_result *result) {
  (void)result;
  command_reject(call, call->request.state);
}

void group_reject_after_topic(struct call *call, const struct field_error *failure) {
  struct field_error *late = arena_allocate(&call->request.arena, sizeof *late);
  *late = *failure;
  call->request.state = late;
  assigned_group_check_topic(&call->request, call->arguments.group, call->arguments.topic,
                             call_then(call, reject_field));
}

/* ------------------------------------------------------------------ REGISTER_GROUP */

static void respond_register(struct call *call, const struct control_result *result) {
  const struct arguments *given = &call->arguments;
  if (assigned_group_registered_topics(result).length == 0) {
    auth_fail_topic(call, given->pattern, slice_of(NULL, 0));
    return;
  }
  struct buffer out = {0};
  buffer_append_text(&out, "OK group=");
  buffer_append_slice(&out, given->group);
  if (given->topic.length) {
    buffer_append_text(&out, " topic=");
    buffer_append_slice(&out, given->topic);
  } else {
    buffer_append_text(&out, " topics=");
    buffer_append_slice(
        &out, given->topics.length ? given->topics : assigned_group_registered_topics(result));
    buffer_append_text(&out, " pattern=");
    buffer_append_slice(&out, given->pattern);
  }
  buffer_append_text(&out, " registered=true");
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

static struct assigned_subscription subscription_of(const struct arguments *given,
                                                    const char *selector, struct slice text) {
  return (struct assigned_subscription){
      .group = given->group,
      .selector = selector,
      .text = text,
      .mode = given->resubscribe == true ? SUBSCRIPTION_REPLACE : SUBSCRIPTION_REGISTER};
}

/* A topic's policy rejects a new pattern, but does not lock out a group that has the pattern
 * already. A topic that ACLs hide does neither. */
static void register_pattern(struct call *call, const struct control_result *result) {
  struct request *request = &call->request;
  struct assigned_subscription wanted =
      subscription_of(&call->arguments, "pattern", call->arguments.pattern);
  struct listed_topics topics =
      topic_definitions_listed(request, result, field_matches_pattern, wanted.text);
  struct name_list allowed = name_list_create(&request->arena, (int32_t)topics.count);
  struct name_list forbidden = name_list_create(&request->arena, (int32_t)topics.count);
  for (unsigned i = 0; i < topics.count; i++) {
    struct slice name = arena_copy(&request->arena, slice_text(topics.items[i]->name));
    bool is_visible = access_allows(request, ON_TOPIC, name);
    bool is_denied =
        is_visible && !access_is_open(request) && !access_allows_topic(request, topics.items[i]);
    if (is_denied) wanted.mode = SUBSCRIPTION_REPEAT;
    name_list_add(is_visible && !is_denied ? &allowed : &forbidden, name);
  }
  listed_topics_release(topics);
  wanted.allowed = &allowed;
  wanted.forbidden = &forbidden;
  assigned_group_register(request, &wanted, call_then(call, respond_register));
}

void handle_register_group(struct call *call) {
  const struct arguments *given = &call->arguments;
  if (given->topic.length || given->topics.length) {
    struct assigned_subscription wanted = given->topic.length
                                              ? subscription_of(given, "topic", given->topic)
                                              : subscription_of(given, "topics", given->topics);
    assigned_group_register(&call->request, &wanted, call_then(call, respond_register));
  } else {
    topic_admin_list(&call->request, call_then(call, register_pattern));
  }
}

/* ------------------------------------------------------------------ assignments */

/* Appends `assignments=[0 1]`, or `topic_assignments=a:P0,b:P1` for a subscription group if the
 * request has no topic. Cursus's Java SDK accepts no commas in the first form. */
static void append_assignment(struct buffer *out, const struct call *call,
                              const struct member_assignment *assignment) {
  bool with_topics = call->arguments.topic.length == 0 && assignment->is_subscription;
  buffer_append_text(out, with_topics ? "topic_assignments=" : "assignments=[");
  for (size_t i = 0; i < assignment->count; i++) {
    if (i) buffer_append_u8(out, with_topics ? ',' : ' ');
    if (with_topics) {
      buffer_append_slice(out, assignment->partitions[i].topic);
      buffer_append_text(out, ":P");
    }
    buffer_append_format(out, "%d", assignment->partitions[i].partition);
  }
  if (!with_topics) buffer_append_u8(out, ']');
}

/* ------------------------------------------------------------------ JOIN_GROUP */

/* A request with a generation resumes an existing membership. */
static void respond_join(struct call *call, const struct control_result *result) {
  struct member_assignment assignment = assigned_group_assignment(&call->request, result);
  bool is_resume = call->arguments.generation >= 0;
  struct buffer out = {0};
  if (!is_resume)
    heartbeats_forget_group(call_crs2(call)->base.services.heartbeats, call->arguments.group);
  buffer_append_format(&out, "OK generation=%lld member=", (long long)assignment.generation);
  buffer_append_slice(&out, assignment.member);
  buffer_append_u8(&out, ' ');
  append_assignment(&out, call, &assignment);
  if (is_resume) buffer_append_text(&out, " resumed=true");
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

/* Whether a name may be the ID from an earlier join; see new_member_id(). */
static bool has_id_suffix(struct slice name) {
  if (name.length < ID_SUFFIX_LENGTH) return false;
  const uint8_t *suffix = name.data + name.length - ID_SUFFIX_LENGTH;
  for (unsigned i = 1; i < ID_SUFFIX_LENGTH; i++) {
    if (suffix[i] < '0' || suffix[i] > '9') return false;
  }
  return suffix[0] == '-';
}

void handle_join_group(struct call *call) {
  const struct arguments *given = &call->arguments;
  if (given->generation >= 0) {
    assigned_group_sync(&call->request, member_of(call), call_then(call, respond_join));
  } else if (given->member.length > MAX_ID_LENGTH - ID_SUFFIX_LENGTH &&
             !has_id_suffix(given->member)) {
    call_fail_command(call, "invalid_member");
  } else {
    assigned_group_join(&call->request, member_of(call), uuid_member_is_name(given->member),
                        call_then(call, respond_join));
  }
}

/* ------------------------------------------------------------------ SYNC_GROUP */

static void respond_sync(struct call *call, const struct control_result *result) {
  struct member_assignment assignment = assigned_group_assignment(&call->request, result);
  struct buffer out = {0};
  buffer_append_text(&out, "OK ");
  append_assignment(&out, call, &assignment);
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

void handle_sync_group(struct call *call) {
  assigned_group_sync(&call->request, member_of(call), call_then(call, respond_sync));
}

/* ------------------------------------------------------------------ LEAVE_GROUP and HEARTBEAT */

static void respond_leave(struct call *call, const struct control_result *result) {
  const struct arguments *given = &call->arguments;
  (void)result;
  heartbeats_forget_group(call_crs2(call)->base.services.heartbeats, given->group);
  call_reply_format(call, "OK group=%.*s member=%.*s left=true", SLICE_PRINT(given->group),
                    SLICE_PRINT(given->member));
}

void handle_leave_group(struct call *call) {
  assigned_group_leave(&call->request, member_of(call), call_then(call, respond_leave));
}

static void reply_heartbeat(struct call *call, int64_t generation) {
  call_reply_format(call, "OK member=%.*s generation=%lld", SLICE_PRINT(call->arguments.member),
                    (long long)generation);
}

static void respond_heartbeat(struct call *call, const struct control_result *result) {
  const struct arguments *given = &call->arguments;
  const uint64_t *changes = call->request.state;
  struct member_assignment assignment = assigned_group_assignment(&call->request, result);
  heartbeats_learn(call_crs2(call)->base.services.heartbeats, *changes, given->group, given->member,
                   given->topic, assignment.group_id, assignment.generation);
  reply_heartbeat(call, assignment.generation);
}

void handle_heartbeat(struct call *call) {
  const struct arguments *given = &call->arguments;
  struct heartbeats *heartbeats = call_crs2(call)->base.services.heartbeats;
  int64_t current;
  const int64_t *claimed = given->generation >= 0 ? &given->generation : NULL;
  if (heartbeats_accept(heartbeats, given->group, given->member, given->topic, claimed, &current)) {
    reply_heartbeat(call, current);
    return;
  }
  uint64_t *changes = call->request.state = arena_allocate(&call->request.arena, sizeof *changes);
  *changes = heartbeats_changes(heartbeats);
  assigned_group_sync(&call->request, member_of(call), call_then(call, respond_heartbeat));
}
