/* Delegation tokens (docs/reference/srwv-protocol.md#administration). A token lets its holder
 * authenticate as the owner for a limited time, over any protocol. */
#include "admin/delegation_tokens.h"
#include "auth/users.h"
#include "db/control.h"
#include "group/classic_group.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

#define KIND_OF_USER "User" /* the only principal type */

static void tokens_fail_password_changed(struct srwv_call *call) {
  srwv_fail(call, SRWV_AUTHORIZATION_FAILED,
            "the password has changed since this connection authenticated; authenticate again");
}

/* Sends an error and returns false if the client may not manage tokens. */
static bool tokens_are_open(struct srwv_call *call) {
  enum delegation_token_access access = delegation_tokens_check(&call->request);
  if (access == DELEGATION_TOKENS_DISABLED) {
    srwv_fail(call, SRWV_SECURITY_DISABLED,
              "delegation tokens are unavailable because authentication is disabled");
  } else if (access == DELEGATION_TOKENS_NEED_PASSWORD) {
    srwv_fail(call, SRWV_AUTHORIZATION_FAILED,
              "managing delegation tokens requires password authentication");
  } else if (access == DELEGATION_TOKENS_OLD_PASSWORD) {
    tokens_fail_password_changed(call);
  }
  return access == DELEGATION_TOKENS_ALLOWED;
}

/* Returns the user whose tokens are accessible, or a null slice (all tokens) for administrators. */
static struct slice tokens_scope(struct srwv_call *call) {
  bool is_admin = access_may(&call->request, OPERATION_ADMINISTER);
  return is_admin ? slice_of(NULL, 0) : delegation_tokens_user(&call->request);
}

/* Responds once this broker has loaded the changed token. */
static void token_respond(struct srwv_call *call) {
  users_wait_until_known(call->request.front_end->services.users,
                         srwv_resume_later(call, srwv_respond));
}

/* ------------------------------------------------------------------ CreateDelegationToken */

static void create_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_create_delegation_token_response *response = call->response;
  struct delegation_token token;
  enum delegation_token_outcome outcome = DELEGATION_TOKEN_DONE;
  if (result->status == CONTROL_OK) outcome = delegation_tokens_created(result, &token);
  if (result->status == CONTROL_OK && outcome == DELEGATION_TOKEN_DONE) {
    response->issue_ms = token.issued_ms;
    response->expiry_ms = token.expires_ms;
    response->max_ms = token.max_ms;
    token_respond(call);
    return;
  }
  response->token_id = response->hmac = slice_of(NULL, 0);
  if (outcome == DELEGATION_TOKEN_PASSWORD_CHANGED) {
    tokens_fail_password_changed(call);
  } else if (outcome == DELEGATION_TOKEN_TOO_MANY) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "the owner has too many tokens");
  } else {
    srwv_fail_with(call, result);
  }
}

/* Returns false if a renewer is invalid or there are too many. */
static bool create_read_renewers(struct srwv_call *call, struct name_list *renewers) {
  const struct srwv_create_delegation_token_request *request = call->body;
  *renewers = name_list_create(&call->request.arena, request->renewers.count);
  for (int32_t i = 0; i < request->renewers.count; i++) {
    struct slice name = request->renewers.items[i].name;
    if (!slice_equals_text(request->renewers.items[i].type, KIND_OF_USER) || name.length == 0 ||
        !classic_name_is_valid(name)) {
      return false;
    }
    name_list_add(renewers, name);
  }
  return renewers->count <= DELEGATION_TOKEN_MAX_RENEWERS;
}

