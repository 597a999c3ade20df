/* Produce, with idempotence and transactions (KIP-98, KIP-890). Each partition's batch succeeds or
 * fails independently, and the response is sent when all have completed. */
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/reservation.h"
#include "log/append/produce.h"
#include "log/packed_row.h"
#include "net/budget.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/handover.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/topics.h"
#include "protocol/kafka/wire/record_batch.h"

/* Batches above these limits are converted to rows on a worker thread. */
#define LARGE_BATCH_BYTES (1u << 20)
#define LARGE_COMPRESSED_BYTES (4u << 10)
#define LARGE_COMPRESSED_RECORDS 4096
/* So are the remaining batches once a request has caused this compression_cost() on the event loop.
 */
#define LOOP_COST (4 << 20)

/* The rows of a request may exceed its own size by this much. It allows for PACKED_MAX_PLAIN bytes
 * of small records. */
#define MAX_ROW_GROWTH (96 << 20)
/* The bytes that a record takes in a row, in addition to log_record_bytes(). */
#define ROW_BYTES_PER_RECORD 24
/* Records are debited in steps of this size, because the parts of a request share one counter. */
#define DEBIT_STEP_BYTES (64u << 10)

/* Rows are built without a reservation up to this multiple of their batch's size, and until the
 * request has grown by as much as one of the usual 1 MiB can. */
#define ADMITTED_RATIO 20
#define ADMITTED_GROWTH (ADMITTED_RATIO << 20)
/* An append copies the rows twice. The charge for the input covers that only up to that ratio. */
#define ROW_COPIES 3

/* Applies if neither max.message.bytes nor message_max_bytes is set. */
#define DEFAULT_MAX_BATCH_BYTES 1048588

/* First version that supports KAFKA_STORAGE_ERROR (KIP-112). */
#define KNOWS_STORAGE_ERROR 4
/* First version that uses topic IDs (KIP-516). */
#define NAMES_BY_ID 13
/* Since Produce v12 (KIP-890), clients skip AddPartitionsToTxn and the first batch starts the
 * transaction. */
#define BEGINS_TRANSACTIONS 12
#define KNOWS_ABORTABLE 11

struct produce_call;

/* One partition of a request. */
struct produced {
  struct produce base;
  struct produce_call *of;
  struct produce_response_responses_partition_responses *row;
  struct slice bytes;
  struct record_batch batch;
  bool is_idempotent;
  struct batch_source source; /* if `is_idempotent` */
  enum compression sent_codec;
  struct compression_choice compression; /* with which consumers receive the batch */
  struct arena arena;                    /* used by one thread at a time */
  struct buffer plain;                   /* decompressed records; likewise */
  size_t debited;                        /* from of->row_room */
  size_t reserved;                       /* of RESERVED_PRODUCE_BYTES */
  bool lacks_memory;                     /* that reservation has failed */
  bool is_packed;                        /* the topic is packed */
  bool is_ready;                         /* to be submitted */
  int32_t max_record_errors;             /* capacity of row->record_errors */
  bool is_stamped;                       /* message.timestamp.type is LogAppendTime */
  enum kafka_error build_error;          /* set by produce_build() */
  const char *reason;
};

struct produce_call {
  struct topic_set set; /* first */
  struct kafka_call *call;
  struct produced *parts;
  unsigned part_count;
  unsigned pending; /* incomplete parts, plus one during submission */
  unsigned unready; /* parts that are neither ready nor rejected, plus one during submission */
  struct compress_budget loop_budget, worker_budget;
  atomic_size_t record_errors; /* entries reserved by all parts; updated by workers */
  atomic_llong row_room;       /* bytes left for the rows of all parts; likewise */
  atomic_size_t memory;        /* charged or reserved by this request; likewise */
  bool has_failed;
};

/* ------------------------------------------------------------------ response */

static void produce_part_done(struct produce_call *produce) {
  if (--produce->pending > 0) return;
  const struct produce_request *request = produce->call->body;
  if (request->acks != 0) {
    kafka_respond(produce->call);
  } else if (produce->has_failed) {
    /* acks=0 has no response. Disconnecting makes the client refresh its metadata. */
    kafka_disconnect(produce->call, "could not append a batch sent with acks=0");
  } else {
    kafka_finish_silently(produce->call);
  }
}

