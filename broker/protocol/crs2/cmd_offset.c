/* FETCH_OFFSET, COMMIT_OFFSET and BATCH_COMMIT (docs/reference/crs2.md#groups-and-offsets). The SQL
 * function that stores an offset checks partition ownership in the same transaction. */
#include <stddef.h>

#include "group/assigned_group.h"
#include "group/commit_batch.h"
#include "group/repeated_commits.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/offset_list.h"
#include "protocol/crs2/push.h"
#include "protocol/crs2/wire/position.h"

/* ------------------------------------------------------------------ FETCH_OFFSET */

static void respond_fetch(struct call *call, const struct control_result *result) {
  struct assigned_offset offset = assigned_group_fetched_offset(result);
  struct buffer out = {0};
  buffer_append_format(&out, "OK offset=%lld", (long long)offset.next_offset);
  if (call->arguments.include_found) {
    buffer_append_text(&out, offset.is_found ? " found=true" : " found=false");
    if (call->arguments.include_epoch) {
      buffer_append_format(&out, " registration_epoch=%lld", (long long)offset.registration_epoch);
    }
  }
  if (call->arguments.include_history == true && offset.salted_log_id != 0) {
    buffer_append_text(&out, " history=");
    history_format((struct history){(uint64_t)offset.salted_log_id, offset.leader_epoch}, &out);
    buffer_append_format(&out, " log_epoch=%d", offset.log_epoch);
  }
  if (call->arguments.include_added == true)
    buffer_append_text(&out, offset.is_added ? " added=true" : " added=false");
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

void handle_fetch_offset(struct call *call) {
  const struct arguments *given = &call->arguments;
  assigned_group_fetch_offset(&call->request, given->group, given->topic, given->partition,
                              call_then(call, respond_fetch));
}

/* ------------------------------------------------------------------ committing */

struct commit {
  struct offset_commit item;
  struct repeated_commit repeated;
  struct call *call;
  unsigned entry_count;
  const int32_t *partitions;
  const int64_t *offsets;
};

/* Advances the group's streams on this broker to the committed offsets. */
static void advance_pushes(const struct commit *commit) {
  struct crs2 *crs2 = call_crs2(commit->call);
  for (unsigned i = 0; i < commit->entry_count; i++) {
    push_note_commit(crs2, commit->item.group, commit->item.topic, commit->partitions[i],
                     commit->offsets[i]);
  }
}

static void acknowledge(const struct commit *commit) {
  advance_pushes(commit);
  if (commit->call->arguments.offsets) {
    call_reply_format(commit->call, "OK batched=%u", commit->entry_count);
  } else {
    call_reply_bytes(commit->call, slice_text("OK"));
  }
}

static void commit_on_done(struct offset_commit *item, const struct control_result *result) {
  struct commit *commit = container_of(item, struct commit, item);
  if (result->status != CONTROL_OK) {
    call_fail_control(commit->call, result);
    return;
  }
  repeated_commit_remember(&commit->call->request, &commit->repeated);
  acknowledge(commit);
}

static void store(struct commit *commit) {
  for (unsigned i = 0; i < commit->entry_count; i++) {
    offset_commit_add(&commit->item, commit->partitions[i], commit->offsets[i]);
  }
  offset_commits_submit(call_crs2(commit->call)->base.services.offset_commits, &commit->item);
}

static void commit_on_version(struct request *request, const struct control_result *result) {
  struct commit *commit = request->state;
  if (repeated_commit_is_unchanged(request, &commit->repeated, result)) {
    acknowledge(commit);
  } else {
    store(commit);
  }
}

/* Returns false if the commit differs from the member's last one. */
static bool query_if_repeated(struct commit *commit) {
  struct request *request = &commit->call->request;
  const struct offset_commit *item = &commit->item;
  struct db_array partitions = {0};
  db_array_begin(&partitions, DB_INT4);
  for (unsigned i = 0; i < commit->entry_count; i++)
    db_array_add_int4(&partitions, commit->partitions[i]);
  commit->repeated =
      (struct repeated_commit){.group = item->group,
                               .member = item->member,
                               .partitions = db_array_keep(&partitions, &request->arena),
                               .topic = item->topic};
  const int64_t numbers[] = {item->generation, item->registration_epoch, item->log_epoch};
  const struct slice fields[] = {
      slice_of(commit->offsets, commit->entry_count * sizeof *commit->offsets),
      slice_of(numbers, sizeof numbers)};
  request->state = commit;
  return repeated_commit_query(request, &commit->repeated, fields, sizeof fields / sizeof *fields,
                               commit_on_version);
}

/* The arrays must stay valid until the response is sent. */
static void submit_commit(struct call *call, const int32_t *partitions, const int64_t *offsets,
                          unsigned count) {
  const struct arguments *given = &call->arguments;
  struct commit *commit = arena_allocate_zeroed(&call->request.arena, sizeof *commit);
  *commit = (struct commit){.item = {.group = given->group,
                                     .topic = given->topic,
                                     .member = given->member,
                                     .generation = given->generation,
                                     .registration_epoch = given->registration_epoch,
                                     .has_log_epoch = given->log_epoch != ABSENT,
                                     .log_epoch = given->log_epoch,
                                     .principal = identity_key(call->request.identity),
                                     .deadline_us = call->request.deadline_us,
                                     .on_done = commit_on_done},
                            .call = call,
                            .entry_count = count,
                            .partitions = partitions,
                            .offsets = offsets};
  if (!query_if_repeated(commit)) store(commit);
}

static void respond_validated(struct call *call, const struct control_result *result) {
  (void)result;
  call_reply_bytes(call, slice_text("OK validated=true"));
}

void handle_commit_offset(struct call *call) {
  const struct arguments *given = &call->arguments;
  if (given->validate_only) { /* dry run */
    struct assigned_member member = {given->group, given->member, given->topic, given->generation};
    assigned_group_validate_commit(&call->request, member, given->registration_epoch,
                                   given->partition, given->ownership_only ? NULL : &given->offset,
                                   call_then(call, respond_validated));
    return;
  }
  int32_t *partition = arena_allocate(&call->request.arena, sizeof *partition);
  /* Clamping is safe: no member owns such a partition either way. */
  *partition = given->partition > INT32_MAX ? INT32_MAX : (int32_t)given->partition;
  submit_commit(call, partition, &given->offset, 1);
}

void handle_batch_commit(struct call *call) {
  const struct offset_list *list = call->arguments.offsets;
  submit_commit(call, list->partitions, list->offsets, list->count);
}
