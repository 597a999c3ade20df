/* Expands connection strings. May block on DNS, but never on a server. */
#include "db/hosts.h"

#include <limits.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"

/* Appends keyword='value'; see "Keyword/Value Connection Strings" in libpq's manual. */
static void append_option(struct buffer *out, const char *keyword, const char *value) {
  buffer_append_format(out, "%s='", keyword);
  for (; value && *value; value++) {
    if (*value == '\'' || *value == '\\') buffer_append_u8(out, '\\');
    buffer_append(out, value, 1);
  }
  buffer_append_text(out, "' ");
}

/* Returns the connection string with one host in place of its lists, or NULL if it is invalid.
 *
 * An empty element selects libpq's default. The host cannot be passed as further keywords, because
 * PQconnectStartParams() ignores empty values, and would then use the whole list. */
static char *narrow_conninfo(const char *conninfo, const struct db_host *host) {
  PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
  if (options == NULL) return NULL;
  struct buffer out = {0};
  for (const PQconninfoOption *option = options; option->keyword; option++) {
    if (option->val) append_option(&out, option->keyword, option->val);
  }
  PQconninfoFree(options);
  append_option(&out, "host", host->host);
  append_option(&out, "hostaddr", host->address);
  append_option(&out, "port", host->port);
  buffer_append_u8(&out, '\0');
  return (char *)out.data;
}

static const char *value_of(const PQconninfoOption *options, const char *keyword) {
  for (; options && options->keyword; options++) {
    if (strcmp(options->keyword, keyword) == 0) return options->val;
  }
  return NULL;
}

/* Returns target_session_attrs, or NULL to keep that of the connection string. With read-write,
 * libpq would reject a primary that is read-only, although it can serve reads. */
static const char *choose_session_attrs(const struct db_hosts *hosts) {
  if (hosts->wants_standby) return "standby";
  PQconninfoOption *options = PQconninfoParse(hosts->conninfo, NULL);
  const char *given = value_of(options, "target_session_attrs");
  bool wants_primary = given == NULL || strcmp(given, "read-write") == 0;
  PQconninfoFree(options);
  return wants_primary ? "primary" : NULL;
}

/* In libpq a later keyword wins, so defaults precede the connection string (expanded from dbname)
 * and required values follow it. Keywords with a NULL value are ignored. The application name is
 * required, because SQL recognizes a broker's sessions by it. */
static PGconn *start(const struct db_hosts *hosts, const struct db_host *host,
                     const char *channel_binding) {
  bool is_expanded = host->host || host->address;
  char *narrowed = is_expanded ? narrow_conninfo(hosts->conninfo, host) : NULL;
  const char *const keywords[] = {"tcp_user_timeout",
                                  "keepalives_idle",
                                  "keepalives_interval",
                                  "keepalives_count",
                                  "dbname",
                                  "application_name",
                                  "client_encoding",
                                  "channel_binding",
                                  "target_session_attrs",
                                  NULL};
  const char *const values[] = {"10000",
                                "10",
                                "5",
                                "3",
                                narrowed ? narrowed : hosts->conninfo,
                                hosts->application_name,
                                "UTF8",
                                channel_binding,
                                choose_session_attrs(hosts),
                                NULL};
  PGconn *pg = PQconnectStartParams(keywords, values, 1);
  free(narrowed);
  return pg;
}

/* Counts the elements of a comma-separated list, including empty ones. NULL and "" have none. */
static unsigned count_elements(const char *list) {
  if (list == NULL || *list == '\0') return 0;
  unsigned count = 1;
  for (; *list; list++) count += *list == ',';
  return count;
}

/* A copy of element `number`, or of the last one; "" if there is no list. */
static char *element(const char *list, unsigned number) {
  if (list == NULL) list = "";
  for (const char *comma; number > 0 && (comma = strchr(list, ',')) != NULL; number--) {
    list = comma + 1;
  }
  char *copy = memory_copy_text(list);
  copy[strcspn(copy, ",")] = '\0';
  return copy;
}

/* Takes ownership of the strings. */
static void add(struct db_hosts *hosts, char *host, char *address, char *port) {
  hosts->list = memory_resize(hosts->list, array_bytes(hosts->count + 1, sizeof *hosts->list));
  hosts->list[hosts->count++] = (struct db_host){.host = host, .address = address, .port = port};
}

/* Adds every address of a host. An unresolvable name is added as is, so that libpq reports the
 * error. Takes ownership of the strings. */
static void add_addresses(struct db_hosts *hosts, char *host, char *port) {
  const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
  struct addrinfo *found = NULL;
  bool is_socket = host[0] == '/' || host[0] == '@' || host[0] == '\0';
  if (is_socket || getaddrinfo(host, NULL, &hints, &found) != 0 || found == NULL) {
    add(hosts, host, NULL, port);
    return;
  }
  for (const struct addrinfo *one = found; one; one = one->ai_next) {
    char address[NI_MAXHOST];
    if (getnameinfo(one->ai_addr, one->ai_addrlen, address, sizeof address, NULL, 0,
                    NI_NUMERICHOST) == 0) {
      add(hosts, memory_copy_text(host), memory_copy_text(address), memory_copy_text(port));
    }
  }
  freeaddrinfo(found);
  free(host);
  free(port);
}

