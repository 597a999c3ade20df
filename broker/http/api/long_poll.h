/* Admits the requests that wait for records, and ends their wait through `request.on_cancel`: on
 * disconnect, on shutdown, and when the client loses its rights.
 *
 * They have their own slots (rest_max_waiting_requests), of which one principal gets half. */
#ifndef PGCURSUS_HTTP_API_LONG_POLL_H
#define PGCURSUS_HTTP_API_LONG_POLL_H

#include <ev.h>
#include <stdbool.h>
#include <stdint.h>

struct api_call;

/* Embedded, zeroed, in the handler's state. */
struct long_poll {
  struct api_call *call; /* NULL: not in the list */
  bool is_over_limit;
  ev_io watcher;
  struct long_poll *prev, *next; /* utlist */
};

/* Call it once, before the other functions. */
void long_polls_register_metrics(void);

/* Returns the milliseconds that the call may wait: its parameter `wait_ms`, or less. The handler
 * must set `request.on_cancel` before it returns to the event loop. */
int64_t long_poll_begin(struct long_poll *poll, struct api_call *call);

/* Call it if there are no records. If the call was not allowed to wait, sends an error and returns
 * true, because the client would repeat an empty response in a tight loop. */
bool long_poll_reject_empty(const struct long_poll *poll, struct api_call *call)
    __attribute__((warn_unused_result));

/* Call it when the request is freed. Harmless without long_poll_begin(). */
void long_poll_end(struct long_poll *poll);

/* End all waits of a list, or those that are no longer permitted. */
void long_polls_stop(struct long_poll *polls);
void long_polls_check_rights(struct long_poll *polls);

#endif
