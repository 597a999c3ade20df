/* The broker's status: its ID, gauges, readiness, and the HTTP ports that expose
 * them. */
#ifndef PGCURSUS_STATUS_H
#define PGCURSUS_STATUS_H

#include <stdbool.h>

#include "server/front_end.h"

struct db_health;
struct housekeeping;
struct listener;
struct status;

enum status_phase { STATUS_STARTING, STATUS_SERVING, STATUS_STOPPING };

/* The components may be opened later, but before the event loop runs. */
struct status_options {
  const struct services *parts;
  const struct db_health *health;
  struct listener *const *listener;
  struct housekeeping *const *housekeeping;
};

struct status *status_open(const struct status_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
void status_close(struct status *status); /* accepts NULL */

/* Opens the HTTP port and, if configured, the separate metrics port. On failure returns false and
 * sets `*reason`, which the caller frees. */
bool status_open_ports(struct status *status, char **reason) __attribute__((warn_unused_result));

/* Returns why status_open_ports() would fail, which the caller frees, or NULL. */
char *status_check_ports(const struct config *config) __attribute__((warn_unused_result));

/* Serves the management API to the wire protocols. It lives as long as `status`. */
const struct api_relay *status_api_relay(struct status *status);

/* Determines the broker ID, which lives as long as `status`. Call after opening the endpoints. */
const char *status_choose_id(struct status *status);

/* Reports readiness to the log and the service manager. */
void status_report_ready(struct status *status);
/* Periodically logs what startup is waiting for. */
void status_report_wait(struct status *status);

/* The number of descriptors that HTTP connections can take. */
unsigned status_count_descriptors(const struct config *config);
/* Reloads the certificate of the HTTP ports, if they use TLS. */
void status_reload_tls(struct status *status);

/* Fails the readiness check, and rejects new requests to the HTTP APIs. */
void status_set_stopping(struct status *status);
/* Also rejects new requests for health and metrics that need a login, which would delay an exit. */
void status_set_exiting(struct status *status);

/* Pass a control notification, or a change of users or ACLs, on to waiting HTTP requests. */
void status_notify(struct status *status, const char *text);
void status_check_users(struct status *status);
/* True if no HTTP request is in progress. */
bool status_is_idle(const struct status *status);
void status_set_connections_max(struct status *status, unsigned maximum);

/* Applies the log settings and logs the configuration's warnings. */
void status_report_config(const struct config *config);

#endif
