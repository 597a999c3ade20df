/* The URLs of the store, from the options and the AWS_* environment variables. */
#ifndef PGCURSUS_S3_LOCATION_H
#define PGCURSUS_S3_LOCATION_H

#include "s3/s3.h"

struct s3_location {
  char *url;        /* s3://BUCKET or s3://BUCKET/PREFIX */
  char *prefix;     /* empty, or ending in "/"; not encoded */
  char *bucket_url; /* HTTP or HTTPS, without a trailing slash */
  char *region;
};

/* Returns NULL, or a message about the environment, which the caller frees. The options must be
 * valid. The location must be released in both cases. */
char *s3_location_init(struct s3_location *location, const struct s3_options *options)
    __attribute__((warn_unused_result));
void s3_location_release(struct s3_location *location);

/* Whether all stores treat the key alike, and its URL stays below the prefix. */
bool s3_is_valid_key(struct slice key);

/* The URL of a request, which the caller frees. */
char *s3_location_request_url(const struct s3_location *location, const struct s3_request *request,
                              const char *continuation_token /* may be NULL */)
    __attribute__((warn_unused_result));

/* Whether the URL uses TLS, or plain HTTP to a loopback address or to one of `trusted_hosts`. That
 * list ends with NULL, and may be NULL. */
bool s3_is_protected_url(const char *url, const char *const *trusted_hosts);

/* The endpoint in an environment variable, without a trailing slash. The caller frees it. Returns
 * NULL and sets `error` if the value is missing or invalid. */
char *s3_endpoint_from(const char *variable, char **error) __attribute__((warn_unused_result));

/* The endpoint of an AWS service, without a trailing slash: the value of `variable` or of
 * AWS_ENDPOINT_URL, or else Amazon's. The caller frees it. Returns NULL and sets `error` if the
 * value is invalid. */
char *s3_service_endpoint(const char *service, const char *variable, const char *region,
                          char **error) __attribute__((warn_unused_result));

/* The KEY of "aws:kms:KEY", or else an empty string. */
const char *s3_kms_key_id(const char *encryption);

/* The value of an environment variable, or NULL if it is unset or empty. */
const char *s3_environment(const char *name);

#endif
