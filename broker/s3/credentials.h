/* The keys that sign requests. The first of these sources that is configured is used:
 *
 * 1. AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, with an optional AWS_SESSION_TOKEN.
 * 2. A web identity. STS exchanges the token in AWS_WEB_IDENTITY_TOKEN_FILE for temporary keys of
 *    the role AWS_ROLE_ARN. AWS_ROLE_SESSION_NAME and AWS_ENDPOINT_URL_STS are optional.
 * 3. The profile AWS_PROFILE, or "default", in AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials.
 *    A change of the file applies to the next request.
 * 4. The agent of ECS or of EKS Pod Identity, at AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or
 *    AWS_CONTAINER_CREDENTIALS_FULL_URI. It is sent the token in
 *    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE or AWS_CONTAINER_AUTHORIZATION_TOKEN, if there is one.
 * 5. The role of the EC2 instance, from IMDSv2, unless AWS_EC2_METADATA_DISABLED is true.
 *    AWS_EC2_METADATA_SERVICE_ENDPOINT is optional.
 *
 * A request to the last two takes at most 2 seconds, or AWS_METADATA_SERVICE_TIMEOUT.
 * See "Standardized credential providers" in the AWS SDKs and Tools Reference Guide. */
#ifndef PGCURSUS_S3_CREDENTIALS_H
#define PGCURSUS_S3_CREDENTIALS_H

#include <stdint.h>

struct s3_credentials;
struct s3_http;

struct s3_keys {
  char *id, *secret;
  char *session_token; /* may be NULL */
};

struct s3_credentials_options {
  struct s3_http *http;
  const char *region;
  int64_t timeout_ms;              /* for a request to STS */
  void (*on_fetched)(void *owner); /* a renewal has succeeded or failed */
  void *owner;
};

/* Makes no request. Returns NULL and sets `error`, which the caller frees, if no source is
 * usable. Whether an EC2 instance has a role shows only at the first request. */
struct s3_credentials *s3_credentials_open(const struct s3_credentials_options *options,
                                           char **error) __attribute__((warn_unused_result));

/* Returns the keys, and starts to renew temporary ones after half of their lifetime. Without usable
 * keys it returns NULL, and sets `failure` to the reason, or to NULL if the caller should wait for
 * `on_fetched`. Both results are valid until the next call or iteration of the event loop. */
const struct s3_keys *s3_credentials_get(struct s3_credentials *credentials, const char **failure);

/* Reports that the store has rejected the keys as expired. Temporary ones are then renewed before
 * the next request. */
void s3_credentials_expire(struct s3_credentials *credentials);

/* Call s3_http_close() first, which ends a renewal. */
void s3_credentials_close(struct s3_credentials *credentials);

#endif
