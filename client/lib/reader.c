/* A consumer's position in one partition, and the records that it has fetched there. */
#include <stdlib.h>

#include "base/memory.h"
#include "base/text.h"
#include "consumer.h"

/* ---- positions ------------------------------------------------------------------------------- */

struct reader *reader_find(const struct pgcursus_consumer *consumer, const char *topic,
                           int32_t partition) {
  struct reader *reader = consumer->readers;
  while (reader && (reader->is_revoked || reader->partition != partition ||
                    strcmp(reader->topic, topic) != 0)) {
    reader = reader->next;
  }
  return reader;
}

static void mark_moved(struct reader *reader) {
  reader->has_moved = reader->lane->has_changed = true;
}

void reader_move(struct reader *reader, uint64_t offset) {
  if (offset != reader->position) mark_moved(reader);
  reader->base = reader->marked = reader->stored = reader->position = offset;
}

/* The response has offsets=P0:earliest=1:latest=5:leo=5:hwm=5. */
enum pgcursus_result reader_look_up(const struct pgcursus_consumer *consumer,
                                    struct pgcursus_partition *partition, const char *bound) {
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "topic", partition->topic);
  field_list_add_signed(&list, "partition", partition->partition);
  struct pgcursus_reply reply;
  enum pgcursus_result result =
      session_call(consumer->session, COMMAND_LIST_OFFSETS, &list, NULL, &reply);
  if (result != PGCURSUS_OK) return result;
  struct slice rest = client_slice(pgcursus_ok_field(reply.payload, "offsets")), item;
  while (text_take_item(&rest, ':', &item)) {
    if (client_read_natural(pgcursus_ok_field(client_bytes(item), bound), &partition->offset))
      return PGCURSUS_OK;
  }
  return session_fail_malformed(consumer->session, &reply, "offset");
}

static struct lane *choose_lane(struct pgcursus_consumer *consumer) {
  struct lane *least = consumer->lanes;
  for (struct lane *lane = least + 1; lane < consumer->lanes + LANE_COUNT; lane++) {
    if (lane->reader_count < least->reader_count) least = lane;
  }
  return least;
}

static struct reader *add_reader(struct pgcursus_consumer *consumer,
                                 const struct pgcursus_partition *partition) {
  size_t size = strlen(partition->topic) + 1;
  struct reader *reader = memory_allocate_zeroed(1, sizeof *reader + size);
  if (reader == NULL) return NULL;
  memcpy(reader->topic, partition->topic, size);
  reader->partition = partition->partition;
  reader->lane = choose_lane(consumer);
  reader->lane->reader_count++;
  reader->end_offset = partition->end_offset < 0 || !consumer->options.stops_at_end
                           ? UINT64_MAX
                           : (uint64_t)partition->end_offset;
  reader->committed = reader->sent = PGCURSUS_NO_OFFSET;
  struct reader **last = &consumer->readers;
  while (*last) last = &(*last)->next;
  return *last = reader;
}

enum pgcursus_result reader_assign(struct pgcursus_consumer *consumer,
                                   const struct pgcursus_partition *partition,
                                   const struct committed *committed) {
  bool is_latest = consumer->options.auto_offset_reset == PGCURSUS_RESET_LATEST;
  struct pgcursus_partition start = *partition;
  enum pgcursus_result result =
      start.offset < 0 ? reader_look_up(consumer, &start, is_latest ? "latest" : "earliest")
                       : PGCURSUS_OK;
  if (result != PGCURSUS_OK) return result;
  struct reader *reader = reader_find(consumer, partition->topic, partition->partition);
  if (reader == NULL) reader = add_reader(consumer, partition);
  if (reader == NULL) return session_fail_without_memory(consumer->session);
  if (committed) {
    reader->committed = committed->offset;
    reader->history = committed->history;
    reader->must_commit = committed->offset < 0 && start.offset != committed->added_start &&
                          (partition->offset >= 0 || is_latest);
  } else if (consumer->options.group == NULL) {
    reader->history = (struct history){0};
  }
  reader_move(reader, (uint64_t)start.offset);
  mark_moved(reader);
  return PGCURSUS_OK;
}

