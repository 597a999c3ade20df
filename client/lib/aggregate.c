/* Event streams: loading an aggregate, appending to it, and snapshots
 * (docs/guides/crs2.md#event-streams).
 *
 * The broker stores an append ID with each event (docs/reference/crs2.md#append-ids). By that it
 * recognizes a repeated append. Every request also names the ID of the last event in the state, so
 * the broker rejects a state with events that a restore or a failover has lost. */
#include <inttypes.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/json_scan.h"
#include "base/text.h"
#include "session.h"

#define DEFAULT_SNAPSHOT_INTERVAL 500u
#define PAGE_EVENTS 1000u
#define RESERVED_PAUSE_US 100000 /* so that a writer does not spin during another's transaction */

/* A response to READ_STREAM or READ_STREAM_HISTORY. The events are valid until the session's next
 * call. */
struct page {
  struct arena arena;
  struct pgcursus_bytes snapshot; /* a copy, because the second frame replaces the first */
  int64_t snapshot_version;       /* 0: there is none */
  int64_t append_id;              /* of the last event, or of the snapshot's; 0: unknown */
  int64_t head_version;           /* 0: unknown */
  bool has_more;
  struct pgcursus_batch events;
};

/* The application may have set `version` itself, and the ID is then unknown. */
static void add_stream_fields(const struct pgcursus_aggregate *aggregate, struct field_list *list) {
  field_list_add_text(list, "topic", aggregate->topic);
  field_list_add_text(list, "key", aggregate->key);
  bool is_known = aggregate->internal.version == aggregate->version;
  field_list_add_unsigned(list, "follows", is_known ? aggregate->internal.append_id : 0);
}

static void note_last_event(struct pgcursus_aggregate *aggregate, int64_t append_id) {
  aggregate->internal.version = aggregate->version;
  aggregate->internal.append_id = (uint64_t)append_id;
  aggregate->internal.seed = 0;
  aggregate->is_in_doubt = false;
}

static bool has_lost_history(const struct pgcursus_session *session, enum pgcursus_result result) {
  return result == PGCURSUS_REJECTED && failure_has_code(&session->failure, "history_changed");
}

static enum pgcursus_result fail_lost_history(struct pgcursus_session *session,
                                              const struct pgcursus_aggregate *aggregate) {
  failure_set(&session->failure, aggregate->reset ? PGCURSUS_ABORTED : PGCURSUS_REJECTED,
              "the state of \"%s\" ends with an event (version %" PRIu64
              ") that topic \"%s\" no longer has: reset the state, and load it from version 0",
              aggregate->key, aggregate->version, aggregate->topic);
  session->failure.error.code = pgcursus_text("history_changed");
  return session->failure.result;
}

static enum pgcursus_result check_aggregate(struct pgcursus_session *session,
                                            const struct pgcursus_aggregate *aggregate) {
  if (aggregate->topic && aggregate->key && aggregate->apply &&
      !aggregate->restore == !aggregate->save)
    return PGCURSUS_OK;
  return failure_set(
      &session->failure, PGCURSUS_INVALID,
      "an aggregate needs topic, key and apply, and both or neither of restore and save");
}

/* ---- reading --------------------------------------------------------------------------------- */

static enum pgcursus_result read_envelope(struct pgcursus *client, struct pgcursus_bytes json,
                                          struct page *page) {
  if (!slice_equals_text(client_slice(pgcursus_json_field(json, "status")), "\"OK\"")) {
    struct slice shown = text_truncate(client_slice(json), 200);
    return client_fail(client, PGCURSUS_INVALID, "the stream cannot be read: %.*s",
                       SLICE_PRINT(shown));
  }
  page->has_more = slice_equals_text(client_slice(pgcursus_json_field(json, "has_more")), "true");
  if (!client_read_natural(pgcursus_json_field(json, "append_id"), &page->append_id))
    page->append_id = 0;
  if (!client_read_natural(pgcursus_json_field(json, "head_version"), &page->head_version))
    page->head_version = 0;
  struct pgcursus_bytes snapshot = pgcursus_json_field(json, "snapshot");
  struct slice quoted = client_slice(pgcursus_json_field(snapshot, "payload"));
  page->snapshot_version = 0;
  if (quoted.length == 0 || quoted.data[0] != '"') return PGCURSUS_OK;
  if (!client_read_natural(pgcursus_json_field(snapshot, "version"), &page->snapshot_version)) {
    return client_fail(client, PGCURSUS_BROKEN, "the snapshot has no version");
  }
  page->snapshot = client_bytes(json_scan_string(quoted, &page->arena));
  bool is_decoded = page->snapshot.length > 0 || quoted.length == strlen("\"\"");
  if (is_decoded && client_keep_bytes(&page->arena, &page->snapshot)) return PGCURSUS_OK;
  return client_fail(client, PGCURSUS_NO_MEMORY, "out of memory");
}

