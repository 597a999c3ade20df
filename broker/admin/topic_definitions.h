/* Truncates, deletes, describes and lists topics, bypassing the topic cache.
 * After a change, the caller must invalidate the cached topic.
 *
 * Rejections carry a code from db/error_code.h. The decoders take a successful result. */
#ifndef PGCURSUS_ADMIN_TOPIC_DEFINITIONS_H
#define PGCURSUS_ADMIN_TOPIC_DEFINITIONS_H

#include "base/slice.h"
#include "server/request.h"
#include "topic/topics.h"

/* The value of an omitted optional number. */
#define TOPIC_UNSET INT64_MIN

struct topic_truncation {
  int64_t revision, lifecycle_epoch;
  bool is_repeated; /* an earlier request with the same revision and instance has done it */
};

/* Removes all records. Rejected unless the topic has `expected_revision`, and `expected_instance`
 * if that is not a null slice. */
void topic_definitions_truncate(struct request *request, struct slice name,
                                uint64_t expected_revision, struct slice expected_instance,
                                request_callback on_done);
struct topic_truncation topic_definitions_truncation(const struct control_result *result);

/* Reads the topic and its partitions in one snapshot. `partition` selects a single partition, and
 * `since_ms` (Unix milliseconds) requests `since_offset`. Either may be TOPIC_UNSET. */
void topic_definitions_describe(struct request *request, struct slice name, int64_t partition,
                                int64_t since_ms, request_callback on_done);

/* Decodes the topic from the result of save_topic() or a function above; NULL if it does not exist.
 * The caller owns one reference and must not cache it. */
struct topic *topic_definitions_topic(const struct control_result *result)
    __attribute__((warn_unused_result));

struct partition_state {
  int32_t partition;
  int64_t leader_epoch, earliest_offset, end_offset, high_watermark;
  int64_t since_offset;          /* the first offset appended at or after `since_ms` */
  struct slice preferred_broker; /* empty: none */
};

/* In partition order; valid as long as the request. */
struct partition_states {
  struct partition_state *items;
  size_t count; /* 0: the topic or the selected partition does not exist */
};

/* Decodes the partitions from the result of topic_definitions_describe(). */
struct partition_states topic_definitions_partitions(struct request *request,
                                                     const struct control_result *result);

/* A missing topic is rejected, unless `if_exists` is set; then the decoder returns false. */
void topic_definitions_delete(struct request *request, struct slice name, bool if_exists,
                              request_callback on_done);
bool topic_definitions_deleted(const struct control_result *result);

/* Partial definitions, see topic_from_list_row(). They are independent of the request. Call
 * listed_topics_release(), or take over the references and free `items`. */
struct listed_topics {
  struct topic **items;
  unsigned count;
};

/* Decodes the result of topic_admin_list() and frees its rows. Returns the topics that match
 * `pattern`, or all if `matches` is NULL. */
struct listed_topics topic_definitions_listed(
    struct request *request, const struct control_result *result,
    bool (*matches)(struct slice pattern, struct slice name), struct slice pattern)
    __attribute__((warn_unused_result));
void listed_topics_release(struct listed_topics topics);

#endif
