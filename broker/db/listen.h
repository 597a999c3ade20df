/* The broker's LISTEN connection. It never stays in a transaction, is checked frequently and is
 * replaced when it stops responding. */
#ifndef PGCURSUS_DB_LISTEN_H
#define PGCURSUS_DB_LISTEN_H

#include <stdbool.h>

struct database;
struct listen;

struct listen_options {
  const struct database *database;
  /* `kind` is the argument of notify_brokers() in SQL. */
  void (*on_notify)(void *owner, const char *kind, const char *payload);
  /* Called when listening starts or stops. Notifications sent before a start were missed. */
  void (*on_change)(void *owner, bool listening);
  void *owner;
};

struct listen *listen_open(const struct listen_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
void listen_close(struct listen *listen);

#endif
