/* `consume --exec`: runs a command for each record, one at a time. */
#ifndef PGCURSUS_CLI_RUNNER_H
#define PGCURSUS_CLI_RUNNER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/slice.h"
#include "pgcursus.h"

struct runner {
  const char *command; /* for /bin/sh; NULL: no --exec */
  int64_t attempts;    /* maximum per record */

  pid_t pid; /* 0: not running */
  int pidfd;
  int input; /* its stdin, kept for retries; -1: no record */
  int64_t failures;
  int64_t retry_at;
  char record_name[400]; /* identifies the record in messages */
};

/* Starts the command with `text` as standard input and with $PGCURSUS_TOPIC, _PARTITION, _OFFSET,
 * _KEY and _TIMESTAMP set. Returns the exit status. */
int runner_begin(struct runner *runner, struct slice text, struct pgcursus_bytes topic,
                 int32_t partition, const struct pgcursus_record *record)
    __attribute__((warn_unused_result));

/* True until the command has succeeded for the current record. */
bool runner_is_busy(const struct runner *runner);

/* Reaps the command and retries it after a failure. When the attempts are exhausted, reports that
 * and returns exit status 1. */
int runner_work(struct runner *runner, int64_t now) __attribute__((warn_unused_result));

/* Releases the current record. */
void runner_end(struct runner *runner);

#endif
