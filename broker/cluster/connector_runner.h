/* Runs the steps of connectors (docs/guides/experimental.md#connectors).
 *
 * A step is one transaction: claim_connector() locks a connector that has work, and
 * run_connector_step() moves a batch. Every broker runs steps, so there is no assignment to fail
 * over. They use sessions that no other workload has reserved, and never the housekeeping session.
 * Without a running connector, the runner sends nothing until it is woken. */
#ifndef PGCURSUS_CLUSTER_CONNECTOR_RUNNER_H
#define PGCURSUS_CLUSTER_CONNECTOR_RUNNER_H

#include <libpq-fe.h>

struct connector_runner;
struct database;

/* `broker_id` must stay valid. */
struct connector_runner *connector_runner_open(const struct database *database,
                                               const char *broker_id)
    __attribute__((returns_nonnull, warn_unused_result));

/* Call when a connector may have been created or changed. */
void connector_runner_wake(struct connector_runner *runner);

/* Logs the result of the housekeeping step terminate_overdue_connectors(). */
void connector_runner_report_overdue(const PGresult *rows);

/* A step in flight runs to completion in PostgreSQL. */
void connector_runner_close(struct connector_runner *runner);

#endif
