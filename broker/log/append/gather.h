/* Decides whether a commit waits for the clients that the last one has answered.
 *
 * Twelve clients with one request in flight settle into two groups of six, which alternate: one is
 * committed while the other queues. A short wait after each commit joins the groups, and halves the
 * number of commits. Clients that send at their own pace do not return sooner for it, and would
 * only be delayed. A commit therefore waits only if the answered clients have lately returned in
 * time, which is observed whether or not it waits.
 *
 * A few clients are served sooner by a commit each, in parallel. That does not hold if other
 * brokers write to the same partitions, because each commit then waits for its turn. Performs no
 * I/O. */
#ifndef PGCURSUS_LOG_APPEND_GATHER_H
#define PGCURSUS_LOG_APPEND_GATHER_H

#include <stdint.h>

constexpr unsigned GATHER_PARTITIONS = 64;

/* Zero it to begin. */
struct gather {
  unsigned crowd;   /* the items that were pending at the last commit */
  double peak;      /* the largest recent crowd */
  bool is_awaited;  /* as many are expected, and have not been pending since */
  int64_t until_us; /* by when they should be */
  unsigned trust;   /* rises when they are in time, and falls faster when they are not */
  /* Where this broker's last append ended, for a sample of the partitions. */
  struct gather_end {
    int64_t log_id, end_offset;
    int32_t partition;
  } ends[GATHER_PARTITIONS];
  unsigned contended_commits; /* for so many more, the partitions count as having other writers */
};

/* Notes a commit. `pending` includes its own items, and `window_us` is the longest wait. */
void gather_note_commit(struct gather *gather, unsigned pending, int64_t window_us, int64_t now_us);

/* Notes the records of a commit, which begin at `base_offset`. */
void gather_note_append(struct gather *gather, struct gather_end end, int64_t base_offset);

/* Notes the number of pending items after a client has submitted some. */
void gather_note_arrival(struct gather *gather, unsigned pending, int64_t now_us);

/* Whether the pending items should share a commit, however few they are. */
bool gather_is_worthwhile(const struct gather *gather);

/* Returns how much longer the next transaction should wait for further items, or 0. */
int64_t gather_wait_us(const struct gather *gather, int64_t now_us);

#endif