static enum pgcursus_result read_page(struct pgcursus_session *session, uint16_t command,
                                      const struct pgcursus_aggregate *aggregate,
                                      struct page *page) {
  struct link *link = &session->control;
  struct field_list list = {.count = 0};
  add_stream_fields(aggregate, &list);
  field_list_add_unsigned(&list, "from_version", aggregate->version + 1);
  field_list_add_unsigned(&list, command == COMMAND_READ_STREAM ? "max_events" : "max_records",
                          PAGE_EVENTS);
  for (;;) {
    struct pgcursus_reply reply;
    enum pgcursus_result result = link_await(link);
    if (result != PGCURSUS_OK) return result;
    result = pgcursus_call(link->client, command, list.fields, list.count, &reply);
    if (result == PGCURSUS_OK) result = read_envelope(link->client, reply.payload, page);
    if (result == PGCURSUS_OK) result = pgcursus_receive(link->client, &reply);
    if (result == PGCURSUS_OK) result = pgcursus_read_batch(link->client, &reply, &page->events);
    if (result == PGCURSUS_OK) {
      link_succeed(link);
      return result;
    }
    result = link_fail(link, result);
    if (result == PGCURSUS_INVALID) link_disconnect(link); /* a second frame may follow */
    if (result != PGCURSUS_AGAIN) return result;
  }
}

static enum pgcursus_result apply_page(struct pgcursus_session *session,
                                       struct pgcursus_aggregate *aggregate,
                                       const struct page *page) {
  uint64_t before = aggregate->version;
  if (aggregate->restore && (uint64_t)page->snapshot_version > aggregate->version) {
    aggregate->restore(aggregate->context, page->snapshot);
    aggregate->version = aggregate->snapshot_version = (uint64_t)page->snapshot_version;
  }
  size_t applied = 0;
  while (applied < page->events.record_count &&
         page->events.records[applied].aggregate_version == aggregate->version + 1) {
    aggregate->apply(aggregate->context, &page->events.records[applied++]);
    aggregate->version++;
  }
  bool is_complete = applied == page->events.record_count;
  if (aggregate->version > before) note_last_event(aggregate, is_complete ? page->append_id : 0);
  bool is_at_end = !page->has_more && (uint64_t)page->head_version <= aggregate->version;
  if (is_complete && (aggregate->version > before || is_at_end)) return PGCURSUS_OK;
  return failure_set(&session->failure, PGCURSUS_INVALID,
                     "version %" PRIu64
                     " of \"%s\" in topic \"%s\" has been removed, and no snapshot covers it",
                     aggregate->version + 1, aggregate->key, aggregate->topic);
}

enum pgcursus_result pgcursus_aggregate_load(struct pgcursus_session *session,
                                             struct pgcursus_aggregate *aggregate) {
  enum pgcursus_result result = check_aggregate(session, aggregate);
  uint16_t command = aggregate->restore ? COMMAND_READ_STREAM : COMMAND_READ_STREAM_HISTORY;
  for (bool has_more = true; result == PGCURSUS_OK && has_more;) {
    struct page page = {0};
    result = read_page(session, command, aggregate, &page);
    if (result == PGCURSUS_OK) result = apply_page(session, aggregate, &page);
    has_more = page.has_more;
    arena_release(&page.arena);
    if (has_lost_history(session, result) && aggregate->reset && aggregate->version > 0) {
      aggregate->reset(aggregate->context);
      aggregate->version = aggregate->snapshot_version = 0;
      note_last_event(aggregate, 0);
      result = PGCURSUS_OK;
      has_more = true;
    }
  }
  return has_lost_history(session, result) ? fail_lost_history(session, aggregate) : result;
}

