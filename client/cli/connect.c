/* Opens the session, and diagnoses connection failures. */
#include <assert.h>
#include <netdb.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/text_address.h"
#include "cli.h"
#include "explain.h"
#include "lines.h"
#include "settings.h"

#define HINT_TIMEOUT_MS 2000
#define PASSWORD_LIMIT (64u << 10) /* that of a request before authentication */
#define SILENCE_US 3000000         /* a rejected connection fails much sooner */

/* ---- options --------------------------------------------------------------------------------- */

static int parse_compressions(const char *names, enum pgcursus_compression *compressions) {
  char copy[64];
  if (strlen(names) >= sizeof copy) return -1;
  snprintf(copy, sizeof copy, "%s", names);
  int count = 0;
  char *rest = copy;
  for (char *name; (name = strsep(&rest, ",")) != NULL;) {
    if (count == 4 || !pgcursus_compression_by_name(name, &compressions[count])) return -1;
    count++;
  }
  return count;
}

/* Any TLS option implies --tls, so that a forgotten flag does not send secrets in plaintext. */
static const struct pgcursus_tls *tls_of(const struct cli *cli) {
  const struct pgcursus_tls *tls = &cli->tls;
  bool is_named = tls->ca_file || tls->cert_file || tls->key_file || tls->server_name;
  return cli->use_tls || is_named || tls->insecure ? tls : NULL;
}

/* ---- diagnosing failures --------------------------------------------------------------------- */

/* Sends `request` on a new connection, and stores the first bytes of the response as a string,
 * which is empty after any failure. */
static void probe(const struct pgcursus_options *options, const void *request, size_t length,
                  char *response, size_t size) {
  const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
  struct addrinfo *address = NULL;
  *response = '\0';
  if (cli_is_stopping()) return;
  if (getaddrinfo(options->host, options->port ? options->port : "9000", &hints, &address) != 0)
    return;
  int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  struct pollfd entry = {.fd = fd, .events = POLLIN};
  if (fd >= 0 && connect(fd, address->ai_addr, address->ai_addrlen) == 0 &&
      write(fd, request, length) == (ssize_t)length && poll(&entry, 1, HINT_TIMEOUT_MS) == 1) {
    ssize_t count = read(fd, response, size - 1);
    response[count > 0 ? count : 0] = '\0';
  }
  if (fd >= 0) close(fd);
  freeaddrinfo(address);
}

/* The client port also responds to an HTTP request, with a status line of its own
 * (server/sniff.c). */
static bool speaks_http(const struct pgcursus_options *options) {
  static const char request[] = "GET /live HTTP/1.0\r\n\r\n";
  static const char client_port[] = "HTTP/1.1 400 Wrong port";
  char response[sizeof client_port];
  probe(options, request, sizeof request - 1, response, sizeof response);
  return strncmp(response, "HTTP/", 5) == 0 && strcmp(response, client_port) != 0;
}

/* PostgreSQL and its poolers respond to an SSLRequest with one letter
 * (https://www.postgresql.org/docs/current/protocol-flow.html#PROTOCOL-FLOW-SSL). */
static bool speaks_postgresql(const struct pgcursus_options *options) {
  static const uint8_t ssl_request[] = {0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f};
  char response[3];
  probe(options, ssl_request, sizeof ssl_request, response, sizeof response);
  return strcmp(response, "S") == 0 || strcmp(response, "N") == 0;
}

/* Returns a hint for a handshake that failed after the TCP connection succeeded, or "". Probes for
 * a TLS mismatch and for the ports of other servers, without sending credentials. */
static const char *find_hint(const struct pgcursus_options *options) {
  static const struct pgcursus_tls any = {.insecure = true};
  struct pgcursus_options other = *options;
  char problem[400];
  other.timeout_ms = HINT_TIMEOUT_MS;
  other.tls = options->tls ? NULL : &any;
  struct pgcursus *client = pgcursus_connect(&other, problem, sizeof problem);
  pgcursus_close(client);
  if (client) {
    return options->tls ? ". This listener does not use TLS: omit the --tls options"
                        : ". This broker requires TLS: add --tls, or --tls-ca FILE";
  }
  if (!options->tls && strstr(problem, "certificate required")) {
    return ". This broker requires TLS with a client certificate: add --tls-ca, --tls-cert and "
           "--tls-key";
  }
  if (speaks_http(options)) {
    return ". This is an HTTP port; the client port is set by --listen and defaults to 9000";
  }
  if (speaks_postgresql(options)) {
    return ". This is PostgreSQL's port; the client port is set by --listen and defaults to 9000";
  }
  return "";
}

/* A hint for the session's failure to connect, or "". */
static const char *diagnose(const struct cli *cli) {
  const char *problem = pgcursus_session_error(cli->session)->readable;
  if (strncmp(problem, "cannot ", 7) == 0 || strchr(cli->broker, ',')) return "";
  char *address = memory_copy_text(cli->broker);
  struct pgcursus_options options = {.tls = tls_of(cli)};
  text_split_address(address, &options.host, &options.port);
  const char *hint = find_hint(&options);
  free(address);
  return hint;
}

