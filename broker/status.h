/* What a node says about itself: its names, its gauges, whether it is ready, and the HTTP ports
 * where both are found. */
#ifndef PGCURSUS_STATUS_H
#define PGCURSUS_STATUS_H

#include <stdbool.h>

#include "server/front_end.h"

struct db_health;
struct housekeeping;
struct listener;
struct status;

enum status_phase { STATUS_STARTING, STATUS_SERVING, STATUS_STOPPING };

/* What is pointed to may be opened later, but before the loop runs. */
struct status_options {
  const struct services *parts;
  const struct db_health *health;
  struct listener *const *listener;
  struct housekeeping *const *housekeeping;
};

struct status *status_open(const struct status_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
void status_close(struct status *status); /* NULL is fine */

/* Opens the health port and, when it is set, one more for metrics alone. False, with `*reason` set
 * to a text the caller frees, when one cannot be had. */
bool status_open_ports(struct status *status, char **reason) __attribute__((warn_unused_result));

/* Chooses the node's name and the address that clients are told, once the listener is open. Both
 * live as long as the status. */
void status_choose_names(struct status *status, struct services *parts);

/* Says in the log, and to whoever has started the process, that it is ready. */
void status_report_ready(struct status *status);
/* Says from time to time what a node waits for that does not get ready. */
void status_report_wait(struct status *status);

void status_set_stopping(struct status *status);
/* Nobody waits for an answer of the console. */
bool status_is_idle(const struct status *status);
void status_set_connections_maximum(struct status *status, unsigned maximum);

/* Sets the log up as the configuration says, and writes its warnings there. */
void status_report_config(const struct config *config);

#endif
