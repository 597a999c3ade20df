#include "auth/jwks_cache.h"

#include <curl/curl.h>
#include <ev.h>
#include <stdio.h>
#include <stdlib.h>

#include "auth/jwks.h"
#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/worker.h"

/* Shorter than the default handshake timeout, because a login may wait for a fetch. */
#define FETCH_TIMEOUT_MS 5000L

struct jwks_cache {
  struct worker_job job;
  struct jwks_cache_options options;
  struct worker_pool *thread;
  ev_timer timer;
  struct jwks *keys;
  bool is_fetching, is_current, is_closing;
  int64_t next_demand_us; /* monotonic; the earliest time for a fetch on demand */
  struct metric *fetches;
  struct metric_series *key_count, *fetched_at;
  /* The result of a fetch. It belongs to the thread while `is_fetching`. */
  struct jwks *fetched;
  char error[CURL_ERROR_SIZE];
};

/* ------------------------------------------------------------------ on the thread */

/* Accepts one chunk beyond the limit, so that jwks_parse() can report the size. */
static size_t on_data(char *data, size_t size, size_t count, void *context) {
  struct buffer *body = context;
  buffer_append(body, data, size * count);
  return body->length > JWKS_MAX_BYTES ? 0 : size * count;
}

/* libcurl calls this at least once a second. */
static int on_progress(void *context, curl_off_t download_total, curl_off_t downloaded,
                       curl_off_t upload_total, curl_off_t uploaded) {
  (void)download_total;
  (void)downloaded;
  (void)upload_total;
  (void)uploaded;
  return worker_pool_is_stopping(context);
}

/* By default libcurl verifies the certificate and the host name, and follows no redirects. */
static CURLcode download(struct jwks_cache *cache, struct buffer *body, long *status) {
  const struct jwks_cache_options *options = &cache->options;
  CURL *curl = curl_easy_init();
  if (curl == NULL) return CURLE_FAILED_INIT;
  curl_easy_setopt(curl, CURLOPT_URL, options->url);
  curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
  if (*options->ca_path) {
    curl_easy_setopt(curl, CURLOPT_CAINFO, options->ca_path);
    curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
  }
  /* Unencrypted requests must stay on this machine. */
  if (strncmp(options->url, "https:", 6) != 0) curl_easy_setopt(curl, CURLOPT_PROXY, "");
  curl_easy_setopt(curl, CURLOPT_USERAGENT, "pgcursus");
  curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, FETCH_TIMEOUT_MS);
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L); /* do not wait for a stalled DNS lookup */
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, cache->error);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, body);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, cache->thread);
  CURLcode code = curl_easy_perform(curl);
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, status);
  curl_easy_cleanup(curl);
  return code;
}

static void run_fetch(struct worker_job *job) {
  struct jwks_cache *cache = container_of(job, struct jwks_cache, job);
  struct buffer body = {0};
  const char *error = NULL;
  long status = 0; /* stays 0 for a file */
  cache->error[0] = '\0';
  CURLcode code = download(cache, &body, &status);
  if (status != 0 && status != 200) {
    snprintf(cache->error, sizeof cache->error, "HTTP status %ld", status);
  } else if (code == CURLE_OK || body.length > JWKS_MAX_BYTES) {
    cache->fetched = jwks_parse(buffer_slice(&body), &error);
  } else if (cache->error[0] == '\0') {
    error = curl_easy_strerror(code);
  }
  if (error) snprintf(cache->error, sizeof cache->error, "%s", error);
  buffer_release(&body);
}

/* ------------------------------------------------------------------ on the event loop */

