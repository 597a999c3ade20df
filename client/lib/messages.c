/* Builds PUBLISH and CONSUME requests and decodes acknowledgements and batches. All I/O goes
 * through exchange.c. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/json_scan.h"
#include "base/memory.h"
#include "base/text.h"
#include "internal.h"
#include "protocol/crs2/wire/batch.h"
#include "protocol/crs2/wire/command_id.h"

struct pgcursus_bytes pgcursus_text(const char *text) {
  return client_bytes(slice_text(text));
}

/* ---- fields ---------------------------------------------------------------------------------- */

bool client_read_natural(struct pgcursus_bytes digits, int64_t *number) {
  int64_t value;
  if (digits.length == 0 || !json_scan_natural(client_slice(digits), &value)) return false;
  *number = value;
  return true;
}

bool client_read_word(struct pgcursus_bytes word, char *text, size_t size) {
  if (word.length == 0 || word.length >= size || memchr(word.data, '\0', word.length)) return false;
  snprintf(text, size, "%.*s", (int)word.length, (const char *)word.data);
  return true;
}

bool client_keep_bytes(struct arena *arena, struct pgcursus_bytes *bytes) {
  void *copy = bytes->length ? arena_try_allocate(arena, bytes->length) : NULL;
  if (copy) memcpy(copy, bytes->data, bytes->length);
  bytes->data = copy;
  return copy || bytes->length == 0;
}

struct pgcursus_bytes pgcursus_json_field(struct pgcursus_bytes json, const char *name) {
  const struct pgcursus_bytes absent = {0};
  struct slice text = text_trim(client_slice(json)), value;
  size_t position;
  int64_t index;
  if (!json_scan_is_valid(text, &position)) return absent;
  if (text.data[0] != '[')
    return json_scan_find(text, slice_text(name), &value) ? client_bytes(value) : absent;
  if (!client_read_natural(pgcursus_text(name), &index)) return absent;
  for (struct json_scan array = json_scan_open(text); json_scan_next_element(&array, &value);) {
    if (index-- == 0) return client_bytes(value);
  }
  return absent;
}

void field_list_add_bytes(struct field_list *list, const char *name, struct pgcursus_bytes value) {
  list->fields[list->count++] =
      (struct pgcursus_field){.name = pgcursus_text(name), .value = value};
}

void field_list_add_text(struct field_list *list, const char *name, const char *value) {
  field_list_add_bytes(list, name, pgcursus_text(value ? value : ""));
}

void field_list_add_unsigned(struct field_list *list, const char *name, uint64_t value) {
  char *out = list->numbers[list->count];
  snprintf(out, sizeof list->numbers[0], "%" PRIu64, value);
  field_list_add_text(list, name, out);
}

void field_list_add_signed(struct field_list *list, const char *name, int64_t value) {
  char *out = list->numbers[list->count];
  snprintf(out, sizeof list->numbers[0], "%" PRId64, value);
  field_list_add_text(list, name, out);
}

/* ---- publish --------------------------------------------------------------------------------- */

/* Builds the fields of a PUBLISH, omitting default values. `message` goes last, as in the Cursus
 * SDKs. */
static void list_publish(struct field_list *list, const char *topic, int32_t partition,
                         const char *acks, bool idempotent, const struct pgcursus_record *record) {
  field_list_add_text(list, "topic", topic);
  if (partition >= 0) field_list_add_signed(list, "partition", partition);
  /* A single PUBLISH does not accept acks "none", so send "0". */
  field_list_add_text(list, "acks", acks == NULL ? "1" : strcmp(acks, "none") == 0 ? "0" : acks);
  field_list_add_bytes(list, "producerId", record->producer_id);
  if (record->sequence) field_list_add_unsigned(list, "seqNum", record->sequence);
  if (record->epoch) field_list_add_signed(list, "epoch", record->epoch);
  if (idempotent) field_list_add_text(list, "isIdempotent", "true");
  if (record->key.length) field_list_add_bytes(list, "key", record->key);
  if (record->event_type.length) field_list_add_bytes(list, "event_type", record->event_type);
  if (record->schema_version)
    field_list_add_unsigned(list, "schema_version", record->schema_version);
  if (record->aggregate_version)
    field_list_add_unsigned(list, "aggregate_version", record->aggregate_version);
  if (record->metadata.length) field_list_add_bytes(list, "metadata", record->metadata);
  field_list_add_bytes(list, "message", record->payload);
}

