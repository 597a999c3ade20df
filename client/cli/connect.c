/* Connects and authenticates, and diagnoses connection failures. */
#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "cli.h"
#include "explain.h"
#include "retry.h"
#include "settings.h"

#define HINT_TIMEOUT_MS 2000

/* Timeout of the first connection attempt. A broker completes the handshake quickly, so a server
 * that stays silent for this long is probed for TLS and HTTP without waiting for --timeout-ms. */
#define FIRST_TIMEOUT_MS 3000

/* ---- options --------------------------------------------------------------------------------- */

/* Splits HOST:PORT, [v6]:PORT or HOST in place. */
static void split_address(char *address, const char **host, const char **port) {
  *host = address;
  *port = "9000";
  char *colon = strrchr(address, ':');
  char *bracket = strrchr(address, ']');
  if (colon && (!bracket || colon > bracket) && (bracket || strchr(address, ':') == colon)) {
    *colon = '\0';
    *port = colon + 1;
  }
  if (address[0] == '[' && bracket) {
    *bracket = '\0';
    *host = address + 1;
  }
}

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

/* Probes whether the port speaks HTTP. The client port also responds to an HTTP request, with a
 * status line of its own (server/sniff.c). */
static bool speaks_http(const struct pgcursus_options *options) {
  const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
  struct addrinfo *address = NULL;
  if (getaddrinfo(options->host, options->port, &hints, &address) != 0) return false;
  static const char request[] = "GET /live HTTP/1.0\r\n\r\n";
  static const char client_port[] = "HTTP/1.1 400 Wrong port";
  char response[sizeof client_port] = "";
  int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  struct pollfd entry = {.fd = fd, .events = POLLIN};
  bool is_http = fd >= 0 && connect(fd, address->ai_addr, address->ai_addrlen) == 0 &&
                 write(fd, request, sizeof request - 1) == sizeof request - 1 &&
                 poll(&entry, 1, HINT_TIMEOUT_MS) == 1 &&
                 read(fd, response, sizeof response - 1) > 0 &&
                 strncmp(response, "HTTP/", 5) == 0 && strcmp(response, client_port) != 0;
  if (fd >= 0) close(fd);
  freeaddrinfo(address);
  return is_http;
}

/* Returns a hint for a handshake that failed after the TCP connection succeeded, or "". Probes for
 * a TLS mismatch and for an HTTP port, without sending credentials. */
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
  return "";
}

/* Reports a connection failure on stderr or in `connect_problem`. Returns the exit status. */
static int fail_to_connect(const struct cli *cli, const char *problem, const char *hint) {
  if (!cli->connect_problem) return cli_error("%s%s", problem, hint);
  snprintf(cli->connect_problem, CLI_PROBLEM, "%s", problem);
  return EXIT_UNUSABLE;
}

/* Connects without authenticating. */
static struct pgcursus *open_client(struct cli *cli, struct pgcursus_options *options,
                                    int *status) {
  char problem[400];
  const char *hint = "";
  int64_t start = clock_monotonic_us();
  bool has_more = !cli->connect_problem && cli->timeout_ms > FIRST_TIMEOUT_MS;
  options->timeout_ms = has_more ? FIRST_TIMEOUT_MS : (int)cli->timeout_ms;
  struct pgcursus *client = pgcursus_connect(options, problem, sizeof problem);
  cli->connect_is_transient = !client && errno != EKEYREJECTED;
  bool is_late = clock_monotonic_us() - start >= FIRST_TIMEOUT_MS * INT64_C(1000);
  if (!client && !cli->connect_problem && strncmp(problem, "cannot ", 7) != 0) {
    hint = find_hint(options);
  }
  options->timeout_ms = (int)cli->timeout_ms;
  if (!client && has_more && is_late && !*hint) {
    client = pgcursus_connect(options, problem, sizeof problem);
  }
  *status = client ? EXIT_DONE : fail_to_connect(cli, problem, hint);
  if (client) pgcursus_set_timeout(client, (int)cli->timeout_ms);
  return client;
}

/* ---- authentication -------------------------------------------------------------------------- */

char *cli_load_password(const struct cli *cli) {
  if (!cli->password_file && cli->password) return strdup(cli->password);
  if (!cli->password_file) {
    (void)cli_error("no password for user %s: use --password-file FILE, or set $PGCURSUS_PASSWORD",
                    cli->user);
    return NULL;
  }
  FILE *file = fopen(cli->password_file, "r");
  char *line = NULL;
  size_t size = 0;
  ssize_t length = file ? getline(&line, &size, file) : -1;
  if (length < 0) {
    (void)cli_error("cannot read a password from %s: %s", cli->password_file,
                    file ? "the file is empty" : strerror(errno));
    free(line);
    line = NULL;
  } else {
    line[strcspn(line, "\r\n")] = '\0';
  }
  if (file) fclose(file);
  return line;
}

static int authenticate(struct cli *cli, struct pgcursus *client) {
  char *password = cli_load_password(cli);
  if (!password) return EXIT_UNUSABLE;
  const struct cli_field fields[] = {{"principal", cli->user}, {"token", password}};
  struct pgcursus_reply reply;
  enum pgcursus_result result = cli_call(client, "AUTH", fields, 2, &reply);
  free(password);
  cli->connect_is_transient = retry_can_succeed(client, result);
  if (result == PGCURSUS_OK || !cli->connect_problem) return cli_report(client, result);
  bool is_rejected = result == PGCURSUS_REJECTED;
  char *reason = is_rejected ? explain_error(pgcursus_last_error(client))
                             : memory_copy_text(pgcursus_problem(client));
  int status = fail_to_connect(cli, reason, "");
  free(reason);
  return is_rejected ? EXIT_REJECTED : status;
}

/* ---- connecting ------------------------------------------------------------------------------ */

struct pgcursus *cli_connect(struct cli *cli, int *status) {
  assert(cli->target == TARGET_BROKER);
  cli->connect_is_transient = false;
  *status = settings_complete(cli);
  if (*status != EXIT_DONE) return NULL;
  if (!cli->broker) {
    *status =
        fail_to_connect(cli, "the context has a database but no broker", ". Add -b HOST:PORT");
    return NULL;
  }
  enum pgcursus_compression compressions[4];
  int count = parse_compressions(cli->compression, compressions);
  if (count < 0) {
    *status =
        cli_error("invalid value \"%s\" for --compression: expected none, gzip, snappy or lz4",
                  cli->compression);
    return NULL;
  }
  char address[300];
  if (snprintf(address, sizeof address, "%s", cli->broker) >= (int)sizeof address) {
    *status = cli_error("broker address is longer than %zu bytes", sizeof address - 1);
    return NULL;
  }
  struct pgcursus_options options = {
      .compressions = compressions, .compression_count = (size_t)count, .tls = tls_of(cli)};
  split_address(address, &options.host, &options.port);
  struct pgcursus *client = open_client(cli, &options, status);
  if (client && cli->user && *cli->user) *status = authenticate(cli, client);
  if (*status == EXIT_DONE) return client;
  pgcursus_close(client);
  return NULL;
}
