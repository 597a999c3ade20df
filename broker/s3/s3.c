/* Sends requests, and interprets the responses, as in the Amazon S3 API Reference:
 * GetObject, PutObject, DeleteObject and ListObjectsV2. */
#include "s3/s3.h"

/* MD5() is deprecated, but unlike its replacement it also works in FIPS mode. */
#define OPENSSL_SUPPRESS_DEPRECATED

#include <inttypes.h>
#include <openssl/md5.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "base/base64.h"
#include "base/clock.h"
#include "base/container_of.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "s3/credentials.h"
#include "s3/http.h"
#include "s3/location.h"
#include "s3/signature.h"
#include "s3/xml.h"

/* For an error document, and for an object that is read whole. */
#define MAX_SMALL_RESPONSE_BYTES (64 * 1024)
/* 1,000 keys of 1,024 bytes that are all escaped, and their attributes. */
#define MAX_LISTING_BYTES (8 * 1024 * 1024)
#define MAX_RETRIES 3
/* The longest delay before the first retry. It doubles for each further one. */
#define BACKOFF_MS 200

static const char *const method_labels[] = {
    [S3_GET] = "get", [S3_PUT] = "put", [S3_DELETE] = "delete", [S3_LIST] = "list"};

struct s3 {
  struct ev_loop *loop;
  struct s3_location location;
  char *encryption, *kms_key_id, *storage_class; /* for headers; may be empty */
  int64_t timeout_ms;
  struct s3_http *http;
  struct s3_credentials *credentials;
  struct s3_transfer *waiting; /* for `dispatch`, or for credentials */
  struct s3_transfer *delayed; /* until their next attempt */
  struct deferred dispatch;
  struct metric *requests, *retries, *seconds, *bytes;
};

struct s3_transfer {
  struct s3 *s3;
  struct s3_request *request;
  struct s3_exchange exchange;
  int64_t submitted_us;
  size_t sent; /* bytes of the body that libcurl has taken */
  unsigned retry_count;
  char *continuation_token; /* of S3_LIST, after an empty page */
  ev_timer backoff;
  struct s3_transfer *prev, *next;
};

static int64_t remaining_ms(const struct s3_transfer *transfer) {
  return transfer->s3->timeout_ms - (clock_monotonic_us() - transfer->submitted_us) / 1000;
}

static void count_bytes(const struct s3_transfer *transfer) {
  struct metric *bytes = transfer->s3->bytes;
  metric_add(metric_with(bytes, "sent", NULL), (double)transfer->sent);
  metric_add(metric_with(bytes, "received", NULL), (double)transfer->exchange.response.length);
}

static void complete(struct s3_transfer *transfer, enum s3_status status, const char *reason) {
  static const char *const outcomes[] = {
      [S3_OK] = "ok", [S3_NOT_FOUND] = "not_found", [S3_FAILED] = "failed"};
  struct s3 *s3 = transfer->s3;
  struct s3_request *request = transfer->request;
  struct buffer *response = &transfer->exchange.response;
  metric_add(metric_with(s3->requests, method_labels[request->method], outcomes[status]), 1);
  metric_observe(metric_with(s3->seconds, method_labels[request->method], NULL),
                 (double)(clock_monotonic_us() - transfer->submitted_us) / 1e6);
  count_bytes(transfer);

  struct s3_result result = {.status = status, .reason = reason};
  if (status == S3_OK) {
    result.body = *response;
    *response = (struct buffer){0};
  }
  s3_exchange_release(&transfer->exchange);
  free(transfer->continuation_token);
  free(transfer);
  request->transfer = NULL;
  request->on_done(request, &result);
  buffer_release(&result.body);
}

/* Checks a response with status 206. A store shortens a range that extends beyond the object
 * (RFC 9110, section 14.1.2). */
