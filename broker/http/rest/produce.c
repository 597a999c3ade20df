/* Produces a batch of records with the durability of acks=all.
 *
 * The whole batch is validated before anything is appended. It is then split into one part per
 * partition, each of which is atomic. If the topic has changed meanwhile, the parts that were not
 * appended go into another round, which validates and partitions their records again. */
#include <inttypes.h>
#include <utlist.h>

#include "base/text_json.h"
#include "http/rest/rest.h"
#include "log/append/produce.h"
#include "server/access.h"

enum { MAX_ROUNDS = 8 };

enum part_state { PART_PENDING, PART_STORED, PART_FAILED, PART_UNKNOWN };

struct failure {
  unsigned status;
  const char *error, *message;
};

struct part {
  struct produce produce;
  struct batch *batch;
  enum part_state state;
  int64_t count;
  int64_t next_offset; /* if stored: of its first record that is not yet in the response */
  struct part *next;   /* utlist */
};

struct batch {
  struct topic_load load;
  struct api_call *call;
  struct new_records records;
  struct part **part_of;  /* by record; NULL: not assigned */
  struct part *parts;     /* of all rounds */
  struct topic *topic;    /* a reference to the definition of the current round */
  unsigned rounds;        /* that used a freshly loaded definition */
  unsigned unfinished;    /* parts */
  struct failure failure; /* the first one, unless a later outcome is unknown */
};

const char *rest_decode_records(struct api_call *call, struct slice body) {
  struct batch *batch = arena_allocate_zeroed(&call->request.arena, sizeof *batch);
  call->request.state = batch;
  return record_json_decode(body, &call->request.arena, &batch->records);
}

static bool is_pending(const struct batch *batch, unsigned index) {
  return batch->part_of[index] == NULL || batch->part_of[index]->state == PART_PENDING;
}

/* ------------------------------------------------------------------ response */

static void append_results(struct buffer *out, const struct batch *batch) {
  buffer_append_text(out, "\"records\":[");
  for (unsigned i = 0; i < batch->records.count; i++) {
    struct part *part = batch->part_of[i];
    if (i) buffer_append_u8(out, ',');
    if (part && part->state == PART_STORED) {
      buffer_append_format(out, "{\"status\":\"stored\",\"partition\":%d,\"offset\":%" PRId64 "}",
                           part->produce.item.partition, part->next_offset);
      if (part->next_offset != APPEND_NO_OFFSET) part->next_offset++;
    } else {
      buffer_append_format(out, "{\"status\":\"%s\"}",
                           part && part->state == PART_UNKNOWN ? "unknown" : "failed");
    }
  }
  buffer_append_text(out, "]}");
}

/* Only the statuses 200 and 500 leave records in the log. */
static void respond(struct batch *batch) {
  struct api_call *call = batch->call;
  const struct failure *failure = &batch->failure;
  struct buffer *out = &call->reply.body;
  bool is_stored = false, is_unknown = false;
  for (const struct part *part = batch->parts; part; part = part->next) {
    is_stored |= part->state == PART_STORED;
    is_unknown |= part->state == PART_UNKNOWN;
  }
  if (!is_stored && !is_unknown) {
    api_reject(call, failure->status, failure->error, "%s", failure->message);
    return;
  }
  out->limit = 0; /* the outcome must be reported, and REST_MAX_RECORDS bounds it */
  buffer_append_u8(out, '{');
  if (failure->status) {
    call->reply.status = MHD_HTTP_INTERNAL_SERVER_ERROR;
    call->request.outcome = "availability";
    buffer_append_format(
        out, "\"error\":\"%s\",\"message\":", is_unknown ? "outcome_unknown" : "partially_stored");
    text_append_json_string(out, slice_text(failure->message));
    buffer_append_u8(out, ',');
  }
  append_results(out, batch);
  api_respond(call);
}

static void note_failure(struct batch *batch, struct failure failure) {
  if (batch->failure.status == 0) batch->failure = failure;
}

static struct failure describe_missing_topic(const struct batch *batch, enum control_status status,
                                             const char *reason) {
  struct arena *arena = &batch->call->request.arena;
  if (status != CONTROL_OK) {
    return (struct failure){MHD_HTTP_SERVICE_UNAVAILABLE, "postgresql_unavailable",
                            api_describe_outage(batch->call, reason)};
  }
  return (struct failure){MHD_HTTP_NOT_FOUND, "topic_not_found",
                          arena_format(arena, "Topic \"%.*s\" does not exist.",
                                       SLICE_PRINT(api_text(batch->call, "topic")))};
}

/* ------------------------------------------------------------------ parts */

static void load_topic(struct batch *batch);

static void end_part(struct batch *batch) {
  if (--batch->unfinished > 0) return;
  for (unsigned i = 0; i < batch->records.count; i++) {
    if (!is_pending(batch, i)) continue;
    load_topic(batch);
    return;
  }
  respond(batch);
}