/* ---- writing --------------------------------------------------------------------------------- */

enum pgcursus_result pgcursus_aggregate_snapshot(struct pgcursus_session *session,
                                                 struct pgcursus_aggregate *aggregate) {
  enum pgcursus_result result = check_aggregate(session, aggregate);
  if (result != PGCURSUS_OK) return result;
  if (!aggregate->save)
    return failure_set(&session->failure, PGCURSUS_INVALID, "aggregate \"%s\" has no function save",
                       aggregate->key);
  struct pgcursus_bytes state = aggregate->save(aggregate->context);
  if (!text_is_utf8(client_slice(state))) {
    return failure_set(&session->failure, PGCURSUS_INVALID, "the snapshot of \"%s\" is not UTF-8",
                       aggregate->key);
  }
  struct field_list list = {.count = 0};
  add_stream_fields(aggregate, &list);
  field_list_add_unsigned(&list, "version", aggregate->version);
  field_list_add_bytes(&list, "message", state);
  struct pgcursus_reply reply;
  result = session_call(session, COMMAND_SAVE_SNAPSHOT, &list, NULL, &reply);
  if (result == PGCURSUS_OK) aggregate->snapshot_version = aggregate->version;
  return has_lost_history(session, result) ? fail_lost_history(session, aggregate) : result;
}

/* Whether this process has made an append of the next version that may be stored. */
static bool has_earlier_attempt(const struct pgcursus_aggregate *aggregate) {
  return aggregate->internal.seed != 0 && aggregate->internal.seed_version == aggregate->version &&
         aggregate->internal.seed_process == client_process();
}

/* The random seed tells this append from those of other writers. The content only tells it from
 * another event that the same writer tries while this one is in doubt. */
static uint64_t append_id_of(const struct pgcursus_record *event, uint64_t seed) {
  const uint64_t parts[] = {seed,
                            hash_fnv1a64(client_slice(event->payload)),
                            hash_fnv1a64(client_slice(event->event_type)),
                            hash_fnv1a64(client_slice(event->metadata)),
                            hash_fnv1a64(client_slice(event->event_id)),
                            event->schema_version};
  return hash_fnv1a64(slice_of(parts, sizeof parts)) % INT64_MAX + 1;
}

/* Sets `*append_id` to that of the stored event, or to 0 if the broker has no such IDs. */
static enum pgcursus_result send_event(struct pgcursus_session *session,
                                       const struct pgcursus_aggregate *aggregate,
                                       const struct pgcursus_record *event, uint64_t seed,
                                       int64_t *append_id) {
  struct field_list list = {.count = 0};
  add_stream_fields(aggregate, &list);
  field_list_add_unsigned(&list, "version", aggregate->version + 1);
  field_list_add_unsigned(&list, "append_id", append_id_of(event, seed));
  if (event->timestamp_ms) field_list_add_signed(&list, "timestamp_ms", event->timestamp_ms);
  if (event->event_type.length) field_list_add_bytes(&list, "event_type", event->event_type);
  if (event->schema_version)
    field_list_add_unsigned(&list, "schema_version", event->schema_version);
  if (event->metadata.length) field_list_add_bytes(&list, "metadata", event->metadata);
  if (event->event_id.length) {
    field_list_add_bytes(&list, "event_id", event->event_id);
    field_list_add_bytes(&list, "producerId", event->producer_id);
    field_list_add_unsigned(&list, "seqNum", event->sequence);
    field_list_add_signed(&list, "epoch", event->epoch);
  }
  field_list_add_bytes(&list, "message", event->payload);
  struct pgcursus_reply reply;
  enum pgcursus_result result = session_call(session, COMMAND_APPEND_STREAM, &list, NULL, &reply);
  if (result != PGCURSUS_OK ||
      !client_read_natural(pgcursus_ok_field(reply.payload, "append_id"), append_id)) {
    *append_id = 0;
  }
  return result;
}