static enum s3_status check_range(struct s3_transfer *transfer, const char **problem) {
  const struct s3_request *request = transfer->request;
  const char *range = s3_exchange_header(&transfer->exchange, "Content-Range");
  uint64_t length = transfer->exchange.response.length, end = request->position + length;
  char expected[64], size[24];
  int count = snprintf(expected, sizeof expected, "bytes %" PRIu64 "-%" PRIu64 "/",
                       request->position, end - 1);
  snprintf(size, sizeof size, "%" PRIu64, end);
  if (range && strncmp(range, expected, (size_t)count) == 0) {
    if (length == request->length) return S3_OK;
    if (length < request->length && strcmp(range + count, size) == 0) {
      *problem = "the object ends before the range does";
      return S3_NOT_FOUND;
    }
  }
  *problem = "the response is not the requested range";
  return S3_FAILED;
}

/* Classifies a complete response with a 2xx status. */
static enum s3_status check_success(struct s3_transfer *transfer, const char **problem) {
  const struct s3_request *request = transfer->request;
  long status = transfer->exchange.status;
  if (request->method == S3_GET && request->length) {
    if (status == 206) return check_range(transfer, problem);
    *problem = "the store ignored the range";
    return S3_FAILED;
  }
  /* A server that is not a store may accept any request. */
  if (request->method == S3_PUT && !s3_exchange_header(&transfer->exchange, "ETag")) {
    *problem = "the response has no ETag";
    return S3_FAILED;
  }
  return status == 200 || (status == 204 && request->method == S3_DELETE) ? S3_OK : S3_FAILED;
}

/* Only S3's error code shows that an object is missing. Status 404 also results from a missing
 * bucket or a wrong endpoint. */
static enum s3_status check_error(enum s3_method method, long status, const char *code) {
  bool is_missing = status == 404 && strcmp(code, "NoSuchKey") == 0;
  bool is_too_short = status == 416 && strcmp(code, "InvalidRange") == 0;
  if (method == S3_GET && (is_missing || is_too_short)) return S3_NOT_FOUND;
  return method == S3_DELETE && is_missing ? S3_OK : S3_FAILED;
}

static void end_backoff(struct s3_transfer *transfer) {
  struct s3 *s3 = transfer->s3;
  ev_timer_stop(s3->loop, &transfer->backoff);
  DL_DELETE(s3->delayed, transfer);
  DL_APPEND(s3->waiting, transfer);
  deferred_schedule(&s3->dispatch);
}

static void on_backoff(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop, (void)events;
  end_backoff(container_of(timer, struct s3_transfer, backoff));
}

/* Returns false if the request has no attempt or time left. */
static bool retry_later(struct s3_transfer *transfer) {
  struct s3 *s3 = transfer->s3;
  double delay_ms = (BACKOFF_MS << transfer->retry_count) * (0.5 + drand48() / 2);
  if (transfer->retry_count == MAX_RETRIES || delay_ms >= (double)remaining_ms(transfer)) {
    return false;
  }
  transfer->retry_count++;
  metric_add(metric_with(s3->retries, method_labels[transfer->request->method], NULL), 1);
  count_bytes(transfer);
  transfer->sent = 0;
  s3_exchange_release(&transfer->exchange);
  DL_APPEND(s3->delayed, transfer);
  ev_timer_init(&transfer->backoff, on_backoff, delay_ms / 1000, 0);
  ev_timer_start(s3->loop, &transfer->backoff);
  return true;
}

/* A page of ListObjectsV2 may be empty although objects remain. No key then marks the position, so
 * this requests the next page by its token, and returns true. The request's timeout still applies.
 */
static bool skip_empty_page(struct s3_transfer *transfer) {
  struct slice page = buffer_slice(&transfer->exchange.response);
  char *key = s3_xml_find(page, "/ListBucketResult/Contents/Key");
  char *token = key ? NULL : s3_xml_find(page, "/ListBucketResult/NextContinuationToken");
  free(key);
  const char *previous = transfer->continuation_token ? transfer->continuation_token : "";
  if (token == NULL || *token == '\0' || strcmp(token, previous) == 0) {
    free(token);
    return false;
  }
  free(transfer->continuation_token);
  transfer->continuation_token = token;
  transfer->retry_count = 0;
  count_bytes(transfer);
  s3_exchange_release(&transfer->exchange);
  DL_APPEND(transfer->s3->waiting, transfer);
  deferred_schedule(&transfer->s3->dispatch);
  return true;
}

