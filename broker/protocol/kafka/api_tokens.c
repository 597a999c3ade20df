/* CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken
 * (KIP-48; tokens for other users: KIP-373). A token logs in like a user; see api_sasl.c. */
#include "admin/delegation_tokens.h"
#include "auth/users.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"

#define USER_TYPE "User" /* the only principal type */

static enum kafka_error tokens_check(struct kafka_call *call) {
  return delegation_tokens_check(&call->request) == DELEGATION_TOKENS_ALLOWED
             ? KAFKA_NONE
             : KAFKA_DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;
}

static enum kafka_error tokens_failure(const struct control_result *result) {
  return result->status == CONTROL_FAILED || result->status == CONTROL_REJECTED
             ? KAFKA_UNKNOWN_SERVER_ERROR
             : KAFKA_REQUEST_TIMED_OUT;
}

static const enum kafka_error outcome_errors[] = {
    [DELEGATION_TOKEN_DONE] = KAFKA_NONE,
    [DELEGATION_TOKEN_NOT_FOUND] = KAFKA_DELEGATION_TOKEN_NOT_FOUND,
    [DELEGATION_TOKEN_OUT_OF_SCOPE] = KAFKA_DELEGATION_TOKEN_OWNER_MISMATCH,
    [DELEGATION_TOKEN_EXPIRED] = KAFKA_DELEGATION_TOKEN_EXPIRED,
    [DELEGATION_TOKEN_PASSWORD_CHANGED] = KAFKA_DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
    [DELEGATION_TOKEN_TOO_MANY] = KAFKA_POLICY_VIOLATION,
};

/* Responds once this broker has loaded the changed token. */
static void tokens_respond_when_known(struct kafka_call *call) {
  users_wait_until_known(call->request.front_end->services.users,
                         kafka_resume_later(call, kafka_respond));
}

/* ------------------------------------------------------------------ CreateDelegationToken */

static void create_fail(struct kafka_call *call, enum kafka_error error) {
  struct create_delegation_token_response *response = call->response;
  response->error_code = (int16_t)error;
  response->token_id = response->hmac = slice_text("");
  response->issue_timestamp_ms = response->expiry_timestamp_ms = response->max_timestamp_ms = -1;
  kafka_respond(call);
}

static void create_on_row(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct create_delegation_token_response *response = call->response;
  struct delegation_token token = {0};
  enum kafka_error error = result->status == CONTROL_OK
                               ? outcome_errors[delegation_tokens_created(result, &token)]
                               : tokens_failure(result);
  if (error) {
    create_fail(call, error);
    return;
  }
  response->issue_timestamp_ms = token.issued_ms;
  response->expiry_timestamp_ms = token.expires_ms;
  response->max_timestamp_ms = token.max_ms;
  tokens_respond_when_known(call);
}

static enum kafka_error create_check_owner(struct kafka_call *call,
                                           const struct delegation_token *token) {
  const struct create_delegation_token_response *response = call->response;
  if (!slice_equals(token->owner, token->requester) &&
      !access_may_on(&call->request, OPERATION_CREATE_USER_TOKENS, ON_USER, token->owner)) {
    return KAFKA_DELEGATION_TOKEN_AUTHORIZATION_FAILED;
  }
  if (!slice_equals_text(response->principal_type, USER_TYPE)) return KAFKA_INVALID_PRINCIPAL_TYPE;
  return delegation_tokens_may_own(&call->request, token->owner) ? KAFKA_NONE
                                                                 : KAFKA_INVALID_REQUEST;
}

static enum kafka_error create_read_renewers(struct kafka_call *call, struct name_list *renewers) {
  const struct create_delegation_token_request *request = call->body;
  if (request->renewers.count > DELEGATION_TOKEN_MAX_RENEWERS) return KAFKA_POLICY_VIOLATION;
  *renewers = name_list_create(&call->request.arena, request->renewers.count);
  for (int32_t i = 0; i < request->renewers.count; i++) {
    const struct create_delegation_token_request_renewers *renewer = &request->renewers.items[i];
    if (!slice_equals_text(renewer->principal_type, USER_TYPE)) return KAFKA_INVALID_PRINCIPAL_TYPE;
    if (renewer->principal_name.length == 0 || !kafka_text_is_valid(renewer->principal_name))
      return KAFKA_INVALID_REQUEST;
    name_list_add(renewers, renewer->principal_name);
  }
  return KAFKA_NONE;
}

void kafka_handle_create_delegation_token(struct kafka_call *call) {
  const struct create_delegation_token_request *request = call->body;
  struct create_delegation_token_response *response = call->response;
  bool names_owner = request->owner_principal_name.length > 0;
  struct delegation_token token = {.requester = delegation_tokens_user(&call->request),
                                   .encoding = DELEGATION_TOKEN_BASE64};
  if (token.requester.length == 0) token.requester = slice_text("ANONYMOUS"); /* rejected below */
  token.owner = names_owner ? request->owner_principal_name : token.requester;
  response->principal_type = names_owner && request->owner_principal_type.data
                                 ? request->owner_principal_type
                                 : slice_text(USER_TYPE);
  response->principal_name = token.owner;
  response->token_requester_principal_type = slice_text(USER_TYPE);
  response->token_requester_principal_name = token.requester;
  enum kafka_error error = tokens_check(call);
  if (!error) error = create_check_owner(call, &token);
  if (!error) error = create_read_renewers(call, &token.renewers);
  if (error) {
    create_fail(call, error);
    return;
  }
  delegation_tokens_create(&call->request, &token, request->max_lifetime_ms, create_on_row);
  response->token_id = token.id;
  response->hmac = token.hmac;
}

/* ------------------------------------------------------------------ renewing and expiring */

