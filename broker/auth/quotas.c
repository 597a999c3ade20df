#include "auth/quotas.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/reservation.h"

static CONTROL_STATEMENT(
    client_quotas,
    .base.sql =
        "SELECT c.is_enforced, q.principal, q.client_id, q.producer_byte_rate, "
        "q.consumer_byte_rate, q.request_rate FROM pgcursus_internal.quota_config() c "
        "LEFT JOIN pgcursus_internal.list_client_quotas() q ON c.is_enforced",
    .is_read_only = true);
enum quota_column {
  QUOTA_IS_ENFORCED,
  QUOTA_PRINCIPAL,
  QUOTA_CLIENT_ID,
  QUOTA_RATES /* one for each direction */
};

/* Idle buckets are swept whenever this many have been added. */
#define BUCKETS_BETWEEN_SWEEPS 1000u

/* Quotas and buckets are keyed by principal, NUL, client id. */
struct quota {
  double rates[QUOTA_DIRECTIONS]; /* bytes per second; 0: not set */
  UT_hash_handle hh;
  char key[];
};

/* The token bucket of a quota entity. */
struct bucket {
  double bytes; /* negative: throttled */
  double rate;
  int64_t filled_at_us;
  UT_hash_handle hh;
  char key[];
};

struct quotas {
  struct table_cache table;
  struct quota *quotas;
  struct bucket *buckets[QUOTA_DIRECTIONS];
  double default_request_rate;
  bool is_suspended;
  unsigned next_sweep;
  struct buffer key;
};

/* ------------------------------------------------------------------ loading */

static struct slice make_key(struct quotas *quotas, struct slice principal,
                             struct slice client_id) {
  quotas->key.length = 0;
  buffer_append_slice(&quotas->key, principal);
  buffer_append_u8(&quotas->key, 0);
  buffer_append_slice(&quotas->key, client_id);
  return buffer_slice(&quotas->key);
}

void quotas_set(struct quotas *quotas, struct slice principal, struct slice client_id,
                enum quota_direction direction, double bytes_per_second) {
  struct slice key = make_key(quotas, principal, client_id);
  struct quota *quota = NULL;
  HASH_FIND(hh, quotas->quotas, key.data, key.length, quota);
  if (quota == NULL) {
    quota = memory_allocate_zeroed(1, sizeof *quota + key.length);
    memcpy(quota->key, key.data, key.length);
    HASH_ADD_KEYPTR(hh, quotas->quotas, quota->key, key.length, quota);
  }
  quota->rates[direction] = bytes_per_second;
}

static void drop_quotas(struct quotas *quotas) {
  struct quota *quota, *next;
  HASH_ITER(hh, quotas->quotas, quota, next) {
    HASH_DEL(quotas->quotas, quota);
    free(quota);
  }
}

static void on_read(struct table_cache *table, const PGresult *rows) {
  struct quotas *quotas = container_of(table, struct quotas, table);
  if (rows == NULL) return;
  drop_quotas(quotas);
  quotas->is_suspended = PQntuples(rows) > 0 && !db_get_bool(rows, 0, QUOTA_IS_ENFORCED);
  for (int row = 0; row < PQntuples(rows); row++) {
    for (int direction = 0; direction < QUOTA_DIRECTIONS; direction++) {
      if (db_is_null(rows, row, QUOTA_RATES + direction)) continue;
      quotas_set(quotas, db_get_bytes(rows, row, QUOTA_PRINCIPAL),
                 db_get_bytes(rows, row, QUOTA_CLIENT_ID), (enum quota_direction)direction,
                 (double)db_get_int8(rows, row, QUOTA_RATES + direction));
    }
  }
}

/* ------------------------------------------------------------------ quota resolution */

/* Finds the most specific quota, in the precedence order of KIP-55. "*" is the default entity,
 * which gives each client its own bucket. If the quota does not depend on the principal or the
 * client id, that name is cleared, so that the matching clients share one bucket. */
static double find_rate(struct quotas *quotas, enum quota_direction direction,
                        struct slice *principal, struct slice *client_id) {
  struct slice none = slice_text(""), others = slice_text("*");
  const struct slice choices[][2] = {
      {*principal, *client_id}, {*principal, others}, {*principal, none}, {others, *client_id},
      {others, others},         {others, none},       {none, *client_id}, {none, others},
  };
  for (size_t i = 0; quotas->quotas && i < sizeof choices / sizeof *choices; i++) {
    struct slice key = make_key(quotas, choices[i][0], choices[i][1]);
    const struct quota *quota = NULL;
    HASH_FIND(hh, quotas->quotas, key.data, key.length, quota);
    if (quota == NULL || quota->rates[direction] <= 0) continue;
    if (choices[i][0].length == 0) *principal = none;
    if (choices[i][1].length == 0) *client_id = none;
    return quota->rates[direction];
  }
  *client_id = none;
  return direction == QUOTA_REQUESTS && !quotas->is_suspended ? quotas->default_request_rate : 0;
}