static void on_appended(struct append_item *item, const struct append_result *result) {
  struct part *part = container_of(item, struct part, produce.item);
  struct batch *batch = part->batch;
  struct arena *arena = &batch->call->request.arena;
  if (result->status == APPEND_APPENDED) {
    part->state = PART_STORED;
    part->next_offset = append_base_offset(result, (int32_t)part->count);
  } else {
    part->state = result->status == APPEND_UNKNOWN ? PART_UNKNOWN : PART_FAILED;
    if (part->state == PART_UNKNOWN) batch->failure.status = 0;
    const char *denial = result->status == APPEND_TOO_MANY_DELAYED ? "limit_exceeded"
                         : result->status == APPEND_READ_ONLY      ? "topic_access_denied"
                                                                   : NULL;
    note_failure(batch, (struct failure){denial ? MHD_HTTP_FORBIDDEN : MHD_HTTP_SERVICE_UNAVAILABLE,
                                         denial ? denial : "not_stored",
                                         arena_format(arena, "Partition %d: %s.", item->partition,
                                                      produce_describe(item, result, arena))});
  }
  end_part(batch);
}

static void on_no_topic(struct produce *produce, enum control_status status, const char *reason) {
  struct part *part = container_of(produce, struct part, produce);
  part->state = PART_FAILED;
  note_failure(part->batch, describe_missing_topic(part->batch, status, reason));
  end_part(part->batch);
}

static struct failure describe_violation(struct batch *batch, struct record_violation violation,
                                         const char *where) {
  struct arena *arena = &batch->call->request.arena;
  const char *message =
      arena_format(arena, "%s: %s.", where, record_violation_describe(violation, arena));
  if (violation.rule == RULE_SIZE) {
    return (struct failure){MHD_HTTP_CONTENT_TOO_LARGE, "records_too_large", message};
  }
  return (struct failure){MHD_HTTP_BAD_REQUEST,
                          violation.rule == RULE_TOPIC ? "topic_rejected" : "invalid_record",
                          message};
}

static void on_violation(struct produce *produce, struct record_violation violation) {
  struct part *part = container_of(produce, struct part, produce);
  part->state = PART_FAILED;
  note_failure(part->batch, describe_violation(part->batch, violation, "records"));
  end_part(part->batch);
}

/* A part that meets another definition stays pending for the next round. */
static enum produce_verdict check_part(struct produce *produce, const struct topic *topic) {
  struct batch *batch = container_of(produce, struct part, produce)->batch;
  if (topic->log_id == batch->topic->log_id && topic->revision == batch->topic->revision &&
      topic->partition_count == batch->topic->partition_count) {
    return PRODUCE_PASSED;
  }
  end_part(batch);
  return PRODUCE_REJECTED;
}

static void build_rows(struct produce *produce) {
  const struct part *part = container_of(produce, struct part, produce);
  const struct batch *batch = part->batch;
  struct columns **last = &produce->item.rows;
  for (unsigned i = 0; i < batch->records.count; i++) {
    const struct log_record *record = &batch->records.items[i].record;
    if (batch->part_of[i] != part) continue;
    if (*last && !columns_have_room(*last, log_record_bytes(record))) last = &(*last)->next;
    if (*last == NULL) *last = columns_create();
    columns_add(*last, record);
  }
}

static bool on_built(struct produce *produce) {
  struct request *request = &container_of(produce, struct part, produce)->batch->call->request;
  request_set_charge(request, request->charged + produce->item.bytes);
  return true;
}

/* Finds or creates the pending part of a partition. */
static struct part *find_part(struct batch *batch, int32_t partition) {
  struct request *request = &batch->call->request;
  const struct services *services = &request->front_end->services;
  struct part *part;
  LL_FOREACH(batch->parts, part) {
    if (part->state == PART_PENDING && part->produce.item.partition == partition) return part;
  }
  part = arena_allocate_zeroed(&request->arena, sizeof *part);
  part->batch = batch;
  part->produce = (struct produce){.item = {.topic = api_text(batch->call, "topic"),
                                            .partition = partition,
                                            .wait_for_replicas = true,
                                            .deadline_us = request->deadline_us,
                                            .on_done = on_appended},
                                   .topics = services->topics,
                                   .append = services->append,
                                   .workers = services->workers,
                                   .sender.max_message_bytes = request->config->message_max_bytes,
                                   .check = check_part,
                                   .build = build_rows,
                                   .on_built = on_built,
                                   .on_violation = on_violation,
                                   .on_no_topic = on_no_topic};
  LL_PREPEND(batch->parts, part);
  return part;
}

