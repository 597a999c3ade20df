/* DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554). These APIs change passwords
 * only; users and their permissions are created with `pgcursus user`. */
#include "admin/scram_credentials.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"

enum scram_mechanism { SCRAM_SHA256 = 1, SCRAM_SHA512 = 2 };

/* Kafka clients reject lower iteration counts. */
#define MIN_ITERATIONS 4096

/* ------------------------------------------------------------ DescribeUserScramCredentials */

static void credentials_list(struct kafka_call *call, const struct scram_user *user,
                             struct describe_user_scram_credentials_response_results *result) {
  KAFKA_ARRAY(call, result->credential_infos,
              describe_user_scram_credentials_response_results_credential_infos, 2);
  result->credential_infos.count = 0;
  for (int mechanism = SCRAM_SHA256; mechanism <= SCRAM_SHA512; mechanism++) {
    int32_t iterations =
        mechanism == SCRAM_SHA256 ? user->sha256_iterations : user->sha512_iterations;
    if (iterations == 0) continue;
    struct describe_user_scram_credentials_response_results_credential_infos *info =
        &result->credential_infos.items[result->credential_infos.count++];
    info->mechanism = (int8_t)mechanism;
    info->iterations = iterations;
  }
}

static void credentials_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct describe_user_scram_credentials_request *request = call->body;
  struct describe_user_scram_credentials_response *response = call->response;
  if (result->status != CONTROL_OK) {
    response->error_code = KAFKA_REQUEST_TIMED_OUT;
    response->error_message =
        slice_text(arena_copy_text(&call->request.arena, slice_text(result->code)));
    kafka_respond(call);
    return;
  }
  const struct scram_users users = scram_credentials_listed(base, result);
  bool is_all = request->users.count <= 0;
  KAFKA_ARRAY(call, response->results, describe_user_scram_credentials_response_results,
              is_all ? (int32_t)users.count : request->users.count);
  for (int32_t i = 0; i < response->results.count; i++) {
    struct describe_user_scram_credentials_response_results *row = &response->results.items[i];
    row->user = is_all ? users.items[i].name : request->users.items[i].name;
    const struct scram_user *user = scram_users_find(users, row->user);
    if (user) {
      credentials_list(call, user, row);
    } else {
      row->error_code = KAFKA_RESOURCE_NOT_FOUND;
      row->error_message = slice_text(arena_format(&call->request.arena,
                                                   "user \"%.*s\" does not exist in the database",
                                                   SLICE_PRINT(row->user)));
    }
  }
  kafka_respond(call);
}

void kafka_handle_describe_user_scram_credentials(struct kafka_call *call) {
  const struct describe_user_scram_credentials_request *request = call->body;
  struct describe_user_scram_credentials_response *response = call->response;
  if (!kafka_permits(call, CONFIG_PERMISSION_ADMIN)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  struct name_list names = name_list_create(&call->request.arena, request->users.count);
  for (int32_t i = 0; i < request->users.count; i++)
    names.items[names.count++] = request->users.items[i].name;
  scram_credentials_list(&call->request, names.count ? &names : NULL, credentials_on_rows);
}

/* ------------------------------------------------------------------ AlterUserScramCredentials */

/* Sets one result. The results list the deletions first, then the upsertions. */
static void credential_respond(struct kafka_call *call, int32_t index, enum kafka_error error,
                               const char *reason) {
  struct alter_user_scram_credentials_response *response = call->response;
  struct alter_user_scram_credentials_response_results *row = &response->results.items[index];
  row->error_code = (int16_t)error;
  if (reason) row->error_message = slice_text(reason);
}

static void credential_on_set(struct request *request, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct alter_user_scram_credentials_response *response = call->response;
  int32_t index = ((struct changes *)call->request.state)->next++;
  if (result->status != CONTROL_OK) {
    bool has_failed = result->status == CONTROL_FAILED;
    credential_respond(call, index,
                       has_failed ? KAFKA_UNACCEPTABLE_CREDENTIAL : KAFKA_REQUEST_TIMED_OUT,
                       arena_copy_text(&call->request.arena, slice_text(result->code)));
  } else if (!scram_credentials_were_set(result)) {
    credential_respond(
        call, index, KAFKA_RESOURCE_NOT_FOUND,
        arena_format(&call->request.arena,
                     "user \"%.*s\" does not exist; create it with \"pgcursus user\"",
                     SLICE_PRINT(response->results.items[index].user)));
  }
  changes_continue(request);
}

static bool credential_begin(struct kafka_call *call, int32_t index) {
  const struct alter_user_scram_credentials_request *request = call->body;
  struct alter_user_scram_credentials_response *response = call->response;
  if (index < request->deletions.count) {
    response->results.items[index].user = request->deletions.items[index].name;
    credential_respond(
        call, index, KAFKA_INVALID_REQUEST,
        "cannot delete a single credential; remove the user with \"pgcursus user remove\"");
    return false;
  }
  const struct alter_user_scram_credentials_request_upsertions *wanted =
      &request->upsertions.items[index - request->deletions.count];
  bool is_sha512 = wanted->mechanism == SCRAM_SHA512;
  size_t size = is_sha512 ? 64 : 32;
  response->results.items[index].user = wanted->name;
  if (wanted->mechanism != SCRAM_SHA256 && !is_sha512) {
    credential_respond(
        call, index, KAFKA_UNSUPPORTED_SASL_MECHANISM,
        arena_format(&call->request.arena, "unsupported SCRAM mechanism %d", wanted->mechanism));
  } else if (!kafka_text_is_valid(wanted->name)) {
    credential_respond(call, index, KAFKA_UNACCEPTABLE_CREDENTIAL,
                       "invalid user name: expected at most 1000 bytes of UTF-8");
  } else if (wanted->iterations < MIN_ITERATIONS || wanted->iterations > 2000000 ||
             wanted->salted_password.length != size || wanted->salt.length < 16 ||
             wanted->salt.length > 64) {
    credential_respond(
        call, index, KAFKA_UNACCEPTABLE_CREDENTIAL,
        arena_format(&call->request.arena,
                     "invalid credential with %d iterations, a %zu-byte salt and a %zu-byte hash: "
                     "expected 4096 to 2000000 iterations, 16 to 64 bytes and %zu bytes",
                     wanted->iterations, wanted->salt.length, wanted->salted_password.length,
                     size));
  } else {
    scram_credentials_set(&call->request, wanted->name, is_sha512, wanted->salt, wanted->iterations,
                          wanted->salted_password, credential_on_set);
    return true;
  }
  return false;
}

void kafka_handle_alter_user_scram_credentials(struct kafka_call *call) {
  const struct alter_user_scram_credentials_request *request = call->body;
  struct alter_user_scram_credentials_response *response = call->response;
  int32_t count = request->deletions.count + request->upsertions.count;
  KAFKA_ARRAY(call, response->results, alter_user_scram_credentials_response_results, count);
  if (kafka_permits(call, CONFIG_PERMISSION_ADMIN)) {
    changes_create(call, sizeof(struct changes), count, credential_begin);
    changes_continue(&call->request);
    return;
  }
  for (int32_t i = 0; i < count; i++) {
    response->results.items[i].user =
        i < request->deletions.count ? request->deletions.items[i].name
                                     : request->upsertions.items[i - request->deletions.count].name;
    credential_respond(call, i, KAFKA_CLUSTER_AUTHORIZATION_FAILED, NULL);
  }
  kafka_respond(call);
}