static struct failed_batches *produce_failures(const struct produced *part) {
  return &container_of(part->of->call->request.front_end, struct kafka_front_end, base)
              ->failed_batches;
}

/* The time until which the batches that a producer has sent by now can be in progress. */
static int64_t produce_in_flight_until_us(const struct kafka_call *call) {
  return clock_monotonic_us() + 2 * call->request.config->client_request_timeout_ms * 1000;
}

static bool produce_follows_failure(const struct append_item *item) {
  const struct produced *part = container_of(item, struct produced, base.item);
  return failed_batches_precede(produce_failures(part), &part->source, part->batch.base_sequence);
}

/* When a batch fails with a retriable error, the batches that the producer has already sent after
 * it have a sequence gap. OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka bump its epoch and
 * resend all unacknowledged batches under new sequences, which duplicates those that were stored.
 * For as long as those batches can be in progress, a gap is therefore reported as the retriable
 * NOT_ENOUGH_REPLICAS. */
static enum kafka_error produce_soften_gap(const struct kafka_call *call, enum kafka_error error) {
  struct kafka_client *client = kafka_client_of(call);
  if (client == NULL) return error;
  if (error == KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER &&
      clock_monotonic_us() < client->expects_gaps_until_us) {
    return KAFKA_NOT_ENOUGH_REPLICAS;
  }
  if (error == KAFKA_REQUEST_TIMED_OUT || error == KAFKA_NOT_ENOUGH_REPLICAS ||
      error == KAFKA_STORAGE_ERROR || error == KAFKA_NOT_LEADER_OR_FOLLOWER) {
    client->expects_gaps_until_us = produce_in_flight_until_us(call);
  }
  return error;
}

static void produce_fail(struct produced *part, enum kafka_error error, const char *reason) {
  if (part->is_idempotent && error != KAFKA_TOPIC_AUTHORIZATION_FAILED) {
    failed_batches_add(produce_failures(part), &part->source, part->batch.base_sequence,
                       produce_in_flight_until_us(part->of->call));
  }
  error = produce_soften_gap(part->of->call, error);
  part->row->error_code = (int16_t)error;
  part->row->error_message =
      slice_text(arena_copy_text(&part->of->call->request.arena, slice_text(reason)));
  part->row->base_offset = -1;
  part->of->has_failed = true;
}

/* The parts are submitted together, so that they can share a commit. */
static void produce_part_ready(struct produce_call *produce) {
  if (--produce->unready > 0) return;
  struct request *request = &produce->call->request;
  struct append_item *items = NULL;
  for (unsigned i = produce->part_count; i-- > 0;) {
    if (produce->parts[i].is_ready) LL_PREPEND(items, &produce->parts[i].base.item);
  }
  if (items) append_submit(request->front_end->services.append, items);
  struct produce_response *response = produce->call->response;
  response->throttle_time_ms = request_charge_quota(request, QUOTA_SENT, request->received);
  request_set_enqueued(request);
}

static void produce_reject(struct produced *part, enum kafka_error error, const char *reason) {
  struct produce_call *produce = part->of;
  produce_fail(part, error, reason);
  if (!part->is_ready) produce_part_ready(produce);
  produce_part_done(produce);
}

