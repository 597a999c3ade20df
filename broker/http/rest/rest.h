/* The REST API: produce, consume and work queues for clients that cannot keep a connection.
 * openapi.yaml specifies it, and routes.c has its table. Requests use the pipeline of
 * http/api/api.h. This header has the handlers and the steps that they share. */
#ifndef PGCURSUS_HTTP_REST_REST_H
#define PGCURSUS_HTTP_REST_REST_H

#include "http/api/api.h"
#include "http/rest/record_json.h"

struct topic;

extern const struct api rest_api; /* routes.c */

/* produce.c */
const char *rest_decode_records(struct api_call *call, struct slice body);
void rest_produce(struct api_call *call);

/* read.c */
void rest_read(struct api_call *call);

/* queue.c */
void rest_take(struct api_call *call);
void rest_acknowledge(struct api_call *call);
void rest_release(struct api_call *call);
void rest_reject(struct api_call *call);
void rest_extend(struct api_call *call);
void rest_retry(struct api_call *call);

/* rest.c. The functions that return false have sent an error and freed the call. */

bool rest_check_topic_name(struct api_call *call) __attribute__((warn_unused_result));

/* Reads the parameter `format`. */
bool rest_read_format(struct api_call *call, enum record_format *format)
    __attribute__((warn_unused_result));

/* Finds the topic of the parameter `topic` and authorizes the call's operation on it. It must have
 * at least `min_partitions`. Sends an error or calls `proceed`, which borrows the topic. */
void rest_find_topic(struct api_call *call, int64_t min_partitions,
                     void (*proceed)(struct api_call *call, struct topic *topic));

/* Sends the records that `write` puts into `reply.body`, and charges them to the quota.
 * The job runs on a worker thread if `stored_bytes` is large. */
void rest_respond_records(struct api_call *call, size_t stored_bytes,
                          void (*write)(struct worker_job *job));

#endif
