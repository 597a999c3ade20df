/* A consumer's side of the group protocol, and its commits (docs/guides/crs2.md#crs2-groups).
 *
 * A rebalance takes effect at once, and the member learns of it from a heartbeat or a commit. It
 * then fetches its assignment, and the committed offset of each partition. In a partition that it
 * keeps, it continues at its position, so that no record is delivered twice.
 *
 * A restart, failover or restore of PostgreSQL may have lost records, and commits with the output
 * of their transactions. Every fetch and every commit therefore names the history that came with
 * the committed offsets, and the broker rejects it in another. The member then returns to those
 * that are committed now. */
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "consumer.h"

#define MAX_REBALANCES 20       /* in a row, during one call */
#define MAX_COMMIT_OFFSETS 1024 /* in one request, by the protocol */

static void add_member_fields(const struct pgcursus_consumer *consumer, const char *topic,
                              struct field_list *list) {
  field_list_add_text(list, "group", consumer->options.group);
  if (topic) field_list_add_text(list, "topic", topic);
  field_list_add_text(list, "member", consumer->member);
  field_list_add_signed(list, "generation", consumer->generation);
}

/* A request without a topic gets missing_topic if the group has been deleted. */
static bool is_member_gone(const struct failure *failure) {
  return failure_has_code(failure, "member_not_found") ||
         failure_has_code(failure, "group_not_found") || failure_has_code(failure, "missing_topic");
}

/* Returns false if the failure does not concern the membership. */
static bool note_fence(struct pgcursus_consumer *consumer, const struct failure *failure) {
  if (is_member_gone(failure)) {
    consumer->member[0] = '\0';
    consumer->state = MEMBER_OUTSIDE;
    return true;
  }
  bool is_fenced = failure_has_code(failure, "GEN_MISMATCH") ||
                   failure_has_code(failure, "NOT_OWNER") ||
                   failure_has_code(failure, "history_changed") ||
                   failure_has_code(failure, "offset_regression");
  if (is_fenced && consumer->state == MEMBER_STABLE) consumer->state = MEMBER_STALE;
  return is_fenced;
}

/* ---- joining and leaving --------------------------------------------------------------------- */

enum pgcursus_result member_leave(struct pgcursus_consumer *consumer) {
  if (consumer->member[0] == '\0') return PGCURSUS_OK;
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "group", consumer->options.group);
  if (consumer->only_topic) field_list_add_text(&list, "topic", consumer->only_topic);
  field_list_add_text(&list, "member", consumer->member);
  struct pgcursus_reply reply;
  enum pgcursus_result result =
      session_call(consumer->session, COMMAND_LEAVE_GROUP, &list, NULL, &reply);
  if (result != PGCURSUS_OK && !is_member_gone(&consumer->session->failure)) return result;
  consumer->member[0] = '\0';
  return PGCURSUS_OK;
}

/* Fails if the group has members with other topics, whose partitions this member would hold without
 * reading them. */
static enum pgcursus_result register_group(const struct pgcursus_consumer *consumer) {
  const char *topics = consumer->options.topics;
  const char *field = consumer->only_topic ? "topic" : strpbrk(topics, "*?") ? "pattern" : "topics";
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "group", consumer->options.group);
  field_list_add_text(&list, field, topics);
  field_list_add_text(&list, "resubscribe", "true");
  struct pgcursus_reply reply;
  return session_call(consumer->session, COMMAND_REGISTER_GROUP, &list, NULL, &reply);
}

static bool is_subscription_rejected(const struct pgcursus_consumer *consumer,
                                     enum pgcursus_result result) {
  return result == PGCURSUS_REJECTED &&
         failure_has_code(&consumer->session->failure, "register_group_failed");
}

static void revoke_reader(struct pgcursus_consumer *consumer, struct reader *reader) {
  if (!reader->is_revoked && reader->position != reader->base) consumer->has_lost_records = true;
  reader->is_revoked = true;
}

