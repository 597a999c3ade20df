/* Key-value operations that run as a statement of their own. The batched operations are in kv/.
 * Names must be valid PostgreSQL text. Rejections carry a code from db/error_code.h. */
#ifndef PGCURSUS_KV_BUCKETS_H
#define PGCURSUS_KV_BUCKETS_H

#include "kv/read.h"
#include "kv/write.h"
#include "server/name_list.h"
#include "server/request.h"

/* Without a positive `ttl_ms`, entries do not expire. */
void buckets_create(struct request *request, struct slice bucket, int32_t max_history,
                    int32_t max_value_bytes, int64_t ttl_ms, request_callback on_done);
void buckets_delete(struct request *request, struct slice bucket, request_callback on_done);

/* These list all buckets, or the keys of one bucket up to about `max_bytes`. buckets_listed()
 * decodes both results. */
void buckets_list(struct request *request, request_callback on_done);
void buckets_list_keys(struct request *request, struct slice bucket, int64_t max_bytes,
                       request_callback on_done);
struct name_list buckets_listed(struct request *request, const struct control_result *result);

/* Reads an entry whose value exceeds BUCKET_SHARED_VALUE. */
void buckets_get_large(struct request *request, struct slice bucket, struct slice key,
                       request_callback on_done);
struct bucket_entry buckets_large_entry(const struct control_result *result);

/* Like bucket_changes_submit(), but a large value gets a statement of its own, so that it does not
 * delay a batch. Uses `request->state`. */
void buckets_change(struct request *request, struct bucket_change *change);

struct key_revision {
  int64_t revision, created_us; /* Unix time */
  int32_t operation;            /* enum bucket_operation */
  struct slice value;
};
struct key_history {
  struct key_revision *items;
  size_t count;
};

/* Reads the retained revisions of a key, oldest first. The oldest are omitted if the values exceed
 * `max_bytes`. */
void buckets_read_history(struct request *request, struct slice bucket, struct slice key,
                          int64_t max_bytes, request_callback on_done);
struct key_history buckets_history(struct request *request, const struct control_result *result);

struct bucket_head {
  int64_t bucket_id, revision;
};

/* Reads the bucket's latest revision, where a watch starts. */
void buckets_find_head(struct request *request, struct slice bucket, request_callback on_done);
struct bucket_head buckets_head(const struct control_result *result);

#endif
