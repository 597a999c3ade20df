/* Tiered storage (KIP-405) as one broker takes part in it: it confirms that the store belongs to
 * this database, uploads and offloads closed segments, deletes retired objects, and loads blocks
 * for readers. See docs/internals/tiered-storage.md. */
#ifndef PGCURSUS_LOG_REMOTE_REMOTE_STORAGE_H
#define PGCURSUS_LOG_REMOTE_REMOTE_STORAGE_H

#include <stdbool.h>

struct block_cache;
struct config;
struct control;
struct ev_loop;
struct memory_budget;
struct remote_storage;
struct s3;

/* Connections to the store, for loads, deletions, transfers and checks. */
#define REMOTE_STORAGE_DESCRIPTORS 80u

/* Makes no request. Without remote_storage_url it only has a block cache, whose reads fail. Returns
 * NULL after logging the reason. */
struct remote_storage *remote_storage_open(struct ev_loop *loop, const struct config *config)
    __attribute__((warn_unused_result));

/* Starts the periodic work. Transfers are charged to `budget`. It and `broker_id` must stay valid.
 */
void remote_storage_start(struct remote_storage *remote, struct control *control,
                          struct memory_budget *budget, const char *broker_id);

struct block_cache *remote_storage_blocks(const struct remote_storage *remote);

/* The store's URL in its canonical form, or NULL. */
const char *remote_storage_url(const struct remote_storage *remote);

/* Likewise, its HTTP URL. */
const char *remote_storage_address(const struct remote_storage *remote);

/* NULL without remote_storage_url, and once stopped. */
struct s3 *remote_storage_s3(const struct remote_storage *remote);

/* Embedded in the caller's struct. `problem` is NULL if the store works. `has_written` is false if
 * the store was only read, because this database does not own it. */
struct remote_probe_wait {
  void (*on_done)(struct remote_probe_wait *wait, const char *problem, bool has_written);
  struct remote_probe_wait *next; /* private */
};

/* Writes, reads and deletes a small object, and calls back within seconds, possibly before it
 * returns. Concurrent callers share one probe. Requires remote_storage_s3(). */
void remote_storage_probe(struct remote_storage *remote, struct remote_probe_wait *wait);

/* Ends the requests to the store and the waits for blocks. Close `control` before freeing. Both
 * accept NULL. */
void remote_storage_stop(struct remote_storage *remote);
void remote_storage_free(struct remote_storage *remote);

#endif
