/* The issuer's current key set. A thread of its own fetches it at startup, periodically and on
 * demand. After a failure the previous keys stay in use and the fetch is retried. */
#ifndef PGCURSUS_AUTH_JWKS_CACHE_H
#define PGCURSUS_AUTH_JWKS_CACHE_H

#include <stdbool.h>
#include <stdint.h>

struct ev_loop;
struct jwks;
struct jwks_cache;

/* The strings must outlive the cache. */
struct jwks_cache_options {
  struct ev_loop *loop;
  const char *url;     /* https, http or file */
  const char *ca_path; /* "": the system's certificate authorities */
  int64_t refresh_ms;
  int64_t min_refresh_ms;          /* between fetches on demand, and after a failure */
  void (*on_fetched)(void *owner); /* a fetch has succeeded or failed */
  void *owner;
};

/* Starts the first fetch. Returns NULL if libcurl or the thread cannot be started. */
struct jwks_cache *jwks_cache_open(const struct jwks_cache_options *options)
    __attribute__((warn_unused_result));

/* NULL until a fetch has succeeded. Retain the set to keep it beyond the current callback. */
struct jwks *jwks_cache_keys(const struct jwks_cache *cache);

/* Whether the last completed fetch succeeded. */
bool jwks_cache_is_current(const struct jwks_cache *cache);

/* Starts a fetch, unless one is running or the rate limit forbids it. True if `on_fetched` will
 * follow. */
bool jwks_cache_refresh(struct jwks_cache *cache);

/* Aborts a running fetch, which takes up to a second. `on_fetched` is not called again. */
void jwks_cache_close(struct jwks_cache *cache);

#endif
