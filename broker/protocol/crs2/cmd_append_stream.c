/* APPEND_STREAM and TXN_APPEND_STREAM (docs/reference/crs2.md#event-streams): append an event with
 * an optimistic version check, through the common publish path. */
#include <openssl/evp.h>
#include <stdlib.h>

#include "base/hex.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/publish.h"
#include "transaction/single_transaction.h"

#define DIGEST_BYTES 32u

/* ------------------------------------------------------------------ responses */

/* The append result identifies the reserving transaction only by its internal number. */
static void respond_reserved(struct call *call, const struct control_result *result) {
  const struct publish *publish = call->request.state;
  call_fail(call, "stream_version_reserved", FIELD_SLICE("topic", publish->produce.item.topic),
            FIELD_SLICE("key", publish->produce.item.stream_key),
            FIELD_SLICE("transactional_id", single_txn_found_id(result)));
}

static void respond_stored(struct publish *publish, const struct append_result *result) {
  struct call *call = publish->call;
  const struct append_item *item = &publish->produce.item;
  const char *append_id = "";
  if (item->append_id) {
    /* With aggregate replay, the original of a duplicate can have another ID. */
    bool is_replayed = result->status == APPEND_DUPLICATE && publish->is_idempotent;
    append_id = arena_format(&call->request.arena, " append_id=%lld",
                             (long long)(is_replayed ? result->expected : item->append_id));
  }
  call_reply_format(call, "OK version=%lld offset=%lld partition=%d%s",
                    (long long)publish->record.aggregate_version, (long long)result->last_offset,
                    item->partition, append_id);
}

static bool respond_append(struct publish *publish, const struct append_result *result) {
  struct call *call = publish->call;
  if (result->status == APPEND_APPENDED || result->status == APPEND_DUPLICATE) {
    respond_stored(publish, result);
  } else if (result->status == APPEND_STREAM_RESERVED) {
    single_txn_find_id(&call->request, result->current, call_then(call, respond_reserved));
  } else if (result->status == APPEND_VERSION_TAKEN && !publish->is_idempotent) {
    call->is_rejected = true;
    call_fail(call, "version_conflict", FIELD_NUMBER(call, "current", result->current),
              FIELD_NUMBER(call, "expected", publish->record.aggregate_version),
              FIELD_TEXT("stored", "false"));
  } else if (result->status == APPEND_HISTORY_LOST) {
    call->is_rejected = true;
    call_fail_plain(call, "history_changed");
  } else if (result->status == APPEND_UNKNOWN && publish->produce.item.append_id) {
    /* A retriable error, because a repeated request is recognized. */
    call_fail(call, "replication_unavailable",
              FIELD_TEXT("reason", arena_format(&call->request.arena, "outcome unknown: %s",
                                                result->reason)));
  } else {
    return false;
  }
  return true;
}

/* ------------------------------------------------------------------ topic checks */

static void partition_by_key(struct publish *publish, const struct topic *topic) {
  publish->produce.item.partition = publish_partition_by_key(publish, topic);
}

/* The request's fields may be freed once the row is built. If the reloaded topic definition needs
 * other fields, the topic was recreated, and the client must retry. */
static enum produce_verdict check_append(struct publish *publish, const struct topic *topic) {
  struct call *call = publish->call;
  if (!topic->event_sourcing) {
    PUBLISH_REJECT(publish, "event_sourcing_not_enabled",
                   FIELD_SLICE("topic", publish->produce.item.topic));
  }
  publish->is_idempotent = topic->aggregate_replay;
  if (publish->produce.item.rows == NULL) {
    unsigned phases = AFTER_TOPIC | (topic->aggregate_replay ? AFTER_REPLAY_TOPIC : 0);
    if (!command_check_deferred(call, phases)) return PRODUCE_REJECTED;
    publish->producer_id = publish_keep(call, call->arguments.producer_id);
    call->arguments.event_id = publish_keep(call, call->arguments.event_id);
    if (!publish_take_record(publish)) return PRODUCE_REJECTED;
  } else if (topic->aggregate_replay != (publish->record.event_id.length > 0)) {
    call_fail_control_status(call, CONTROL_UNAVAILABLE, "the topic has just been recreated");
    return PRODUCE_REJECTED;
  }
  partition_by_key(publish, topic);
  return PRODUCE_PASSED;
}

static enum produce_verdict check_in_transaction(struct publish *publish,
                                                 const struct topic *topic) {
  if (!topic->event_sourcing) {
    PUBLISH_REJECT(publish, "event_sourcing_not_enabled",
                   FIELD_SLICE("topic", publish->produce.item.topic));
  }
  enum produce_verdict verdict = produce_admit(&publish->produce, topic);
  if (verdict == PRODUCE_PASSED) verdict = publish_check_write_access(publish, topic);
  if (verdict != PRODUCE_PASSED) return verdict;
  if (publish->produce.item.rows == NULL &&
      (!command_check_deferred(publish->call, AFTER_TOPIC) || !publish_take_record(publish))) {
    return PRODUCE_REJECTED;
  }
  partition_by_key(publish, topic);
  return PRODUCE_PASSED;
}

/* ------------------------------------------------------------------ handlers */

/* An event with an ID also gets a SHA-256 digest; together they identify duplicates. */
static const char *build_event(struct publish *publish) {
  unsigned char digest[DIGEST_BYTES];
  char text[2 * DIGEST_BYTES + 1];
  struct log_record *record = &publish->record;
  if (record->event_id.length) {
    if (EVP_Digest(record->payload.data, record->payload.length, digest, NULL, EVP_sha256(),
                   NULL) != 1) {
      abort();
    }
    record->payload_digest = slice_text(hex_format(text, slice_of(digest, sizeof digest)));
  }
  const char *reason = publish_build_row(publish);
  record->payload_digest = slice_of(NULL, 0);
  return reason;
}

void handle_append_stream(struct call *call) {
  const struct arguments *given = &call->arguments;
  struct publish *publish = publish_create(call, given->topic, given->producer_id);
  struct append_item *item = &publish->produce.item;
  item->stream_key = publish_keep(call, given->key);
  item->append_id = given->append_id;
  item->has_follows = given->follows != ABSENT;
  item->follows = given->follows;
  item->wait_for_replicas = true;
  publish->check = check_append;
  publish->build = build_event;
  publish->respond = respond_append;
  publish_run(publish);
}

void handle_txn_append_stream(struct call *call) {
  struct publish *publish = txn_publish_create(call);
  publish->transaction.is_event = true;
  publish->check = check_in_transaction;
  publish->respond = txn_publish_respond;
  publish_run(publish);
}
