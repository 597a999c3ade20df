/* The append path shared by all publishing commands, and PUBLISH of a single record
 * (docs/reference/crs2.md#publish). */
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/text.h"
#include "base/text_json.h"
#include "log/record_headers.h"
#include "net/endpoint.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/delay.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/publish.h"
#include "protocol/crs2/session.h"
#include "server/access.h"

/* Larger payloads are freed as soon as their rows are built. */
#define KEEP_PAYLOAD_BYTES (64u * 1024u)

/* Larger payloads are converted to rows on a worker thread. */
#define LARGE_PAYLOAD_BYTES (1u << 20)

/* Bytes added when a record is delivered: the batch header and the record's fixed fields (about
 * 160), and the topic name in both. */
#define DELIVERY_OVERHEAD (256u + 2u * 249u)

bool publish_acks_are_none(struct slice acks, bool is_batch) {
  if (is_batch) return slice_equals_text(acks, "0") || slice_equals_text(acks, "none");
  return slice_equals_text(text_trim(acks), "0");
}

const char publish_too_large[] = "the record is too large to be delivered in one frame";

bool publish_fits_frame(const struct log_record *record) {
  size_t size = log_record_bytes(record) + MIN(record->producer_id.length, 64) + DELIVERY_OVERHEAD;
  return size <= FRAME_MAX_PAYLOAD;
}

void publish_add_record(struct columns *row, struct log_record record, bool is_tombstone) {
  if (record.payload.length == 0) record.payload = slice_text(is_tombstone ? NULL : "");
  if (record.key.length == 0) record.key.data = NULL;
  columns_add(row, &record);
}

bool publish_take_headers(struct slice block, struct log_record *record) {
  struct cursor cursor = cursor_over(block);
  struct slice name, value;
  uint32_t count = cursor_u32(&cursor), taken = 0;
  for (; taken < count && record_header_next(&cursor, &name, &value); taken++) {
    record_header_to_field(name, value, record);
  }
  record->headers = block;
  return count > 0 && taken == count && cursor_is_finished(&cursor);
}

static void publish_free_rows(struct call *call) {
  struct publish *publish = call->request.state;
  columns_free_list(publish->produce.item.rows);
}

/* ------------------------------------------------------------------ responses */

