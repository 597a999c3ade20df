/* Signature Version 4, as in "Authenticating Requests: Using the Authorization Header" of the
 * Amazon S3 API Reference.
 *
 * CURLOPT_AWS_SIGV4 is not used, because libcurl 7.88 sorts a header after one whose name extends
 * its name. A request with a KMS key has such a pair, and would be rejected. */
#ifndef PGCURSUS_S3_SIGNATURE_H
#define PGCURSUS_S3_SIGNATURE_H

#include "s3/credentials.h"
#include "s3/http.h"

struct s3_signed_request {
  const char *method;
  const char *url; /* from s3_location_request_url() */
  const char *region;
  const uint8_t *sha256; /* of the body */
  /* Values of headers, without spaces. NULL or empty: the header is omitted. */
  const char *content_md5, *encryption, *kms_key_id, *storage_class;
};

/* Adds the request's headers and their signature to `exchange`. */
void s3_sign(struct s3_exchange *exchange, const struct s3_signed_request *request,
             const struct s3_keys *keys);

#endif
