/* Sends a producer's batches, and decides what becomes of each.
 *
 * Many batches are in flight, so a failure usually affects several. The broker stores a partition's
 * numbered batches only in sequence, and recognizes a repeated one. After a lost connection or a
 * retriable error, they are therefore all sent again with the same numbers.
 *
 * A batch that is given up leaves a gap in the numbers. The partition then restarts at 1 in a new
 * epoch, which also fences the requests that are still on their way. A batch that may be stored
 * under its old numbers cannot be sent under new ones, so its outcome is unknown.
 *
 * One invalid record makes the broker reject its whole batch. The halves of such a batch are sent
 * again, until that record fails alone.
 *
 * Otherwise a batch without numbers is never sent again, unless the broker has only redirected it.
 * Neither is a record of a transaction: the broker accepts those in any order, so the later ones
 * would pass it. */
#include "base/clock.h"
#include "producer.h"

#define MAX_IN_FLIGHT 64u
/* The requests are a second copy of the records, so only this much is encoded before a write. */
#define WRITE_BYTES (1u << 20)

/* In a transaction each record is a request. The broker merges those that arrive together. */
#define MAX_IN_FLIGHT_RECORDS 1024u

/* ---- lists ----------------------------------------------------------------------------------- */

void batch_list_append(struct batch_list *list, struct send_batch *batch) {
  batch->next = NULL;
  *(list->last ? &list->last->next : &list->first) = batch;
  list->last = batch;
  list->count++;
}

/* Removes the batch after `before`, or the first one if that is NULL. */
static struct send_batch *batch_list_take(struct batch_list *list, struct send_batch *before) {
  struct send_batch **place = before ? &before->next : &list->first, *batch = *place;
  *place = batch->next;
  if (list->last == batch) list->last = before;
  list->count--;
  if (batch->destination->open == batch) batch->destination->open = NULL;
  if (batch->destination->last_sent == batch) batch->destination->last_sent = NULL;
  return batch;
}

static void batch_list_prepend_all(struct batch_list *list, struct batch_list *front) {
  if (front->first == NULL) return;
  front->last->next = list->first;
  *list = (struct batch_list){front->first, list->last ? list->last : front->last,
                              front->count + list->count};
  *front = (struct batch_list){0};
}

/* ---- outcomes -------------------------------------------------------------------------------- */

static bool is_numbered(const struct pgcursus_producer *producer, const struct send_batch *batch) {
  return producer->numbers_records && batch->destination->partition != PGCURSUS_ANY_PARTITION;
}

/* The action for a failure that has affected records. Only those that are certainly not stored can
 * be produced again, and only while the producer continues. */
static enum pgcursus_action action_after(const struct pgcursus_producer *producer,
                                         const struct failure *failure, bool may_repeat) {
  if (producer->options.transactional_id) return transaction_action(failure);
  return may_repeat && !producer->options.stops_at_failure ? failure->error.action
                                                           : PGCURSUS_GIVE_UP;
}

/* Reports the records and frees the batch. `last_offset` is -1 if it is not known. */
static void report(struct pgcursus_producer *producer, struct send_batch *batch,
                   enum pgcursus_outcome outcome, const struct failure *failure,
                   int64_t last_offset) {
  struct pgcursus_error error;
  if (failure) {
    error = failure->error;
    error.action = action_after(producer, failure, outcome == PGCURSUS_FAILED);
  }
  struct pgcursus_delivery delivery = {.outcome = outcome,
                                       .error = failure ? &error : NULL,
                                       .topic = batch->destination->topic,
                                       .partition = batch->destination->partition};
  for (size_t i = 0; producer->options.on_delivery && i < batch->count; i++) {
    if (producer->process != client_process()) break; /* the parent reports its own records */
    int64_t later = (int64_t)(batch->count - 1 - i);
    delivery.offset = last_offset < later ? -1 : last_offset - later;
    delivery.record = &batch->records[i];
    delivery.tag = batch->tags[i];
    delivery.ends_batch = later == 0;
    producer->options.on_delivery(producer->options.context, &delivery);
  }
  producer->buffered_bytes -= batch->charged;
  send_batch_free(batch);
}

void sender_note_failure(struct pgcursus_producer *producer, const struct failure *failure) {
  struct failure *first = &producer->first_failure, *returned = &producer->session->failure;
  if (first->result == PGCURSUS_OK) {
    failure_copy(first, failure);
    /* A repeated flush would succeed without the records. */
    first->error.action = action_after(producer, first, false);
  }
  if (failure == returned) returned->error.action = action_after(producer, returned, true);
  if (producer->options.stops_at_failure) producer->is_stopped = true;
}