/* Drops the parts of an earlier round that were not appended. */
static void drop_pending_parts(struct batch *batch) {
  struct part *part, *next;
  for (unsigned i = 0; i < batch->records.count; i++) {
    if (is_pending(batch, i)) batch->part_of[i] = NULL;
  }
  LL_FOREACH_SAFE(batch->parts, part, next) {
    if (part->state != PART_PENDING) continue;
    columns_free_list(part->produce.item.rows);
    LL_DELETE(batch->parts, part);
  }
}

/* ------------------------------------------------------------------ rounds */

/* Validates the pending records and assigns them to parts. The status is 0 on success. */
static struct failure plan_round(struct batch *batch, const struct topic *topic) {
  struct request *request = &batch->call->request;
  struct arena *arena = &request->arena;
  if (!access_allows_topic(request, topic)) {
    return (struct failure){
        MHD_HTTP_FORBIDDEN, "topic_access_denied",
        arena_format(arena, "An ACL or the access policy of topic \"%s\" denies write access.",
                     topic->name)};
  }
  struct record_rules rules = record_rules_for(
      topic, (struct record_sender){.max_message_bytes = request->config->message_max_bytes,
                                    .may_delay = true});
  int32_t shared = -1; /* the records that have no partition of their own stay together */
  for (unsigned i = 0; i < batch->records.count; i++) {
    const struct new_record *new = &batch->records.items[i];
    if (batch->part_of[i]) continue;
    int32_t partition = new->partition;
    if (partition >= topic->partition_count) {
      return (struct failure){MHD_HTTP_NOT_FOUND, "partition_not_found",
                              arena_format(arena, "Partition %d of topic \"%s\" does not exist.",
                                           partition, topic->name)};
    }
    if (partition < 0) partition = topic_partition_of_key(topic, new->record.key);
    if (partition < 0 && shared < 0) {
      shared = topics_next_partition(request->front_end->services.topics, topic);
    }
    struct part *part = batch->part_of[i] = find_part(batch, partition < 0 ? shared : partition);
    part->count++;
    struct record_summary record = record_summary_of(&new->record);
    record.batch_bytes = part->produce.records.batch_bytes += record.max_bytes;
    struct record_violation violation = record_rules_check(&rules, &record);
    if (violation.rule) {
      return describe_violation(batch, violation, arena_format(arena, "records[%u]", i));
    }
  }
  return (struct failure){0};
}

static void begin_round(struct batch *batch, struct topic *topic) {
  drop_pending_parts(batch);
  struct failure failure = plan_round(batch, topic);
  if (failure.status && batch->rounds == 0) { /* the cached definition may be stale */
    load_topic(batch);
    return;
  }
  if (failure.status) {
    note_failure(batch, failure);
    respond(batch);
    return;
  }
  if (batch->topic) topic_release(batch->topic);
  batch->topic = topic_retain(topic);
  batch->unfinished = 1; /* a part can end at once, and the batch must outlive this loop */
  for (struct part *part = batch->parts; part; part = part->next) {
    if (part->state != PART_PENDING) continue;
    batch->unfinished++;
    produce_submit(&part->produce);
  }
  end_part(batch);
}

static void on_topic(struct topic_load *load, enum control_status status, struct topic *topic,
                     const char *reason) {
  struct batch *batch = container_of(load, struct batch, load);
  if (topic == NULL) {
    note_failure(batch, describe_missing_topic(batch, status, reason));
    respond(batch);
  } else if (++batch->rounds > MAX_ROUNDS) {
    note_failure(batch, (struct failure){MHD_HTTP_SERVICE_UNAVAILABLE, "not_stored",
                                         "The topic changed repeatedly during the request."});
    respond(batch);
  } else {
    begin_round(batch, topic);
  }
}

static void load_topic(struct batch *batch) {
  const struct request *request = &batch->call->request;
  batch->load = (struct topic_load){.on_done = on_topic, .deadline_us = request->deadline_us};
  topics_load(request->front_end->services.topics, &batch->load, api_text(batch->call, "topic"));
}

static void free_batch(struct api_call *call) {
  struct batch *batch = call->request.state;
  for (struct part *part = batch->parts; part; part = part->next) {
    columns_free_list(part->produce.item.rows);
  }
  if (batch->topic) topic_release(batch->topic);
}

void rest_produce(struct api_call *call) {
  struct request *request = &call->request;
  struct batch *batch = request->state;
  if (!rest_check_topic_name(call) || !api_check_quota(call, QUOTA_SENT)) return;
  request_charge_quota(request, QUOTA_SENT, call->exchange->body.length);
  batch->call = call;
  batch->part_of = arena_try_allocate_zeroed(
      &request->arena, array_bytes(batch->records.count, sizeof(struct part *)));
  if (!request_begin_change(request)) {
    api_respond(call); /* sends the error */
    return;
  }
  call->on_free = free_batch;
  struct topic *topic = topics_find(request->front_end->services.topics, api_text(call, "topic"));
  if (topic) {
    begin_round(batch, topic);
  } else {
    load_topic(batch);
  }
}
