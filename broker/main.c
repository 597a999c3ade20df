/* pgcursusd: loads the configuration, migrates the schema and runs the broker until it is signalled
 * to stop. */
#include <ev.h>
#include <libpq-fe.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/secret.h"
#include "base/service.h"
#include "base/version.h"
#include "broker.h"
#include "config/config.h"
#include "db/embedded_sql.h"
#include "db/migrate.h"
#include "exposure.h"
#include "http_tls.h"
#include "security.h"
#include "status.h"

/* Before the event loop runs there is nothing to shut down. PostgreSQL rolls back an unfinished
 * migration. */
static void on_early_stop(int number) {
  (void)number;
  _exit(EXIT_SUCCESS);
}

/* While blocked, SIGHUP stays pending. */
static void mask_reload_signal(int how) {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGHUP);
  pthread_sigmask(how, &signals, NULL);
}

static void on_stop_signal(struct ev_loop *loop, ev_signal *watcher, int events) {
  (void)loop;
  (void)events;
  service_notify_stopping();
  broker_drain(watcher->data);
}

static void on_reload_signal(struct ev_loop *loop, ev_signal *watcher, int events) {
  (void)loop;
  (void)events;
  service_notify_reloading();
  broker_reload(watcher->data);
  service_notify_ready(NULL);
}

static bool prepare_schema(const struct config *config) {
  bool is_command = config->action == CONFIG_MIGRATE;
  char *problem =
      migrate_run(&(struct migrate_options){.conninfo = config->database,
                                            .is_broker = !is_command,
                                            .applies = is_command || !config->no_migrate,
                                            .compares_definitions = is_command,
                                            .replaces_brokers = config->replace_brokers,
                                            .wait_ms = config->migration_wait_ms,
                                            .min_insync_replicas = config->min_insync_replicas,
                                            .storage_copies = config->storage_copies});
  if (problem == NULL) return true;
  report_event(REPORT_ERROR, "the database cannot be used", "reason", problem, NULL);
  free(problem);
  return false;
}

static void report_stopped(void) {
  report_write_repeats(true);
  report_event(REPORT_INFO, "stopped", NULL);
}

static bool may_serve(const struct config *config) {
  char *reason = exposure_check(config);
  if (reason == NULL) return true;
  report_event(REPORT_ERROR, "cannot start", "reason", reason, NULL);
  free(reason);
  return false;
}

static int run(struct config *config) {
  signal(SIGTERM, on_early_stop);
  signal(SIGINT, on_early_stop);
  struct ev_loop *loop = ev_default_loop(EVFLAG_AUTO);
  /* The migration ends the service of the older brokers, so this one must be able to take over. */
  if (!may_serve(config) || (config->replace_brokers && !broker_can_open(loop, config)) ||
      !prepare_schema(config)) {
    config_free(config);
    return EXIT_FAILURE;
  }
  struct metric *build = metric_gauge(
      "pgcursus_build_info", "Always 1. The label holds the broker's version.", "version", NULL);
  metric_set(metric_with(build, version_text, NULL), 1);
  ev_now_update(loop); /* the migration may have taken long */
  struct broker_process *broker = broker_open(loop, config);
  if (broker == NULL) return EXIT_FAILURE;
  ev_signal terminate, interrupt, reload;
  ev_signal_init(&terminate, on_stop_signal, SIGTERM);
  ev_signal_init(&interrupt, on_stop_signal, SIGINT);
  ev_signal_init(&reload, on_reload_signal, SIGHUP);
  terminate.data = interrupt.data = reload.data = broker;
  ev_signal_start(loop, &terminate);
  ev_signal_start(loop, &interrupt);
  ev_signal_start(loop, &reload);
  mask_reload_signal(SIG_UNBLOCK);
  ev_run(loop, 0);
  mask_reload_signal(SIG_BLOCK);
  ev_signal_stop(loop, &terminate);
  ev_signal_stop(loop, &interrupt);
  ev_signal_stop(loop, &reload);
  /* A second signal during the final cleanup must not cause a failure exit status. */
  signal(SIGTERM, SIG_IGN);
  signal(SIGINT, SIG_IGN);
  int status = broker_needs_restart(broker) ? EXIT_FAILURE : EXIT_SUCCESS;
  if (!broker_is_drained(broker)) {
    /* Unfinished requests and their threads may use any component or library, so nothing can be
     * freed, not even by exit handlers. All state is in PostgreSQL. */
    report_stopped();
    _exit(status);
  }
  broker_close(broker);
  ev_loop_destroy(loop);
  report_stopped();
  return status;
}

/* As PID 1 of a container, a process ignores the signals that it does not handle. */
static void on_migrate_stop(int number) {
  _exit(128 + number);
}

static int migrate(struct config *config) {
  signal(SIGTERM, on_migrate_stop);
  signal(SIGINT, on_migrate_stop);
  bool done = prepare_schema(config);
  config_free(config);
  return done ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int print_schema(struct config *config) {
  fputs(embedded_script.text, stdout);
  config_free(config);
  if (fflush(stdout) == 0 && !ferror(stdout)) return EXIT_SUCCESS;
  perror("pgcursusd: writing the SQL");
  return EXIT_FAILURE;
}

/* Prints and frees the message, and returns the exit status. */
static int reject_config(char *error) {
  char *masked = secret_mask(error);
  fprintf(stderr, "pgcursusd: %s\n", masked);
  free(masked);
  free(error);
  return 2;
}

static int check_config(struct config *config) {
  char *error = security_check_tls(config);
  if (!error) error = exposure_check(config);
  if (!error) error = http_tls_check(config);
  if (!error) config_print_effective(config, stdout);
  int status = error ? reject_config(error) : EXIT_SUCCESS;
  config_free(config);
  return status;
}

static int finish(struct config *config) {
  config_free(config);
  return EXIT_SUCCESS;
}

int main(int argc, char **argv) {
  argv = secret_hide_arguments(argc, argv, config_is_secret);
  /* Without this hook, OpenSSL prompts for the passphrase of an encrypted sslkey. */
  PQsetSSLKeyPassHook_OpenSSL(PQdefaultSSLKeyPassHook_OpenSSL);
  signal(SIGPIPE, SIG_IGN);
  mask_reload_signal(SIG_BLOCK);
  srand48((long)clock_wall_us() ^ (long)getpid() << 16);
  char *error = NULL;
  struct config *config = config_load(argc, argv, &error);
  if (config == NULL) return reject_config(error);
  switch (config->action) {
    case CONFIG_HELP:
      config_print_help(stdout);
      return finish(config);
    case CONFIG_VERSION:
      printf("pgcursusd %s\n", version_text);
      return finish(config);
    case CONFIG_CHECK_CONFIG:
      return check_config(config);
    case CONFIG_MIGRATE:
      if (config->print) return print_schema(config);
      break;
    case CONFIG_RUN:
      break;
  }
  status_report_config(config);
  return config->action == CONFIG_MIGRATE ? migrate(config) : run(config);
}
