#include "auth/oauth.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "auth/jwks.h"
#include "auth/jwks_cache.h"
#include "auth/oauthbearer.h"
#include "base/arena.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/reservation.h"

/* Logins that may wait for the key set. Forged key IDs and a slow issuer must not be able to fill
 * the HTTP listener's limit of concurrent requests. */
#define MAX_AWAITING_KEYS 16u

struct oauth {
  /* Copies of the settings. A reference to the configuration would keep all its successors. */
  struct arena settings;
  struct jwt_rules rules;
  struct worker_pool *workers;
  struct jwks_cache *cache; /* NULL: stopped */
  struct login_queue *queue;
  struct oauth_login *awaiting_keys;
  bool is_verifying; /* one at a time, so the queue decides the order */
  bool is_choosing;
  struct metric *tokens;
};

static void choose_next(struct oauth *oauth);

static void finish(struct oauth_login *login, enum oauth_outcome outcome) {
  bool is_decided = outcome == OAUTH_ACCEPTED || outcome == OAUTH_REJECTED;
  const char *label = is_decided ? jwt_verdict_name(login->verdict) : "unavailable";
  metric_add(metric_with(login->oauth->tokens, label, NULL), 1);
  if (outcome == OAUTH_REJECTED) {
    report_event(REPORT_WARN, "authentication failed: invalid bearer token", "address",
                 login->address, "reason", jwt_verdict_message(login->verdict), NULL);
  }
  login->state = OAUTH_IDLE;
  login->on_done(login, outcome);
}

static void enqueue(struct oauth_login *login) {
  login->state = OAUTH_QUEUED;
  login->ticket = (struct login_ticket){.address = slice_text(login->address)};
  login_queue_add(login->oauth->queue, &login->ticket);
}

/* ------------------------------------------------------------------ unknown keys */

/* The issuer may have rotated its keys. While it is unreachable, the token may be valid, so the
 * client gets an error that it can retry. */
static void handle_unknown_key(struct oauth_login *login, bool keys_have_changed) {
  struct oauth *oauth = login->oauth;
  if (keys_have_changed) {
    enqueue(login);
  } else if (login->has_awaited_keys || !jwks_cache_refresh(oauth->cache)) {
    finish(login, jwks_cache_is_current(oauth->cache) ? OAUTH_REJECTED : OAUTH_NO_KEYS);
  } else if (reservation_total(RESERVED_OAUTH_KEY_WAITS) >= MAX_AWAITING_KEYS) {
    limit_report("oauth_key_waits", "a login was rejected");
    finish(login, OAUTH_NO_KEYS);
  } else {
    login->state = OAUTH_AWAITS_KEYS;
    login->has_awaited_keys = true;
    DL_APPEND(oauth->awaiting_keys, login);
    reservation_take(RESERVED_OAUTH_KEY_WAITS, 1);
  }
}

static void end_wait_for_keys(struct oauth_login *login) {
  DL_DELETE(login->oauth->awaiting_keys, login);
  reservation_return(RESERVED_OAUTH_KEY_WAITS, 1);
}

static void on_fetched(void *owner) {
  struct oauth *oauth = owner;
  while (oauth->awaiting_keys) {
    struct oauth_login *login = oauth->awaiting_keys;
    end_wait_for_keys(login);
    enqueue(login);
  }
  choose_next(oauth);
}

/* ------------------------------------------------------------------ verification */

static void run_verification(struct worker_job *job) {
  struct oauth_login *login = container_of(job, struct oauth_login, job);
  int64_t started_us = clock_monotonic_us();
  login->verdict = jwt_verify(login->token, login->keys, &login->oauth->rules,
                              clock_wall_us() / 1000, &login->claims);
  if (login->verdict != JWT_VALID) return;
  login->expires_us = started_us + login->claims.lifetime_ms * 1000;
  if (!oauthbearer_authorizes(login->authorization_id, login->claims.subject)) {
    login->verdict = JWT_OTHER_SUBJECT;
  }
}

