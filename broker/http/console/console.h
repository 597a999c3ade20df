/* The console: pages for people on the HTTP port, and the JSON API that they use. */
#ifndef PGCURSUS_HTTP_CONSOLE_CONSOLE_H
#define PGCURSUS_HTTP_CONSOLE_CONSOLE_H

#include <stdbool.h>

struct console;
struct db_health;
struct exchange;
struct listener;
struct parts;

/* What is pointed to may be opened later, but before the loop runs. */
struct console_options {
  const struct parts *parts;
  const struct db_health *health;
  struct listener *const *listener;
};

struct console *console_open(const struct console_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Leads to an answer, at once or later. */
void console_handle(struct console *console, struct exchange *exchange);

/* Everything that was asked must have been answered: the parts are closed. NULL is fine. */
void console_close(struct console *console);

#endif
