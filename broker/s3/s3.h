/* An asynchronous client for one prefix of an S3 bucket, on libcurl and the event loop. It knows
 * nothing about the contents of objects, and makes up to four attempts at a request that fails
 * transiently. A PUT or DELETE may therefore take effect more than once.
 *
 * Requests are signed with Signature Version 4. s3/credentials.h lists the sources of
 * credentials. */
#ifndef PGCURSUS_S3_S3_H
#define PGCURSUS_S3_S3_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"

struct ev_loop;
struct s3;
struct s3_transfer;

enum s3_addressing { S3_ADDRESSING_AUTO, S3_ADDRESSING_PATH, S3_ADDRESSING_VIRTUAL };

struct s3_options {
  const char *url;      /* s3://BUCKET or s3://BUCKET/PREFIX */
  const char *endpoint; /* empty: from the environment, or else Amazon S3 */
  enum s3_addressing addressing;
  const char *encryption;    /* of every PUT: AES256, aws:kms or aws:kms:KEY; empty: the bucket's */
  const char *storage_class; /* see s3_request.has_storage_class; empty: the store's default */
  /* For a request and its retries, from s3_submit(). One that transfers nothing for 10 s ends
   * earlier, and is not retried. */
  int64_t timeout_ms;
};

enum s3_method { S3_GET, S3_PUT, S3_DELETE, S3_LIST };

enum s3_status {
  S3_OK,        /* also for deleting an object that does not exist */
  S3_NOT_FOUND, /* the bucket exists, but the object does not, or ends before the range does */
  S3_FAILED,    /* anything else; a PUT or DELETE may have taken effect */
};

struct s3_digests {
  uint8_t sha256[32], md5[16];
};

/* Takes time in proportion to the size of the body, and may be called on any thread. */
void s3_compute_digests(struct slice body, struct s3_digests *digests);

/* Valid during the callback. */
struct s3_result {
  enum s3_status status;
  const char *reason; /* never NULL; names the HTTP status and S3's error code, and no secret */
  struct buffer body; /* S3_GET and S3_LIST. To keep it, copy the struct and zero this one. */
};

/* The caller fills the public members, and keeps the struct and its data valid until `on_done`,
 * which is called exactly once and never from within s3_submit(). */
struct s3_request {
  enum s3_method method;
  /* Relative to the prefix, and not encoded. S3_LIST: the beginning of the keys to list.
   * Other requests fail if it has a control character, or a segment that is empty, "." or "..". */
  const char *key;
  /* S3_GET: exactly `length` bytes from `position`. If `length` is 0, the whole object, which must
   * not exceed 64 KiB. */
  uint64_t position, length;
  struct slice body; /* S3_PUT */
  /* S3_PUT: of the body. NULL: computed on the event loop, which suits only a small one. */
  const struct s3_digests *digests;
  /* S3_PUT: use the configured class. Infrequent-access classes charge for a minimum size and age,
   * so they do not suit small or short-lived objects. */
  bool has_storage_class;
  const char *after; /* S3_LIST: only greater keys, relative to the prefix; may be NULL */
  void (*on_done)(struct s3_request *request, struct s3_result *result);
  struct s3_transfer *transfer; /* private */
};

/* Returns NULL if the options are valid, or else a message, which the caller frees. */
char *s3_check_options(const struct s3_options *options) __attribute__((warn_unused_result));

/* Returns the endpoint of the store or of STS if requests to it would leave the host without TLS,
 * and otherwise NULL. The options must be valid. The caller frees the result. */
char *s3_find_unprotected_endpoint(const struct s3_options *options)
    __attribute__((warn_unused_result));

/* Copies the options, which must be valid. Makes no request. Returns NULL and sets `error`, which
 * the caller frees, if the environment names no usable credentials or region. */
struct s3 *s3_open(struct ev_loop *loop, const struct s3_options *options, char **error)
    __attribute__((warn_unused_result));

/* The URL in its canonical form, without a trailing slash. */
const char *s3_url(const struct s3 *s3);

/* The HTTP or HTTPS URL of the prefix, without a trailing slash. The caller frees it. */
char *s3_address(const struct s3 *s3) __attribute__((returns_nonnull, warn_unused_result));

/* Starts a request. The caller limits their number. */
void s3_submit(struct s3 *s3, struct s3_request *request);

/* Decodes the body of an S3_LIST, which has up to 1,000 objects in the bytewise order of their
 * keys. Empty pages before the end have been skipped, if the store allows that. `on_object` gets
 * keys relative to the prefix. False if the body is malformed. */
bool s3_read_listing(const struct s3 *s3, struct slice body, bool *is_truncated,
                     void (*on_object)(void *owner, const char *key, int64_t size), void *owner)
    __attribute__((warn_unused_result));

/* Fails the unfinished requests, and those that their callbacks submit, and frees the client. It
 * does not wait for the network or for a DNS lookup. */
void s3_close(struct s3 *s3);

#endif
