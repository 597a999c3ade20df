/* See runner.h. */
#include "runner.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/memory.h"
#include "cli.h"

#define FIRST_PAUSE_US 1000000
#define LONGEST_PAUSE_US 60000000

static void setenv_number(const char *name, long long number) {
  char text[24];
  snprintf(text, sizeof text, "%lld", number);
  setenv(name, text, 1);
}

static void setenv_text(const char *name, struct pgcursus_bytes bytes) {
  char *text = memory_copy_slice(slice_of(bytes.data, bytes.length));
  setenv(name, text, 1);
  free(text);
}

/* Starts the command. Its standard input is a memfd instead of a pipe, so writing the record cannot
 * block. */
static int start(struct runner *runner) {
  posix_spawn_file_actions_t files;
  posix_spawnattr_t attributes;
  sigset_t defaults;
  sigemptyset(&defaults);
  sigaddset(&defaults, SIGPIPE); /* ignored in this process */
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, runner->input, STDIN_FILENO);
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
  posix_spawnattr_setsigdefault(&attributes, &defaults);
  char shell[] = "sh", option[] = "-c";
  char *command = memory_copy_text(runner->command);
  char *arguments[] = {shell, option, command, NULL};
  (void)lseek(runner->input, 0, SEEK_SET);
  int problem = posix_spawn(&runner->pid, "/bin/sh", &files, &attributes, arguments, environ);
  free(command);
  posix_spawn_file_actions_destroy(&files);
  posix_spawnattr_destroy(&attributes);
  if (problem == 0) {
    runner->pidfd = pidfd_open(runner->pid, 0);
    return EXIT_DONE;
  }
  runner->pid = 0;
  return cli_error("cannot run /bin/sh: %s", strerror(problem));
}

static bool write_all(int fd, struct slice text) {
  while (text.length > 0) {
    ssize_t count = write(fd, text.data, text.length);
    if (count < 0 && errno != EINTR) return false;
    if (count > 0) text = slice_of(text.data + count, text.length - (size_t)count);
  }
  return true;
}

int runner_begin(struct runner *runner, struct slice text, struct pgcursus_bytes topic,
                 int32_t partition, const struct pgcursus_record *record) {
  setenv_text("PGCURSUS_TOPIC", topic);
  setenv_number("PGCURSUS_PARTITION", partition);
  setenv_number("PGCURSUS_OFFSET", (long long)record->offset);
  setenv_text("PGCURSUS_KEY", record->key);
  setenv_number("PGCURSUS_TIMESTAMP", record->timestamp_ms);
  snprintf(runner->record_name, sizeof runner->record_name,
           "partition %" PRId32 ", offset %" PRIu64 " of %.*s", partition, record->offset,
           (int)topic.length, (const char *)topic.data);
  runner->failures = 0;
  runner->input = memfd_create("record", MFD_CLOEXEC);
  if (runner->input < 0 || !write_all(runner->input, text)) {
    return cli_error("cannot buffer the record for --exec: %s", strerror(errno));
  }
  return start(runner);
}

bool runner_is_busy(const struct runner *runner) {
  return runner->input >= 0;
}

void runner_end(struct runner *runner) {
  if (runner->input >= 0) close(runner->input);
  runner->input = -1;
  runner->retry_at = 0;
}

static int handle_failure(struct runner *runner, int outcome, int64_t now) {
  char reason[60];
  if (WIFSIGNALED(outcome)) {
    snprintf(reason, sizeof reason, "ended by signal %d", WTERMSIG(outcome));
  } else {
    snprintf(reason, sizeof reason, "exit status %d", WEXITSTATUS(outcome));
  }
  if (cli_is_stopping()) return EXIT_DONE;
  if (++runner->failures >= runner->attempts) {
    (void)cli_error("the command failed for %s (%s), %" PRId64
                    " time%s. The record was not committed and will be redelivered",
                    runner->record_name, reason, runner->failures,
                    runner->failures == 1 ? "" : "s");
    return EXIT_REJECTED;
  }
  int64_t pause_us = FIRST_PAUSE_US;
  for (int64_t i = 1; i < runner->failures && pause_us < LONGEST_PAUSE_US; i++) pause_us *= 2;
  (void)cli_error("the command failed for %s (%s); retrying in %" PRId64 " s", runner->record_name,
                  reason, pause_us / 1000000);
  runner->retry_at = now + pause_us;
  return EXIT_DONE;
}

int runner_work(struct runner *runner, int64_t now) {
  int outcome;
  if (runner->pid == 0) {
    if (runner->retry_at == 0 || now < runner->retry_at) return EXIT_DONE;
    runner->retry_at = 0;
    return start(runner);
  }
  if (waitpid(runner->pid, &outcome, WNOHANG) != runner->pid) return EXIT_DONE;
  if (runner->pidfd >= 0) close(runner->pidfd);
  runner->pidfd = -1;
  runner->pid = 0;
  if (!WIFEXITED(outcome) || WEXITSTATUS(outcome) != 0) {
    return handle_failure(runner, outcome, now);
  }
  runner_end(runner);
  return EXIT_DONE;
}
