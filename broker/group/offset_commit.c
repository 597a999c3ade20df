#include "group/offset_commit.h"

#include "base/clock.h"
#include "config/config.h"
#include "db/control.h"
#include "group/commit_batch.h"
#include "group/heartbeats.h"
#include "server/request.h"
#include "server/rows.h"

/* Retry interval while the group is being modified. */
#define RETRY_MS 10

static CONTROL_STATEMENT(
    commit_statement,
    .base.sql =
        "SELECT status, error_code, session_group_id FROM "
        "pgcursus_internal.commit_group_offsets($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_BOOL, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY,
                   DB_INT4_ARRAY, DB_TEXT_ARRAY, DB_TEXT, DB_BOOL},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true);
enum commit_column { COMMIT_STATUS, COMMIT_ERROR, COMMIT_SESSION_GROUP_ID };

static enum classic_status status_of_error(struct slice code) {
  static const struct {
    const char *word;
    enum classic_status status;
  } words[] = {{"group_not_found", CLASSIC_UNKNOWN_GROUP},
               {"member_not_found", CLASSIC_UNKNOWN_MEMBER},
               {"instance_fenced", CLASSIC_FENCED},
               {"wrong_generation", CLASSIC_ILLEGAL_GENERATION},
               {"stale_member_epoch", CLASSIC_STALE_MEMBER_EPOCH},
               {"member_epoch_needed", CLASSIC_MEMBER_EPOCH_NEEDED},
               {"group_rebalancing", CLASSIC_REBALANCING}};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    if (slice_equals_text(code, words[i].word)) return words[i].status;
  }
  return CLASSIC_FAILED;
}

static CONTROL_STATEMENT(keep_statement,
                         .base.sql = "SELECT pgcursus_internal.keep_group_offsets($1, $2)",
                         .base.types = {DB_TEXT, DB_INT8}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true);

static void commit_on_kept(struct request *request, const struct control_result *result) {
  const struct group_offsets *commit = request->state;
  commit->on_done(request,
                  result->status == CONTROL_OK ? CLASSIC_OK : classic_status_of_failure(result));
}

/* An accepted commit counts as a heartbeat; see commitOffset() in Kafka's OffsetMetadataManager. */
static void commit_renew_session(const struct request *request,
                                 const struct group_offsets *commit) {
  if (commit->repeated.session_group_id == 0) return;
  heartbeats_renew(request->front_end->services.heartbeats, commit->base.group, commit->member,
                   commit->repeated.session_group_id);
}

static void commit_on_done(struct request *request, const struct control_result *result) {
  struct group_offsets *commit = request->state;
  enum commit_status status =
      result->status == CONTROL_OK
          ? commit_status_of_label(db_get_bytes(result->rows, 0, COMMIT_STATUS))
          : COMMIT_DONE;
  if (status == COMMIT_BUSY && clock_monotonic_us() < commit->until_us) {
    parked_wait(&commit->base, RETRY_MS);
    return;
  }
  parked_end(&commit->base);
  if (result->status == CONTROL_OK && !db_is_null(result->rows, 0, COMMIT_SESSION_GROUP_ID)) {
    commit->repeated.session_group_id = db_get_int8(result->rows, 0, COMMIT_SESSION_GROUP_ID);
    commit_renew_session(request, commit);
  }
  if (result->status != CONTROL_OK) {
    commit->on_done(request, classic_status_of_failure(result));
  } else if (status == COMMIT_REJECTED) {
    commit->on_done(request, status_of_error(db_get_bytes(result->rows, 0, COMMIT_ERROR)));
  } else if (status == COMMIT_DONE && commit->retention_ms > request->config->offset_retention_ms) {
    request_query(request, &keep_statement,
                  DB_VALUES(db_text(commit->base.group), db_number(commit->retention_ms)),
                  commit_on_kept);
  } else if (status == COMMIT_DONE) {
    repeated_commit_remember(request, &commit->repeated);
    commit->on_done(request, CLASSIC_OK);
  } else {
    commit->on_done(request, CLASSIC_UNAVAILABLE);
  }
}

static void commit_store(struct request *request) {
  const struct group_offsets *commit = request->state;
  request_query(
      request, &commit_statement,
      DB_VALUES(db_text(commit->base.group),
                commit->member.length ? db_text(commit->member) : DB_NULL,
                db_number_if(commit->generation >= 0, commit->generation),
                db_number(commit->is_forced), db_text(commit->log_ids), db_text(commit->partitions),
                db_text(commit->offsets), db_text(commit->epochs), db_text(commit->metadata),
                db_text(commit->instance), db_number(!commit->predates_member_epochs)),
      commit_on_done);
}

