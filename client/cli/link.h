/* A connection that reconnects automatically, for long-running commands.
 *
 * It never sleeps: after a failure it is paused, and the owner calls again when the backoff has
 * passed. */
#ifndef PGCURSUS_CLI_LINK_H
#define PGCURSUS_CLI_LINK_H

#include "cli.h"
#include "retry.h"

/* Initialize by zeroing and setting `cli`. */
struct link {
  struct cli *cli;
  struct pgcursus *client; /* NULL: not connected */
  struct retry retry;
  int64_t paused_until; /* monotonic microseconds; 0: not paused */
};

/* Connects if necessary once the backoff has passed. `client` may still be NULL after EXIT_DONE.
 * Any other status is fatal and has been reported. */
int link_connect(struct link *link, int64_t now) __attribute__((warn_unused_result));

/* Handles a result other than OK and AGAIN. Returns EXIT_DONE if the caller should retry after the
 * backoff, possibly on a new connection; requests in flight are lost. Otherwise reports the error
 * and returns the exit status. */
int link_handle_error(struct link *link, enum pgcursus_result result, int64_t now)
    __attribute__((warn_unused_result));

/* Closes the connection and schedules a retry, like link_handle_error(). */
int link_lose(struct link *link, const char *reason, int64_t now)
    __attribute__((warn_unused_result));

/* Resets the backoff after a successful response. */
void link_note_success(struct link *link);

/* True if connected and not paused. */
bool link_is_open(const struct link *link, int64_t now);

void link_close(struct link *link);

#endif