static void restart_numbers(struct destination *destination) {
  destination->last_sequence = 0;
  destination->restarts++;
}

static void give_up_batch(struct pgcursus_producer *producer, struct send_batch *batch,
                          const struct failure *failure) {
  struct destination *destination = batch->destination;
  if (batch->first_sequence && batch->restarts == destination->restarts)
    restart_numbers(destination);
  sender_note_failure(producer, failure);
  report(producer, batch, batch->may_be_stored ? PGCURSUS_UNKNOWN : PGCURSUS_FAILED, failure, -1);
}

/* Whether the failure may be due to one of the records. broker_error also has causes that concern
 * them all, such as a storage limit, so it takes the reasons of log/append/record_rules.c. */
static bool blames_record(const struct failure *failure) {
  struct slice reason = client_slice(pgcursus_error_field(&failure->error, "reason"));
  if (failure_has_code(failure, "broker_error")) {
    return slice_starts_with(reason, slice_text("the record")) ||
           slice_starts_with(reason, slice_text("compacted topic"));
  }
  return failure->result == PGCURSUS_INVALID || failure_has_code(failure, "invalid_metadata") ||
         failure_has_code(failure, "invalid_aggregate_version") ||
         failure_has_code(failure, "batch_decode_failed");
}

/* Appends the halves of a failed batch to `list`, or gives it up. */
static void split_or_give_up(struct pgcursus_producer *producer, struct send_batch *batch,
                             const struct failure *failure, struct batch_list *list) {
  bool splits = batch->count > 1 && !producer->options.transactional_id && blames_record(failure);
  struct send_batch *later = splits ? send_batch_split(producer, batch) : NULL;
  if (later) {
    batch_list_append(list, batch);
    batch_list_append(list, later);
  } else {
    give_up_batch(producer, batch, failure);
  }
}

void sender_abandon(struct pgcursus_producer *producer, const struct failure *reason) {
  if (producer->in_flight.first) link_disconnect(&producer->link);
  for (struct send_batch *batch = producer->in_flight.first; batch; batch = batch->next)
    batch->may_be_stored = true;
  batch_list_prepend_all(&producer->unsent, &producer->in_flight);
  batch_list_prepend_all(&producer->unsent, &producer->returned);
  while (producer->unsent.first)
    give_up_batch(producer, batch_list_take(&producer->unsent, NULL), reason);
  producer->is_draining = producer->must_pause = false;
  producer->link.give_up_at_us = 0;
  producer->round++;
}

/* ---- responses ------------------------------------------------------------------------------- */

/* The round ends with link_retry() for its first retriable failure. */
static void pause_for(struct pgcursus_producer *producer, const struct failure *failure) {
  if (!producer->must_pause || failure->result != PGCURSUS_REJECTED)
    failure_copy(&producer->link.failure, failure);
  producer->must_pause = producer->is_draining = true;
}

/* Handles a batch that was sent, and has failed or will get no response. */
static void handle_failure(struct pgcursus_producer *producer, struct send_batch *batch,
                           const struct failure *failure) {
  const struct pgcursus_error *error = &failure->error;
  struct destination *destination = batch->destination;
  bool is_redirected = error->error_class == ERROR_ROUTING;
  bool is_unanswered = failure->result != PGCURSUS_REJECTED;
  /* It has probably failed only because of the gap that an earlier batch has left. */
  bool is_follower = is_numbered(producer, batch) && destination->failed_round == producer->round;
  /* The broker forgets a generated ID that has been idle for long
   * (docs/reference/crs2.md#sequence-numbers). */
  struct slice reason = client_slice(pgcursus_error_field(error, "reason"));
  bool is_forgotten = producer->has_generated_id && !is_follower && batch->first_sequence > 1 &&
                      slice_starts_with(reason, slice_text("idempotency error"));
  destination->failed_round = producer->round;
  producer->is_draining = true;
  if (is_unanswered || (error->retryable && !is_redirected)) batch->may_be_stored = true;
  if (error->retryable) pause_for(producer, failure);
  if (error->error_class == ERROR_NOT_FOUND) partitioner_invalidate(destination);
  if (is_forgotten) restart_numbers(destination);
  if (is_follower || is_forgotten || is_redirected ||
      (error->retryable && is_numbered(producer, batch))) {
    batch_list_append(&producer->returned, batch);
  } else if (is_numbered(producer, batch) || destination->last_sent == NULL) {
    split_or_give_up(producer, batch, failure,
                     &producer->returned); /* no later one has passed it */
  } else {
    give_up_batch(producer, batch, failure);
  }
}