enum pgcursus_result pgcursus_send_publish(struct pgcursus *client, const char *topic,
                                           int32_t partition, const char *acks, bool idempotent,
                                           const struct pgcursus_record *record,
                                           uint64_t *request_id) {
  if (record->headers.length || record->is_tombstone) {
    return client_fail(client, PGCURSUS_INVALID,
                       "headers and tombstones can be published only in a batch");
  }
  struct field_list list = {.count = 0};
  list_publish(&list, topic, partition, acks, idempotent, record);
  return pgcursus_send(client, COMMAND_PUBLISH, list.fields, list.count, request_id);
}

enum pgcursus_result pgcursus_read_ack(struct pgcursus *client, const struct pgcursus_reply *reply,
                                       struct pgcursus_ack *ack) {
  int64_t start = 0;
  int64_t end = 0;
  *ack = (struct pgcursus_ack){.last_offset = -1};
  struct pgcursus_bytes offset = pgcursus_json_field(reply->payload, "last_offset");
  if (!slice_equals_text(client_slice(offset), "-1") &&
      !client_read_natural(offset, &ack->last_offset)) {
    return client_fail(client, PGCURSUS_BROKEN, "the PUBLISH response is not an acknowledgement");
  }
  if (client_read_natural(pgcursus_json_field(reply->payload, "seq_start"), &start))
    ack->sequence_start = (uint64_t)start;
  if (client_read_natural(pgcursus_json_field(reply->payload, "seq_end"), &end))
    ack->sequence_end = (uint64_t)end;
  return PGCURSUS_OK;
}

/* Waits for the acknowledgement. With acks 0, only flushes. */
static enum pgcursus_result finish_publish(struct pgcursus *client, struct pgcursus_ack *ack) {
  *ack = (struct pgcursus_ack){.last_offset = -1};
  if (pgcursus_outstanding(client) == 0) return pgcursus_flush(client);
  struct pgcursus_reply reply;
  enum pgcursus_result result = pgcursus_receive(client, &reply);
  return result == PGCURSUS_OK ? pgcursus_read_ack(client, &reply, ack) : result;
}

static enum pgcursus_result check_idle(struct pgcursus *client) {
  if (client_check_usable(client)) return PGCURSUS_BROKEN;
  if (pgcursus_outstanding(client) == 0) return PGCURSUS_OK;
  return client_fail(client, PGCURSUS_INVALID, "earlier responses are still outstanding");
}

enum pgcursus_result pgcursus_publish(struct pgcursus *client, const char *topic, int32_t partition,
                                      const char *acks, bool idempotent,
                                      const struct pgcursus_record *record,
                                      struct pgcursus_ack *ack) {
  enum pgcursus_result result = check_idle(client);
  if (result == PGCURSUS_OK) {
    result = pgcursus_send_publish(client, topic, partition, acks, idempotent, record, NULL);
  }
  return result == PGCURSUS_OK ? finish_publish(client, ack) : result;
}

static struct record encodable(const struct pgcursus_record *from) {
  return (struct record){
      .payload = client_slice(from->payload),
      .key = client_slice(from->key),
      .timestamp = from->timestamp_ms,
      .producer_id = client_slice(from->producer_id),
      .sequence = from->sequence,
      .epoch = from->epoch,
      .event_type = client_slice(from->event_type),
      .schema_version = from->schema_version,
      .aggregate_version = from->aggregate_version,
      .metadata = client_slice(from->metadata),
      .headers = client_slice(from->headers),
      .is_tombstone = from->is_tombstone,
  };
}