void srwv_handle_create_delegation_token(struct srwv_call *call) {
  const struct srwv_create_delegation_token_request *request = call->body;
  struct srwv_create_delegation_token_response *response = call->response;
  if (!tokens_are_open(call)) return;
  struct slice requester = delegation_tokens_user(&call->request);
  struct slice owner = request->owner_name.length ? request->owner_name : requester;
  struct name_list renewers;
  if (!slice_equals(owner, requester) && !access_may(&call->request, OPERATION_ADMINISTER)) {
    srwv_fail(call, SRWV_AUTHORIZATION_FAILED,
              "permission denied to create a token for another user");
    return;
  }
  bool is_user =
      request->owner_type.length == 0 || slice_equals_text(request->owner_type, KIND_OF_USER);
  if (!is_user || !delegation_tokens_may_own(&call->request, owner) ||
      !create_read_renewers(call, &renewers)) {
    srwv_fail(call, SRWV_INVALID_REQUEST,
              "owner and renewers must be users, with at most 10 renewers");
    return;
  }
  response->owner_type = response->requester_type = slice_text(KIND_OF_USER);
  response->owner_name = owner;
  response->requester_name = requester;
  struct delegation_token token = {.owner = owner,
                                   .requester = requester,
                                   .renewers = renewers,
                                   .encoding = DELEGATION_TOKEN_HEX};
  delegation_tokens_create(&call->request, &token, request->max_lifetime_ms, create_on_row);
  response->token_id = token.id;
  response->hmac = token.hmac;
}

/* ------------------------------------------------------------------ renewing and expiring */

static void change_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_renew_delegation_token_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
  } else if (delegation_tokens_changed(result, &response->expiry_ms) != DELEGATION_TOKEN_DONE) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "delegation token does not exist or is not accessible");
  } else {
    token_respond(call);
  }
}

static void change_query(struct srwv_call *call, int64_t period_ms) {
  const struct srwv_renew_delegation_token_request *request = call->body;
  if (!tokens_are_open(call)) return;
  delegation_tokens_change(&call->request, request->hmac, tokens_scope(call), period_ms,
                           change_on_row);
}

void srwv_handle_renew_delegation_token(struct srwv_call *call) {
  const struct srwv_renew_delegation_token_request *request = call->body;
  change_query(call, request->period_ms > 0 ? request->period_ms : DELEGATION_TOKEN_RENEWAL_MS);
}

void srwv_handle_expire_delegation_token(struct srwv_call *call) {
  const struct srwv_renew_delegation_token_request *request = call->body;
  change_query(call, request->period_ms);
}

/* ------------------------------------------------------------------ DescribeDelegationTokens */

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  struct srwv_describe_delegation_tokens_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct delegation_tokens tokens = delegation_tokens_listed(base, result);
  if (!SRWV_ARRAY_OR_FAIL(call, response->tokens, describe_delegation_tokens_response_tokens,
                          tokens.count))
    return;
  for (int32_t i = 0; i < response->tokens.count; i++) {
    struct srwv_describe_delegation_tokens_response_tokens *token = &response->tokens.items[i];
    const struct delegation_token *stored = &tokens.items[i];
    token->token_id = stored->id;
    token->hmac = stored->hmac;
    token->owner_type = token->requester_type = slice_text(KIND_OF_USER);
    token->owner_name = stored->owner;
    token->requester_name = stored->requester;
    token->issue_ms = stored->issued_ms;
    token->expiry_ms = stored->expires_ms;
    token->max_ms = stored->max_ms;
    if (!SRWV_ARRAY_OR_FAIL(call, token->renewers,
                            describe_delegation_tokens_response_tokens_renewers,
                            stored->renewers.count))
      return;
    for (int32_t r = 0; r < token->renewers.count; r++) {
      token->renewers.items[r].type = slice_text(KIND_OF_USER);
      token->renewers.items[r].name = stored->renewers.items[r];
    }
  }
  srwv_respond(call);
}

void srwv_handle_describe_delegation_tokens(struct srwv_call *call) {
  const struct srwv_describe_delegation_tokens_request *request = call->body;
  if (!tokens_are_open(call)) return;
  struct name_list owners = name_list_create(&call->request.arena, request->owners.count);
  for (int32_t i = 0; i < request->owners.count; i++)
    name_list_add(&owners, request->owners.items[i].name);
  delegation_tokens_list(&call->request, tokens_scope(call),
                         request->owners.count < 0 ? NULL : &owners, describe_on_rows);
}