/* The response fields of either API. */
struct token_change {
  int16_t *error_code;
  int64_t *expires_ms;
};

static void change_on_row(struct request *request, const struct control_result *result) {
  const struct token_change *change = request->state;
  *change->error_code =
      (int16_t)(result->status == CONTROL_OK
                    ? outcome_errors[delegation_tokens_changed(result, change->expires_ms)]
                    : tokens_failure(result));
  if (*change->error_code) {
    kafka_respond(kafka_call_of(request));
  } else {
    tokens_respond_when_known(kafka_call_of(request));
  }
}

/* As in Kafka, not even an administrator may change the token of another user. */
static void change_token(struct kafka_call *call, struct slice hmac, int64_t period_ms,
                         struct token_change fields) {
  struct token_change *change = arena_allocate(&call->request.arena, sizeof *change);
  *change = fields;
  call->request.state = change;
  *change->error_code = (int16_t)tokens_check(call);
  if (*change->error_code) {
    *change->expires_ms = -1;
    kafka_respond(call);
    return;
  }
  delegation_tokens_change(&call->request, hmac, delegation_tokens_user(&call->request), period_ms,
                           change_on_row);
}

void kafka_handle_renew_delegation_token(struct kafka_call *call) {
  const struct renew_delegation_token_request *request = call->body;
  struct renew_delegation_token_response *response = call->response;
  int64_t period_ms = request->renew_period_ms;
  if (period_ms <= 0 || period_ms > DELEGATION_TOKEN_RENEWAL_MS)
    period_ms = DELEGATION_TOKEN_RENEWAL_MS;
  change_token(call, request->hmac, period_ms,
               (struct token_change){&response->error_code, &response->expiry_timestamp_ms});
}

void kafka_handle_expire_delegation_token(struct kafka_call *call) {
  const struct expire_delegation_token_request *request = call->body;
  struct expire_delegation_token_response *response = call->response;
  change_token(call, request->hmac, request->expiry_time_period_ms,
               (struct token_change){&response->error_code, &response->expiry_timestamp_ms});
}

/* ------------------------------------------------------------------ DescribeDelegationToken */

static bool token_names(const struct delegation_token *token, struct slice user) {
  for (size_t i = 0; i < token->renewers.count; i++) {
    if (slice_equals(token->renewers.items[i], user)) return true;
  }
  return slice_equals(token->owner, user) || slice_equals(token->requester, user);
}

/* As in Kafka, the filter `owners` also matches requesters and renewers. */
static bool describe_selects(struct kafka_call *call, const struct delegation_token *token) {
  const struct describe_delegation_token_request *request = call->body;
  bool is_wanted = request->owners.count < 0;
  for (int32_t i = 0; i < request->owners.count && !is_wanted; i++) {
    is_wanted = slice_equals_text(request->owners.items[i].principal_type, USER_TYPE) &&
                token_names(token, request->owners.items[i].principal_name);
  }
  return is_wanted &&
         (token_names(token, slice_text(access_user(&call->request))) ||
          access_may_on(&call->request, OPERATION_DESCRIBE_TOKEN, ON_TOKEN, token->id) ||
          access_may_on(&call->request, OPERATION_DESCRIBE_USER_TOKENS, ON_USER, token->owner));
}

static void describe_token(struct kafka_call *call, const struct delegation_token *token,
                           struct describe_delegation_token_response_tokens *row) {
  row->principal_type = row->token_requester_principal_type = slice_text(USER_TYPE);
  row->principal_name = token->owner;
  row->token_requester_principal_name = token->requester;
  row->issue_timestamp = token->issued_ms;
  row->expiry_timestamp = token->expires_ms;
  row->max_timestamp = token->max_ms;
  row->token_id = token->id;
  row->hmac = token->hmac;
  if (!KAFKA_ARRAY(call, row->renewers, describe_delegation_token_response_tokens_renewers,
                   token->renewers.count))
    return;
  for (int32_t i = 0; i < row->renewers.count; i++) {
    row->renewers.items[i].principal_type = slice_text(USER_TYPE);
    row->renewers.items[i].principal_name = token->renewers.items[i];
  }
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct describe_delegation_token_response *response = call->response;
  struct delegation_tokens tokens = {0};
  if (result->status == CONTROL_OK) {
    tokens = delegation_tokens_listed(request, result);
  } else {
    response->error_code = (int16_t)tokens_failure(result);
  }
  if (!KAFKA_ARRAY_OR_FAIL(call, response->tokens, describe_delegation_token_response_tokens,
                           tokens.count))
    return;
  response->tokens.count = 0;
  for (size_t i = 0; i < tokens.count; i++) {
    if (describe_selects(call, &tokens.items[i]))
      describe_token(call, &tokens.items[i], &response->tokens.items[response->tokens.count++]);
  }
  kafka_respond(call);
}

/* Each owner in the filter is compared with each token. */
#define MAX_OWNERS 1000

void kafka_handle_describe_delegation_token(struct kafka_call *call) {
  const struct describe_delegation_token_request *request = call->body;
  struct describe_delegation_token_response *response = call->response;
  response->error_code = (int16_t)tokens_check(call);
  if (!response->error_code && request->owners.count > MAX_OWNERS)
    response->error_code = KAFKA_INVALID_REQUEST;
  if (response->error_code) {
    kafka_respond(call);
    return;
  }
  bool sees_others = access_may(&call->request, OPERATION_DESCRIBE_TOKEN) ||
                     access_may(&call->request, OPERATION_DESCRIBE_USER_TOKENS);
  delegation_tokens_list(&call->request,
                         sees_others ? slice_of(NULL, 0) : delegation_tokens_user(&call->request),
                         NULL, describe_on_rows);
}
