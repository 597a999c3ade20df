/* The consumer's interface: it takes records from the readers of its partitions in turn. lane.c
 * fetches them, and member.c keeps the assignment and commits. */
#include "consumer.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "producer.h"

#define DEFAULT_HEARTBEAT_MS 3000
#define DEFAULT_MAX_POLL_INTERVAL_MS 300000 /* as in Kafka */
#define NEWS_INTERVAL_US                                                   \
  250000 /* a waiting member looks this often for news from the heartbeats \
          */

/* ---- opening and closing --------------------------------------------------------------------- */

static const char *find_problem(const struct pgcursus_consumer_options *options) {
  if (!options->group != !options->topics) return "group and topics must be set together";
  if (options->streams && options->stops_at_end) return "streams cannot be used with stops_at_end";
  if (options->heartbeat_interval_ms < 0) return "heartbeat_interval_ms must not be negative";
  if (options->topics && strchr(options->topics, ',') && strpbrk(options->topics, "*?"))
    return "topics must be a list or one pattern";
  return NULL;
}

enum pgcursus_result pgcursus_consumer_open(struct pgcursus_session *session,
                                            const struct pgcursus_consumer_options *options,
                                            struct pgcursus_consumer **opened) {
  *opened = NULL;
  const char *problem = find_problem(options);
  if (problem) return failure_set(&session->failure, PGCURSUS_INVALID, "%s", problem);
  struct pgcursus_consumer *consumer = memory_allocate(sizeof *consumer);
  if (consumer == NULL) return session_fail_without_memory(session);
  *consumer = (struct pgcursus_consumer){.session = session,
                                         .process = client_process(),
                                         .options = *options,
                                         .commit_link.session = session,
                                         .log_epoch = NO_LOG_EPOCH,
                                         .state = options->group ? MEMBER_OUTSIDE : MEMBER_STABLE};
  for (size_t i = 0; i < LANE_COUNT; i++) consumer->lanes[i].link.session = session;
  struct pgcursus_consumer_options *own = &consumer->options;
  if (own->client_id == NULL) own->client_id = "pgcursus";
  if (own->heartbeat_interval_ms == 0) own->heartbeat_interval_ms = DEFAULT_HEARTBEAT_MS;
  if (own->max_poll_interval_ms == 0) own->max_poll_interval_ms = DEFAULT_MAX_POLL_INTERVAL_MS;
  enum pgcursus_result result = PGCURSUS_OK;
  if (!client_keep_text(&consumer->arena, &own->group) ||
      !client_keep_text(&consumer->arena, &own->topics) ||
      !client_keep_text(&consumer->arena, &own->client_id)) {
    result = session_fail_without_memory(session);
  } else if (own->group) {
    if (!strpbrk(own->topics, ",*?")) consumer->only_topic = own->topics;
    result = heartbeat_start(consumer);
  }
  if (result == PGCURSUS_OK) {
    *opened = consumer;
  } else {
    pgcursus_consumer_close(consumer);
  }
  return result;
}

void pgcursus_consumer_close(struct pgcursus_consumer *consumer) {
  if (consumer == NULL) return;
  struct pgcursus_session *session = consumer->session;
  if (consumer->producer) {
    consumer->producer->options.consumer = NULL;
    consumer->producer->transaction.has_lost_consumer = true;
  }
  if (consumer->process == client_process()) {
    session_begin_exit(session);
    (void)!member_leave(consumer); /* otherwise the session timeout removes the member */
    session_end_exit(session);
  }
  heartbeat_stop(consumer->heartbeat);
  for (struct reader *reader = consumer->readers, *next; reader; reader = next) {
    next = reader->next;
    reader_free(reader);
  }
  for (size_t i = 0; i < LANE_COUNT; i++) lane_release(&consumer->lanes[i]);
  link_release(&consumer->commit_link);
  arena_release(&consumer->arena);
  free(consumer->entries);
  free(consumer);
}

/* ---- positions ------------------------------------------------------------------------------- */

enum pgcursus_result pgcursus_consumer_assign(struct pgcursus_consumer *consumer,
                                              const struct pgcursus_partition *partition) {
  struct failure *failure = &consumer->session->failure;
  if (consumer_enter(consumer) != PGCURSUS_OK) return PGCURSUS_INVALID;
  if (partition->topic == NULL || partition->partition < 0) {
    return failure_set(failure, PGCURSUS_INVALID, "an assignment needs a topic and a partition");
  }
  if (*partition->topic == '\0' || strpbrk(partition->topic, ",*?")) {
    return failure_set(failure, PGCURSUS_INVALID, "\"%s\" is not the name of one topic",
                       partition->topic);
  }
  if (consumer->options.group && !reader_find(consumer, partition->topic, partition->partition)) {
    return failure_set(failure, PGCURSUS_INVALID,
                       "group \"%s\" has not assigned partition %d of topic \"%s\" to this member",
                       consumer->options.group, partition->partition, partition->topic);
  }
  return reader_assign(consumer, partition, NULL);
}

void pgcursus_consumer_store(struct pgcursus_consumer *consumer, const char *topic,
                             int32_t partition, uint64_t next_offset) {
  struct reader *reader = reader_find(consumer, topic, partition);
  if (reader && next_offset > reader->stored && next_offset <= reader->position)
    reader->stored = next_offset;
}

/* ---- polling --------------------------------------------------------------------------------- */

