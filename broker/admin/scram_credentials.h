/* Describing and changing users' SCRAM credentials (KIP-554). */
#ifndef PGCURSUS_ADMIN_SCRAM_CREDENTIALS_H
#define PGCURSUS_ADMIN_SCRAM_CREDENTIALS_H

#include "base/credential.h"
#include "server/name_list.h"
#include "server/request.h"

struct scram_user {
  struct slice name;                            /* first */
  int32_t sha256_iterations, sha512_iterations; /* 0: no such credential */
};
struct scram_users {
  struct scram_user *items;
  size_t count;
};

/* Lists the named users that exist, or all if `names` is NULL, sorted by name. */
void scram_credentials_list(struct request *request, const struct name_list *names,
                            request_callback on_done);
struct scram_users scram_credentials_listed(struct request *request,
                                            const struct control_result *result);

/* Returns NULL if the user is not listed. */
const struct scram_user *scram_users_find(struct scram_users users, struct slice name);

/* Sets one credential. A user that does not exist is created without permissions. The result is
 * CONTROL_FAILED if the name is invalid. */
void scram_credentials_set(struct request *request, struct slice user,
                           const struct credential *credential, request_callback on_done);

/* Deletes one credential, and the user with its last one. scram_credentials_deleted() is false if
 * the credential does not exist. */
void scram_credentials_delete(struct request *request, struct slice user,
                              enum password_algorithm algorithm, request_callback on_done);
bool scram_credentials_deleted(const struct control_result *result);

/* Encodes a credential as a text parameter, in the request's arena. */
struct db_value scram_credentials_value(struct request *request,
                                        const struct credential *credential);

#endif