/* A connection that breaks while it is idle only has to be opened again, unless records were sent
 * without acknowledgements. */
static void lose_connection(struct pgcursus_producer *producer, const struct failure *failure) {
  if (!producer->awaits_responses) sender_note_failure(producer, failure);
  if (producer->in_flight.first && failure->error.retryable) {
    pause_for(producer, failure); /* link_retry() disconnects, and moves on to the next broker */
  } else {
    link_disconnect(&producer->link);
  }
  while (producer->in_flight.first)
    handle_failure(producer, batch_list_take(&producer->in_flight, NULL), failure);
}

static void lose_connection_by(struct pgcursus_producer *producer, enum pgcursus_result result) {
  struct failure failure = {0};
  failure_take(&failure, producer->link.client, result);
  /* It is retriable also without memory, because the broker still has the batches. */
  failure_revise(&failure, failure.result, true);
  lose_connection(producer, &failure);
}

/* Returns false when no further response is available. */
static bool receive_response(struct pgcursus_producer *producer) {
  struct pgcursus *client = producer->link.client;
  struct pgcursus_reply reply;
  struct pgcursus_ack ack = {.last_offset = -1};
  enum pgcursus_result result = pgcursus_try_receive(client, &reply);
  if (result == PGCURSUS_AGAIN) return false;
  if ((result == PGCURSUS_OK || result == PGCURSUS_REJECTED) && reply.command == COMMAND_METADATA) {
    if (result == PGCURSUS_OK) partitioner_take_refresh(producer, reply.payload);
    return true;
  }
  if (result == PGCURSUS_OK && !producer->options.transactional_id)
    result = pgcursus_read_ack(client, &reply, &ack);
  if (result != PGCURSUS_OK && result != PGCURSUS_REJECTED) {
    lose_connection_by(producer, result);
    return false;
  }
  struct send_batch *batch = batch_list_take(&producer->in_flight, NULL);
  producer->responded_us = clock_monotonic_us();
  if (result == PGCURSUS_OK) {
    if (!producer->is_draining) link_succeed(&producer->link);
    if (batch->largest_bytes > batch->destination->accepted_bytes)
      batch->destination->accepted_bytes = batch->largest_bytes;
    report(producer, batch, PGCURSUS_STORED, NULL, ack.last_offset);
  } else {
    struct failure failure = {0};
    failure_take(&failure, client, result);
    handle_failure(producer, batch, &failure);
    failure_clear(&failure);
  }
  return true;
}

static int64_t response_deadline_us(const struct pgcursus_producer *producer) {
  return producer->responded_us + producer->session->config.timeout_ms * INT64_C(1000);
}

static void receive_responses(struct pgcursus_producer *producer) {
  while (producer->link.client && receive_response(producer)) continue;
  if (producer->in_flight.first && clock_monotonic_us() >= response_deadline_us(producer)) {
    struct failure failure = {0};
    failure_set(&failure, PGCURSUS_TIMEOUT, "timed out waiting for a response");
    lose_connection(producer, &failure);
  }
}

/* ---- requests -------------------------------------------------------------------------------- */

static enum pgcursus_result send_in_transaction(struct pgcursus_producer *producer,
                                                const struct send_batch *batch) {
  const struct pgcursus_record *record = batch->records;
  if (record->is_tombstone && record->payload.length)
    return client_fail(producer->link.client, PGCURSUS_INVALID, "a tombstone has a payload");
  struct field_list list = {.count = 0};
  transaction_add_fields(producer, &list);
  field_list_add_text(&list, "topic", batch->destination->topic);
  field_list_add_signed(&list, "partition", batch->destination->partition);
  field_list_add_unsigned(&list, "seqNum", ++producer->transaction.last_sequence);
  if (record->key.length) field_list_add_bytes(&list, "key", record->key);
  if (record->headers.length) field_list_add_bytes(&list, "header_block", record->headers);
  if (record->timestamp_ms) field_list_add_signed(&list, "timestamp_ms", record->timestamp_ms);
  if (record->event_type.length) field_list_add_bytes(&list, "event_type", record->event_type);
  if (record->metadata.length) field_list_add_bytes(&list, "metadata", record->metadata);
  if (record->schema_version)
    field_list_add_unsigned(&list, "schema_version", record->schema_version);
  if (record->aggregate_version)
    field_list_add_unsigned(&list, "aggregate_version", record->aggregate_version);
  if (record->payload.length) {
    field_list_add_bytes(&list, "message", record->payload);
  } else {
    field_list_add_text(&list, "message_is", record->is_tombstone ? "null" : "empty");
  }
  return pgcursus_send(producer->link.client, COMMAND_TXN_PUBLISH, list.fields, list.count, NULL);
}