static enum kafka_error produce_error(const struct kafka_call *call, enum append_status status) {
  switch (status) {
    case APPEND_APPENDED:
    case APPEND_DUPLICATE:
      return KAFKA_NONE;
    case APPEND_STALE_TOPIC:
    case APPEND_NO_PARTITION:
      return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    case APPEND_TOO_FEW_REPLICAS:
      return KAFKA_NOT_ENOUGH_REPLICAS;
    case APPEND_STALE_EPOCH:
    case APPEND_FENCED:
    case APPEND_TRANSACTION_TIMED_OUT:
      return KAFKA_INVALID_PRODUCER_EPOCH;
    case APPEND_NO_TRANSACTION:
      return KAFKA_INVALID_PRODUCER_ID_MAPPING;
    case APPEND_NOT_OPEN:
      return call->version < KNOWS_ABORTABLE ? KAFKA_INVALID_TXN_STATE
                                             : KAFKA_TRANSACTION_ABORTABLE;
    case APPEND_SEQUENCE_GAP:
    case APPEND_WRONG_FIRST_SEQUENCE:
    case APPEND_ORIGINAL_UNKNOWN:
      return KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER;
    case APPEND_UNAVAILABLE:
      return call->version < KNOWS_STORAGE_ERROR ? KAFKA_NOT_LEADER_OR_FOLLOWER
                                                 : KAFKA_STORAGE_ERROR;
    case APPEND_READ_ONLY:
    case APPEND_TOO_MANY_DELAYED:
    case APPEND_STORAGE_LIMIT: /* not retriable, so that the application gets the message */
      return KAFKA_POLICY_VIOLATION;
    case APPEND_UNKNOWN:
    case APPEND_TIMED_OUT:
      return KAFKA_REQUEST_TIMED_OUT;
    default:
      return KAFKA_UNKNOWN_SERVER_ERROR;
  }
}

static void produce_on_appended(struct append_item *item, const struct append_result *result) {
  struct produced *part = container_of(item, struct produced, base.item);
  enum kafka_error error = produce_error(part->of->call, result->status);
  if (error) {
    produce_fail(part, error, produce_describe(item, result, &part->of->call->request.arena));
  } else {
    if (part->is_idempotent) failed_batches_remove(produce_failures(part), &part->source);
    part->row->base_offset = append_base_offset(result, part->batch.record_count);
    if (result->appended_at) part->row->log_start_offset = result->earliest_offset;
    if (part->is_stamped && result->appended_at) {
      part->row->log_append_time_ms = result->appended_at / 1000;
    }
  }
  produce_part_done(part->of);
}

/* ------------------------------------------------------------------ one partition */

static enum produce_verdict produce_check(struct produce *produce, const struct topic *topic) {
  struct produced *part = container_of(produce, struct produced, base);
  struct kafka_call *call = part->of->call;
  enum kafka_error error = KAFKA_NONE;
  const char *reason = NULL;
  if (!access_allows_topic(&call->request, topic)) {
    error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
    reason = arena_format(&call->request.arena, "permission denied to write to topic \"%s\"",
                          topic->name);
  } else if (part->row->index < 0 || part->row->index >= topic->partition_count) {
    error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    reason = arena_format(&call->request.arena, "partition %d of topic \"%s\" does not exist",
                          part->row->index, topic->name);
  }
  part->is_packed = topic->is_packed;
  part->is_stamped = topic->stamps_on_append;
  part->compression = topic->sets_compression
                          ? topic->compression
                          : (struct compression_choice){.codec = part->sent_codec};
  if (part->compression.codec && part->compression.codec != part->sent_codec) {
    produce->is_large = true; /* compression can be slow, depending on the level */
  }
  if (error == KAFKA_NONE) return PRODUCE_PASSED;
  if (!part->base.is_fresh) return PRODUCE_RELOAD_TOPIC;
  produce_reject(part, error, reason);
  return PRODUCE_REJECTED;
}

static void produce_on_no_topic(struct produce *produce, enum control_status status,
                                const char *reason) {
  struct produced *part = container_of(produce, struct produced, base);
  enum kafka_error error = status == CONTROL_OK ? KAFKA_UNKNOWN_TOPIC_OR_PARTITION
                                                : produce_error(part->of->call, APPEND_UNAVAILABLE);
  produce_reject(part, error, status == CONTROL_OK ? "topic does not exist" : reason);
}

static enum kafka_error produce_rule_error(enum record_rule rule) {
  return rule == RULE_TOPIC       ? KAFKA_POLICY_VIOLATION
         : rule == RULE_SIZE      ? KAFKA_MESSAGE_TOO_LARGE
         : rule == RULE_TIMESTAMP ? KAFKA_INVALID_TIMESTAMP
                                  : KAFKA_INVALID_RECORD;
}