/* The library gives up a handshake after a few seconds. A server that is silent, and is not of the
 * wrong kind, gets further attempts until --timeout-ms. Returns the exit status. */
static int connect_first(struct cli *cli) {
  int64_t deadline = clock_monotonic_us() + cli->timeout_ms * 1000;
  for (;;) {
    struct pgcursus *connection;
    int64_t start = clock_monotonic_us();
    enum pgcursus_result result = pgcursus_session_connection(cli->session, &connection);
    if (result != PGCURSUS_BROKEN) return cli_report_session(cli, result);
    bool was_silent = cli->retry_ms <= 0 && clock_monotonic_us() - start >= SILENCE_US;
    const char *hint = diagnose(cli);
    if (*hint || !was_silent || clock_monotonic_us() >= deadline || cli_is_stopping()) {
      return cli_error("%s%s", pgcursus_session_error(cli->session)->readable, hint);
    }
  }
}

/* ---- authentication -------------------------------------------------------------------------- */

char *cli_read_password(const char *path) {
  struct line_reader reader;
  char *files[] = {(char *)(uintptr_t)path}, *password = NULL;
  lines_open(&reader, files, 1, PASSWORD_LIMIT);
  struct slice line;
  const char *problem;
  if (lines_wait(&reader, &line, &problem)) {
    password = memory_copy_slice(line);
  } else {
    (void)cli_error("cannot read a password from %s: %s", lines_name(&reader),
                    problem ? problem : "the file is empty");
  }
  lines_close(&reader);
  return password;
}

char *cli_load_password(const struct cli *cli) {
  if (!cli->password_file && cli->password) return strdup(cli->password);
  if (!cli->password_file) {
    /* After the command, the option can have another meaning, as in `user add`. */
    (void)cli_error(
        "no password for user %s: put --password-file FILE before the command, or set "
        "$PGCURSUS_PASSWORD",
        cli->user);
    return NULL;
  }
  /* Standard input belongs to the command. */
  return cli_read_password(strcmp(cli->password_file, "-") == 0 ? "./-" : cli->password_file);
}

/* ---- the session ----------------------------------------------------------------------------- */

static void announce_retry(void *cli, const struct pgcursus_error *error) {
  char *reason = explain_error(error);
  cli_notice(cli, "%s; retrying", reason);
  free(reason);
}

static bool should_stop(void *cli) {
  (void)cli;
  return cli_is_stopping();
}

static int retry_ms_of(const struct cli *cli) {
  return cli->retry_ms > 0 ? (int)cli->retry_ms : -1;
}

struct pgcursus_session *cli_new_session(struct cli *cli, int *status) {
  assert(cli->target == TARGET_BROKER);
  *status = settings_complete(cli);
  if (*status != EXIT_DONE) return NULL;
  if (!cli->broker) {
    *status = cli_error("the context has a database but no broker. Add -b HOST:PORT");
    return NULL;
  }
  struct pgcursus_config config = {.brokers = cli->broker,
                                   .user = cli->user && *cli->user ? cli->user : NULL,
                                   .tls = tls_of(cli),
                                   .timeout_ms = (int)cli->timeout_ms,
                                   .retry_ms = retry_ms_of(cli),
                                   .context = cli,
                                   .on_retry = announce_retry,
                                   .should_stop = should_stop};
  int count = parse_compressions(cli->compression, config.compressions);
  if (count < 0) {
    *status =
        cli_error("invalid value \"%s\" for --compression: expected none, gzip, snappy or lz4",
                  cli->compression);
    return NULL;
  }
  config.compression_count = (size_t)count;
  char *password = config.user ? cli_load_password(cli) : NULL;
  if (config.user && !password) {
    *status = EXIT_UNUSABLE;
    return NULL;
  }
  config.password = password;
  struct pgcursus_session *session = pgcursus_session_open(&config);
  free(password);
  if (!session) *status = cli_error("out of memory");
  return session;
}

int cli_open(struct cli *cli) {
  if (cli->session == NULL) {
    int status;
    cli->session = cli_new_session(cli, &status);
    return cli->session ? connect_first(cli) : status;
  }
  pgcursus_session_set_retry(cli->session, retry_ms_of(cli));
  struct pgcursus *connection;
  return cli_report_session(cli, pgcursus_session_connection(cli->session, &connection));
}

int cli_persist(struct cli *cli) {
  int status = cli_open(cli);
  if (cli->retry_ms < 0) cli->retry_ms = CLI_RETRY_MS;
  return status == EXIT_DONE ? cli_open(cli) : status;
}

struct pgcursus *cli_connection(const struct cli *cli) {
  struct pgcursus *connection;
  (void)!pgcursus_session_connection(cli->session, &connection);
  assert(connection);
  return connection;
}