/* ------------------------------------------------------------------ buckets */

static void drop_bucket(struct bucket **buckets, struct bucket *bucket) {
  HASH_DEL(*buckets, bucket);
  free(bucket);
}

/* The bucket's current level, refilled at `rate`, which may have changed. */
static double bucket_level(const struct bucket *bucket, double rate, int64_t now_us) {
  double bytes = bucket->bytes + (double)(now_us - bucket->filled_at_us) / 1e6 * rate;
  return bytes < rate ? bytes : rate;
}

/* Drops full buckets, which are equivalent to new ones. */
static void sweep(struct quotas *quotas, int64_t now_us) {
  unsigned left = 0;
  for (unsigned i = 0; i < QUOTA_DIRECTIONS; i++) {
    struct bucket *bucket, *next;
    HASH_ITER(hh, quotas->buckets[i], bucket, next) {
      if (bucket_level(bucket, bucket->rate, now_us) >= bucket->rate) {
        drop_bucket(&quotas->buckets[i], bucket);
      } else {
        left++;
      }
    }
  }
  quotas->next_sweep = left + BUCKETS_BETWEEN_SWEEPS;
}

static struct bucket *find_bucket(struct quotas *quotas, enum quota_direction direction,
                                  struct slice key, double rate, int64_t now_us) {
  struct bucket **buckets = &quotas->buckets[direction], *bucket = NULL;
  HASH_FIND(hh, *buckets, key.data, key.length, bucket);
  if (bucket) return bucket;
  if (HASH_COUNT(*buckets) >= quotas->next_sweep) sweep(quotas, now_us);
  bucket = memory_allocate_zeroed(1, sizeof *bucket + key.length);
  memcpy(bucket->key, key.data, key.length);
  bucket->bytes = rate;
  bucket->filled_at_us = now_us;
  HASH_ADD_KEYPTR(hh, *buckets, bucket->key, key.length, bucket);
  return bucket;
}

/* Returns the client's bucket, refilled up to now, or NULL if its rate is unlimited. */
static struct bucket *refill(struct quotas *quotas, enum quota_direction direction,
                             struct slice principal, struct slice client_id) {
  double rate = quotas ? find_rate(quotas, direction, &principal, &client_id) : 0;
  if (rate <= 0) return NULL;
  int64_t now_us = clock_monotonic_us();
  struct slice key = make_key(quotas, principal, client_id);
  struct bucket *bucket = find_bucket(quotas, direction, key, rate, now_us);
  bucket->bytes = bucket_level(bucket, rate, now_us);
  bucket->rate = rate;
  bucket->filled_at_us = now_us;
  return bucket;
}

int64_t quotas_admit(struct quotas *quotas, struct slice principal) {
  struct bucket *bucket = refill(quotas, QUOTA_REQUESTS, principal, slice_text(""));
  if (bucket == NULL) return 0;
  if (bucket->bytes < 1) return (int64_t)((1 - bucket->bytes) / bucket->rate * 1e3) + 1;
  bucket->bytes -= 1;
  return 0;
}

int64_t quotas_charge(struct quotas *quotas, enum quota_direction direction, struct slice principal,
                      struct slice client_id, size_t bytes) {
  struct bucket *bucket = refill(quotas, direction, principal, client_id);
  if (bucket == NULL) return 0;
  double rate = bucket->rate;
  bucket->bytes -= (double)bytes;
  if (bucket->bytes >= 0) return 0;
  double wait_ms = -bucket->bytes / rate * 1e3;
  if (wait_ms <= QUOTA_MAX_THROTTLE_MS) return (int64_t)wait_ms + 1;
  bucket->bytes = -rate * QUOTA_MAX_THROTTLE_MS / 1e3; /* cap the debt */
  return QUOTA_MAX_THROTTLE_MS;
}

/* ------------------------------------------------------------------ listing */