static void publish_acknowledge(struct publish *publish, int64_t last_offset) {
  struct call *call = publish->call;
  struct buffer out = {0};
  buffer_append_format(
      &out, "{\"status\":\"OK\",\"last_offset\":%lld,\"producer_id\":", (long long)last_offset);
  text_append_json_string(&out, publish->producer_id);
  buffer_append_format(&out,
                       ",\"producer_epoch\":%lld,\"seq_start\":%lld,\"seq_end\":%lld,\"leader\":",
                       (long long)publish->producer_epoch, (long long)publish->first_sequence,
                       (long long)publish->last_sequence);
  text_append_json_string(&out, slice_text(call->request.endpoint->advertised));
  buffer_append_u8(&out, '}');
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

static void publish_on_appended(struct append_item *item, const struct append_result *result) {
  struct publish *publish = container_of(item, struct publish, produce.item);
  if (publish->respond && publish->respond(publish, result)) return;
  if (result->status == APPEND_APPENDED || result->status == APPEND_DUPLICATE) {
    publish_acknowledge(publish, result->last_offset);
  } else {
    publish_fail(publish, result);
  }
}

/* ------------------------------------------------------------------ checks */

enum produce_verdict publish_check_write_access(struct publish *publish,
                                                const struct topic *topic) {
  if (access_allows_topic(&publish->call->request, topic)) {
    return PRODUCE_PASSED;
  }
  PUBLISH_REJECT(publish, "NOT_AUTHORIZED_FOR_TOPIC", FIELD_TEXT("operation", "write"),
                 FIELD_SLICE("topic", publish->produce.item.topic));
}

enum produce_verdict publish_check_idempotent_acks(struct publish *publish) {
  if (!publish->is_idempotent || publish->produce.item.wait_for_replicas) return PRODUCE_PASSED;
  PUBLISH_REJECT(publish, "invalid_acks",
                 FIELD_TEXT("reason", "idempotent publish requires acks=all or acks=-1"));
}

enum produce_verdict publish_fail_partition(struct publish *publish, int64_t partition) {
  PUBLISH_REJECT(publish, "partition_not_found",
                 FIELD_NUMBER(publish->call, "partition", partition));
}

enum produce_verdict publish_check_transaction_fields(struct publish *publish) {
  if (!publish->has_transaction_fields) return PRODUCE_PASSED;
  call_fail(publish->call, "transaction_metadata_forbidden", FIELD_TEXT("command", "PUBLISH"));
  return PRODUCE_REJECTED;
}

/* ------------------------------------------------------------------ appending */

static size_t payload_memory(const struct call *call) {
  return call->encoded.capacity + call->decoded.capacity;
}

static enum produce_verdict publish_check_topic(struct produce *produce,
                                                const struct topic *topic) {
  struct publish *publish = container_of(produce, struct publish, produce);
  publish->is_idempotent = publish->wants_idempotence ||
                           publish->call->request.front_end->services.config->enable_idempotence ||
                           topic->idempotent;
  return publish->check(publish, topic);
}

static void publish_on_violation(struct produce *produce, struct record_violation violation) {
  struct call *call = container_of(produce, struct publish, produce)->call;
  call->is_rejected = true;
  if (violation.rule == RULE_TOPIC) {
    call_fail(call, "aggregate_publish_requires_append_stream",
              FIELD_SLICE("topic", produce->item.topic));
  } else {
    call_fail(call, violation.rule == RULE_DELAY ? "invalid_metadata" : "broker_error",
              FIELD_TEXT("reason", record_violation_describe(violation, &call->request.arena)));
  }
}

/* The form that init_producer_id() generates. */
static bool is_transactional_producer(struct slice id) {
  bool matches = id.length == 20 && memcmp(id.data, "txn-", 4) == 0;
  for (size_t i = 4; matches && i < id.length; i++)
    matches = strchr("0123456789abcdef", id.data[i]);
  return matches;
}

/* A partition has one sequence and epoch for each producer id. A client that could advance those of
 * a transactional producer would fence it, without any right on its transactional id. */
static const char *publish_check_producers(struct publish *publish) {
  if (publish->produce.item.transaction) return NULL;
  for (const struct columns *row = publish->produce.item.rows; row; row = row->next) {
    struct slice id = buffer_slice(&row->producer_id);
    if (!row->idempotent || !is_transactional_producer(id)) continue;
    publish->error_code = "invalid_producer_id";
    snprintf(publish->error_text, sizeof publish->error_text,
             "producer id %.*s has the form that is reserved for transactions", (int)id.length,
             (const char *)id.data);
    return publish->error_text;
  }
  return NULL;
}

static void publish_build_rows(struct produce *produce) {
  struct publish *publish = container_of(produce, struct publish, produce);
  publish->error_reason = publish->build(publish);
  if (publish->error_reason == NULL) publish->error_reason = publish_check_producers(publish);
  if (publish->error_reason == NULL && payload_memory(publish->call) > KEEP_PAYLOAD_BYTES) {
    call_release_payload(publish->call);
  }
}

static bool publish_on_built(struct produce *produce) {
  struct publish *publish = container_of(produce, struct publish, produce);
  struct call *call = publish->call;
  if (publish->error_reason) {
    call_fail(call, publish->error_code, FIELD_TEXT("reason", publish->error_reason));
    return false;
  }
  if (!request_begin_change(&call->request)) {
    call_fail_if_marked(call);
    return false;
  }
  call_set_charge(call, payload_memory(call) + call->batch_arena.allocated + produce->item.bytes);
  request_set_enqueued(&call->request); /* appends to a partition keep submission order */
  return true;
}

static void publish_on_no_topic(struct produce *produce, enum control_status status,
                                const char *reason) {
  struct call *call = container_of(produce, struct publish, produce)->call;
  if (status == CONTROL_OK) {
    call_fail(call, "topic_not_found", FIELD_SLICE("topic", produce->item.topic));
  } else {
    call_fail_control_status(call, status, reason);
  }
}

struct publish *publish_create(struct call *call, struct slice topic, struct slice producer_id) {
  struct publish *publish = arena_allocate_zeroed(&call->request.arena, sizeof *publish);
  publish->call = call;
  publish->producer_id = publish_keep(call, producer_id);
  publish->produce = (struct produce){
      .item = {.topic = publish_keep(call, topic),
               .deadline_us = call->request.deadline_us,
               .on_done = publish_on_appended},
      .topics = call->request.front_end->services.topics,
      .append = call_crs2(call)->base.services.append,
      .workers = call_crs2(call)->base.services.workers,
      .is_large = payload_memory(call) > LARGE_PAYLOAD_BYTES,
      .sender = {.max_message_bytes = call->request.config->message_max_bytes, .is_lenient = true},
      .check = publish_check_topic,
      .build = publish_build_rows,
      .on_built = publish_on_built,
      .on_violation = publish_on_violation,
      .on_no_topic = publish_on_no_topic};
  call->request.state = publish;
  call->on_free = publish_free_rows;
  return publish;
}

static void publish_submit(struct request *request) {
  produce_submit(&((struct publish *)request->state)->produce);
}

void publish_run(struct publish *publish) {
  request_begin_append(&publish->call->request, publish->produce.item.wait_for_replicas,
                       publish_submit);
}

/* ------------------------------------------------------------------ single record */

bool publish_take_record(struct publish *publish) {
  struct call *call = publish->call;
  const struct arguments *given = &call->arguments;
  /* In a transaction, seqNum identifies the request, and the log assigns record sequences. */
  int64_t sequence = publish->produce.item.transaction ? 0 : given->sequence;
  publish->producer_epoch = given->epoch;
  publish->first_sequence = publish->last_sequence = sequence;
  publish->key_hash = hash_fnv1a64(given->key);
  publish->key_murmur2 = hash_murmur2(given->key);
  publish->record = (struct log_record){.payload = given->message,
                                        .key = given->key,
                                        .has_timestamp = given->timestamp_ms != 0,
                                        .timestamp = given->timestamp_ms,
                                        .producer_id = publish->producer_id,
                                        .producer_epoch = given->epoch,
                                        .sequence = sequence,
                                        .event_type = given->event_type,
                                        .schema_version = given->schema_version,
                                        .aggregate_version = given->version,
                                        .metadata = given->metadata,
                                        .event_id = given->event_id};
  delay_read_metadata(&publish->record);
  if (given->header_block.length && !publish_take_headers(given->header_block, &publish->record)) {
    call->is_rejected = true;
    call_fail(call, "invalid_metadata", FIELD_TEXT("reason", "header_block is malformed"));
    return false;
  }
  if (publish_fits_frame(&publish->record)) return true;
  call->is_rejected = true;
  call_fail(call, "broker_error", FIELD_TEXT("reason", publish_too_large));
  return false;
}

const char *publish_build_row(struct publish *publish) {
  struct append_item *item = &publish->produce.item;
  item->rows = columns_create();
  publish_add_record(item->rows, publish->record,
                     slice_equals_text(publish->call->arguments.message_is, "null"));
  item->rows->idempotent = publish->is_idempotent && publish->record.sequence >= 1;
  item->may_repeat = item->rows->idempotent || item->transaction || item->append_id;
  return NULL;
}

static int32_t choose_partition(const struct publish *publish, const struct topic *topic) {
  const struct append_item *item = &publish->produce.item;
  int64_t wanted = publish->call->arguments.partition;
  if (wanted >= 0) return (int32_t)wanted;
  if (topic->partitions_by_key && publish->record.key.length) {
    return publish_partition_by_key(publish, topic);
  }
  /* On a recheck after a topic change, keep the round-robin choice. */
  if (item->rows && item->partition < topic->partition_count) return item->partition;
  return topics_next_partition(publish->call->request.front_end->services.topics, topic);
}

/* The order of these checks is in docs/reference/crs2.md#publish. */
static enum produce_verdict check_record(struct publish *publish, const struct topic *topic) {
  const struct arguments *given = &publish->call->arguments;
  enum produce_verdict verdict = produce_admit(&publish->produce, topic);
  if (verdict != PRODUCE_PASSED) return verdict;
  if (given->internal_txn_publish) {
    call_fail_command(publish->call, "internal_txn_publish_forbidden");
    return PRODUCE_REJECTED;
  }
  verdict = publish_check_write_access(publish, topic);
  if (verdict == PRODUCE_PASSED) verdict = publish_check_idempotent_acks(publish);
  if (verdict != PRODUCE_PASSED) return verdict;
  if (given->partition >= topic->partition_count) {
    return publish_fail_partition(publish, given->partition);
  }
  publish->produce.item.partition = choose_partition(publish, topic);
  return publish_check_transaction_fields(publish);
}

void handle_publish(struct call *call) {
  if (call->is_batch) {
    handle_publish_batch(call);
    return;
  }
  const struct arguments *given = &call->arguments;
  struct publish *publish = publish_create(call, given->topic, given->producer_id);
  publish->wants_idempotence = given->idempotent;
  publish->has_transaction_fields = given->transactional_id.length > 0;
  publish->produce.item.wait_for_replicas =
      slice_equals_text(given->acks, "all") || slice_equals_text(given->acks, "-1");
  publish->check = check_record;
  publish->build = publish_build_row;
  if (publish_take_record(publish)) publish_run(publish);
}