/* See "Retry behavior" in the AWS SDKs and Tools Reference Guide. */
static bool is_transient(const struct s3_exchange *exchange, const char *code) {
  if (exchange->failure) return exchange->is_broken;
  long status = exchange->status;
  return status == 429 || status == 500 || (status >= 502 && status <= 504) ||
         (code && (strcmp(code, "RequestTimeout") == 0 || strcmp(code, "SlowDown") == 0));
}

static void on_response(struct s3_exchange *exchange) {
  struct s3_transfer *transfer = container_of(exchange, struct s3_transfer, exchange);
  enum s3_status status = S3_FAILED;
  const char *problem = NULL;
  char *code = NULL;
  if (!exchange->failure && exchange->status / 100 == 2) {
    status = check_success(transfer, &problem);
    if (status == S3_OK && transfer->request->method == S3_LIST && skip_empty_page(transfer))
      return;
  } else if (!exchange->failure) {
    problem = code = s3_xml_find(buffer_slice(&exchange->response), "/Error/Code");
    if (code) status = check_error(transfer->request->method, exchange->status, code);
  }
  bool has_expired =
      code && (strcmp(code, "ExpiredToken") == 0 || strcmp(code, "TokenRefreshRequired") == 0);
  if (has_expired) s3_credentials_expire(transfer->s3->credentials);
  bool is_retried = (has_expired || is_transient(exchange, code)) && retry_later(transfer);
  if (!is_retried) {
    char *reason = s3_exchange_describe(exchange, problem);
    complete(transfer, status, reason);
    free(reason);
  }
  free(code);
}

static size_t read_body(char *target, size_t size, size_t count, void *owner) {
  struct s3_transfer *transfer = owner;
  struct slice body = transfer->request->body;
  size_t length = MIN(size * count, body.length - transfer->sent);
  if (length) memcpy(target, body.data + transfer->sent, length);
  transfer->sent += length;
  return length;
}

/* libcurl repeats a request if a reused connection turns out to be closed. */
static int rewind_body(void *owner, curl_off_t position, int origin) {
  struct s3_transfer *transfer = owner;
  if (position != 0 || origin != SEEK_SET) return CURL_SEEKFUNC_CANTSEEK;
  transfer->sent = 0;
  return CURL_SEEKFUNC_OK;
}

static void set_method(struct s3_transfer *transfer) {
  const struct s3_request *request = transfer->request;
  CURL *curl = transfer->exchange.curl;
  if (request->method == S3_PUT) {
    curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(curl, CURLOPT_INFILESIZE_LARGE, (curl_off_t)request->body.length);
    curl_easy_setopt(curl, CURLOPT_READFUNCTION, read_body);
    curl_easy_setopt(curl, CURLOPT_READDATA, transfer);
    curl_easy_setopt(curl, CURLOPT_SEEKFUNCTION, rewind_body);
    curl_easy_setopt(curl, CURLOPT_SEEKDATA, transfer);
  } else if (request->method == S3_DELETE) {
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, "DELETE");
  } else if (request->method == S3_GET && request->length) {
    char range[48];
    snprintf(range, sizeof range, "%" PRIu64 "-%" PRIu64, request->position,
             request->position + request->length - 1);
    curl_easy_setopt(curl, CURLOPT_RANGE, range);
    /* The size is known, so the buffer need not grow by copying, or be larger than its contents. */
    transfer->exchange.response =
        (struct buffer){.data = memory_allocate(request->length), .capacity = request->length};
  }
}

void s3_compute_digests(struct slice body, struct s3_digests *digests) {
  SHA256(body.data, body.length, digests->sha256);
  MD5(body.data, body.length, digests->md5);
}

/* A bucket with Object Lock requires a checksum. Every store accepts Content-MD5, while some reject
 * x-amz-checksum-sha256. */