static void produce_on_violation(struct produce *produce, struct record_violation violation) {
  struct produced *part = container_of(produce, struct produced, base);
  produce_reject(part, produce_rule_error(violation.rule),
                 record_violation_describe(violation, &part->arena));
}

/* A compressed request can have millions of invalid records. */
#define MAX_RECORD_ERRORS 100000

/* Returns how many invalid records the batch may report: at least one. */
static int32_t produce_reserve_record_errors(struct produced *part) {
  size_t wanted = (size_t)part->batch.record_count;
  size_t before = atomic_fetch_add(&part->of->record_errors, wanted);
  size_t room = before < MAX_RECORD_ERRORS ? MAX_RECORD_ERRORS - before : 1;
  return (int32_t)(wanted < room ? wanted : room);
}

/* Applies the rules to each record, because the response names the invalid ones (KIP-467). */
static void produce_validate_record(struct produced *part, int32_t index,
                                    struct record_summary record, size_t encoded_bytes) {
  record.batch_bytes = part->base.records.batch_bytes;
  if (part->plain.length > 0) record.max_decompressed_bytes = (int64_t)encoded_bytes;
  struct record_violation violation = record_rules_check(&part->base.rules, &record);
  if (violation.rule == RULE_NONE) {
    record_summary_add(&part->base.records, record);
    return;
  }
  if (part->build_error == KAFKA_NONE) {
    part->max_record_errors = produce_reserve_record_errors(part);
    part->row->record_errors.items = message_try_allocate(
        &part->arena, &produce_response_responses_partition_responses_record_errors_layout,
        part->max_record_errors);
    part->row->record_errors.count = 0;
    part->build_error = produce_rule_error(violation.rule);
    part->reason = arena_format(&part->arena, "record %d: %s", index,
                                record_violation_describe(violation, &part->arena));
  }
  if (part->row->record_errors.count == part->max_record_errors) return;
  struct produce_response_responses_partition_responses_record_errors *row =
      &part->row->record_errors.items[part->row->record_errors.count++];
  row->batch_index = index;
  row->batch_index_error_message = slice_text(violation.text);
}

/* Starts another row for the batch. produce_read_records() fills it and converts the sequence
 * numbers: stored ones start at 1, whereas Kafka's start at 0 and wrap around after INT32_MAX. */
static struct columns *produce_begin_row(const struct produced *part) {
  struct columns *row = columns_create();
  row->idempotent = part->batch.producer_id >= 0;
  row->has_compression = true;
  row->compression = part->compression.codec;
  return row;
}

/* Keeps the compressed records with the row, for the consumers at the tail. If compression.type
 * names another codec, they are recompressed, and max.message.bytes applies to the result. */
static void produce_pack_records(struct produced *part, bool is_dense) {
  struct columns *row = part->base.item.rows;
  enum compression codec = part->compression.codec;
  struct slice sent = slice_of(part->bytes.data + RECORD_BATCH_HEADER_SIZE,
                               part->bytes.length - RECORD_BATCH_HEADER_SIZE);
  bool is_usable = is_dense && row->next == NULL;
  row->packed_base_timestamp = part->batch.base_timestamp;
  if (codec == part->sent_codec) {
    if (codec && is_usable && compress_is_portable(codec, sent))
      buffer_append_slice(&row->packed, sent);
    return;
  }
  size_t bytes = part->batch.records.length;
  if (codec &&
      compress_encode_records(part->compression, part->batch.records, &row->packed) == NULL) {
    bytes = row->packed.length;
  }
  if (!is_usable) buffer_release(&row->packed);
  part->base.records.batch_bytes = (int64_t)(RECORD_BATCH_HEADER_SIZE + bytes);
}

/* Whether the header allows the batch to be stored in one packed row, without arrays. Such a row
 * has consecutive sequence numbers, so they must not wrap around. */
static bool produce_fits_packed_row(const struct produced *part) {
  const struct record_batch *batch = &part->batch;
  return part->is_packed && part->compression.codec != COMPRESSION_NONE &&
         batch->records.length <= PACKED_ROW_MAX_PLAIN &&
         batch->record_count <= PACKED_ROW_MAX_RECORDS &&
         (batch->producer_id < 0 || batch->base_sequence <= INT32_MAX - batch->record_count);
}

