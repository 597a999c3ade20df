#include "auth/login_throttle.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/password_hash.h"
#include "base/subnet.h"

#define SLOTS 4096u

struct login_throttle {
  uint8_t key[PASSWORD_HASH_SIZE]; /* secret, so that a client cannot choose collisions */
  /* Leaky buckets, each stored as the time at which it will be empty. */
  int64_t addresses[SLOTS], principals[SLOTS], pairs[SLOTS];
  uint64_t known_pairs[SLOTS]; /* pairs that have logged in */
};

struct login_throttle *login_throttle_create(void) {
  struct login_throttle *throttle = memory_allocate_zeroed(1, sizeof *throttle);
  random_bytes(throttle->key, sizeof throttle->key);
  return throttle;
}

void login_throttle_free(struct login_throttle *throttle) {
  free(throttle);
}

static uint64_t hash_of(const struct login_throttle *throttle, struct slice text) {
  uint8_t digest[PASSWORD_HASH_SIZE];
  uint64_t hash;
  password_digest(slice_of(throttle->key, sizeof throttle->key), text, digest);
  memcpy(&hash, digest, sizeof hash);
  return hash;
}

struct login_origin login_throttle_origin(const struct login_throttle *throttle,
                                          struct slice address, struct slice principal) {
  char network[INET6_ADDRSTRLEN];
  struct login_origin origin = {.address = hash_of(throttle, subnet_of_host(address, network)),
                                .principal = hash_of(throttle, principal)};
  origin.pair = origin.address * 3 + origin.principal;
  return origin;
}

static bool is_full(int64_t empty_at_us, int64_t now_us) {
  return empty_at_us - now_us > (int64_t)(LOGIN_THROTTLE_BURST - 1) * LOGIN_THROTTLE_INTERVAL_US;
}

static void fill(int64_t *empty_at_us, int64_t now_us) {
  if (is_full(*empty_at_us, now_us)) return;
  *empty_at_us = (*empty_at_us > now_us ? *empty_at_us : now_us) + LOGIN_THROTTLE_INTERVAL_US;
}

bool login_throttle_allows(const struct login_throttle *throttle, struct login_origin origin,
                           int64_t now_us) {
  if (throttle->known_pairs[origin.pair % SLOTS] == origin.pair) {
    return !is_full(throttle->pairs[origin.pair % SLOTS], now_us);
  }
  return !is_full(throttle->addresses[origin.address % SLOTS], now_us) &&
         !is_full(throttle->principals[origin.principal % SLOTS], now_us);
}

void login_throttle_record_failure(struct login_throttle *throttle, struct login_origin origin,
                                   int64_t now_us) {
  fill(&throttle->addresses[origin.address % SLOTS], now_us);
  fill(&throttle->principals[origin.principal % SLOTS], now_us);
  if (throttle->known_pairs[origin.pair % SLOTS] == origin.pair) {
    fill(&throttle->pairs[origin.pair % SLOTS], now_us);
  }
}

void login_throttle_record_success(struct login_throttle *throttle, struct login_origin origin) {
  throttle->known_pairs[origin.pair % SLOTS] = origin.pair;
}