static void sign(struct s3_transfer *transfer, const char *url, const struct s3_keys *keys) {
  static const char *const methods[] = {
      [S3_GET] = "GET", [S3_PUT] = "PUT", [S3_DELETE] = "DELETE", [S3_LIST] = "GET"};
  const struct s3 *s3 = transfer->s3;
  const struct s3_request *request = transfer->request;
  bool is_put = request->method == S3_PUT;
  struct s3_digests digests;
  if (is_put && request->digests) {
    digests = *request->digests;
  } else {
    s3_compute_digests(is_put ? request->body : slice_text(""), &digests);
  }
  struct s3_signed_request signed_request = {.method = methods[request->method],
                                             .url = url,
                                             .region = s3->location.region,
                                             .sha256 = digests.sha256};
  struct buffer md5 = {0};
  if (is_put) {
    base64_append(&md5, slice_of(digests.md5, sizeof digests.md5));
    buffer_append_u8(&md5, '\0');
    signed_request.content_md5 = (char *)md5.data;
    signed_request.encryption = s3->encryption;
    signed_request.kms_key_id = s3->kms_key_id;
    if (request->has_storage_class) signed_request.storage_class = s3->storage_class;
  }
  s3_sign(&transfer->exchange, &signed_request, keys);
  buffer_release(&md5);
}

static void start(struct s3_transfer *transfer, const struct s3_keys *keys) {
  struct s3 *s3 = transfer->s3;
  const struct s3_request *request = transfer->request;
  int64_t timeout_ms = remaining_ms(transfer);
  if (timeout_ms <= 0) {
    complete(transfer, S3_FAILED, "the request timed out before it was sent");
    return;
  }
  if (request->method != S3_LIST && !s3_is_valid_key(slice_text(request->key))) {
    complete(transfer, S3_FAILED, "invalid key");
    return;
  }
  size_t max_bytes = request->method == S3_LIST ? MAX_LISTING_BYTES : MAX_SMALL_RESPONSE_BYTES;
  if (request->method == S3_GET) max_bytes = MAX(max_bytes, request->length);
  char *url = s3_location_request_url(&s3->location, request, transfer->continuation_token);
  s3_exchange_init(&transfer->exchange, url, max_bytes);
  set_method(transfer);
  sign(transfer, url, keys);
  free(url);
  s3_exchange_start(&transfer->exchange, s3->http, timeout_ms, on_response);
}

/* Starts the waiting requests, or fails them if `keys` is NULL. Those that their callbacks submit
 * are left waiting. */
static void take_waiting(struct s3 *s3, const struct s3_keys *keys, const char *failure) {
  struct s3_transfer *taken = s3->waiting, *transfer, *next;
  s3->waiting = NULL;
  DL_FOREACH_SAFE(taken, transfer, next) {
    if (keys) {
      start(transfer, keys);
    } else {
      complete(transfer, S3_FAILED, failure);
    }
  }
}

static void dispatch(void *owner) {
  struct s3 *s3 = owner;
  if (!s3->waiting) return;
  const char *failure;
  const struct s3_keys *keys = s3_credentials_get(s3->credentials, &failure);
  if (keys || failure) take_waiting(s3, keys, failure);
}

static void on_credentials(void *owner) {
  struct s3 *s3 = owner;
  deferred_schedule(&s3->dispatch);
}

void s3_submit(struct s3 *s3, struct s3_request *request) {
  struct s3_transfer *transfer = request->transfer = memory_allocate(sizeof *transfer);
  *transfer =
      (struct s3_transfer){.s3 = s3, .request = request, .submitted_us = clock_monotonic_us()};
  DL_APPEND(s3->waiting, transfer);
  deferred_schedule(&s3->dispatch);
}

static void register_metrics(struct s3 *s3) {
  static const double bounds[] = {0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60};
  s3->requests = metric_counter("pgcursus_remote_requests_total",
                                "Requests to the object store. The outcome is ok, not_found or "
                                "failed.",
                                "method", "outcome");
  s3->retries =
      metric_counter("pgcursus_remote_retries_total",
                     "Further attempts at requests to the object store, after a transient failure.",
                     "method", NULL);
  s3->seconds =
      metric_histogram("pgcursus_remote_request_seconds",
                       "Duration of requests to the object store, including their retries.",
                       "method", NULL, bounds, sizeof bounds / sizeof *bounds);
  s3->bytes = metric_counter("pgcursus_remote_bytes_total",
                             "Bytes of bodies sent to and received from the object store.",
                             "direction", NULL);
}