/* Returns the number of hosts, or 0 if none is named or the lists differ in length. libpq then uses
 * its default socket, or reports the error. */
static unsigned count_hosts(const PQconninfoOption *options) {
  unsigned names = count_elements(value_of(options, "host")),
           addresses = count_elements(value_of(options, "hostaddr")),
           ports = count_elements(value_of(options, "port"));
  unsigned count = addresses ? addresses : names;
  return (names && names != count) || (ports > 1 && ports != count) ? 0 : count;
}

static void add_host(struct db_hosts *hosts, const PQconninfoOption *options, unsigned number) {
  char *host = element(value_of(options, "host"), number),
       *address = element(value_of(options, "hostaddr"), number),
       *port = element(value_of(options, "port"), number);
  if (*address) {
    add(hosts, host, address, port);
  } else {
    free(address);
    add_addresses(hosts, host, port);
  }
}

/* libpq exposes the effective options, including service files and the environment, only for a
 * PGconn. An invalid channel_binding makes this one fail before it connects. */
static PQconninfoOption *read_options(const struct db_hosts *hosts) {
  const struct db_host as_given = {.host = NULL};
  PGconn *pg = start(hosts, &as_given, "impossible");
  PQconninfoOption *options = PQconninfo(pg);
  PQfinish(pg);
  return options;
}

/* Lists the hosts from `first` up to but excluding `end`, as far as they exist. */
static void find_range(struct db_hosts *hosts, unsigned first, unsigned end) {
  PQconninfoOption *options = read_options(hosts);
  const char *seconds = value_of(options, "connect_timeout");
  if (seconds && strtol(seconds, NULL, 10) > 0)
    hosts->timeout_ms = strtol(seconds, NULL, 10) * 1000;
  unsigned count = count_hosts(options);
  for (unsigned i = first; i < end && i < count; i++) add_host(hosts, options, i);
  if (hosts->count == 0) add(hosts, NULL, NULL, NULL);
  PQconninfoFree(options);
}

void db_hosts_find(struct db_hosts *hosts, const char *conninfo, const char *application_name,
                   int64_t timeout_ms) {
  *hosts = (struct db_hosts){
      .conninfo = conninfo, .application_name = application_name, .timeout_ms = timeout_ms};
  find_range(hosts, 0, UINT_MAX);
}

void db_hosts_find_standby(struct db_hosts *hosts, const char *conninfo,
                           const char *application_name, int64_t timeout_ms, unsigned number) {
  *hosts = (struct db_hosts){.conninfo = conninfo,
                             .application_name = application_name,
                             .timeout_ms = timeout_ms,
                             .wants_standby = true};
  find_range(hosts, number, number + 1);
}

char *db_hosts_label(const char *conninfo, unsigned number) {
  PQconninfoOption *options =
      read_options(&(struct db_hosts){.conninfo = conninfo, .wants_standby = true});
  const char *names = value_of(options, "host");
  char *label = NULL;
  if (number < count_hosts(options)) {
    char *host = element(names && *names ? names : value_of(options, "hostaddr"), number),
         *port = element(value_of(options, "port"), number);
    label = memory_format("%s:%s", host, port);
    free(host);
    free(port);
  } else if (number == 0) {
    label = memory_copy_text("default");
  }
  PQconninfoFree(options);
  return label;
}

static void release_host(struct db_host *host) {
  free(host->host);
  free(host->address);
  free(host->port);
}

void db_hosts_release(struct db_hosts *hosts) {
  for (unsigned i = 0; i < hosts->count; i++) release_host(&hosts->list[i]);
  free(hosts->list);
}

char *db_host_name(const struct db_host *host) {
  return memory_format("%s,%s,%s", host->host ? host->host : "", host->address ? host->address : "",
                       host->port ? host->port : "");
}

/* Returns the position of the named host, or hosts->count. */
static unsigned find_host(const struct db_hosts *hosts, const char *name) {
  for (unsigned i = 0; name && i < hosts->count; i++) {
    char *own = db_host_name(&hosts->list[i]);
    bool is_it = strcmp(own, name) == 0;
    free(own);
    if (is_it) return i;
  }
  return hosts->count;
}

void db_hosts_move_to_front(struct db_hosts *hosts, unsigned number) {
  struct db_host preferred = hosts->list[number];
  memmove(&hosts->list[1], &hosts->list[0], number * sizeof preferred);
  hosts->list[0] = preferred;
}

bool db_hosts_prefer(struct db_hosts *hosts, const char *name) {
  unsigned number = find_host(hosts, name);
  if (number < hosts->count) db_hosts_move_to_front(hosts, number);
  return number < hosts->count;
}

bool db_hosts_remove(struct db_hosts *hosts, const char *name) {
  unsigned number = find_host(hosts, name);
  if (number == hosts->count) return false;
  release_host(&hosts->list[number]);
  hosts->list[number] = hosts->list[--hosts->count];
  return true;
}

PGconn *db_hosts_start(const struct db_hosts *hosts, unsigned number) {
  return start(hosts, &hosts->list[number], NULL);
}
