/* See send_buffer.h. */
#include "send_buffer.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "explain.h"

#define OUTBOX_BYTES (32u * 1024u * 1024u)

/* ---- batches --------------------------------------------------------------------------------- */

void parcel_add(struct parcel *parcel, uint64_t line, struct slice key, struct slice payload) {
  if (parcel->count == parcel->room) {
    parcel->room = parcel->room ? parcel->room * 2 : 16;
    parcel->records = memory_resize(parcel->records, parcel->room * sizeof *parcel->records);
  }
  if (parcel->count == 0) parcel->first_line = line;
  parcel->last_line = line;
  struct parcel_record *record = &parcel->records[parcel->count++];
  record->timestamp_ms = clock_wall_us() / 1000;
  record->key = parcel->bytes.length;
  record->key_length = key.length;
  buffer_append_slice(&parcel->bytes, key);
  record->payload = parcel->bytes.length;
  record->payload_length = payload.length;
  buffer_append_slice(&parcel->bytes, payload);
}

static void parcel_empty(struct parcel *parcel) {
  parcel->count = 0;
  parcel->bytes.length = 0;
  parcel->is_stored = false;
}

void parcel_release(struct parcel *parcel) {
  buffer_release(&parcel->bytes);
  free(parcel->records);
  *parcel = (struct parcel){0};
}

/* ---- the ring -------------------------------------------------------------------------------- */

static struct parcel *outbox_at(const struct outbox *outbox, size_t place) {
  return (struct parcel *)&outbox->parcels[(outbox->first + place) % OUTBOX_PARCELS];
}

bool outbox_has_room(const struct outbox *outbox) {
  return outbox->count < OUTBOX_PARCELS && outbox->bytes < OUTBOX_BYTES &&
         !outbox->failure.is_noted && outbox->retry_at == 0;
}

/* Swaps buffers with the ring slot, to reuse their allocations. */
void outbox_add(struct outbox *outbox, struct parcel *parcel) {
  struct parcel *place = outbox_at(outbox, outbox->count++);
  struct parcel emptied = *place;
  *place = *parcel;
  *parcel = emptied;
  parcel_empty(parcel);
  outbox->bytes += place->bytes.length;
}

static void outbox_drop_first(struct outbox *outbox) {
  struct parcel *parcel = outbox_at(outbox, 0);
  outbox->bytes -= parcel->bytes.length;
  parcel_empty(parcel);
  outbox->first = (outbox->first + 1) % OUTBOX_PARCELS;
  outbox->count--;
}

/* Removes stored batches from the ring and marks the rest as unsent. */
static void outbox_drop_stored(struct outbox *outbox) {
  size_t kept = 0;
  for (size_t i = 0; i < outbox->count; i++) {
    struct parcel *parcel = outbox_at(outbox, i);
    if (parcel->is_stored) {
      outbox->bytes -= parcel->bytes.length;
      parcel_empty(parcel);
    } else {
      struct parcel *place = outbox_at(outbox, kept++);
      struct parcel moved = *parcel;
      *parcel = *place;
      *place = moved;
    }
  }
  outbox->count = kept;
  outbox->sent = outbox->answered = 0;
}

bool outbox_is_silent(const struct outbox *outbox) {
  return !outbox->txn.id && strcmp(outbox->acks, "0") == 0;
}

uint64_t outbox_first_line(const struct outbox *outbox) {
  uint64_t first = 0;
  for (size_t i = 0; i < outbox->count; i++) {
    const struct parcel *parcel = outbox_at(outbox, i);
    if (!parcel->is_stored && (first == 0 || parcel->first_line < first)) {
      first = parcel->first_line;
    }
  }
  return first;
}

uint64_t outbox_unanswered(const struct outbox *outbox) {
  uint64_t records = 0;
  for (size_t i = outbox->answered; i < outbox->sent; i++) records += outbox_at(outbox, i)->count;
  return records;
}

/* ---- failures -------------------------------------------------------------------------------- */

/* Keeps the earliest failure, because later batches of the partition fail only from the sequence
 * gap. A batch that was never sent is retriable even without idempotence. */