struct s3 *s3_open(struct ev_loop *loop, const struct s3_options *options, char **error) {
  struct s3 *s3 = memory_allocate_zeroed(1, sizeof *s3);
  s3->loop = loop;
  const char *key_id = s3_kms_key_id(options->encryption);
  s3->encryption = memory_copy_text(*key_id ? "aws:kms" : options->encryption);
  s3->kms_key_id = memory_copy_text(key_id);
  s3->storage_class = memory_copy_text(options->storage_class);
  s3->timeout_ms = options->timeout_ms;
  deferred_init(&s3->dispatch, loop, dispatch, s3);
  register_metrics(s3);
  *error = s3_location_init(&s3->location, options);
  if (!*error) s3->http = s3_http_open(loop, error);
  if (s3->http) {
    struct s3_credentials_options source = {.http = s3->http,
                                            .region = s3->location.region,
                                            .timeout_ms = options->timeout_ms,
                                            .on_fetched = on_credentials,
                                            .owner = s3};
    s3->credentials = s3_credentials_open(&source, error);
  }
  if (s3->credentials) return s3;
  s3_close(s3);
  return NULL;
}

const char *s3_url(const struct s3 *s3) {
  return s3->location.url;
}

char *s3_address(const struct s3 *s3) {
  char *address = memory_format("%s/%s", s3->location.bucket_url, s3->location.prefix);
  address[strlen(address) - 1] = '\0';
  return address;
}

void s3_close(struct s3 *s3) {
  if (s3->http) s3_http_close(s3->http);
  while (s3->delayed) end_backoff(s3->delayed);
  while (s3->waiting) take_waiting(s3, NULL, "the client is closing");
  deferred_stop(&s3->dispatch);
  if (s3->credentials) s3_credentials_close(s3->credentials);
  s3_location_release(&s3->location);
  free(s3->encryption);
  free(s3->kms_key_id);
  free(s3->storage_class);
  free(s3);
}

struct listing {
  const char *prefix;
  void (*on_object)(void *owner, const char *key, int64_t size);
  void *owner;
  char *key;    /* of the current object */
  int64_t size; /* negative if it is missing or invalid */
  bool is_truncated, is_complete, is_malformed;
};

static void on_listing_element(void *owner, const char *path, const char *text) {
  struct listing *listing = owner;
  if (strcmp(path, "/ListBucketResult/IsTruncated") == 0) {
    listing->is_truncated = strcmp(text, "true") == 0;
    listing->is_complete = strcmp(text, "false") == 0;
  } else if (strcmp(path, "/ListBucketResult/Contents/Key") == 0) {
    size_t length = strlen(listing->prefix);
    free(listing->key);
    listing->key =
        strncmp(text, listing->prefix, length) == 0 ? memory_copy_text(text + length) : NULL;
  } else if (strcmp(path, "/ListBucketResult/Contents/Size") == 0) {
    char *end;
    listing->size = strtoll(text, &end, 10);
    if (end == text || *end) listing->size = -1;
  } else if (strcmp(path, "/ListBucketResult/Contents") == 0) {
    listing->is_malformed |= !listing->key || listing->size < 0;
    if (!listing->is_malformed) listing->on_object(listing->owner, listing->key, listing->size);
    free(listing->key);
    listing->key = NULL;
    listing->size = -1;
  }
}

bool s3_read_listing(const struct s3 *s3, struct slice body, bool *is_truncated,
                     void (*on_object)(void *owner, const char *key, int64_t size), void *owner) {
  struct listing listing = {
      .prefix = s3->location.prefix, .on_object = on_object, .owner = owner, .size = -1};
  bool is_valid = s3_xml_read(body, on_listing_element, &listing);
  free(listing.key);
  *is_truncated = listing.is_truncated;
  return is_valid && !listing.is_malformed && (listing.is_truncated || listing.is_complete);
}