static enum pgcursus_result send_request(struct pgcursus_producer *producer,
                                         struct send_batch *batch) {
  const struct pgcursus_producer_options *options = &producer->options;
  const struct destination *destination = batch->destination;
  if (options->transactional_id) return send_in_transaction(producer, batch);
  struct pgcursus_bytes id = pgcursus_text(options->producer_id);
  for (size_t i = 0; i < batch->count; i++) {
    batch->records[i].producer_id = id;
    batch->records[i].epoch = options->epoch + batch->restarts;
    batch->records[i].sequence = batch->first_sequence ? batch->first_sequence + i : 0;
  }
  if (destination->partition == PGCURSUS_ANY_PARTITION) {
    return pgcursus_send_publish(producer->link.client, destination->topic, -1, options->acks,
                                 false, batch->records, NULL);
  }
  const struct pgcursus_batch wire = {.topic = pgcursus_text(destination->topic),
                                      .partition = destination->partition,
                                      .acks = pgcursus_text(options->acks),
                                      .idempotent = batch->first_sequence > 0,
                                      .record_count = batch->count,
                                      .records = batch->records};
  return pgcursus_send_batch(producer->link.client, &wire, NULL);
}

/* Returns false if the batch may be stored under numbers that are no longer valid. */
static bool assign_numbers(struct pgcursus_producer *producer, struct send_batch *batch) {
  struct destination *destination = batch->destination;
  if (!is_numbered(producer, batch) ||
      (batch->first_sequence && batch->restarts == destination->restarts))
    return true;
  if (batch->may_be_stored) return false;
  batch->first_sequence = destination->last_sequence + 1;
  batch->restarts = destination->restarts;
  destination->last_sequence += batch->count;
  return true;
}

static void send_batch(struct pgcursus_producer *producer, struct send_batch *batch) {
  struct failure failure = {0};
  if (!assign_numbers(producer, batch)) {
    failure_set(&failure, PGCURSUS_TIMEOUT,
                "the outcome is unknown, because an earlier batch of partition %d of topic \"%s\" "
                "has failed",
                batch->destination->partition, batch->destination->topic);
    give_up_batch(producer, batch, &failure);
    return;
  }
  partitioner_request_refresh(batch->destination, producer->link.client);
  enum pgcursus_result result = send_request(producer, batch);
  if (result == PGCURSUS_OK) {
    if (producer->in_flight.first == NULL) producer->responded_us = clock_monotonic_us();
    batch_list_append(&producer->in_flight, batch);
    batch->destination->last_sent = batch;
    return;
  }
  struct batch_list halves = {0};
  failure_take(&failure, producer->link.client, result);
  split_or_give_up(producer, batch, &failure, &halves);
  batch_list_prepend_all(&producer->unsent, &halves);
  producer->is_draining = true; /* batches with the partition's old numbers may be in flight */
}

/* Without acknowledgements, a batch is in flight until it is written. A response to METADATA must
 * have arrived too: closing a socket that then receives one would discard what it has not sent. */
static void write_requests(struct pgcursus_producer *producer) {
  enum pgcursus_result result = pgcursus_try_flush(producer->link.client);
  if (result != PGCURSUS_OK && result != PGCURSUS_AGAIN) lose_connection_by(producer, result);
  if (result != PGCURSUS_OK || producer->awaits_responses ||
      pgcursus_outstanding(producer->link.client) > 0) {
    return;
  }
  while (producer->in_flight.first) {
    link_succeed(&producer->link);
    report(producer, batch_list_take(&producer->in_flight, NULL), PGCURSUS_UNKNOWN, NULL, -1);
  }
}

/* Whether a partition must wait for the response to a batch that may be rejected and split. Later
 * batches without numbers would pass its halves, and those with numbers would be sent in vain. */
