/* The web console and its JSON API on the HTTP port. */
#ifndef PGCURSUS_HTTP_CONSOLE_CONSOLE_H
#define PGCURSUS_HTTP_CONSOLE_CONSOLE_H

struct console;
struct db_health;
struct exchange;
struct listener;
struct relayed_request;
struct services;

extern const struct api console_api; /* routes.c */
extern const struct api status_api;  /* status_routes.c */

/* The referenced objects may be initialized later, but before the event loop starts. */
struct console_options {
  const struct services *parts;
  const struct db_health *health;
  struct listener *const *listener;
};

struct console *console_open(const struct console_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Responds now or asynchronously. */
void console_handle(struct console *console, struct exchange *exchange);

/* Likewise for a request that a wire protocol has received (server/api_relay.h). */
void console_relay(struct console *console, const struct relayed_request *relayed);

/* These do for waiting HTTP requests what their namesakes in server/front_end.h do. */
void console_notify(struct console *console, const char *text);
void console_check_users(struct console *console);
void console_drain(struct console *console);

/* No request may be pending, so close the services first. Accepts NULL. */
void console_close(struct console *console);

#endif