static enum pgcursus_result join(struct pgcursus_consumer *consumer) {
  heartbeat_set_member(consumer->heartbeat, "", 0);
  for (struct reader *reader = consumer->readers; reader; reader = reader->next)
    revoke_reader(consumer, reader);
  enum pgcursus_result result = member_leave(consumer);
  if (result == PGCURSUS_OK) result = register_group(consumer);
  if (result != PGCURSUS_OK) return result;
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "group", consumer->options.group);
  if (consumer->only_topic) field_list_add_text(&list, "topic", consumer->only_topic);
  field_list_add_text(&list, "member", consumer->options.client_id);
  struct pgcursus_reply reply;
  result = session_call(consumer->session, COMMAND_JOIN_GROUP, &list, NULL, &reply);
  if (result != PGCURSUS_OK) return result;
  if (!client_read_natural(pgcursus_ok_field(reply.payload, "generation"), &consumer->generation) ||
      !client_read_word(pgcursus_ok_field(reply.payload, "member"), consumer->member,
                        sizeof consumer->member)) {
    return session_fail_malformed(consumer->session, &reply, "member");
  }
  /* Another client may have changed the subscription of the empty group before this join. The next
   * attempt then leaves the group, and reports that. */
  result = register_group(consumer);
  if (result != PGCURSUS_OK)
    return is_subscription_rejected(consumer, result) ? PGCURSUS_OK : result;
  consumer->state = MEMBER_STALE;
  consumer->is_new_member = true;
  heartbeat_set_member(consumer->heartbeat, consumer->member, consumer->generation);
  return PGCURSUS_OK;
}

/* ---- the assignment -------------------------------------------------------------------------- */

static enum pgcursus_result read_assignment(const struct pgcursus_consumer *consumer,
                                            const struct pgcursus_reply *reply, struct arena *arena,
                                            struct pgcursus_assignment *assignment) {
  size_t count;
  if (!pgcursus_parse_assignment(reply->payload, NULL, 0, &count))
    return session_fail_malformed(consumer->session, reply, "assignment");
  struct pgcursus_assigned *items =
      arena_try_allocate(arena, array_bytes(count + 1, sizeof *items));
  assignment->partitions =
      arena_try_allocate(arena, array_bytes(count + 1, sizeof *assignment->partitions));
  if (!items || !assignment->partitions) return session_fail_without_memory(consumer->session);
  (void)pgcursus_parse_assignment(reply->payload, items, count, &assignment->count);
  for (size_t i = 0; i < count; i++) {
    if (!items[i].topic.length && !consumer->only_topic)
      return session_fail_malformed(consumer->session, reply, "topic");
    const char *topic = items[i].topic.length ? arena_copy_text(arena, client_slice(items[i].topic))
                                              : consumer->only_topic;
    if (topic == NULL) return session_fail_without_memory(consumer->session);
    assignment->partitions[i] = (struct pgcursus_partition){topic, items[i].partition,
                                                            PGCURSUS_NO_OFFSET, PGCURSUS_NO_OFFSET};
  }
  return PGCURSUS_OK;
}

static enum pgcursus_result fetch_committed(const struct pgcursus_consumer *consumer,
                                            const struct pgcursus_partition *partition,
                                            struct committed *committed) {
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "group", consumer->options.group);
  field_list_add_text(&list, "topic", partition->topic);
  field_list_add_signed(&list, "partition", partition->partition);
  field_list_add_text(&list, "include_found", "true");
  field_list_add_text(&list, "include_history", "true");
  field_list_add_text(&list, "include_added", "true");
  struct pgcursus_reply reply;
  enum pgcursus_result result =
      session_call(consumer->session, COMMAND_FETCH_OFFSET, &list, NULL, &reply);
  if (result != PGCURSUS_OK) return result;
  if (!history_parse(client_slice(pgcursus_ok_field(reply.payload, "history")),
                     &committed->history) ||
      !client_read_natural(pgcursus_ok_field(reply.payload, "log_epoch"), &committed->log_epoch)) {
    return session_fail_malformed(consumer->session, &reply, "history");
  }
  committed->offset = committed->added_start = PGCURSUS_NO_OFFSET;
  committed->is_added =
      slice_equals_text(client_slice(pgcursus_ok_field(reply.payload, "added")), "true");
  if (slice_equals_text(client_slice(pgcursus_ok_field(reply.payload, "found")), "false") ||
      client_read_natural(pgcursus_ok_field(reply.payload, "offset"), &committed->offset)) {
    return PGCURSUS_OK;
  }
  return session_fail_malformed(consumer->session, &reply, "offset");
}