enum pgcursus_result pgcursus_send_batch(struct pgcursus *client,
                                         const struct pgcursus_batch *batch, uint64_t *request_id) {
  if (batch->record_count > BATCH_MAX_RECORDS) {
    return client_fail(client, PGCURSUS_INVALID, "more than %u records in a batch",
                       BATCH_MAX_RECORDS);
  }
  struct arena arena = {0};
  struct buffer payload = {0};
  struct batch wire = {
      .topic = client_slice(batch->topic),
      .partition = batch->partition,
      .acks = client_slice(batch->acks),
      .idempotent = batch->idempotent,
      .record_count = (uint32_t)batch->record_count,
      .records =
          arena_try_allocate(&arena, array_bytes(batch->record_count + 1, sizeof *wire.records)),
  };
  const char *reason = wire.records ? NULL : memory_is_exhausted;
  for (size_t i = 0; i < batch->record_count && !reason; i++) {
    wire.records[i] = encodable(&batch->records[i]);
  }
  enum pgcursus_result result;
  if (!reason) reason = batch_encode(&wire, &payload);
  if (reason) {
    result = client_fail_codec(client, PGCURSUS_INVALID, "the batch cannot be sent", reason);
  } else {
    /* In a batch, "none" is a synonym for acks 0. */
    bool expects_response =
        !slice_equals_text(wire.acks, "0") && !slice_equals_text(wire.acks, "none");
    result =
        client_queue(client, COMMAND_PUBLISH, buffer_slice(&payload), expects_response, request_id);
  }
  buffer_release(&payload);
  arena_release(&arena);
  return result;
}

enum pgcursus_result pgcursus_publish_batch(struct pgcursus *client,
                                            const struct pgcursus_batch *batch,
                                            struct pgcursus_ack *ack) {
  enum pgcursus_result result = check_idle(client);
  if (result == PGCURSUS_OK) result = pgcursus_send_batch(client, batch, NULL);
  return result == PGCURSUS_OK ? finish_publish(client, ack) : result;
}

int32_t pgcursus_murmur2_partition(struct pgcursus_bytes key, int32_t partition_count) {
  if (partition_count <= 1) return 0;
  return (int32_t)(hash_murmur2(client_slice(key)) % (uint32_t)partition_count);
}

int32_t pgcursus_partition_of_key(struct pgcursus_bytes key, int32_t partition_count) {
  if (partition_count <= 1) return 0;
  return (int32_t)(hash_fnv1a64(client_slice(key)) % (uint64_t)partition_count);
}

/* ---- consume --------------------------------------------------------------------------------- */

static enum pgcursus_result send_fetch(struct pgcursus *client, uint16_t command,
                                       const struct pgcursus_fetch *fetch, uint64_t *request_id) {
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "topic", fetch->topic);
  field_list_add_signed(&list, "partition", fetch->partition);
  field_list_add_unsigned(&list, "offset", fetch->offset);
  field_list_add_text(&list, "member", fetch->member ? fetch->member : "pgcursus");
  if (fetch->group) field_list_add_text(&list, "group", fetch->group);
  if (fetch->isolation) field_list_add_text(&list, "isolation", fetch->isolation);
  if (fetch->max_records) field_list_add_unsigned(&list, "batch", fetch->max_records);
  if (fetch->wait_ms) field_list_add_unsigned(&list, "wait_ms", fetch->wait_ms);
  if (fetch->is_standalone) field_list_add_text(&list, "standalone", "true");
  if (fetch->with_headers) field_list_add_text(&list, "headers", "true");
  return pgcursus_send(client, command, list.fields, list.count, request_id);
}

enum pgcursus_result pgcursus_send_consume(struct pgcursus *client,
                                           const struct pgcursus_fetch *fetch,
                                           uint64_t *request_id) {
  return send_fetch(client, COMMAND_CONSUME, fetch, request_id);
}

enum pgcursus_result pgcursus_send_stream(struct pgcursus *client,
                                          const struct pgcursus_fetch *fetch,
                                          uint64_t *request_id) {
  return send_fetch(client, COMMAND_STREAM, fetch, request_id);
}

