/* Implements systemd's sd_notify(3) protocol without libsystemd. Does nothing unless $NOTIFY_SOCKET
 * is set. */
#ifndef PGCURSUS_BASE_SERVICE_H
#define PGCURSUS_BASE_SERVICE_H

/* Reports that the broker accepts clients. `status` appears in systemctl status; NULL keeps the
 * previous text. */
void service_notify_ready(const char *status);

/* Reports that startup is blocked, and extends the start timeout to two minutes from now. */
void service_notify_waiting(const char *status);

/* A reload has begun; service_notify_ready() ends it. */
void service_notify_reloading(void);

/* Reports that the broker is shutting down. */
void service_notify_stopping(void);

#endif