/* Debits bytes before they are added to the part's rows. False if the request has no room left. */
static bool produce_debit(struct produced *part, size_t bytes) {
  part->debited += bytes;
  return atomic_fetch_sub(&part->of->row_room, (long long)bytes) >= (long long)bytes;
}

static void produce_set_reserved(struct produced *part, size_t bytes) {
  part->of->memory += bytes - part->reserved;
  reservation_resize(RESERVED_PRODUCE_BYTES, &part->reserved, bytes);
}

/* Reserves the debited bytes and the decompressed records in the shared budget. False if they do
 * not fit. The largest request exceeds the budget by itself, and is accepted if the others use
 * little of it. */
static bool produce_reserve(struct produced *part) {
  bool has_grown = atomic_load(&part->of->row_room) < MAX_ROW_GROWTH - ADMITTED_GROWTH;
  if (part->debited <= part->bytes.length * ADMITTED_RATIO && !has_grown) return true;
  produce_set_reserved(part, part->debited * ROW_COPIES + part->plain.length);
  const struct memory_budget *budget = part->of->call->request.account->budget;
  return memory_budget_excess(budget) == 0 ||
         memory_budget_held(budget) <= part->of->memory + budget->limit / 4;
}

/* The remaining records are still validated, but other requests need the memory at once. */
static void produce_note_lack_of_memory(struct produced *part) {
  produce_set_reserved(part, 0);
  columns_free_list(part->base.item.rows);
  part->base.item.rows = NULL;
  part->lacks_memory = true;
  part->build_error = produce_error(part->of->call, APPEND_UNAVAILABLE);
  part->reason = "the decompressed batch needs more memory than is left of request_memory_bytes";
}

static void produce_discard_rows(struct produced *part) {
  produce_set_reserved(part, 0);
  columns_free_list(part->base.item.rows);
  part->base.item.rows = NULL;
  atomic_fetch_add(&part->of->row_room, (long long)part->debited);
  part->debited = 0;
}

/* Validates the records and builds the rows. With `as_sent`, it builds one packed row of the
 * producer's records, and returns false if they turn out to need conversion. */
static bool produce_read_records(struct produced *part, bool as_sent, struct arena *headers) {
  const struct record_batch *batch = &part->batch;
  bool is_transactional =
      part->base.item.transactional_id.length > 0; /* stored under its bare producer ID */
  char producer[40];
  snprintf(producer, sizeof producer, is_transactional ? "%lld" : "producer %lld",
           (long long)batch->producer_id);
  struct packed_reader reader;
  struct log_record record;
  struct columns **last = &part->base.item.rows;
  size_t due = sizeof(struct columns);
  int64_t header_count = 0;
  long long room = atomic_load(&part->of->row_room);
  record_batch_read(&reader, batch, headers);
  reader.max_header_bytes = room > 0 ? (size_t)room : 0;
  while (packed_reader_next(&reader, &record)) {
    if (batch->producer_id >= 0) {
      record.producer_id = slice_text(producer);
      record.producer_epoch = batch->producer_epoch;
      record.sequence = ((batch->base_sequence + (int64_t)reader.index - 1) & INT32_MAX) + 1;
    }
    if (part->is_stamped) record.has_timestamp = false;
    struct record_summary summary = record_summary_of(&record);
    header_count += summary.max_headers;
    bool fits = !record.deliver_at && reader.is_dense && header_count <= PACKED_ROW_MAX_HEADERS;
    if (as_sent && !part->build_error && !fits) return false;
    produce_validate_record(part, reader.index - 1, summary, reader.record_bytes);
    due += log_record_bytes(&record) + ROW_BYTES_PER_RECORD;
    if (due >= DEBIT_STEP_BYTES || reader.index == batch->record_count) {
      reader.is_too_large = !produce_debit(part, due);
      if (reader.is_too_large) break;
      if (!as_sent && !part->build_error && !produce_reserve(part))
        produce_note_lack_of_memory(part);
      due = 0;
    }
    if (part->build_error == KAFKA_NONE) {
      if (*last && !as_sent && !columns_have_room(*last, log_record_bytes(&record)))
        last = &(*last)->next;
      if (*last == NULL) *last = produce_begin_row(part);
      (as_sent ? columns_count_packed : columns_add)(*last, &record);
    }
    if (headers->allocated > LARGE_BATCH_BYTES) arena_release(headers);
  }
  if (reader.is_too_large) {
    part->build_error = KAFKA_MESSAGE_TOO_LARGE;
    part->reason = "the stored records would exceed the size of the request by more than 96 MiB";
  } else if (!packed_reader_is_finished(&reader)) {
    part->build_error = KAFKA_INVALID_RECORD;
    part->reason = arena_format(&part->arena,
                                "records are malformed or do not match the batch's record count %d",
                                batch->record_count);
  } else if (part->build_error == KAFKA_NONE) {
    produce_pack_records(part, reader.is_dense);
    part->base.item.rows->is_packed = as_sent;
    if (as_sent && !part->build_error) return part->base.item.rows->packed.length > 0;
  }
  return true;
}