static void free_revoked_readers(struct pgcursus_consumer *consumer) {
  for (struct reader **place = &consumer->readers; *place;) {
    struct reader *reader = *place;
    if (reader->is_revoked) {
      *place = reader->next;
      reader_free(reader);
    } else {
      place = &reader->next;
    }
  }
}

/* Rotates the list, so that the turn passes to the reader after `served`. */
static void pass_turn(struct pgcursus_consumer *consumer, struct reader *served) {
  struct reader *last = served;
  while (last->next) last = last->next;
  last->next = consumer->readers;
  consumer->readers = served->next;
  served->next = NULL;
}

static void name_partition(const struct reader *reader, struct pgcursus_batch *batch) {
  batch->topic = pgcursus_text(reader->topic);
  batch->partition = reader->partition;
}

/* A failure names the lane's first partition. After that, the other lanes go first in the next
 * poll. */
static enum pgcursus_result work_lanes(struct pgcursus_consumer *consumer,
                                       struct pgcursus_batch *batch) {
  for (size_t i = 0; i < LANE_COUNT; i++) lane_follow_changes(consumer, &consumer->lanes[i]);
  for (size_t i = 0; i < LANE_COUNT && consumer->state == MEMBER_STABLE; i++) {
    struct lane *lane = &consumer->lanes[consumer->next_lane++ % LANE_COUNT];
    enum pgcursus_result result = lane_work(consumer, lane);
    if (result != PGCURSUS_OK) {
      const struct reader *reader = consumer->readers;
      while (reader->lane != lane) reader = reader->next;
      name_partition(reader, batch);
      return result;
    }
  }
  return PGCURSUS_OK;
}

static enum pgcursus_result poll_once(struct pgcursus_consumer *consumer, size_t max_records,
                                      struct pgcursus_batch *batch) {
  enum pgcursus_result result = member_update(consumer);
  if (result != PGCURSUS_OK) return result;
  free_revoked_readers(consumer);
  member_continue_commit(consumer);
  result = work_lanes(consumer, batch);
  /* A member that is no longer stable may have fetched records that are lost. */
  if (result != PGCURSUS_OK || consumer->state != MEMBER_STABLE) return result;
  bool is_at_end = consumer->options.stops_at_end;
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    result = reader_take(consumer, reader, max_records, batch);
    if (result != PGCURSUS_OK || batch->record_count > 0) {
      name_partition(reader, batch);
      pass_turn(consumer, reader);
      return result;
    }
    is_at_end &= reader->is_at_end;
  }
  return is_at_end ? failure_set(&consumer->session->failure, PGCURSUS_END,
                                 "all partitions have been read")
                   : PGCURSUS_OK;
}

/* Returns INTERRUPTED after a signal, without setting the session's error. */
static enum pgcursus_result wait_until(struct pgcursus_consumer *consumer, struct pollfd *own,
                                       size_t own_count, int64_t until_us) {
  const size_t count = 1 + LANE_COUNT;
  if (count + own_count > consumer->entry_room) {
    struct pollfd *entries =
        memory_resize(consumer->entries, array_bytes(count + own_count, sizeof *entries));
    if (entries == NULL) return session_fail_without_memory(consumer->session);
    consumer->entries = entries;
    consumer->entry_room = count + own_count;
  }
  struct pollfd *entry = consumer->entries;
  *entry++ = link_poll_entry(&consumer->commit_link);
  for (const struct lane *lane = consumer->lanes; lane < consumer->lanes + LANE_COUNT; lane++) {
    *entry++ = lane->state != LANE_IDLE ? link_poll_entry(&lane->link) : (struct pollfd){.fd = -1};
    until_us = earlier_of(until_us, lane_due_us(lane));
  }
  if (consumer->state != MEMBER_STABLE) until_us = 0;
  if (consumer->options.group)
    until_us = earlier_of(until_us, clock_monotonic_us() + NEWS_INTERVAL_US);
  return client_poll(consumer->entries, count, own, own_count, until_us) ? PGCURSUS_INTERRUPTED
                                                                         : PGCURSUS_OK;
}

enum pgcursus_result pgcursus_consumer_wait(struct pgcursus_consumer *consumer, struct pollfd *own,
                                            size_t own_count, int timeout_ms) {
  if (consumer_enter(consumer) != PGCURSUS_OK) return PGCURSUS_INVALID;
  enum pgcursus_result result = wait_until(
      consumer, own, own_count, timeout_ms < 0 ? INT64_MAX : client_deadline(timeout_ms));
  return result == PGCURSUS_INTERRUPTED ? PGCURSUS_OK : result;
}

enum pgcursus_result pgcursus_consumer_poll(struct pgcursus_consumer *consumer, size_t max_records,
                                            int timeout_ms, struct pgcursus_batch *batch) {
  int64_t until_us = timeout_ms < 0 ? INT64_MAX : client_deadline(timeout_ms);
  *batch = (struct pgcursus_batch){.topic = pgcursus_text(""), .partition = PGCURSUS_ANY_PARTITION};
  if (consumer_enter(consumer) != PGCURSUS_OK) return PGCURSUS_INVALID;
  if (max_records == 0)
    return failure_set(&consumer->session->failure, PGCURSUS_INVALID,
                       "max_records must be positive");
  for (;;) {
    enum pgcursus_result result = poll_once(consumer, max_records, batch);
    if (result != PGCURSUS_OK || batch->record_count > 0 || clock_monotonic_us() >= until_us)
      return result;
    result = wait_until(consumer, NULL, 0, until_us);
    if (result != PGCURSUS_OK) return result == PGCURSUS_INTERRUPTED ? PGCURSUS_OK : result;
  }
}
