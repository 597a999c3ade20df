/* Responds to group members' heartbeats from memory, and writes them to PostgreSQL in one batch per
 * second, or at once if a session is about to end.
 *
 * A member that PostgreSQL has confirmed stays cached until its group changes. The broker detects a
 * change by notification, or by the generation that the batch write returns. The cache is not used
 * while the broker is not listening for notifications. */
#ifndef PGCURSUS_GROUP_HEARTBEATS_H
#define PGCURSUS_GROUP_HEARTBEATS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct database;
struct heartbeats;

struct heartbeats_options {
  const struct database *database;
  int64_t session_timeout_ms; /* idle members leave the cache after this time */
};

struct heartbeats *heartbeats_open(const struct heartbeats_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
/* Writes the accepted heartbeats now and accepts no others, because the broker is about to exit. */
void heartbeats_stop(struct heartbeats *heartbeats);
void heartbeats_close(struct heartbeats *heartbeats);

/* Tries to accept a heartbeat from the cache. `detail` (may be empty) is the topic or the instance
 * ID that the member sent, and `claimed` (may be NULL) its generation. On success, records the
 * heartbeat and sets
 * `*generation`. If it returns false, the caller must query PostgreSQL. */
bool heartbeats_accept(struct heartbeats *heartbeats, struct slice group, struct slice member,
                       struct slice detail, const int64_t *claimed, int64_t *generation)
    __attribute__((warn_unused_result));

/* The invalidation counter. Read it before the query and pass it to heartbeats_learn(), which
 * discards results that raced with a change. */
uint64_t heartbeats_changes(const struct heartbeats *heartbeats);

/* Caches a member after PostgreSQL has confirmed its detail and generation and recorded its
 * heartbeat. */
void heartbeats_learn(struct heartbeats *heartbeats, uint64_t changes, struct slice group,
                      struct slice member, struct slice detail, int64_t group_id,
                      int64_t generation);

/* Records a heartbeat of a member that PostgreSQL has just found, whether it is cached or not. */
void heartbeats_renew(struct heartbeats *heartbeats, struct slice group, struct slice member,
                      int64_t group_id);

/* heartbeats_accept() and heartbeats_learn() for a reconciled member of a group with server-side
 * assignment (KIP-848). `fingerprint` is non-empty text that stands for the other fields of its
 * heartbeat. Such an entry also becomes invalid when the catalog version changes. */
bool heartbeats_accept_reconciled(struct heartbeats *heartbeats, struct slice group,
                                  struct slice member, struct slice fingerprint, int64_t epoch,
                                  int32_t *interval_ms) __attribute__((warn_unused_result));
void heartbeats_learn_reconciled(struct heartbeats *heartbeats, uint64_t changes,
                                 struct slice group, struct slice member, struct slice fingerprint,
                                 int64_t group_id, int64_t epoch, int32_t interval_ms);

/* Records that a topic, a user or the ACLs may have changed. */
void heartbeats_note_catalog_change(struct heartbeats *heartbeats);

/* A number that stays the same only while there is no such change. It differs between brokers. */
int64_t heartbeats_catalog_version(struct heartbeats *heartbeats);

/* Invalidates a group. Heartbeats that were already accepted are still written. */
void heartbeats_forget_group(struct heartbeats *heartbeats, struct slice group);

/* Tells the cache whether the broker currently receives change notifications. */
void heartbeats_set_listening(struct heartbeats *heartbeats, bool listening);

#endif