static bool awaits_verdict(const struct pgcursus_producer *producer,
                           const struct destination *destination) {
  const struct send_batch *last = destination->last_sent;
  if (last == NULL || !producer->awaits_responses || producer->options.transactional_id)
    return false;
  return last->is_split || (!is_numbered(producer, last) && last->count > 1 &&
                            last->largest_bytes > destination->accepted_bytes);
}

/* A batch that is not full waits until nothing is in flight, and grows meanwhile. Slow input is
 * therefore sent record by record, and fast input in large batches. */
static int64_t batch_due_us(const struct pgcursus_producer *producer,
                            const struct send_batch *batch, bool is_idle) {
  if (awaits_verdict(producer, batch->destination)) return INT64_MAX;
  if (batch->destination->open != batch || producer->is_flushing) return 0;
  return is_idle ? batch->opened_us + producer->options.linger_ms * INT64_C(1000) : INT64_MAX;
}

static bool may_send(const struct pgcursus_producer *producer) {
  const struct pgcursus *client = producer->link.client;
  size_t max_in_flight = producer->options.transactional_id ? MAX_IN_FLIGHT_RECORDS : MAX_IN_FLIGHT;
  return producer->process == client_process() && !producer->is_draining && !producer->is_stopped &&
         !(client && client->is_congested) && producer->in_flight.count < max_in_flight;
}

static enum pgcursus_result send_due_batches(struct pgcursus_producer *producer,
                                             bool sends_partial_batches) {
  /* The records of a transaction collect as they would in a batch. */
  if (producer->options.transactional_id && !sends_partial_batches &&
      producer->unsent.count < producer->options.batch_records) {
    return PGCURSUS_OK;
  }
  bool is_idle = sends_partial_batches && producer->in_flight.first == NULL;
  int64_t now = clock_monotonic_us();
  struct send_batch *before = NULL, *batch;
  while (may_send(producer) && (batch = before ? before->next : producer->unsent.first) != NULL) {
    if (batch_due_us(producer, batch, is_idle) > now) {
      before = batch;
      continue;
    }
    enum pgcursus_result result = link_open(&producer->link);
    if (result != PGCURSUS_OK) return result;
    send_batch(producer, batch_list_take(&producer->unsent, before));
    if (producer->link.client->output.length >= WRITE_BYTES) write_requests(producer);
  }
  return PGCURSUS_OK;
}

/* ---- rounds ---------------------------------------------------------------------------------- */

/* Returns as link_retry(), or OK. */
static enum pgcursus_result end_round(struct pgcursus_producer *producer) {
  if (!producer->is_draining || producer->in_flight.first) return PGCURSUS_OK;
  bool must_pause = producer->must_pause;
  batch_list_prepend_all(&producer->unsent, &producer->returned);
  producer->is_draining = producer->must_pause = false;
  producer->round++;
  if (must_pause && producer->unsent.first && !producer->is_stopped)
    return link_retry(&producer->link);
  producer->link.give_up_at_us = 0; /* the next outage has its own time */
  if (must_pause) link_disconnect(&producer->link);
  return PGCURSUS_OK;
}

enum pgcursus_result sender_work(struct pgcursus_producer *producer, bool sends_partial_batches) {
  struct pgcursus_session *session = producer->session;
  receive_responses(producer);
  enum pgcursus_result result = end_round(producer);
  if (result == PGCURSUS_OK) result = send_due_batches(producer, sends_partial_batches);
  if (result != PGCURSUS_OK && result != PGCURSUS_AGAIN) {
    sender_abandon(producer, &session->failure);
    return result;
  }
  if (producer->link.client) write_requests(producer);
  if (!producer->is_stopped || producer->in_flight.first) return PGCURSUS_OK;
  sender_abandon(producer, &producer->first_failure);
  return failure_copy(&session->failure, &producer->first_failure);
}

int64_t sender_due_us(const struct pgcursus_producer *producer) {
  bool is_idle = producer->in_flight.first == NULL;
  if (is_idle && (producer->is_draining || producer->is_stopped)) return 0;
  int64_t due_us = INT64_MAX;
  for (const struct send_batch *batch = producer->unsent.first;
       batch && due_us > 0 && may_send(producer); batch = batch->next) {
    due_us = earlier_of(due_us, batch_due_us(producer, batch, is_idle));
  }
  if (due_us < producer->link.paused_until_us) due_us = producer->link.paused_until_us;
  return is_idle ? due_us : earlier_of(due_us, response_deadline_us(producer));
}