static void commit_on_version(struct request *request, const struct control_result *result) {
  struct group_offsets *commit = request->state;
  if (repeated_commit_is_unchanged(request, &commit->repeated, result)) {
    parked_end(&commit->base);
    commit_renew_session(request, commit);
    commit->on_done(request, CLASSIC_OK);
  } else {
    commit_store(request);
  }
}

static void commit_query(struct request *request) {
  struct group_offsets *commit = request->state;
  const int64_t numbers[] = {commit->generation, commit->retention_ms, commit->is_forced,
                             commit->predates_member_epochs};
  const struct slice fields[] = {commit->offsets, commit->epochs, commit->metadata,
                                 commit->instance, slice_of(numbers, sizeof numbers)};
  commit->repeated = (struct repeated_commit){.group = commit->base.group,
                                              .member = commit->member,
                                              .log_ids = commit->log_ids,
                                              .partitions = commit->partitions};
  if (!repeated_commit_query(request, &commit->repeated, fields, sizeof fields / sizeof *fields,
                             commit_on_version)) {
    commit_store(request);
  }
}

/* A retry after the client has gone could overwrite a later, acknowledged commit. */
static void commit_cancel(struct request *request) {
  ((struct group_offsets *)request->state)->on_done(request, CLASSIC_CANCELLED);
}

enum { LOG_IDS, PARTITIONS, OFFSETS, EPOCHS, METADATA };

static void commit_open_columns(struct group_offsets *commit) {
  static const Oid types[] = {DB_INT8, DB_INT4, DB_INT8, DB_INT4, DB_TEXT};
  if (commit->columns[LOG_IDS].bytes.length > 0) return;
  for (unsigned i = 0; i < sizeof types / sizeof *types; i++) {
    db_array_begin(&commit->columns[i], types[i]);
  }
}

void group_offsets_add(struct group_offsets *commit, int64_t log_id, int32_t partition,
                       int64_t next_offset, int32_t leader_epoch, struct slice metadata) {
  commit_open_columns(commit);
  db_array_add_int8(&commit->columns[LOG_IDS], log_id);
  db_array_add_int4(&commit->columns[PARTITIONS], partition);
  db_array_add_int8(&commit->columns[OFFSETS], next_offset);
  if (leader_epoch == -1) {
    db_array_add_null(&commit->columns[EPOCHS]);
  } else {
    db_array_add_int4(&commit->columns[EPOCHS], leader_epoch);
  }
  if (metadata.data == NULL) {
    db_array_add_null(&commit->columns[METADATA]);
  } else {
    db_array_add_bytes(&commit->columns[METADATA], metadata);
  }
}

void group_offsets_commit(struct request *request, struct group_offsets *commit) {
  commit_open_columns(commit); /* there may be nothing to commit */
  commit->log_ids = db_array_keep(&commit->columns[LOG_IDS], &request->arena);
  commit->partitions = db_array_keep(&commit->columns[PARTITIONS], &request->arena);
  commit->offsets = db_array_keep(&commit->columns[OFFSETS], &request->arena);
  commit->epochs = db_array_keep(&commit->columns[EPOCHS], &request->arena);
  commit->metadata = db_array_keep(&commit->columns[METADATA], &request->arena);
  commit->until_us = request->deadline_us;
  commit->base.request = request;
  if (commit->base.query == NULL) commit->base.query = commit_query;
  commit->base.cancel = commit_cancel;
  request->state = commit;
  parked_begin(&commit->base);
}

static CONTROL_STATEMENT(check_fetch_statement,
                         .base.sql = "SELECT pgcursus_internal.offset_fetch_error($1, $2, $3)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_INT8}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

void group_offsets_check_fetch(struct request *request, struct slice group, struct slice member,
                               int64_t epoch, request_callback on_done) {
  request_query(request, &check_fetch_statement,
                DB_VALUES(db_text(group), db_text(member), db_number(epoch)), on_done);
}

enum classic_status group_offsets_fetch_status(const struct control_result *result) {
  if (result->status != CONTROL_OK) return classic_status_of_failure(result);
  struct slice code = db_get_bytes(result->rows, 0, ONLY_COLUMN);
  return code.data ? status_of_error(code) : CLASSIC_OK;
}
