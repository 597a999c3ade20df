/* Acknowledges an offset commit that changes nothing, without a writing transaction.
 *
 * Java's consumer commits the same offsets every five seconds. It is not enough to compare them
 * with the stored ones: the commit must still be fenced, and offsets that are visible need not be
 * durable. A durable transaction settles both, but costs a transaction ID, WAL and a flush.
 *
 * The broker therefore remembers each member's last acknowledged commit. If that is repeated, the
 * broker first reads offsets_version(), which covers all rows that the commit depends on:
 *
 *   * If the version is new, the commit runs as usual, and the broker remembers the version.
 *   * If it is the remembered one, those rows were there before a durable transaction that accepted
 *     the same commit and did not change them. The commit is then acknowledged at once.
 *
 * A version is remembered for a hundredth of offset_retention_ms, so that the offsets are still
 * marked as in use; see store_offsets(). */
#ifndef PGCURSUS_GROUP_REPEATED_COMMITS_H
#define PGCURSUS_GROUP_REPEATED_COMMITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "server/request.h"

struct repeated_commits;

struct commit_digest {
  uint8_t bytes[16];
};

/* A commit in progress. The caller zeroes it, and fills in the public members. */
struct repeated_commit {
  struct slice group, member;
  struct slice log_ids, partitions; /* PostgreSQL arrays */
  struct slice topic;               /* of all partitions, if `log_ids` is null */
  /* The group, if the commit renews a session, or else 0. It is remembered, and restored for an
   * unchanged commit. */
  int64_t session_group_id;
  /* private to repeated_commits.c */
  struct commit_digest key, content;
  int64_t version; /* 0: unknown */
};

struct repeated_commits *repeated_commits_create(void)
    __attribute__((returns_nonnull, warn_unused_result));
void repeated_commits_free(struct repeated_commits *commits);

/* `fields` are all other parts of the request that its outcome depends on. If the commit repeats
 * the last one, this starts a query and returns true. Otherwise the caller commits as usual. */
bool repeated_commit_query(struct request *request, struct repeated_commit *commit,
                           const struct slice *fields, size_t field_count, request_callback on_done)
    __attribute__((warn_unused_result));

/* Decodes any result of that query. If it returns false, the caller commits as usual. */
bool repeated_commit_is_unchanged(const struct request *request, struct repeated_commit *commit,
                                  const struct control_result *result)
    __attribute__((warn_unused_result));

/* Call when a usual commit has succeeded, after repeated_commit_query(). */
void repeated_commit_remember(const struct request *request, const struct repeated_commit *commit);

#endif
