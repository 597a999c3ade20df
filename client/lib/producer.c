/* The producer's interface: it collects records in batches. partitioner.c chooses their
 * partitions, and sender.c sends them. */
#include "producer.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/memory.h"
#include "consumer.h"
#include "protocol/crs2/wire/batch.h"

#define DEFAULT_BATCH_RECORDS 1000u
#define DEFAULT_BUFFER_BYTES (32u << 20)
#define BATCH_BYTES (1u << 20)

/* ---- opening and closing --------------------------------------------------------------------- */

static enum pgcursus_result check_options(struct pgcursus_session *session,
                                          const struct pgcursus_producer_options *options,
                                          bool awaits_all) {
  const char *problem = transaction_check_consumer(session, options);
  if (!awaits_all && strcmp(options->acks, "0") != 0 && strcmp(options->acks, "1") != 0) {
    return failure_set(&session->failure, PGCURSUS_INVALID,
                       "invalid value \"%s\" for acks: expected all, 1 or 0", options->acks);
  }
  if (options->batch_records > BATCH_MAX_RECORDS) problem = "batch_records must be at most 100000";
  if (options->linger_ms < 0 || options->epoch < 0)
    problem = "linger_ms and epoch must not be negative";
  if (options->numbers_from_1 && (!options->producer_id || !awaits_all))
    problem = "numbers_from_1 requires producer_id and acks \"all\"";
  if (options->transactional_id && (options->producer_id || options->epoch || !awaits_all)) {
    problem = "transactional_id cannot be used with producer_id, epoch or acks other than \"all\"";
  }
  return problem ? failure_set(&session->failure, PGCURSUS_INVALID, "%s", problem) : PGCURSUS_OK;
}

/* The broker recognizes this form, and forgets such a producer after a day without records. */
static const char *generate_id(struct arena *arena) {
  uint64_t random;
  if (getrandom(&random, sizeof random, 0) != sizeof random) return NULL;
  return arena_format(arena, "pgcursus-lib-%016" PRIx64, random);
}

enum pgcursus_result pgcursus_producer_open(struct pgcursus_session *session,
                                            const struct pgcursus_producer_options *options,
                                            struct pgcursus_producer **opened) {
  struct pgcursus_producer_options own = *options;
  if (own.acks == NULL) own.acks = "all";
  if (own.batch_records == 0) own.batch_records = DEFAULT_BATCH_RECORDS;
  if (own.buffer_bytes == 0) own.buffer_bytes = DEFAULT_BUFFER_BYTES;
  own.stops_at_failure |= own.numbers_from_1 || own.transactional_id;
  bool awaits_all = strcmp(own.acks, "all") == 0 || strcmp(own.acks, "-1") == 0;
  *opened = NULL;
  enum pgcursus_result result = check_options(session, &own, awaits_all);
  if (result != PGCURSUS_OK) return result;
  struct pgcursus_producer *producer = memory_allocate(sizeof *producer);
  if (producer == NULL) return session_fail_without_memory(session);
  *producer =
      (struct pgcursus_producer){.session = session,
                                 .process = client_process(),
                                 .options = own,
                                 .has_generated_id = own.producer_id == NULL,
                                 .numbers_records = awaits_all && !own.transactional_id &&
                                                    (own.producer_id == NULL || own.numbers_from_1),
                                 .awaits_responses = strcmp(own.acks, "0") != 0,
                                 .link.session = session,
                                 .round = 1};
  struct arena *arena = &producer->arena;
  if (own.producer_id == NULL) producer->options.producer_id = generate_id(arena);
  if (!producer->options.producer_id || !client_keep_text(arena, &producer->options.producer_id) ||
      !client_keep_text(arena, &producer->options.acks) ||
      !client_keep_text(arena, &producer->options.transactional_id)) {
    pgcursus_producer_close(producer);
    return session_fail_without_memory(session);
  }
  if (own.consumer) own.consumer->producer = producer;
  *opened = producer;
  return PGCURSUS_OK;
}

static void abandon_records(struct pgcursus_producer *producer) {
  struct failure closed = {0};
  failure_set(&closed, PGCURSUS_INTERRUPTED, "the producer was closed");
  sender_abandon(producer, &closed);
}

enum pgcursus_result producer_enter(struct pgcursus_producer *producer) {
  if (producer->process == client_process()) return PGCURSUS_OK;
  struct pgcursus_session *session = producer->session;
  if (producer->options.transactional_id || !producer->has_generated_id) {
    return session_check_process(session, producer->process,
                                 "a producer with a transactional_id or a producer_id");
  }
  const char *id = generate_id(&producer->arena);
  if (id == NULL) return session_fail_without_memory(session);
  abandon_records(producer); /* it reports nothing in another process */
  partitioner_restart(producer);
  link_release(&producer->link);
  failure_clear(&producer->first_failure);
  producer->link = (struct link){.session = session};
  producer->is_stopped = false;
  producer->options.producer_id = id;
  producer->process = client_process();
  return PGCURSUS_OK;
}