/* Whether a recovery or a new log may have taken the group's offset while this consumer ran. */
static bool may_have_lost_offset(const struct pgcursus_consumer *consumer,
                                 const struct pgcursus_partition *partition,
                                 const struct committed *committed) {
  for (const struct reader *reader = consumer->readers; reader; reader = reader->next) {
    if (reader->partition == partition->partition && strcmp(reader->topic, partition->topic) == 0 &&
        !history_equals(reader->history, committed->history)) {
      return true;
    }
  }
  return consumer->log_epoch != NO_LOG_EPOCH && consumer->log_epoch != committed->log_epoch;
}

/* "latest" is for a group that begins. It would skip records in a partition that the group has
 * gained later, and in one whose offset it has lost. */
static enum pgcursus_result choose_start(const struct pgcursus_consumer *consumer,
                                         struct pgcursus_partition *partition,
                                         struct committed *committed) {
  partition->offset = committed->offset;
  if (committed->offset >= 0 ||
      !(committed->is_added || may_have_lost_offset(consumer, partition, committed))) {
    return PGCURSUS_OK;
  }
  enum pgcursus_result result = reader_look_up(consumer, partition, "earliest");
  if (committed->is_added) committed->added_start = partition->offset;
  return result;
}

/* Without a committed offset, it returns to the earliest one, so that it skips nothing. */
static enum pgcursus_result leave_history(struct pgcursus_consumer *consumer, struct reader *reader,
                                          const struct committed *committed) {
  struct pgcursus_partition start = {reader->topic, reader->partition, committed->offset,
                                     PGCURSUS_NO_OFFSET};
  enum pgcursus_result result =
      start.offset < 0 ? reader_look_up(consumer, &start, "earliest") : PGCURSUS_OK;
  if (result != PGCURSUS_OK) return result;
  if (reader->position != reader->base && reader->position != (uint64_t)start.offset)
    consumer->has_lost_records = true;
  reader->sent = PGCURSUS_NO_OFFSET;
  return reader_assign(consumer, &start, committed);
}

/* Another member may have had the partition between two generations that this one has seen. */
static void keep_reader(struct pgcursus_consumer *consumer, struct reader *reader,
                        int64_t committed) {
  if (committed == reader->committed) return;
  if (committed != reader->sent && reader->position != reader->base)
    consumer->has_lost_records = true;
  reader->committed = committed;
  if (committed < 0) return;
  reader->must_commit = false;
  if ((uint64_t)committed > reader->position || (uint64_t)committed < reader->base)
    reader_move(reader, (uint64_t)committed);
  reader->base = (uint64_t)committed;
  if (reader->marked < reader->base) reader->marked = reader->base;
  if (reader->stored < reader->base) reader->stored = reader->base;
}

static bool is_assigned(const struct pgcursus_assignment *assignment, const struct reader *reader) {
  for (size_t i = 0; i < assignment->count; i++) {
    const struct pgcursus_partition *each = &assignment->partitions[i];
    if (each->partition == reader->partition && strcmp(each->topic, reader->topic) == 0)
      return true;
  }
  return false;
}