void quotas_lookup(struct quotas *quotas, struct quota_use *use) {
  int64_t now_us = clock_monotonic_us();
  use->counted_at_us = 0;
  for (int direction = 0; direction < QUOTA_DIRECTIONS; direction++) {
    struct slice principal = use->principal, client_id = use->client_id;
    double rate = find_rate(quotas, (enum quota_direction)direction, &principal, &client_id);
    struct slice key = make_key(quotas, principal, client_id);
    const struct bucket *bucket = NULL;
    HASH_FIND(hh, quotas->buckets[direction], key.data, key.length, bucket);
    bool is_counted = rate > 0 && bucket;
    use->rates[direction] = rate;
    use->left[direction] = is_counted ? bucket_level(bucket, rate, now_us) : rate;
    if (is_counted && bucket->filled_at_us > use->counted_at_us) {
      use->counted_at_us = bucket->filled_at_us;
    }
  }
}

/* Fills in `use` for the entity with this key. */
static void list_key(struct quotas *quotas, struct arena *arena, const char *key, size_t length,
                     struct quota_use *use) {
  char *copy = arena_try_allocate(arena, length);
  if (copy == NULL) return;
  memcpy(copy, key, length);
  use->principal = slice_text(copy);
  use->client_id = slice_of(copy + use->principal.length + 1, length - use->principal.length - 1);
  quotas_lookup(quotas, use);
}

unsigned quotas_list(struct quotas *quotas, struct arena *arena, struct quota_use **uses) {
  sweep(quotas, clock_monotonic_us());
  const struct quota *quota, *known;
  const struct bucket *bucket, *other;
  unsigned capacity = HASH_COUNT(quotas->quotas), count = 0;
  for (int i = 0; i < QUOTA_DIRECTIONS; i++) capacity += HASH_COUNT(quotas->buckets[i]);
  *uses = arena_try_allocate_zeroed(arena, array_bytes(capacity, sizeof **uses) + 1);
  if (*uses == NULL) return 0;
  for (quota = quotas->quotas; quota; quota = quota->hh.next) {
    list_key(quotas, arena, quota->key, quota->hh.keylen, &(*uses)[count++]);
  }
  for (int i = 0; i < QUOTA_DIRECTIONS; i++) {
    for (bucket = quotas->buckets[i]; bucket; bucket = bucket->hh.next) {
      HASH_FIND(hh, quotas->quotas, bucket->key, bucket->hh.keylen, known);
      other = NULL; /* already listed for another direction */
      for (int earlier = 0; earlier < i && !other; earlier++) {
        HASH_FIND(hh, quotas->buckets[earlier], bucket->key, bucket->hh.keylen, other);
      }
      if (known || other) continue;
      list_key(quotas, arena, bucket->key, bucket->hh.keylen, &(*uses)[count]);
      count += (*uses)[count].rates[i] > 0; /* skip it if its quota was removed */
    }
  }
  return count;
}

/* ------------------------------------------------------------------ lifecycle */

struct quotas *quotas_open(struct ev_loop *loop, struct control *control) {
  struct quotas *quotas = memory_allocate_zeroed(1, sizeof *quotas);
  quotas->table = (struct table_cache){
      .loop = loop, .control = control, .statement = &client_quotas, .on_read = on_read};
  quotas->next_sweep = BUCKETS_BETWEEN_SWEEPS;
  return quotas;
}

void quotas_set_default_request_rate(struct quotas *quotas, int64_t rate) {
  quotas->default_request_rate = (double)rate;
}

void quotas_read(struct quotas *quotas) {
  table_cache_read(&quotas->table);
}

void quotas_wait_until_read(struct quotas *quotas, struct table_wait *wait) {
  table_cache_wait(&quotas->table, wait);
}

void quotas_set_listening(struct quotas *quotas, bool listening) {
  table_cache_set_listening(&quotas->table, listening);
}

void quotas_stop(struct quotas *quotas) {
  table_cache_stop(&quotas->table);
}

void quotas_close(struct quotas *quotas) {
  if (quotas == NULL) return;
  drop_quotas(quotas);
  for (unsigned i = 0; i < QUOTA_DIRECTIONS; i++) {
    struct bucket *bucket, *next;
    HASH_ITER(hh, quotas->buckets[i], bucket, next) drop_bucket(&quotas->buckets[i], bucket);
  }
  buffer_release(&quotas->key);
  free(quotas);
}

void quotas_report(enum quota_direction direction, struct slice principal) {
  static const char *const names[QUOTA_DIRECTIONS] = {[QUOTA_SENT] = "producer_byte_rate",
                                                      [QUOTA_FETCHED] = "consumer_byte_rate",
                                                      [QUOTA_REQUESTS] = "request_rate"};
  char detail[320];
  snprintf(detail, sizeof detail, "client \"%.*s\" must wait", SLICE_PRINT(principal));
  limit_report(names[direction], detail);
}
