/* DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554). A user that is created
 * here has no permissions, so only ACLs give it access. */
#include <stddef.h>
#include <stdlib.h>

#include "admin/scram_credentials.h"
#include "auth/users.h"
#include "db/control.h"
#include "db/error_code.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"

enum scram_mechanism { SCRAM_SHA256 = 1, SCRAM_SHA512 = 2 };

/* Kafka's limit, which also bounds the cost of a failed login. */
#define MAX_ITERATIONS 16384

/* One mention of a user in a request. */
struct mention {
  struct slice name; /* first */
  int32_t index;     /* in the request */
  bool is_repeated;
};

static int compare_indexes(const void *a, const void *b) {
  return ((const struct mention *)a)->index - ((const struct mention *)b)->index;
}

/* Keeps one mention per user, in the order of the request, and marks the repeated ones. Returns
 * their number. Both APIs respond once per user, and reject a user that is named twice. */
static int32_t mentions_merge(struct mention *mentions, int32_t count) {
  if (count <= 0) return 0;
  qsort(mentions, (size_t)count, sizeof *mentions, slice_compare_items);
  int32_t kept = 1;
  for (int32_t i = 1; i < count; i++) {
    if (slice_equals(mentions[i].name, mentions[kept - 1].name)) {
      mentions[kept - 1].is_repeated = true;
    } else {
      mentions[kept++] = mentions[i];
    }
  }
  qsort(mentions, (size_t)kept, sizeof *mentions, compare_indexes);
  return kept;
}

/* ------------------------------------------------------------ DescribeUserScramCredentials */

