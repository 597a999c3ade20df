/* Builds the access claim of a command, and maps denials to CRS2 errors. */
#include "protocol/crs2/auth.h"

#include <stddef.h>

#include "base/text.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/session.h"
#include "server/access.h"
#include "topic/topics.h"

/* A pattern has at most 256 UTF-8 characters. */
#define MAX_PATTERN_BYTES 1024

void auth_fail_topic(struct call *call, struct slice topic, struct slice group) {
  bool writes = operations[call->request.operation].on[ON_TOPIC].policy == POLICY_WRITE;
  const struct error_field fields[] = {FIELD_TEXT("operation", writes ? "write" : "read"),
                                       FIELD_SLICE("topic", topic), FIELD_SLICE("group", group)};
  call_fail_with(call, "NOT_AUTHORIZED_FOR_TOPIC", fields, group.length ? 3 : 2, NULL);
}

static void auth_fail(struct call *call, const struct access_result *result) {
  struct slice none = slice_of(NULL, 0);
  switch (result->outcome) {
    case ACCESS_LOGIN_FAILED:
      call_fail(call, "authentication_failed", FIELD_TEXT("mechanism", "PLAIN"));
      break;
    case ACCESS_LOGIN_TIMED_OUT:
      call_fail(call, "request_timeout", FIELD_TEXT("outcome", "not_accepted"));
      break;
    case ACCESS_UNAUTHENTICATED:
      call_fail_command(call, "authentication_required");
      break;
    case ACCESS_UNKNOWN_USER:
      call_fail(call, "authentication_failed",
                FIELD_TEXT("principal", session_principal(call_session(call))));
      break;
    case ACCESS_NOT_PERMITTED:
      call_fail(call, "NOT_AUTHORIZED_FOR_OPERATION", FIELD_TEXT("command", call->command->name),
                FIELD_TEXT("permission", result->permission));
      break;
    case ACCESS_TOPIC_DENIED:
      auth_fail_topic(call, result->topic, none);
      break;
    case ACCESS_GROUP_DENIED: /* echo only what the client has sent */
      auth_fail_topic(call, call_field(call, "topic"), call_field(call, "group"));
      break;
    case ACCESS_SELECTION_DENIED:
      auth_fail_topic(call, call_field(call, call->command->selects_topics ? "pattern" : "topic"),
                      none);
      break;
    case ACCESS_GRANTED:
    case ACCESS_UNDECIDED:
      call_fail_control_status(call, result->status, result->reason);
  }
}

/* ------------------------------------------------------------------ resources of a call */

/* Adds the topics in `topics`. Returns false if it has rejected the call. */
static bool auth_claim_list(struct call *call, struct access_claim *claim) {
  struct slice csv = call_field(call, "topics");
  size_t named = 1, limit = (size_t)call->request.front_end->services.config->max_topics;
  for (size_t i = 0; i < csv.length && named <= limit; i++) named += csv.data[i] == ',';
  if (named > limit) { /* checked before allocating */
    call_fail(call, "invalid_subscription",
              FIELD_TEXT("reason", "the number of topics exceeds max_topics"));
    return false;
  }
  struct slice *names =
      arena_try_allocate(&call->request.arena, array_bytes(named + 1, sizeof *names));
  if (call_fail_if_marked(call)) return false;
  if (claim->topic_count) names[0] = *claim->topics;
  for (struct slice name; text_take_item(&csv, ',', &name);) {
    if (field_check_topic_name(name) == NULL) names[claim->topic_count++] = name;
  }
  claim->topics = names;
  return true;
}

/* Adds the topics selected by `topics` or `pattern`. Multiple selectors and overlong patterns are
 * rejected later, by field validation. Returns false if it has rejected the call. */
static bool auth_claim_selection(struct call *call, struct access_claim *claim) {
  struct slice pattern = call_field(call, "pattern");
  if (pattern.length == 0 || pattern.length > MAX_PATTERN_BYTES)
    return auth_claim_list(call, claim);
  claim->pattern = pattern;
  return true;
}

static void auth_claim_transaction(const struct call *call, struct access_claim *claim) {
  unsigned given;
  for (const struct field *field = call->command->fields; field->names; field++) {
    if (field->offset == offsetof(struct arguments, transactional_id)) {
      claim->transactional_id = field_find(field, &call->fields, &given);
    }
  }
}

/* Adds the topics, group and transactional ID that the call accesses. They are derived from the
 * command table, so that no handler can forget them. Returns false if it has rejected the call. */
static bool auth_claim_topics(struct call *call, struct access_claim *claim) {
  const struct command *command = call->command;
  if (access_is_known(call->request.front_end) && access_is_open(&call->request)) return true;
  auth_claim_transaction(call, claim);
  call->concerned_topic = call->is_batch ? call->batch.topic : call_field(call, "topic");
  claim->topics = &call->concerned_topic;
  claim->topic_count = field_check_topic_name(call->concerned_topic) == NULL;
  bool reads = command->handle == handle_consume || command->handle == handle_stream;
  /* Any other value is a pattern, or is rejected by field validation. */
  if (claim->topic_count == 0 && reads) claim->pattern = call->concerned_topic;
  struct slice group = call_field(call, "group");
  if (command->handle == handle_consume) group = consume_group(group);
  if (field_is_identifier(group)) claim->group = group;
  if (reads && call_field(call, "positions").length) return auth_claim_list(call, claim);
  return !command->selects_topics || auth_claim_selection(call, claim);
}

struct listed_topics auth_match_topics(struct call *call, const struct control_result *result,
                                       struct slice pattern) {
  struct listed_topics topics =
      topic_definitions_listed(&call->request, result, field_matches_pattern, pattern);
  unsigned kept = 0;
  for (unsigned i = 0; i < topics.count; i++) {
    if (access_allows(&call->request, ON_TOPIC, slice_text(topics.items[i]->name))) {
      topics.items[kept++] = topics.items[i];
    } else {
      topic_release(topics.items[i]);
    }
  }
  topics.count = kept;
  return topics;
}

/* ------------------------------------------------------------------ checks */

static void auth_on_checked(struct request *request, const struct access_result *result) {
  struct call *call = call_of(request);
  if (result->outcome == ACCESS_GRANTED) {
    call->proceed(call);
  } else {
    auth_fail(call, result);
  }
}

static void auth_check_claim(struct call *call) {
  struct access_claim claim = {0};
  if (auth_claim_topics(call, &claim)) access_check(&call->request, &claim, auth_on_checked);
}

static void auth_on_login(struct request *request, const struct access_result *result) {
  struct call *call = call_of(request);
  if (result->outcome == ACCESS_GRANTED) {
    auth_check_claim(call);
  } else {
    auth_fail(call, result);
  }
}

void auth_check(struct call *call, void (*proceed)(struct call *call)) {
  struct slice principal = text_trim(call_field(call, "principal"));
  struct slice token = call_field(call, "auth_token");
  call->proceed = proceed;
  call->request.operation = command_operation(call);
  if (call->request.operation == OPERATION_PUBLIC) {
    proceed(call);
  } else if (call->is_batch || (principal.length == 0 && token.length == 0)) {
    auth_check_claim(call);
  } else if (principal.length == 0 || token.length == 0) {
    call_fail(call, "invalid_auth", FIELD_TEXT("reason", "principal_and_auth_token_required"));
  } else {
    access_login(&call->request, principal, token, auth_on_login);
  }
}

void auth_login(struct call *call, struct slice principal, struct slice token,
                void (*proceed)(struct call *call)) {
  call->proceed = proceed;
  access_login(&call->request, principal, token, auth_on_checked);
}
