/* HTTP requests on the event loop, with libcurl's multi interface. They share connections, DNS
 * results and the trusted certificates, which are those in AWS_CA_BUNDLE or else the system's. */
#ifndef PGCURSUS_S3_HTTP_H
#define PGCURSUS_S3_HTTP_H

#include <curl/curl.h>
#include <stdint.h>

#include "base/buffer.h"

/* The limit for connecting, and for a period in which nothing is transferred. */
#define S3_HTTP_STALL_MS 10000

struct ev_loop;
struct s3_http;

/* A request and its response. Embedded in the caller's struct, and zeroed before the first use. */
struct s3_exchange {
  CURL *curl;
  struct curl_slist *headers;
  size_t max_response_bytes;
  struct buffer response;
  long status;         /* HTTP's; 0 if none was received */
  const char *failure; /* NULL if the response is complete */
  bool is_broken;      /* the failure is that of a connection, and not a timeout */
  void (*on_done)(struct s3_exchange *exchange);
  char message[CURL_ERROR_SIZE];
  struct s3_exchange *prev, *next;
};

/* Returns NULL and sets `error`, which the caller frees, on failure. */
struct s3_http *s3_http_open(struct ev_loop *loop, char **error)
    __attribute__((warn_unused_result));

/* Fails the exchanges in flight, whose callbacks must not start others, and frees `http`. */
void s3_http_close(struct s3_http *http);

/* Prepares a GET. The caller may then set further options of `exchange->curl`. */
void s3_exchange_init(struct s3_exchange *exchange, const char *url, size_t max_response_bytes);
void s3_exchange_add_header(struct s3_exchange *exchange, const char *name, const char *value);

/* `on_done` is called once, and never from within this function. */
void s3_exchange_start(struct s3_exchange *exchange, struct s3_http *http, int64_t timeout_ms,
                       void (*on_done)(struct s3_exchange *exchange));

/* The value of a response header, valid until the next call. NULL if it is missing. */
const char *s3_exchange_header(struct s3_exchange *exchange, const char *name);

/* Describes the outcome: the failure, or the HTTP status and `code`, which may be NULL. The caller
 * frees the result. */
char *s3_exchange_describe(const struct s3_exchange *exchange, const char *code)
    __attribute__((warn_unused_result));

/* Frees the contents of an exchange that is not in flight, and zeroes it. */
void s3_exchange_release(struct s3_exchange *exchange);

#endif