static void produce_build_rows(struct produced *part) {
  struct arena headers = {0};
  if (!produce_fits_packed_row(part) || !produce_read_records(part, true, &headers)) {
    produce_discard_rows(part);
    produce_read_records(part, false, &headers);
  }
  arena_release(&headers);
  if (part->build_error) produce_discard_rows(part);
}

/* Decompresses the batch and builds its rows, possibly on a worker thread. */
static void produce_build(struct produce *produce) {
  struct produced *part = container_of(produce, struct produced, base);
  part->build_error =
      record_batch_decompress(&part->batch, &part->of->worker_budget, &part->plain, &part->reason);
  if (part->build_error) {
    part->reason = arena_format(&part->arena, "could not decompress batch with codec %u: %s",
                                part->batch.attributes & RECORD_BATCH_CODEC, part->reason);
  }
  if (part->build_error == KAFKA_NONE) produce_build_rows(part);
  buffer_release(&part->plain);
}

static bool produce_on_built(struct produce *produce) {
  struct produced *part = container_of(produce, struct produced, base);
  if (part->lacks_memory) limit_report("request_memory_bytes", part->reason);
  if (part->build_error) {
    produce_reject(part, part->build_error, part->reason);
    return false;
  }
  struct request *request = &part->of->call->request;
  size_t bytes = part->base.item.bytes * (part->reserved ? ROW_COPIES : 1);
  part->of->memory += bytes;
  request_set_charge(request, request->charged + bytes);
  produce_set_reserved(part, 0);
  if (!request_begin_change(request)) {
    produce_reject(part, KAFKA_UNKNOWN_SERVER_ERROR, request_limit_message(request));
    return false;
  }
  part->base.item.may_repeat = part->is_idempotent;
  part->is_ready = true;
  produce_part_ready(part->of);
  return false;
}

/* Validates the batch header and the request-level fields. */
static enum kafka_error produce_validate_batch(struct produced *part, const char **reason) {
  struct kafka_call *call = part->of->call;
  const struct produce_request *request = call->body;
  if (request->acks < -1 || request->acks > 1) {
    *reason =
        arena_format(&call->request.arena, "invalid acks %d: expected -1, 0 or 1", request->acks);
    return KAFKA_INVALID_REQUIRED_ACKS;
  }
  enum kafka_error error =
      record_batch_open(part->bytes, call->version, &part->batch, &call->request.arena, reason);
  if (error) return error;
  part->sent_codec = (enum compression)(part->batch.attributes & RECORD_BATCH_CODEC);
  if (!(part->batch.attributes & RECORD_BATCH_TRANSACTIONAL)) return KAFKA_NONE;
  if (request->transactional_id.length == 0 || !kafka_text_is_valid(request->transactional_id)) {
    *reason = "transactional batch requires a valid transactional ID";
  } else if (!access_may_on(&call->request, OPERATION_PRODUCE_IN_TRANSACTION, ON_TRANSACTIONAL_ID,
                            request->transactional_id)) {
    *reason = arena_format(&call->request.arena, "permission denied for transactional ID \"%.*s\"",
                           SLICE_PRINT(request->transactional_id));
  } else {
    return KAFKA_NONE;
  }
  return KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
}