/* After a failure, the member is still stale, and the next call repeats this. */
static enum pgcursus_result apply_assignment(struct pgcursus_consumer *consumer,
                                             struct arena *arena,
                                             struct pgcursus_assignment *assignment) {
  struct committed *committed =
      arena_try_allocate(arena, array_bytes(assignment->count + 1, sizeof *committed));
  if (committed == NULL) return session_fail_without_memory(consumer->session);
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    if (!is_assigned(assignment, reader)) revoke_reader(consumer, reader);
  }
  enum pgcursus_result result = PGCURSUS_OK;
  int64_t log_epoch = NO_LOG_EPOCH;
  for (size_t i = 0; i < assignment->count; i++) {
    result = fetch_committed(consumer, &assignment->partitions[i], &committed[i]);
    if (result == PGCURSUS_OK)
      result = choose_start(consumer, &assignment->partitions[i], &committed[i]);
    if (result != PGCURSUS_OK) return result;
    log_epoch = earlier_of(log_epoch, committed[i].log_epoch);
  }
  bool is_known = !consumer->is_new_member && consumer->assigned_generation == consumer->generation;
  if (consumer->options.on_assignment && !is_known) {
    result = consumer->options.on_assignment(consumer->options.context, assignment);
  }
  for (size_t i = 0; i < assignment->count && result == PGCURSUS_OK; i++) {
    const struct pgcursus_partition *partition = &assignment->partitions[i];
    struct reader *reader = reader_find(consumer, partition->topic, partition->partition);
    if (reader == NULL) {
      result = reader_assign(consumer, partition, &committed[i]);
    } else if (history_equals(reader->history, committed[i].history)) {
      keep_reader(consumer, reader, committed[i].offset);
    } else {
      result = leave_history(consumer, reader, &committed[i]);
    }
  }
  if (result == PGCURSUS_OK) consumer->log_epoch = log_epoch;
  return result;
}

static enum pgcursus_result commit_start(const struct pgcursus_consumer *consumer,
                                         struct reader *reader) {
  if (!reader->must_commit || reader->is_revoked) return PGCURSUS_OK;
  struct field_list list = {.count = 0};
  add_member_fields(consumer, reader->topic, &list);
  field_list_add_signed(&list, "partition", reader->partition);
  field_list_add_unsigned(&list, "offset", reader->base);
  field_list_add_signed(&list, "log_epoch", consumer->log_epoch);
  struct pgcursus_reply reply;
  enum pgcursus_result result =
      session_call(consumer->session, COMMAND_COMMIT_OFFSET, &list, NULL, &reply);
  if (result != PGCURSUS_OK) return result;
  reader->must_commit = false;
  reader->committed = (int64_t)reader->base;
  return PGCURSUS_OK;
}

static enum pgcursus_result synchronize(struct pgcursus_consumer *consumer) {
  struct failure *failure = &consumer->session->failure;
  struct field_list list = {.count = 0};
  add_member_fields(consumer, consumer->only_topic, &list);
  struct pgcursus_reply reply;
  enum pgcursus_result result =
      session_call(consumer->session, COMMAND_SYNC_GROUP, &list, NULL, &reply);
  if (result == PGCURSUS_REJECTED && failure_has_code(failure, "GEN_MISMATCH") &&
      client_read_natural(pgcursus_error_field(&failure->error, "current"),
                          &consumer->generation)) {
    return PGCURSUS_OK;
  }
  struct arena arena = {0};
  struct pgcursus_assignment assignment = {.member = consumer->member,
                                           .generation = consumer->generation,
                                           .is_new_member = consumer->is_new_member};
  if (result == PGCURSUS_OK) result = read_assignment(consumer, &reply, &arena, &assignment);
  if (result == PGCURSUS_OK) result = apply_assignment(consumer, &arena, &assignment);
  arena_release(&arena);
  for (struct reader *reader = consumer->readers; reader && result == PGCURSUS_OK;
       reader = reader->next) {
    result = commit_start(consumer, reader);
  }
  if (result != PGCURSUS_OK)
    return result == PGCURSUS_REJECTED && note_fence(consumer, failure) ? PGCURSUS_OK : result;
  consumer->state = MEMBER_STABLE;
  consumer->is_new_member = false;
  consumer->assigned_generation = consumer->generation;
  heartbeat_set_member(consumer->heartbeat, consumer->member, consumer->generation);
  return PGCURSUS_OK;
}

static enum pgcursus_result fail_unstable(const struct pgcursus_consumer *consumer) {
  return failure_set(&consumer->session->failure, PGCURSUS_TIMEOUT,
                     "group \"%s\" keeps rebalancing", consumer->options.group);
}

enum pgcursus_result member_update(struct pgcursus_consumer *consumer) {
  if (consumer->options.group == NULL) return PGCURSUS_OK;
  if (heartbeat_has_news(consumer->heartbeat) && consumer->state == MEMBER_STABLE)
    consumer->state = MEMBER_STALE;
  /* An attempt is one request, and each member that joins meanwhile can cost one. */
  for (int attempt = 0; consumer->state != MEMBER_STABLE; attempt++) {
    if (attempt == 50 * MAX_REBALANCES) return fail_unstable(consumer);
    enum pgcursus_result result =
        consumer->state == MEMBER_OUTSIDE ? join(consumer) : synchronize(consumer);
    if (result != PGCURSUS_OK) return result;
  }
  return PGCURSUS_OK;
}