/* ---- failures -------------------------------------------------------------------------------- */

static bool read_bound(const struct failure *failure, const char *name, uint64_t *offset) {
  int64_t number;
  if (!client_read_natural(pgcursus_error_field(&failure->error, name), &number)) return false;
  *offset = (uint64_t)number;
  return true;
}

/* The records before a later position count as processed only when one after it does. */
static void continue_at(struct reader *reader, uint64_t offset) {
  if (offset < reader->position) reader->base = reader->marked = reader->stored = offset;
  reader->position = reader->wanted = offset;
}

/* The records from `first_lost` on have been replaced by others, or may yet be. */
static bool recover_from_loss(const struct pgcursus_consumer *consumer, struct reader *reader,
                              uint64_t earliest, uint64_t first_lost) {
  bool has_returned_lost = first_lost < reader->position;
  if (has_returned_lost && consumer->options.auto_offset_reset == PGCURSUS_RESET_ERROR)
    return false;
  if (first_lost == 0) reader->history = (struct history){0}; /* it may be another log */
  continue_at(reader, first_lost > earliest ? first_lost : earliest);
  return true;
}

bool reader_recover(struct pgcursus_consumer *consumer, struct reader *reader,
                    const struct failure *failure) {
  if (failure_has_code(failure, "history_changed")) {
    if (consumer->state == MEMBER_STABLE) consumer->state = MEMBER_STALE;
    return true;
  }
  uint64_t earliest, latest;
  if (!failure_has_code(failure, "OFFSET_OUT_OF_RANGE") ||
      !read_bound(failure, "earliest", &earliest) || !read_bound(failure, "latest", &latest)) {
    return false;
  }
  if (pgcursus_error_field(&failure->error, "lost").length)
    return recover_from_loss(consumer, reader, earliest, latest);
  enum pgcursus_offset_reset rule = consumer->options.auto_offset_reset;
  uint64_t offset = rule == PGCURSUS_RESET_LATEST ? latest : earliest;
  if (reader->committed >= 0 && offset < (uint64_t)reader->committed)
    offset = (uint64_t)reader->committed;
  if (rule == PGCURSUS_RESET_ERROR || offset == reader->wanted) return false;
  continue_at(reader, offset);
  return true;
}

/* ---- records --------------------------------------------------------------------------------- */

static size_t count_untaken(const struct reader *reader) {
  return reader->records.length / sizeof(struct pgcursus_record) - reader->taken;
}

static void forget_failure(struct reader *reader) {
  if (reader->failure == NULL) return;
  failure_clear(reader->failure);
  free(reader->failure);
  reader->failure = NULL;
  reader->lane->untaken--;
}

enum pgcursus_result reader_take(const struct pgcursus_consumer *consumer, struct reader *reader,
                                 size_t max_records, struct pgcursus_batch *batch) {
  size_t count = count_untaken(reader);
  if (count == 0) {
    if (reader->failure == NULL) return PGCURSUS_OK;
    enum pgcursus_result result = failure_copy(&consumer->session->failure, reader->failure);
    forget_failure(reader);
    return result;
  }
  batch->record_count = count < max_records ? count : max_records;
  batch->records = (const struct pgcursus_record *)(void *)reader->records.data + reader->taken;
  reader->taken += batch->record_count;
  reader->lane->untaken -= batch->record_count;
  reader->position = batch->records[batch->record_count - 1].offset + 1;
  if (!consumer->options.stores_manually) reader->stored = reader->position;
  return PGCURSUS_OK;
}

void reader_pass_gap(struct reader *reader) {
  if (reader->has_moved || reader->stored != reader->position || count_untaken(reader) > 0) return;
  uint64_t end = reader->wanted < reader->end_offset ? reader->wanted : reader->end_offset;
  if (end > reader->position) reader->stored = reader->position = end;
}

void reader_discard(struct reader *reader) {
  reader->lane->untaken -= count_untaken(reader);
  buffer_release(&reader->records);
  reader->taken = 0;
  forget_failure(reader);
}

void reader_free(struct reader *reader) {
  reader_discard(reader);
  reader->lane->reader_count--;
  reader->lane->has_changed = true;
  free(reader);
}
