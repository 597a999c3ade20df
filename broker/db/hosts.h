/* Expands a connection string into its hosts and their addresses. libpq tries them sequentially,
 * each with the full timeout; once expanded, they can be tried in parallel (db/race.h). */
#ifndef PGCURSUS_DB_HOSTS_H
#define PGCURSUS_DB_HOSTS_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

/* An empty or NULL field selects libpq's default. If all are NULL, the connection string applies.
 */
struct db_host {
  char *host;
  char *address;
  char *port;
};

struct db_hosts {
  const char *conninfo;
  const char *application_name;
  struct db_host *list; /* at least one */
  unsigned count;
  int64_t timeout_ms; /* the connection string's connect_timeout, or the default */
  bool wants_standby; /* overrides target_session_attrs */
};

/* Lists the hosts in libpq's order, honouring service files, PG* variables and port lists. A string
 * that is invalid or names no host yields one entry that is passed to libpq unchanged. Blocks on
 * DNS. The strings are not copied and must outlive `hosts`. */
void db_hosts_find(struct db_hosts *hosts, const char *conninfo, const char *application_name,
                   int64_t timeout_ms);

/* Like db_hosts_find(), but lists only the addresses of host `number` of the connection string,
 * counted from 0. Connections to them succeed only while the server is in recovery. */
void db_hosts_find_standby(struct db_hosts *hosts, const char *conninfo,
                           const char *application_name, int64_t timeout_ms, unsigned number);
void db_hosts_release(struct db_hosts *hosts);

/* Returns "HOST:PORT" for host `number` of the connection string, or NULL beyond the last one.
 * There is at least one. Does not block on DNS. The caller frees it. */
char *db_hosts_label(const char *conninfo, unsigned number) __attribute__((warn_unused_result));

/* Returns a string that identifies the host. The caller frees it. */
char *db_host_name(const struct db_host *host);

/* Moves the named host to the front. Returns false if `name` is NULL or unknown. */
bool db_hosts_prefer(struct db_hosts *hosts, const char *name);
void db_hosts_move_to_front(struct db_hosts *hosts, unsigned number);

/* Removes the named host, which may leave none. Returns false if `name` is NULL or unknown. */
bool db_hosts_remove(struct db_hosts *hosts, const char *name);

/* Starts an asynchronous connection to one host, like PQconnectStartParams(). Keepalives and
 * target_session_attrs=primary are defaults that the connection string may override; the client
 * encoding is always UTF-8. read-write also means primary: the caller checks whether the server
 * accepts writes. */
PGconn *db_hosts_start(const struct db_hosts *hosts, unsigned number);

#endif