enum pgcursus_result pgcursus_consume(struct pgcursus *client, const struct pgcursus_fetch *fetch,
                                      struct pgcursus_batch *batch) {
  enum pgcursus_result result = check_idle(client);
  if (result == PGCURSUS_OK) result = pgcursus_send_consume(client, fetch, NULL);
  if (result != PGCURSUS_OK) return result;
  int timeout_ms = client->timeout_ms;
  if (timeout_ms >= 0) client->timeout_ms += (int)fetch->wait_ms;
  struct pgcursus_reply reply;
  result = pgcursus_receive(client, &reply);
  client->timeout_ms = timeout_ms;
  return result == PGCURSUS_OK ? pgcursus_read_batch(client, &reply, batch) : result;
}

bool pgcursus_is_batch(struct pgcursus_bytes payload) {
  return batch_is_batch(client_slice(payload));
}

static struct pgcursus_record decoded(const struct record *from) {
  return (struct pgcursus_record){
      .offset = from->offset,
      .payload = client_bytes(from->payload),
      .key = client_bytes(from->key),
      .timestamp_ms = from->timestamp,
      .producer_id = client_bytes(from->producer_id),
      .sequence = from->sequence,
      .epoch = from->epoch,
      .event_type = client_bytes(from->event_type),
      .schema_version = from->schema_version,
      .aggregate_version = from->aggregate_version,
      .metadata = client_bytes(from->metadata),
      .headers = client_bytes(from->headers),
      .is_tombstone = from->is_tombstone,
      .transactional_id = client_bytes(from->transactional_id),
      .transaction_state = client_bytes(from->transaction_state),
      .transaction_marker = client_bytes(from->transaction_marker),
      .event_id = client_bytes(from->event_id),
      .payload_digest = client_bytes(from->payload_digest),
  };
}

enum pgcursus_result pgcursus_read_batch(struct pgcursus *client,
                                         const struct pgcursus_reply *reply,
                                         struct pgcursus_batch *batch) {
  struct batch wire;
  const char *reason = batch_decode(client_slice(reply->payload), &client->scratch, &wire);
  if (reason) return client_fail_codec(client, PGCURSUS_BROKEN, "malformed batch", reason);
  struct pgcursus_record *records = arena_try_allocate(
      &client->scratch, array_bytes((size_t)wire.record_count + 1, sizeof *records));
  if (!records) return client_fail(client, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
  for (uint32_t i = 0; i < wire.record_count; i++) records[i] = decoded(&wire.records[i]);
  *batch = (struct pgcursus_batch){
      .topic = client_bytes(wire.topic),
      .partition = wire.partition,
      .acks = client_bytes(wire.acks),
      .idempotent = wire.idempotent,
      .record_count = wire.record_count,
      .records = records,
  };
  return PGCURSUS_OK;
}

/* Extends a value that opens a bracket to the closing one, unless another field comes first. */
static struct pgcursus_bytes include_list(struct pgcursus_bytes value, const char *end) {
  const char *start = value.data;
  if (value.length == 0 || *start != '[' || memchr(start, ']', value.length)) return value;
  const char *next = start + value.length;
  while (next < end && *next != ']' && *next != '=') next++;
  if (next < end && *next == ']') value.length = (size_t)(next + 1 - start);
  return value;
}

struct pgcursus_bytes pgcursus_ok_field(struct pgcursus_bytes text, const char *name) {
  const char *position = text.length ? text.data : "";
  const char *end = position + text.length;
  size_t name_length = strlen(name);
  while (position < end) {
    const char *blank = memchr(position, ' ', (size_t)(end - position));
    const char *word_end = blank ? blank : end;
    size_t length = (size_t)(word_end - position);
    if (length > name_length && position[name_length] == '=' &&
        memcmp(position, name, name_length) == 0) {
      struct pgcursus_bytes value = {position + name_length + 1, length - name_length - 1};
      return include_list(value, end);
    }
    position = blank ? blank + 1 : end;
  }
  return (struct pgcursus_bytes){.data = NULL, .length = 0};
}