static void outbox_note_failure(struct outbox *outbox, size_t place, bool may_pass, int status,
                                const char *reason) {
  if (outbox->failure.is_noted && outbox->failure.place <= place) return;
  outbox->failure.is_noted = true;
  outbox->failure.may_pass =
      may_pass && !outbox->txn.id && (outbox->is_numbered || place >= outbox->sent);
  outbox->failure.place = place;
  outbox->failure.status = status;
  snprintf(outbox->failure.reason, sizeof outbox->failure.reason, "%s", reason);
}

/* Batches in flight may or may not be stored, which is harmless if they are idempotent. With acks
 * 0, any record may have been lost, so the failure is fatal. */
static void outbox_lose_connection(struct outbox *outbox, const char *reason) {
  bool is_silent = outbox_is_silent(outbox);
  if (outbox->count > 0 || is_silent) {
    outbox_note_failure(outbox, outbox->answered, !is_silent, EXIT_UNUSABLE, reason);
  }
  pgcursus_close(outbox->client);
  outbox->client = NULL;
}

static void outbox_report(const struct outbox *outbox, const char *then) {
  const struct parcel *parcel = outbox_at(outbox, outbox->failure.place);
  if (outbox->failure.place == outbox->count) {
    (void)cli_complain("%s%s", outbox->failure.reason, then);
  } else if (parcel->count <= 1) {
    (void)cli_complain("line %" PRIu64 ": %s%s", parcel->first_line, outbox->failure.reason, then);
  } else {
    (void)cli_complain("lines %" PRIu64 " to %" PRIu64 ": %s%s", parcel->first_line,
                       parcel->last_line, outbox->failure.reason, then);
  }
}

/* Once no more responses are expected, schedules a retry or fails. */
static int outbox_settle(struct outbox *outbox, int64_t now) {
  if (!outbox->failure.is_noted) return EXIT_DONE;
  if (outbox->client && outbox->answered < outbox->sent) return EXIT_DONE;
  bool is_first = outbox->retry.give_up_at == 0;
  int64_t next = retry_after(&outbox->retry, outbox->cli->retry_ms, now);
  if (!outbox->failure.may_pass || next == 0 || cli_is_stopping()) {
    outbox_report(outbox, "");
    return outbox->failure.status;
  }
  if (is_first && !outbox->cli->quiet) outbox_report(outbox, "; retrying");
  outbox_drop_stored(outbox);
  outbox->failure.is_noted = false;
  outbox->retry_at = next;
  return EXIT_DONE;
}

/* ---- sending --------------------------------------------------------------------------------- */

static struct pgcursus_bytes view(const struct parcel *parcel, size_t position, size_t length) {
  return (struct pgcursus_bytes){length ? parcel->bytes.data + position : NULL, length};
}

static void fill_records(struct outbox *outbox, const struct parcel *parcel) {
  if (parcel->count > outbox->record_room) {
    outbox->record_room = parcel->room;
    outbox->records = memory_resize(outbox->records, outbox->record_room * sizeof *outbox->records);
  }
  for (size_t i = 0; i < parcel->count; i++) {
    const struct parcel_record *from = &parcel->records[i];
    outbox->records[i] = (struct pgcursus_record){
        .key = view(parcel, from->key, from->key_length),
        .payload = view(parcel, from->payload, from->payload_length),
        .timestamp_ms = from->timestamp_ms,
        .producer_id = pgcursus_text(outbox->producer_id),
        .epoch = outbox->epoch,
        .sequence = outbox->is_numbered ? parcel->first_sequence + i : 0,
    };
  }
}

static enum pgcursus_result send_parcel(struct outbox *outbox, const struct parcel *parcel) {
  fill_records(outbox, parcel);
  const struct pgcursus_record *first = &outbox->records[0];
  if (outbox->txn.id) {
    return produce_txn_send(&outbox->txn, outbox->client, outbox->topic, parcel->partition,
                            first->key, first->payload);
  }
  if (parcel->partition < 0) {
    return pgcursus_send_publish(outbox->client, outbox->topic, -1, outbox->acks, false, first,
                                 NULL);
  }
  const struct pgcursus_batch batch = {
      .topic = pgcursus_text(outbox->topic),
      .partition = parcel->partition,
      .acks = pgcursus_text(outbox->acks),
      .idempotent = outbox->is_numbered,
      .record_count = parcel->count,
      .records = outbox->records,
  };
  return pgcursus_send_batch(outbox->client, &batch, NULL);
}

