/* The broker's side of the audit log (docs/operations/security.md#audit-log).
 *
 * SQL functions record each administrative change in its own transaction. This module records the
 * events that have no such transaction: logins, denials and changes that did not commit. It writes
 * them in batches and never delays a request.
 *
 * An event is written when it first occurs in an interval. Its repeats are counted and written as
 * one row when the interval ends, as are the events beyond the limits below.
 *
 * A process has one audit log, which belongs to the event loop's thread. */
#ifndef PGCURSUS_AUTH_AUDIT_H
#define PGCURSUS_AUTH_AUDIT_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "base/slice.h"

struct control;
struct ev_loop;

/* Limits on distinct events per interval. Each outcome has its own, so that a flood of failed
 * logins cannot hide a denial. An event's source is its user or, if it has none, its IPv4 address
 * or IPv6 /64. A client can have many addresses, so these also share AUDIT_MAX_PER_OUTCOME. Users
 * share no limit. */
#define AUDIT_MAX_PER_OUTCOME 500u
#define AUDIT_MAX_PER_SOURCE 100u

enum audit_outcome {
  AUDIT_OK,              /* a successful login, or a read of records in the console */
  AUDIT_UNAUTHENTICATED, /* a failed login */
  AUDIT_DENIED,
  AUDIT_REJECTED, /* PostgreSQL rejected a change */
  AUDIT_FAILED,   /* a change failed for another reason, or its result is unknown */
  AUDIT_OUTCOMES
};

/* Any member may be empty. Text is untrusted: it is truncated, and invalid UTF-8 is replaced. */
struct audit_event {
  enum audit_outcome outcome;
  struct slice principal, address, protocol, operation, object_type, object_name;
  struct slice detail; /* a login's method, or an error; never a secret */
  struct slice user;   /* whose limit applies; not recorded */
};

void audit_open(struct ev_loop *loop, struct control *control);

/* Copies the event. Does nothing unless the log is open. */
void audit_record(const struct audit_event *event);

/* Counts events that the caller could not keep as suppressed. */
void audit_count(enum audit_outcome outcome, unsigned count);

/* Writes a log line for each row of client_audit_events(), after its transaction has committed. */
void audit_report_changes(const PGresult *rows);

/* For shutdown: ends the interval and starts writing. Returns true once nothing is left or a write
 * has failed. */
bool audit_drain(void);

/* Call it after control_close(). */
void audit_close(void);

#endif