static bool has_error_field(const struct failure *failure, const char *name) {
  return pgcursus_error_field(&failure->error, name).length > 0;
}

/* Whether the broker has found another event at the version, so that no attempt can be stored. */
static bool is_version_taken(const struct failure *failure) {
  if (failure_has_code(failure, "version_conflict")) return has_error_field(failure, "stored");
  return failure_has_code(failure, "aggregate_identity_conflict") &&
         has_error_field(failure, "sequence");
}

/* Turns the session's failure into the result of an append, and sets `is_in_doubt`. A rejection
 * usually describes only the last attempt, so `was_sent` tells whether there was an earlier one. */
static enum pgcursus_result settle_failure(struct pgcursus_session *session,
                                           struct pgcursus_aggregate *aggregate, bool was_sent) {
  struct failure *failure = &session->failure;
  uint64_t version = aggregate->version + 1;
  bool is_reserved = failure_has_code(failure, "stream_version_reserved");
  bool is_conflict = is_reserved || failure_has_code(failure, "version_conflict") ||
                     failure_has_code(failure, "aggregate_proof_unavailable");
  aggregate->is_in_doubt = false;
  if (has_lost_history(session, failure->result)) return fail_lost_history(session, aggregate);
  if (is_reserved) (void)client_poll(NULL, 0, NULL, 0, clock_monotonic_us() + RESERVED_PAUSE_US);
  if (is_version_taken(failure) || (is_conflict && !was_sent)) {
    return failure_set(failure, PGCURSUS_ABORTED,
                       "another writer has appended version %" PRIu64 " of \"%s\"", version,
                       aggregate->key);
  }
  bool is_final = failure->result == PGCURSUS_INVALID ||
                  (failure->result == PGCURSUS_REJECTED && !failure->error.retryable);
  struct slice reason = client_slice(pgcursus_error_field(&failure->error, "reason"));
  aggregate->is_in_doubt =
      was_sent || !is_final || slice_starts_with(reason, slice_text("outcome unknown"));
  if (!aggregate->is_in_doubt || !is_final) return failure->result;
  failure_set(failure, PGCURSUS_TIMEOUT, "version %" PRIu64 " of \"%s\" may have been stored: %s",
              version, aggregate->key, failure->error.readable);
  return failure_revise(failure, PGCURSUS_TIMEOUT, is_reserved);
}

enum pgcursus_result pgcursus_aggregate_append(struct pgcursus_session *session,
                                               struct pgcursus_aggregate *aggregate,
                                               const struct pgcursus_record *event) {
  enum pgcursus_result result = check_aggregate(session, aggregate);
  if (result != PGCURSUS_OK) return result;
  bool is_repeated = has_earlier_attempt(aggregate);
  uint64_t seed = aggregate->internal.seed;
  if (!is_repeated && getrandom(&seed, sizeof seed, 0) != sizeof seed)
    return failure_set(&session->failure, PGCURSUS_BROKEN, "could not generate a random append ID");
  int64_t append_id;
  result = send_event(session, aggregate, event, seed, &append_id);
  if (result != PGCURSUS_OK) {
    result = settle_failure(session, aggregate, is_repeated || session->was_resent);
    if (aggregate->is_in_doubt) {
      aggregate->internal.seed = seed;
      aggregate->internal.seed_version = aggregate->version;
      aggregate->internal.seed_process = client_process();
    }
    return result;
  }
  struct pgcursus_record stored = *event;
  stored.aggregate_version = ++aggregate->version;
  note_last_event(aggregate, append_id);
  aggregate->apply(aggregate->context, &stored);
  unsigned interval =
      aggregate->snapshot_interval ? aggregate->snapshot_interval : DEFAULT_SNAPSHOT_INTERVAL;
  /* The event is stored in any case, and the next append tries again. */
  if (aggregate->save && aggregate->version - aggregate->snapshot_version >= interval)
    (void)!pgcursus_aggregate_snapshot(session, aggregate);
  return PGCURSUS_OK;
}