static void outbox_reconnect(struct outbox *outbox) {
  int status;
  char problem[CLI_PROBLEM] = "";
  outbox->cli->connect_problem = problem;
  outbox->client = cli_connect(outbox->cli, &status);
  outbox->cli->connect_problem = NULL;
  if (!outbox->client) outbox_note_failure(outbox, outbox->sent, true, status, problem);
}

static void outbox_send(struct outbox *outbox, int64_t now) {
  if (now < outbox->retry_at || outbox->sent == outbox->count) return;
  outbox->retry_at = 0;
  if (!outbox->client && !outbox->failure.is_noted) outbox_reconnect(outbox);
  while (!outbox->failure.is_noted && outbox->sent < outbox->count) {
    const struct parcel *parcel = outbox_at(outbox, outbox->sent);
    enum pgcursus_result result = send_parcel(outbox, parcel);
    if (result == PGCURSUS_BROKEN) {
      outbox_lose_connection(outbox, pgcursus_problem(outbox->client));
    } else if (result != PGCURSUS_OK) {
      outbox_note_failure(outbox, outbox->sent, false, EXIT_REFUSED,
                          pgcursus_problem(outbox->client));
    } else if (outbox_is_silent(outbox)) {
      outbox->stored += parcel->count;
      outbox_drop_first(outbox);
    } else {
      if (outbox->answered == outbox->sent++) outbox->last_answer_at = now;
    }
  }
}

/* ---- responses ------------------------------------------------------------------------------- */

static void note_stored(struct outbox *outbox) {
  struct parcel *parcel = outbox_at(outbox, outbox->answered++);
  parcel->is_stored = true;
  outbox->stored += parcel->count;
  while (outbox->count > 0 && outbox_at(outbox, 0)->is_stored) {
    outbox_drop_first(outbox);
    outbox->sent--;
    outbox->answered--;
    if (outbox->failure.is_noted) outbox->failure.place--;
    outbox->retry = (struct retry){0};
  }
}

/* Reads the available responses. Also called when none is expected, to detect a lost connection. */
static void outbox_take_answers(struct outbox *outbox, int64_t now) {
  while (outbox->client) {
    struct pgcursus_reply reply;
    enum pgcursus_result result = pgcursus_try_receive(outbox->client, &reply);
    if (result == PGCURSUS_AGAIN) break;
    if (result == PGCURSUS_OK) {
      note_stored(outbox);
    } else if (result == PGCURSUS_REFUSED) {
      const struct pgcursus_error *error = pgcursus_last_error(outbox->client);
      char *reason = explain_refusal(error);
      outbox_note_failure(outbox, outbox->answered, error->retryable, EXIT_REFUSED, reason);
      free(reason);
      outbox->answered++;
    } else {
      outbox_lose_connection(outbox, pgcursus_problem(outbox->client));
      return;
    }
    outbox->last_answer_at = now;
  }
  bool awaits_answers = outbox->client && outbox->answered < outbox->sent;
  if (awaits_answers && now - outbox->last_answer_at > outbox->cli->timeout_ms * 1000) {
    outbox_lose_connection(outbox, "timed out waiting for a response");
  }
}

int outbox_work(struct outbox *outbox) {
  int64_t now = clock_monotonic_us();
  outbox_take_answers(outbox, now);
  int status = outbox_settle(outbox, now);
  if (status != EXIT_DONE) return status;
  outbox_send(outbox, now);
  if (outbox->client) {
    /* With acks 0, a blocking flush is the only backpressure. */
    enum pgcursus_result result = outbox_is_silent(outbox) ? pgcursus_flush(outbox->client)
                                                           : pgcursus_try_flush(outbox->client);
    if (result != PGCURSUS_OK && result != PGCURSUS_AGAIN) {
      outbox_lose_connection(outbox, pgcursus_problem(outbox->client));
    }
  }
  return outbox_settle(outbox, now);
}

int64_t outbox_due(const struct outbox *outbox) {
  return outbox->retry_at ? outbox->retry_at : INT64_MAX;
}

void outbox_release(struct outbox *outbox) {
  for (size_t i = 0; i < OUTBOX_PARCELS; i++) parcel_release(&outbox->parcels[i]);
  free(outbox->records);
  pgcursus_close(outbox->client);
}