void pgcursus_producer_close(struct pgcursus_producer *producer) {
  if (producer == NULL) return;
  if (producer->transaction.is_open) transaction_abort(producer, true);
  if (producer->options.consumer) producer->options.consumer->producer = NULL;
  abandon_records(producer);
  partitioner_release(producer);
  link_release(&producer->link);
  failure_clear(&producer->first_failure);
  arena_release(&producer->arena);
  free(producer);
}

/* ---- batches --------------------------------------------------------------------------------- */

/* Returns NULL if out of memory. */
static struct send_batch *send_batch_create(struct destination *destination) {
  struct send_batch *batch = memory_allocate(sizeof *batch);
  if (batch == NULL) return NULL;
  *batch = (struct send_batch){.destination = destination, .opened_us = clock_monotonic_us()};
  destination_hold(destination);
  return batch;
}

void send_batch_free(struct send_batch *batch) {
  destination_release(batch->destination);
  arena_release(&batch->arena);
  free(batch->records);
  free((void *)batch->tags);
  free(batch);
}

static bool reserve_record(struct send_batch *batch) {
  if (batch->count < batch->room) return true;
  size_t room = batch->room ? 2 * batch->room : 1;
  struct pgcursus_record *records =
      memory_resize(batch->records, array_bytes(room, sizeof *records));
  if (records == NULL) return false;
  batch->records = records;
  void **tags = (void **)memory_resize((void *)batch->tags, array_bytes(room, sizeof *tags));
  if (tags == NULL) return false;
  batch->tags = tags;
  batch->room = room;
  return true;
}

static bool copy_record(struct send_batch *batch, const struct pgcursus_record *from, void *tag) {
  if (!reserve_record(batch)) return false;
  struct pgcursus_record *record = &batch->records[batch->count];
  *record = (struct pgcursus_record){.payload = from->payload,
                                     .key = from->key,
                                     .timestamp_ms = from->timestamp_ms,
                                     .event_type = from->event_type,
                                     .schema_version = from->schema_version,
                                     .aggregate_version = from->aggregate_version,
                                     .metadata = from->metadata,
                                     .headers = from->headers,
                                     .is_tombstone = from->is_tombstone};
  struct pgcursus_bytes *parts[] = {&record->payload, &record->key, &record->event_type,
                                    &record->metadata, &record->headers};
  size_t bytes = 0;
  for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
    if (!client_keep_bytes(&batch->arena, parts[i])) return false;
    bytes += parts[i]->length;
  }
  if (bytes > batch->largest_bytes) batch->largest_bytes = bytes;
  batch->tags[batch->count++] = tag;
  return true;
}

static void charge_batch(struct pgcursus_producer *producer, struct send_batch *batch) {
  size_t size = sizeof *batch + batch->arena.allocated +
                batch->room * (sizeof *batch->records + sizeof *batch->tags);
  producer->buffered_bytes += size - batch->charged;
  batch->charged = size;
}

struct send_batch *send_batch_split(struct pgcursus_producer *producer, struct send_batch *batch) {
  size_t kept = batch->count / 2;
  struct send_batch *later = send_batch_create(batch->destination);
  if (later == NULL) return NULL;
  for (size_t i = kept; i < batch->count; i++) {
    if (copy_record(later, &batch->records[i], batch->tags[i])) continue;
    send_batch_free(later);
    return NULL;
  }
  charge_batch(producer, later);
  later->first_sequence = batch->first_sequence ? batch->first_sequence + kept : 0;
  later->restarts = batch->restarts;
  later->may_be_stored = batch->may_be_stored;
  later->is_split = batch->is_split = true;
  batch->count = kept;
  batch->largest_bytes = 0; /* not known, and it must not count as accepted */
  return later;
}

/* Returns false if out of memory. */
static bool add_record(struct pgcursus_producer *producer, struct destination *destination,
                       const struct pgcursus_record *record, void *tag) {
  /* A large record goes alone, so that no request exceeds the size of a frame. */
  if (record->payload.length >= BATCH_BYTES) destination->open = NULL;
  struct send_batch *batch = destination->open ? destination->open : send_batch_create(destination);
  if (batch == NULL) return false;
  if (!copy_record(batch, record, tag)) {
    if (batch->count == 0) send_batch_free(batch);
    return false;
  }
  if (batch->count == 1) batch_list_append(&producer->unsent, batch);
  charge_batch(producer, batch);
  bool is_single =
      destination->partition == PGCURSUS_ANY_PARTITION || producer->options.transactional_id;
  bool is_full = is_single || batch->count == producer->options.batch_records ||
                 batch->arena.allocated >= BATCH_BYTES;
  destination->open = is_full ? NULL : batch;
  return true;
}