static void on_verified(struct worker_job *job) {
  struct oauth_login *login = container_of(job, struct oauth_login, job);
  struct oauth *oauth = login->oauth;
  assert(login->state == OAUTH_VERIFYING);
  bool keys_have_changed = oauth->cache && login->keys != jwks_cache_keys(oauth->cache);
  jwks_release(login->keys);
  login->keys = NULL;
  oauth->is_verifying = false;
  if (oauth->cache == NULL) {
    finish(login, OAUTH_TIMED_OUT);
  } else if (login->verdict == JWT_UNKNOWN_KEY) {
    handle_unknown_key(login, keys_have_changed);
  } else if (login->verdict == JWT_VALID) {
    login_queue_refund(oauth->queue, &login->ticket);
    finish(login, OAUTH_ACCEPTED);
  } else {
    finish(login, OAUTH_REJECTED);
  }
  choose_next(oauth);
}

static struct oauth_login *take_next(struct oauth *oauth) {
  struct login_ticket *ticket = login_queue_take(oauth->queue);
  if (ticket == NULL) return NULL;
  return container_of(ticket, struct oauth_login, ticket);
}

static void choose_next(struct oauth *oauth) {
  if (oauth->is_choosing) return; /* a login's callback may start another */
  oauth->is_choosing = true;
  struct oauth_login *login;
  while (!oauth->is_verifying && (login = take_next(oauth)) != NULL) {
    if (oauth->cache == NULL || clock_monotonic_us() > login->deadline_us) {
      if (oauth->cache) limit_report("logins", "a login timed out in the queue");
      finish(login, OAUTH_TIMED_OUT);
      continue;
    }
    login->state = OAUTH_VERIFYING;
    login->keys = jwks_retain(jwks_cache_keys(oauth->cache));
    login->job = (struct worker_job){.run = run_verification, .done = on_verified};
    oauth->is_verifying = true;
    worker_pool_submit(oauth->workers, &login->job);
  }
  oauth->is_choosing = false;
}

void oauth_verify(struct oauth *oauth, struct oauth_login *login) {
  login->oauth = oauth;
  enqueue(login);
  choose_next(oauth);
}

void oauth_cancel(struct oauth_login *login) {
  if (login->state == OAUTH_QUEUED) {
    login_queue_remove(login->oauth->queue, &login->ticket);
  } else if (login->state == OAUTH_AWAITS_KEYS) {
    end_wait_for_keys(login);
  } else {
    return;
  }
  finish(login, OAUTH_TIMED_OUT);
}

/* ------------------------------------------------------------------ lifecycle */

static const char *copy_setting(struct oauth *oauth, const char *text) {
  return arena_copy_text(&oauth->settings, slice_text(text));
}

struct oauth *oauth_open(struct ev_loop *loop, struct worker_pool *workers,
                         const struct config *config) {
  struct oauth *oauth = memory_allocate_zeroed(1, sizeof *oauth);
  oauth->rules = (struct jwt_rules){
      .issuer = copy_setting(oauth, config->sasl_oauthbearer_expected_issuer),
      .audiences = copy_setting(oauth, config->sasl_oauthbearer_expected_audience),
      .subject_claim = copy_setting(oauth, config->sasl_oauthbearer_sub_claim_name),
      .clock_skew_ms = config->sasl_oauthbearer_clock_skew_seconds * 1000};
  oauth->workers = workers;
  oauth->queue = login_queue_create();
  oauth->tokens = metric_counter("pgcursus_oauth_tokens_total",
                                 "Bearer tokens presented, by outcome: accepted, unavailable, or "
                                 "the reason for the rejection.",
                                 "outcome", NULL);
  oauth->cache = jwks_cache_open(&(struct jwks_cache_options){
      .loop = loop,
      .url = copy_setting(oauth, config->sasl_oauthbearer_jwks_endpoint_url),
      .ca_path = copy_setting(oauth, config->sasl_oauthbearer_jwks_endpoint_ca_path),
      .refresh_ms = config->sasl_oauthbearer_jwks_endpoint_refresh_ms,
      .min_refresh_ms = config->sasl_oauthbearer_jwks_endpoint_min_refresh_ms,
      .on_fetched = on_fetched,
      .owner = oauth,
  });
  if (oauth->cache) return oauth;
  oauth_close(oauth);
  return NULL;
}

void oauth_stop(struct oauth *oauth) {
  if (oauth == NULL) return;
  jwks_cache_close(oauth->cache);
  oauth->cache = NULL;
  on_fetched(oauth);
}

void oauth_close(struct oauth *oauth) {
  if (oauth == NULL) return;
  assert(oauth->cache == NULL && !oauth->is_verifying);
  login_queue_free(oauth->queue);
  arena_release(&oauth->settings);
  free(oauth);
}
