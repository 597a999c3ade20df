#include "group/repeated_commits.h"

#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "config/config.h"
#include "db/control.h"
#include "server/rows.h"

#define MAX_ENTRIES 50000u  /* of about 120 bytes; the oldest one is dropped */
#define RETENTION_PARTS 100 /* as offset_refresh_interval() in SQL */

struct entry {
  struct commit_digest key, content;
  int64_t version;
  int64_t session_group_id;
  int64_t remembered_us;
  UT_hash_handle hh;
};

struct repeated_commits {
  struct entry *entries; /* the oldest first */
};

static CONTROL_STATEMENT(version_statement,
                         .base.sql = "SELECT pgcursus_internal.offsets_version($1, $2, $3, $4, $5)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_TEXT},
                         .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);

static struct commit_digest digest_of(const struct slice *fields, size_t count) {
  struct buffer bytes = {0};
  for (size_t i = 0; i < count; i++) {
    buffer_append_u64(&bytes, fields[i].data ? fields[i].length : UINT64_MAX);
    buffer_append_slice(&bytes, fields[i]);
  }
  uint8_t hash[SHA256_DIGEST_LENGTH];
  SHA256(bytes.data, bytes.length, hash);
  buffer_release(&bytes);
  struct commit_digest digest;
  memcpy(digest.bytes, hash, sizeof digest.bytes);
  return digest;
}

static struct entry *find_entry(const struct request *request,
                                const struct repeated_commit *commit) {
  struct entry *found;
  HASH_FIND(hh, request->front_end->services.repeated_commits->entries, &commit->key,
            sizeof commit->key, found);
  return found;
}

/* The entry of the same commit, unless the offsets are due to be marked as in use. */
static const struct entry *find_repeated(const struct request *request,
                                         const struct repeated_commit *commit) {
  const struct entry *entry = find_entry(request, commit);
  if (entry == NULL || memcmp(&entry->content, &commit->content, sizeof entry->content) != 0) {
    return NULL;
  }
  int64_t age_ms = (clock_monotonic_us() - entry->remembered_us) / 1000;
  return age_ms < request->config->offset_retention_ms / RETENTION_PARTS ? entry : NULL;
}

bool repeated_commit_query(struct request *request, struct repeated_commit *commit,
                           const struct slice *fields, size_t field_count,
                           request_callback on_done) {
  const struct slice subject[] = {commit->group, commit->member, commit->log_ids,
                                  commit->partitions, commit->topic};
  commit->key = digest_of(subject, sizeof subject / sizeof *subject);
  commit->content = digest_of(fields, field_count);
  if (find_repeated(request, commit) == NULL) return false;
  request_query(request, &version_statement,
                DB_VALUES(db_text(commit->group), db_text(commit->member), db_text(commit->log_ids),
                          db_text(commit->partitions), db_text(commit->topic)),
                on_done);
  return true;
}

bool repeated_commit_is_unchanged(const struct request *request, struct repeated_commit *commit,
                                  const struct control_result *result) {
  if (result->status != CONTROL_OK || db_is_null(result->rows, 0, ONLY_COLUMN)) return false;
  commit->version = db_get_int8(result->rows, 0, ONLY_COLUMN);
  const struct entry *entry = find_repeated(request, commit);
  if (entry == NULL || entry->version == 0 || entry->version != commit->version) return false;
  commit->session_group_id = entry->session_group_id;
  return true;
}

void repeated_commit_remember(const struct request *request, const struct repeated_commit *commit) {
  struct repeated_commits *commits = request->front_end->services.repeated_commits;
  struct entry *entry = find_entry(request, commit);
  if (entry == NULL && HASH_COUNT(commits->entries) == MAX_ENTRIES) entry = commits->entries;
  if (entry) {
    HASH_DEL(commits->entries, entry);
  } else {
    entry = memory_allocate(sizeof *entry);
  }
  *entry = (struct entry){.key = commit->key,
                          .content = commit->content,
                          .version = commit->version,
                          .session_group_id = commit->session_group_id,
                          .remembered_us = clock_monotonic_us()};
  HASH_ADD(hh, commits->entries, key, sizeof entry->key, entry);
}

struct repeated_commits *repeated_commits_create(void) {
  return memory_allocate_zeroed(1, sizeof(struct repeated_commits));
}

void repeated_commits_free(struct repeated_commits *commits) {
  if (commits == NULL) return;
  struct entry *entry, *next;
  HASH_ITER(hh, commits->entries, entry, next) {
    HASH_DEL(commits->entries, entry);
    free(entry);
  }
  free(commits);
}