/* ---- producing ------------------------------------------------------------------------------- */

/* Sends also the batches that are not full, until at most `max_bytes` are buffered. */
static enum pgcursus_result drain_buffer(struct pgcursus_producer *producer, size_t max_bytes) {
  enum pgcursus_result result = PGCURSUS_OK;
  struct pgcursus_session *session = producer->session;
  int64_t stop_at_us = 0;
  producer->is_flushing = true;
  while (result == PGCURSUS_OK && producer->buffered_bytes > max_bytes) {
    result = pgcursus_producer_poll(producer, NULL, 0, STOP_CHECK_US / 1000);
    if (producer->buffered_bytes <= max_bytes || !session_must_stop(session, &stop_at_us)) continue;
    result = failure_set(&session->failure, PGCURSUS_INTERRUPTED,
                         "interrupted before the broker responded");
    sender_abandon(producer, &session->failure);
  }
  producer->is_flushing = false;
  return result;
}

static enum pgcursus_result produce(struct pgcursus_producer *producer, const char *name,
                                    int32_t partition, const struct pgcursus_record *record,
                                    void *tag) {
  struct pgcursus_session *session = producer->session;
  if (name == NULL || partition < PGCURSUS_ANY_PARTITION) {
    return failure_set(&session->failure, PGCURSUS_INVALID,
                       "a record needs a topic, and a partition of -1 or more");
  }
  enum pgcursus_result result =
      drain_buffer(producer, producer->is_stopped ? 0 : producer->options.buffer_bytes);
  if (result == PGCURSUS_OK && producer->is_stopped)
    result = failure_copy(&session->failure, &producer->first_failure);
  if (result != PGCURSUS_OK) return result;
  struct destination *destination;
  result = partitioner_route(producer, name, partition, record->key, &destination);
  if (result != PGCURSUS_OK) return result;
  if (!add_record(producer, destination, record, tag)) return session_fail_without_memory(session);
  /* The record is accepted, so a failure reaches the caller through its delivery report. */
  if (destination->open == NULL) (void)!sender_work(producer, false);
  return PGCURSUS_OK;
}

enum pgcursus_result pgcursus_produce(struct pgcursus_producer *producer, const char *topic,
                                      int32_t partition, const struct pgcursus_record *record,
                                      void *tag) {
  struct pgcursus_session *session = producer->session;
  enum pgcursus_result result = producer_enter(producer);
  if (result != PGCURSUS_OK) return result;
  if (!producer->options.transactional_id) return produce(producer, topic, partition, record, tag);
  if (!producer->transaction.is_open) {
    return failure_set(&session->failure, PGCURSUS_INVALID,
                       "transactional ID \"%s\" has no open transaction",
                       producer->options.transactional_id);
  }
  result = produce(producer, topic, partition, record, tag);
  if (result != PGCURSUS_OK) sender_note_failure(producer, &session->failure);
  return result;
}

enum pgcursus_result pgcursus_producer_poll(struct pgcursus_producer *producer, struct pollfd *own,
                                            size_t own_count, int timeout_ms) {
  enum pgcursus_result result = producer_enter(producer);
  if (result != PGCURSUS_OK) return result;
  struct pollfd entries[1 + PGCURSUS_MAX_OWN] = {link_poll_entry(&producer->link)};
  if (own_count > PGCURSUS_MAX_OWN) {
    return failure_set(&producer->session->failure, PGCURSUS_INVALID, "more than %d descriptors",
                       PGCURSUS_MAX_OWN);
  }
  int64_t until_us = timeout_ms < 0 ? INT64_MAX : client_deadline(timeout_ms);
  (void)client_poll(entries, 1, own, own_count, earlier_of(until_us, sender_due_us(producer)));
  return sender_work(producer, true);
}

enum pgcursus_result pgcursus_producer_flush(struct pgcursus_producer *producer) {
  enum pgcursus_result result = producer_enter(producer);
  if (result != PGCURSUS_OK) return result;
  (void)drain_buffer(producer, 0); /* it fails only after every record has its outcome */
  if (producer->first_failure.result == PGCURSUS_OK) return PGCURSUS_OK;
  result = failure_copy(&producer->session->failure, &producer->first_failure);
  if (!producer->is_stopped) failure_clear(&producer->first_failure);
  return result;
}
