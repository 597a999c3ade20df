/* Describing and changing users' SCRAM credentials (KIP-554). */
#ifndef PGCURSUS_ADMIN_SCRAM_CREDENTIALS_H
#define PGCURSUS_ADMIN_SCRAM_CREDENTIALS_H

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

/* Replaces one credential. scram_credentials_were_set() is false if the user does not exist. */
void scram_credentials_set(struct request *request, struct slice user, bool is_sha512,
                           struct slice salt, int32_t iterations, struct slice salted_password,
                           request_callback on_done);
bool scram_credentials_were_set(const struct control_result *result);

#endif