void member_rewind(struct pgcursus_consumer *consumer, bool must_fence) {
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    reader_move(reader, reader->base);
    /* If that offset is committed later, another member has done it. */
    reader->sent = PGCURSUS_NO_OFFSET;
  }
  consumer->has_lost_records = false;
  if (consumer->options.group && consumer->state != MEMBER_OUTSIDE)
    consumer->state = must_fence ? MEMBER_OUTSIDE : MEMBER_STALE;
}

/* ---- commits --------------------------------------------------------------------------------- */

static void mark_offsets(const struct pgcursus_consumer *consumer) {
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    reader_pass_gap(reader);
    reader->marked = reader->stored;
  }
}

/* Closes the connection of an asynchronous commit in flight, whose response would be mistaken for
 * this one's. */
static void begin_commit(struct pgcursus_consumer *consumer) {
  if (consumer->commit_sent_us) link_disconnect(&consumer->commit_link);
  consumer->commit_sent_us = 0;
  consumer->wants_commit = false;
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    reader->is_unlisted = !reader->is_revoked && reader->marked != reader->base;
    reader->sent = reader->is_unlisted ? (int64_t)reader->marked : PGCURSUS_NO_OFFSET;
  }
}

/* Adds the fields for the next topic of the commit. They point into `offsets`, which may be short
 * of memory. Returns false if no topic remains. */
static bool list_next_topic(const struct pgcursus_consumer *consumer, struct buffer *offsets,
                            struct field_list *list) {
  const char *topic = NULL;
  size_t count = 0;
  offsets->length = 0;
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    if (!reader->is_unlisted || (topic && strcmp(topic, reader->topic) != 0)) continue;
    if (count++ == MAX_COMMIT_OFFSETS) break;
    buffer_append_format(offsets, "%sP%" PRId32 ":%" PRId64, topic ? "," : "", reader->partition,
                         reader->sent);
    reader->is_unlisted = false;
    topic = reader->topic;
  }
  if (topic == NULL) return false;
  add_member_fields(consumer, topic, list);
  field_list_add_bytes(list, "offsets", client_bytes(buffer_slice(offsets)));
  if (!consumer->producer)
    field_list_add_signed(list, "log_epoch", consumer->log_epoch); /* or END_TXN has it */
  return true;
}

enum pgcursus_result member_send_offsets(struct pgcursus_consumer *consumer, uint16_t command,
                                         const struct field_list *fields) {
  struct pgcursus_session *session = consumer->session;
  struct buffer offsets = {0};
  enum pgcursus_result result = PGCURSUS_OK;
  mark_offsets(consumer);
  begin_commit(consumer);
  while (result == PGCURSUS_OK) {
    struct field_list list = *fields; /* its numbers stay in `fields` */
    struct pgcursus_reply reply;
    if (!list_next_topic(consumer, &offsets, &list)) break;
    result = offsets.is_short ? session_fail_without_memory(session)
                              : session_call(session, command, &list, NULL, &reply);
  }
  buffer_release(&offsets);
  if (result == PGCURSUS_REJECTED) (void)note_fence(consumer, &session->failure);
  return result;
}

void member_note_commit(struct pgcursus_consumer *consumer) {
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    if (reader->sent < 0) continue;
    reader->committed = reader->sent;
    /* The application may have moved the position since an asynchronous commit was sent. */
    if ((uint64_t)reader->sent > reader->base && (uint64_t)reader->sent <= reader->marked)
      reader->base = (uint64_t)reader->sent;
  }
}

