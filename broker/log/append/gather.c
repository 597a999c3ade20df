/* See gather.h. */
#include "log/append/gather.h"

/* Fewer items may all come from one Kafka producer, which has five requests in flight. With more,
 * two alternating transactions are large enough, and keep the broker and PostgreSQL busy. */
static constexpr unsigned MIN_CROWD = 6;
static constexpr unsigned MAX_CROWD = 32;

/* The minimum for some commits after another writer has come between two of this broker's. */
static constexpr unsigned MIN_CONTENDED_CROWD = 2;
static constexpr unsigned CONTENDED_COMMITS = 8;

/* At a steady rate, the crowd is complete again after about one transaction, and so often late.
 * Trust grows only if it is in time after more than three quarters of the commits. */
static constexpr unsigned LOSS_IF_LATE = 3;
static constexpr unsigned TRUST_TO_WAIT = 12;
static constexpr unsigned MAX_TRUST = 24;

/* Clients that wait for their responses send nothing once they are all pending. Those with a steady
 * rate that matches the commits can be in time, but a wait adds half to their crowd. That ends the
 * trust, which takes longer to return than the peak takes to fall. */
static constexpr double MAX_GROWTH = 1.25;
static constexpr double PEAK_DECAY = 0.97;

static void end_round(struct gather *gather, bool is_in_time) {
  if (!is_in_time) {
    gather->trust -= gather->trust < LOSS_IF_LATE ? gather->trust : LOSS_IF_LATE;
  } else if (gather->trust < MAX_TRUST) {
    gather->trust++;
  }
  gather->is_awaited = false;
}

void gather_note_commit(struct gather *gather, unsigned pending, int64_t window_us,
                        int64_t now_us) {
  if (gather->is_awaited) end_round(gather, false);
  if (pending > gather->peak * MAX_GROWTH) gather->trust = 0;
  gather->peak = pending > gather->peak ? pending : gather->peak * PEAK_DECAY;
  gather->crowd = pending;
  unsigned min_crowd = gather->contended_commits > 0 ? MIN_CONTENDED_CROWD : MIN_CROWD;
  if (gather->contended_commits > 0) gather->contended_commits--;
  gather->is_awaited = pending >= min_crowd && pending <= MAX_CROWD;
  gather->until_us = now_us + window_us;
}

void gather_note_append(struct gather *gather, struct gather_end end, int64_t base_offset) {
  struct gather_end *last =
      &gather->ends[((uint64_t)end.log_id * 7 + (uint64_t)end.partition) % GATHER_PARTITIONS];
  if (last->log_id == end.log_id && last->partition == end.partition &&
      last->end_offset != base_offset) {
    gather->contended_commits = CONTENDED_COMMITS;
  }
  *last = end;
}

void gather_note_arrival(struct gather *gather, unsigned pending, int64_t now_us) {
  if (gather->is_awaited && pending >= gather->crowd) end_round(gather, now_us <= gather->until_us);
}

bool gather_is_worthwhile(const struct gather *gather) {
  return gather->trust >= TRUST_TO_WAIT && gather->contended_commits > 0;
}

int64_t gather_wait_us(const struct gather *gather, int64_t now_us) {
  bool waits = gather->is_awaited && gather->trust >= TRUST_TO_WAIT && now_us < gather->until_us;
  return waits ? gather->until_us - now_us : 0;
}