/* Whether the batch needs a worker thread. A small compressed batch may expand greatly, so it is
 * decompressed here as far as the loop budget allows. */
static bool produce_is_large(struct produced *part) {
  const char *reason;
  if (part->bytes.length > LARGE_BATCH_BYTES) return true;
  struct compress_budget *budget = &part->of->loop_budget;
  if (part->sent_codec == COMPRESSION_NONE) {
    return atomic_fetch_sub(&budget->left, (long long)part->bytes.length) <= 0;
  }
  if (part->bytes.length > LARGE_COMPRESSED_BYTES ||
      part->batch.record_count > LARGE_COMPRESSED_RECORDS) {
    return true;
  }
  if (record_batch_decompress(&part->batch, budget, &part->plain, &reason) == KAFKA_NONE)
    return false;
  buffer_release(&part->plain);
  return true;
}

/* Returns the message for a topic whose lookup ended with an error. */
static const char *produce_lookup_reason(struct kafka_call *call,
                                         const struct topic_set_item *topic) {
  switch (topic->error) {
    case KAFKA_UNKNOWN_TOPIC_OR_PARTITION:
    case KAFKA_UNKNOWN_TOPIC_ID:
      return "topic does not exist";
    case KAFKA_TOPIC_AUTHORIZATION_FAILED:
      return arena_format(&call->request.arena, "permission denied to write to topic \"%.*s\"",
                          SLICE_PRINT(topic->name));
    default:
      return call->request.front_end->is_draining ? "the broker is shutting down"
                                                  : "could not look up the topic in the database";
  }
}

/* Before v12, transactions share an epoch, so a late batch would join the next transaction. */
static bool produce_is_abandoned(const struct append_item *item) {
  return request_is_abandoned(&container_of(item, struct produced, base.item)->of->call->request);
}

/* Identifies the producer before any validation, because every failure has to be remembered. */
static void produce_find_source(struct produced *part, const struct topic_set_item *topic) {
  part->is_idempotent = record_batch_peek_producer(part->bytes, &part->batch);
  struct slice name = topic->id ? slice_of(topic->id->bytes, sizeof topic->id->bytes) : topic->name;
  part->source = (struct batch_source){.producer_id = part->batch.producer_id,
                                       .topic_hash = hash_fnv1a64(name),
                                       .producer_epoch = part->batch.producer_epoch,
                                       .partition = part->row->index};
}

static void produce_begin_part(struct produced *part, const struct topic_set_item *topic) {
  const struct produce_request *request = part->of->call->body;
  struct kafka_call *call = part->of->call;
  produce_find_source(part, topic);
  enum kafka_error error = topic->error;
  const char *reason = error ? produce_lookup_reason(call, topic) : NULL;
  if (error == KAFKA_NONE) error = produce_validate_batch(part, &reason);
  if (error) {
    produce_reject(part, error, reason);
    return;
  }
  int64_t limit = call->request.config->message_max_bytes;
  part->base = (struct produce){
      .item = {.topic = topic->name,
               .partition = part->row->index,
               .deadline_us = call->request.deadline_us,
               .wait_for_replicas = request->acks == -1,
               .is_kafka_batch = part->is_idempotent,
               .follows_failure = part->is_idempotent ? produce_follows_failure : NULL,
               .on_done = produce_on_appended},
      .topics = call->request.front_end->services.topics,
      .append = call->request.front_end->services.append,
      .workers = call->request.front_end->services.workers,
      .is_large = produce_is_large(part),
      .sender.max_message_bytes = limit >= 0 ? limit : DEFAULT_MAX_BATCH_BYTES,
      .records.batch_bytes = (int64_t)part->bytes.length,
      .check = produce_check,
      .build = produce_build,
      .on_built = produce_on_built,
      .on_violation = produce_on_violation,
      .on_no_topic = produce_on_no_topic,
  };
  if (part->batch.attributes & RECORD_BATCH_TRANSACTIONAL) {
    part->base.item.transactional_id = request->transactional_id;
    part->base.item.may_begin = call->version >= BEGINS_TRANSACTIONS;
    if (!part->base.item.may_begin) part->base.item.is_abandoned = produce_is_abandoned;
  }
  produce_submit(&part->base);
}