enum pgcursus_result pgcursus_consumer_commit(struct pgcursus_consumer *consumer) {
  struct failure *failure = &consumer->session->failure;
  const struct field_list none = {.count = 0};
  if (consumer_enter(consumer) != PGCURSUS_OK) return PGCURSUS_INVALID;
  if (consumer->options.group == NULL)
    return failure_set(failure, PGCURSUS_INVALID, "a consumer without a group cannot commit");
  if (consumer->producer)
    return failure_set(failure, PGCURSUS_INVALID, "the consumer commits only in transactions");
  for (int attempt = 0;; attempt++) {
    if (attempt == MAX_REBALANCES)
      return failure_has_code(failure, "offset_regression") ? failure->result
                                                            : fail_unstable(consumer);
    enum pgcursus_result result = member_update(consumer);
    if (result == PGCURSUS_OK) result = member_send_offsets(consumer, COMMAND_BATCH_COMMIT, &none);
    if (result == PGCURSUS_OK) break;
    if (result != PGCURSUS_REJECTED || !note_fence(consumer, failure)) return result;
  }
  member_note_commit(consumer);
  if (!consumer->has_lost_records) return PGCURSUS_OK;
  consumer->has_lost_records = false;
  return failure_set(failure, PGCURSUS_ABORTED,
                     "group \"%s\" has rebalanced or PostgreSQL has recovered, so some records are "
                     "delivered again",
                     consumer->options.group);
}

/* ---- asynchronous commits -------------------------------------------------------------------- */

static enum pgcursus_result send_async_commit(struct pgcursus_consumer *consumer) {
  struct buffer offsets = {0};
  enum pgcursus_result result = PGCURSUS_OK;
  begin_commit(consumer);
  while (result == PGCURSUS_OK) {
    struct field_list list = {.count = 0};
    if (!list_next_topic(consumer, &offsets, &list)) break;
    result = offsets.is_short ? PGCURSUS_NO_MEMORY
                              : pgcursus_send(consumer->commit_link.client, COMMAND_BATCH_COMMIT,
                                              list.fields, list.count, NULL);
    consumer->commit_sent_us = clock_monotonic_us();
  }
  buffer_release(&offsets);
  return result;
}

/* Returns AGAIN when no further response is available. */
static enum pgcursus_result receive_async_commit(struct pgcursus_consumer *consumer) {
  struct pgcursus *client = consumer->commit_link.client;
  struct pgcursus_reply reply;
  enum pgcursus_result result = pgcursus_try_flush(client);
  while (result == PGCURSUS_OK) result = pgcursus_try_receive(client, &reply);
  if (result != PGCURSUS_AGAIN || consumer->commit_sent_us == 0) return result;
  if (pgcursus_outstanding(client) == 0) {
    member_note_commit(consumer);
    link_succeed(&consumer->commit_link);
    consumer->commit_sent_us = 0;
  } else if (clock_monotonic_us() - consumer->commit_sent_us >
             consumer->session->config.timeout_ms * INT64_C(1000)) {
    return client_fail(client, PGCURSUS_TIMEOUT, "timed out waiting for a response");
  }
  return PGCURSUS_AGAIN;
}

void member_continue_commit(struct pgcursus_consumer *consumer) {
  struct link *link = &consumer->commit_link;
  enum pgcursus_result result = link->client ? receive_async_commit(consumer) : PGCURSUS_AGAIN;
  if (result == PGCURSUS_AGAIN && consumer->wants_commit && consumer->commit_sent_us == 0 &&
      consumer->state == MEMBER_STABLE) {
    if (link_open(link) != PGCURSUS_OK) return;
    result = send_async_commit(consumer);
    if (result == PGCURSUS_OK) result = receive_async_commit(consumer);
  }
  if (result == PGCURSUS_AGAIN) return;
  if (consumer->commit_sent_us) {
    bool is_retried = link_fail(link, result) == PGCURSUS_AGAIN;
    consumer->wants_commit |= is_retried;
    (void)note_fence(consumer, &link->failure);
  }
  link_disconnect(link); /* the responses for other topics may still arrive */
  consumer->commit_sent_us = 0;
}

void pgcursus_consumer_commit_async(struct pgcursus_consumer *consumer) {
  if (consumer_enter(consumer) != PGCURSUS_OK || !consumer->options.group || consumer->producer)
    return;
  mark_offsets(consumer);
  consumer->wants_commit = true;
  member_continue_commit(consumer);
}