static void replace_keys(struct jwks_cache *cache, struct jwks *keys) {
  char count[16];
  snprintf(count, sizeof count, "%u", jwks_count(keys));
  if (jwks_count(keys) == 0) {
    report_event(REPORT_WARN, "the OAuth key set has no usable key: every token is rejected", "url",
                 cache->options.url, NULL);
  } else if (!cache->is_current || jwks_count(keys) != jwks_count(cache->keys)) {
    report_event(REPORT_INFO, "OAuth key set loaded", "url", cache->options.url, "keys", count,
                 NULL);
  }
  jwks_release(cache->keys);
  cache->keys = keys;
  metric_set(cache->key_count, jwks_count(keys));
  metric_set(cache->fetched_at, (double)clock_wall_us() / 1e6);
}

static void on_fetch_done(struct worker_job *job) {
  struct jwks_cache *cache = container_of(job, struct jwks_cache, job);
  const struct jwks_cache_options *options = &cache->options;
  if (cache->is_closing) return;
  if (cache->fetched) {
    replace_keys(cache, cache->fetched);
  } else {
    report_event(REPORT_WARN, "could not fetch the OAuth key set; keeping the current keys", "url",
                 options->url, "reason", cache->error, NULL);
  }
  cache->is_current = cache->fetched != NULL;
  cache->is_fetching = false;
  cache->fetched = NULL;
  metric_add(metric_with(cache->fetches, cache->is_current ? "ok" : "failed", NULL), 1);
  bool retries_early = !cache->is_current && options->min_refresh_ms < options->refresh_ms;
  cache->timer.repeat =
      (double)(retries_early ? options->min_refresh_ms : options->refresh_ms) / 1e3;
  ev_timer_again(options->loop, &cache->timer);
  options->on_fetched(options->owner);
}

static void start_fetch(struct jwks_cache *cache) {
  ev_timer_stop(cache->options.loop, &cache->timer);
  cache->is_fetching = true;
  cache->job = (struct worker_job){.run = run_fetch, .done = on_fetch_done};
  worker_pool_submit(cache->thread, &cache->job);
}

static void on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  start_fetch(timer->data);
}

bool jwks_cache_refresh(struct jwks_cache *cache) {
  int64_t now_us = clock_monotonic_us();
  if (!cache->is_fetching && now_us >= cache->next_demand_us) {
    cache->next_demand_us = now_us + cache->options.min_refresh_ms * 1000;
    start_fetch(cache);
  }
  return cache->is_fetching;
}

struct jwks *jwks_cache_keys(const struct jwks_cache *cache) {
  return cache->keys;
}

bool jwks_cache_is_current(const struct jwks_cache *cache) {
  return cache->is_current;
}

static void register_metrics(struct jwks_cache *cache) {
  cache->fetches = metric_counter(
      "pgcursus_oauth_jwks_fetches_total",
      "Fetches of the OAuth issuer's key set, by outcome (ok or failed).", "outcome", NULL);
  cache->key_count =
      metric_plain_gauge("pgcursus_oauth_jwks_keys", "Usable keys in the OAuth issuer's key set.");
  cache->fetched_at = metric_plain_gauge(
      "pgcursus_oauth_jwks_fetch_timestamp_seconds",
      "Time of the last successful fetch of the key set, in seconds since the Unix epoch.");
}

struct jwks_cache *jwks_cache_open(const struct jwks_cache_options *options) {
  if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) return NULL;
  struct worker_pool *thread = worker_pool_start(options->loop, 1);
  if (thread == NULL) {
    curl_global_cleanup();
    return NULL;
  }
  struct jwks_cache *cache = memory_allocate_zeroed(1, sizeof *cache);
  cache->options = *options;
  cache->thread = thread;
  register_metrics(cache);
  ev_init(&cache->timer, on_timer);
  cache->timer.data = cache;
  start_fetch(cache);
  return cache;
}

void jwks_cache_close(struct jwks_cache *cache) {
  cache->is_closing = true;
  ev_timer_stop(cache->options.loop, &cache->timer);
  worker_pool_stop(cache->thread);
  curl_global_cleanup();
  jwks_release(cache->fetched);
  jwks_release(cache->keys);
  free(cache);
}