/* ------------------------------------------------------------------ request */

static void produce_begin_parts(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct produce_request *request = call->body;
  struct produce_response *response = call->response;
  struct produce_call *produce = call->request.state;
  struct produced *part = produce->parts;
  produce->memory = base->charged + base->measured;
  produce->pending = produce->unready = produce->part_count + 1;
  for (int32_t t = 0; t < request->topic_data.count; t++) {
    const struct produce_request_topic_data *topic = &request->topic_data.items[t];
    for (int32_t p = 0; p < topic->partition_data.count; p++, part++) {
      part->of = produce;
      part->row = &response->responses.items[t].partition_responses.items[p];
      part->row->index = topic->partition_data.items[p].index;
      part->bytes = topic->partition_data.items[p].records;
      produce_begin_part(part, &produce->set.items[t]);
    }
  }
  produce_part_ready(produce);
  produce_part_done(produce);
}

static void produce_on_topics(struct request *base) {
  const struct produce_request *request = kafka_call_of(base)->body;
  request_begin_append(base, request->acks == -1, produce_begin_parts);
}

static void produce_free(struct kafka_call *call) {
  struct produce_call *produce = call->request.state;
  for (unsigned i = 0; i < produce->part_count; i++) {
    reservation_return(RESERVED_PRODUCE_BYTES, produce->parts[i].reserved);
    columns_free_list(produce->parts[i].base.item.rows);
    arena_release(&produce->parts[i].arena);
    buffer_release(&produce->parts[i].plain);
  }
  topic_set_release(&produce->set);
}

void kafka_handle_produce(struct kafka_call *call) {
  const struct produce_request *request = call->body;
  struct produce_response *response = call->response;
  struct produce_call *produce = arena_allocate_zeroed(&call->request.arena, sizeof *produce);
  call->request.state = produce;
  call->on_free = produce_free;
  produce->call = call;
  produce->loop_budget.left = LOOP_COST;
  produce->worker_budget = compress_budget_for(PACKED_MAX_PLAIN);
  produce->row_room = MAX_ROW_GROWTH + (long long)call->request.received;
  int64_t limit_us = call->request.started_us + (int64_t)request->timeout_ms * 1000;
  if (request->timeout_ms > 0 && limit_us < call->request.deadline_us)
    call->request.deadline_us = limit_us;
  int32_t count = request->topic_data.count;
  if (!kafka_topics_begin(&produce->set, call, count)) return;
  produce->set.on_done = produce_on_topics;
  produce->set.error_if_unavailable = produce_error(call, APPEND_UNAVAILABLE);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, produce_response_responses, count)) return;
  unsigned part_count = 0;
  for (int32_t t = 0; t < count; t++) {
    const struct produce_request_topic_data *topic = &request->topic_data.items[t];
    struct produce_response_responses *out = &response->responses.items[t];
    out->name = topic->name;
    out->topic_id = topic->topic_id;
    produce->set.items[t].name = topic->name;
    if (call->version >= NAMES_BY_ID) produce->set.items[t].id = &topic->topic_id;
    if (!KAFKA_ARRAY_OR_FAIL(call, out->partition_responses,
                             produce_response_responses_partition_responses,
                             topic->partition_data.count))
      return;
    part_count += (unsigned)topic->partition_data.count;
  }
  produce->parts = arena_try_allocate_zeroed(&call->request.arena,
                                             array_bytes(part_count, sizeof *produce->parts));
  if (!kafka_check_allocation(call, produce->parts != NULL)) return;
  produce->part_count = part_count;
  if (request->acks != 0) kafka_handover_redirect(call, &produce->set); /* 0 has no response */
  topic_set_find(&produce->set);
}
