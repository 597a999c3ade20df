/* `doctor`: prints the findings of the broker's checks, and tests the advertised addresses. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api_client.h"
#include "base/memory.h"

#define PROBE_TIMEOUT_MS 10000

/* Most severe first. */
static const struct {
  const char *name, *colour;
} severities[] = {{"error", "\033[1;31m"}, {"warning", "\033[1;33m"}, {"notice", "\033[1m"}};
enum { SEVERITY_COUNT = sizeof severities / sizeof *severities };

/* The index in `severities`, or -1. */
static int find_severity(const char *name) {
  for (int i = 0; name && i < SEVERITY_COUNT; i++) {
    if (strcmp(severities[i].name, name) == 0) return i;
  }
  return -1;
}

/* Connects as a client would after reading the metadata, which also verifies the broker's
 * certificate for that address. No password is sent. */
static void check_address(const struct cli *cli, struct json_object *broker,
                          struct json_object *findings) {
  char problem[CLI_PROBLEM] = "";
  struct cli probe = *cli;
  probe.broker = api_string(broker, "address");
  probe.user = NULL;
  probe.connect_problem = problem;
  if (probe.timeout_ms > PROBE_TIMEOUT_MS) probe.timeout_ms = PROBE_TIMEOUT_MS;
  int status;
  pgcursus_close(cli_connect(&probe, &status));
  if (status == EXIT_DONE) return;
  char *message = memory_format("Broker %s advertises %s, which does not work from here: %s.",
                                api_string(broker, "id"), probe.broker, problem);
  const char *advice =
      "Kafka clients on this machine will fail too. Set the broker's advertise to an address that "
      "clients can reach and, with TLS, that its certificate names.";
  json_object_array_add(findings, API_FIELDS({"check", "advertised_address"}, {"severity", "error"},
                                             {"message", message}, {"advice", advice}));
  free(message);
}

static void print_finding(struct json_object *finding, int severity) {
  bool has_colours = cli_has_colours(STDOUT_FILENO);
  printf("%s%-7s%s  %s\n", has_colours ? severities[severity].colour : "",
         severities[severity].name, has_colours ? "\033[0m" : "", api_string(finding, "check"));
  table_print_line("         %s", api_string(finding, "message"));
  table_print_line("         Fix: %s", api_string(finding, "advice"));
  putchar('\n');
}

/* Prints the findings by severity and counts them. Returns the exit status. */
static int print_findings(const struct cli *cli, struct json_object *findings,
                          int counts[static SEVERITY_COUNT]) {
  int status = EXIT_DONE;
  for (int severity = 0; severity < SEVERITY_COUNT; severity++) {
    for (size_t i = 0; i < api_length(findings) && status == EXIT_DONE; i++) {
      struct json_object *finding = json_object_array_get_idx(findings, i);
      if (find_severity(api_string(finding, "severity")) != severity) continue;
      counts[severity]++;
      if (cli->json) {
        status = api_print_json(finding);
      } else {
        print_finding(finding, severity);
      }
    }
  }
  return status == EXIT_DONE ? cli_finish_output() : status;
}

static int report(const struct cli *cli, struct json_object *response, int fail_on) {
  struct json_object *findings = api_member(response, "findings");
  struct json_object *brokers = api_member(response, "brokers");
  for (size_t i = 0; i < api_length(brokers); i++) {
    check_address(cli, json_object_array_get_idx(brokers, i), findings);
  }
  int counts[SEVERITY_COUNT] = {0};
  int status = print_findings(cli, findings, counts);
  cli_notice(cli, "checked broker %s and its database; errors: %d, warnings: %d, notices: %d",
             api_string(response, "broker"), counts[0], counts[1], counts[2]);
  for (int severity = 0; severity <= fail_on && status == EXIT_DONE; severity++) {
    if (counts[severity] > 0) status = EXIT_REJECTED;
  }
  return status;
}

int cmd_doctor(struct cli *cli, int argc, char **argv) {
  const char *fail_on = "warning";
  const struct option_spec options[] = {
      {0, "fail-on", "SEVERITY", OPTION_TEXT, &fail_on, 0, 0,
       "The lowest severity that causes exit status 1: error, warning or notice. Default: "
       "warning."},
  };
  struct option_usage usage = {
      .command = "doctor",
      .synopsis = "[options]",
      .description =
          "Checks the installation and says what to change: PostgreSQL's version and settings, "
          "connection headroom, standbys, storage, blocked retention, certificates, and whether "
          "the advertised addresses work from this machine. It changes nothing, except that it "
          "writes and deletes a small object in remote storage. Requires the admin permission.",
      .examples = "  pgcursus doctor\n  pgcursus doctor --fail-on error --json\n",
      .options = options,
      .option_count = 1,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  if (find_severity(fail_on) < 0) {
    return cli_error("invalid value \"%s\" for --fail-on: expected error, warning or notice",
                     fail_on);
  }
  struct json_object *response;
  status = api_request(cli, "GET /checks", NULL, &response);
  if (status != EXIT_DONE) return status;
  status = report(cli, response, find_severity(fail_on));
  json_object_put(response);
  return status;
}