static void credentials_list(struct kafka_call *call, const struct scram_user *user,
                             struct describe_user_scram_credentials_response_results *result) {
  KAFKA_FIXED_ARRAY(call, result->credential_infos,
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
  struct kafka_call *call = kafka_call_of(base);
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
  int32_t count = is_all ? (int32_t)users.count : request->users.count;
  struct mention *mentions =
      arena_try_allocate(&base->arena, array_bytes((size_t)count, sizeof *mentions));
  if (!kafka_check_allocation(call, mentions != NULL)) return;
  for (int32_t i = 0; i < count; i++) {
    mentions[i] = (struct mention){
        .name = is_all ? users.items[i].name : request->users.items[i].name, .index = i};
  }
  count = mentions_merge(mentions, count);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->results,
                           describe_user_scram_credentials_response_results, count))
    return;
  for (int32_t i = 0; i < count; i++) {
    struct describe_user_scram_credentials_response_results *row = &response->results.items[i];
    row->user = mentions[i].name;
    const struct scram_user *user = scram_users_find(users, row->user);
    if (mentions[i].is_repeated) {
      row->error_code = KAFKA_DUPLICATE_RESOURCE;
      row->error_message = slice_text("the request names this user more than once");
    } else if (user) {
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
  if (!kafka_permits(call)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  struct name_list names = name_list_create(&call->request.arena, request->users.count);
  for (int32_t i = 0; i < request->users.count; i++)
    name_list_add(&names, request->users.items[i].name);
  scram_credentials_list(&call->request, names.count ? &names : NULL, credentials_on_rows);
}

/* ------------------------------------------------------------------ AlterUserScramCredentials */

struct alteration {
  struct changes changes;   /* first; one per user */
  struct mention *mentions; /* their indexes count the deletions first, then the upsertions */
  struct table_wait wait;
  struct kafka_call *call;
};

static struct alter_user_scram_credentials_response_results *current_result(
    struct kafka_call *call) {
  struct alter_user_scram_credentials_response *response = call->response;
  return &response->results.items[((struct changes *)call->request.state)->next];
}

/* Fails the current change. Returns false, as changes.begin does when it has set a result. */
static bool credential_fail(struct kafka_call *call, enum kafka_error error, const char *reason) {
  current_result(call)->error_code = (int16_t)error;
  current_result(call)->error_message = slice_text(reason);
  return false;
}

static void credential_on_changed(struct request *request, const struct control_result *result) {
  if (result->status == CONTROL_REJECTED &&
      db_error_code_of(slice_text(result->code)) == DB_ERROR_USER_REJECTED) {
    struct db_error error = db_error_parse(result->code, result->detail, &request->arena);
    credential_fail(kafka_call_of(request), KAFKA_POLICY_VIOLATION,
                    (const char *)db_error_field(&error, "reason").data);
  } else if (result->status != CONTROL_OK) {
    credential_fail(
        kafka_call_of(request),
        result->status == CONTROL_FAILED ? KAFKA_UNACCEPTABLE_CREDENTIAL : KAFKA_REQUEST_TIMED_OUT,
        arena_copy_text(&request->arena, slice_text(result->code)));
  }
  ((struct changes *)request->state)->next++;
  changes_continue(request);
}

static void credential_on_deleted(struct request *request, const struct control_result *result) {
  if (result->status == CONTROL_OK && !scram_credentials_deleted(result)) {
    credential_fail(kafka_call_of(request), KAFKA_RESOURCE_NOT_FOUND,
                    "the user has no credential for this mechanism in the database");
  }
  credential_on_changed(request, result);
}

/* Like Kafka, accepts a short salt and a salted password of any length. */
static bool credential_upsert(
    struct kafka_call *call, enum password_algorithm algorithm,
    const struct alter_user_scram_credentials_request_upsertions *wanted) {
  struct arena *arena = &call->request.arena;
  if (wanted->iterations < CREDENTIAL_MIN_ITERATIONS || wanted->iterations > MAX_ITERATIONS) {
    return credential_fail(
        call, KAFKA_UNACCEPTABLE_CREDENTIAL,
        arena_format(arena, "invalid iteration count %d: expected %d to %d", wanted->iterations,
                     CREDENTIAL_MIN_ITERATIONS, MAX_ITERATIONS));
  }
  if (wanted->salt.length > CREDENTIAL_MAX_SALT_SIZE) {
    return credential_fail(call, KAFKA_UNACCEPTABLE_CREDENTIAL,
                           arena_format(arena, "invalid salt of %zu bytes: expected at most %d",
                                        wanted->salt.length, CREDENTIAL_MAX_SALT_SIZE));
  }
  if (wanted->salted_password.length == 0) {
    return credential_fail(call, KAFKA_UNACCEPTABLE_CREDENTIAL, "the salted password is empty");
  }
  if (users_is_configured(call->request.front_end->services.users, wanted->name)) {
    return credential_fail(
        call, KAFKA_UNACCEPTABLE_CREDENTIAL,
        arena_format(arena, "user \"%.*s\" is defined in sasl_users; change its password there",
                     SLICE_PRINT(wanted->name)));
  }
  struct credential credential = {.algorithm = algorithm,
                                  .salt = {.length = (unsigned)wanted->salt.length,
                                           .iterations = (unsigned)wanted->iterations}};
  if (wanted->salt.length) memcpy(credential.salt.bytes, wanted->salt.data, wanted->salt.length);
  credential_derive_from_salted(&credential, wanted->salted_password);
  scram_credentials_set(&call->request, wanted->name, &credential, credential_on_changed);
  return true;
}

static bool credential_begin(struct kafka_call *call, int32_t index) {
  const struct alter_user_scram_credentials_request *request = call->body;
  const struct mention *mention = &((struct alteration *)call->request.state)->mentions[index];
  int32_t upsertion = mention->index - request->deletions.count;
  int mechanism = upsertion < 0 ? request->deletions.items[mention->index].mechanism
                                : request->upsertions.items[upsertion].mechanism;
  enum password_algorithm algorithm = mechanism == SCRAM_SHA512 ? PASSWORD_SHA512 : PASSWORD_SHA256;
  if (upsertion < 0 && !kafka_text_is_valid(mention->name)) {
    return credential_fail(call, KAFKA_RESOURCE_NOT_FOUND,
                           "the user does not exist in the database");
  }
  if (mention->name.length == 0 || !kafka_text_is_valid(mention->name)) {
    return credential_fail(call, KAFKA_UNACCEPTABLE_CREDENTIAL,
                           "invalid user name: expected 1 to 249 bytes of UTF-8");
  }
  if (mention->is_repeated) {
    return credential_fail(call, KAFKA_DUPLICATE_RESOURCE,
                           "a request can change only one credential of a user");
  }
  if (mechanism != SCRAM_SHA256 && mechanism != SCRAM_SHA512) {
    return credential_fail(
        call, KAFKA_UNSUPPORTED_SASL_MECHANISM,
        arena_format(&call->request.arena, "unsupported SCRAM mechanism %d", mechanism));
  }
  if (upsertion >= 0)
    return credential_upsert(call, algorithm, &request->upsertions.items[upsertion]);
  scram_credentials_delete(&call->request, mention->name, algorithm, credential_on_deleted);
  return true;
}

static void alter_on_loaded(struct table_wait *wait) {
  kafka_respond(container_of(wait, struct alteration, wait)->call);
}

/* Responds once this broker has loaded the changes, so that the new password works immediately. */
static void alter_on_done(struct kafka_call *call) {
  struct alteration *alteration = call->request.state;
  alteration->call = call;
  alteration->wait.on_done = alter_on_loaded;
  users_wait_until_known(call->request.front_end->services.users, &alteration->wait);
}

void kafka_handle_alter_user_scram_credentials(struct kafka_call *call) {
  const struct alter_user_scram_credentials_request *request = call->body;
  struct alter_user_scram_credentials_response *response = call->response;
  int32_t deletions = request->deletions.count, count = deletions + request->upsertions.count;
  struct mention *mentions =
      arena_try_allocate(&call->request.arena, array_bytes((size_t)count, sizeof *mentions));
  if (!kafka_check_allocation(call, mentions != NULL)) return;
  for (int32_t i = 0; i < count; i++) {
    mentions[i] =
        (struct mention){.name = i < deletions ? request->deletions.items[i].name
                                               : request->upsertions.items[i - deletions].name,
                         .index = i};
  }
  count = mentions_merge(mentions, count);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->results, alter_user_scram_credentials_response_results,
                           count))
    return;
  for (int32_t i = 0; i < count; i++) response->results.items[i].user = mentions[i].name;
  if (!kafka_permits(call)) {
    for (int32_t i = 0; i < count; i++) {
      response->results.items[i].error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    }
    kafka_respond(call);
    return;
  }
  struct alteration *alteration = changes_create(call, sizeof *alteration, count, credential_begin);
  alteration->mentions = mentions;
  alteration->changes.on_done = alter_on_done;
  changes_continue(&call->request);
}
