/* Aggregates the state of the broker's connections. It only reports and never acts on them. */
#include "db/health.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "db/sqlstate.h"

#define REMINDER_US 30000000 /* between the log lines of an outage, after the second */

void db_health_add_connection(struct db_health *health) {
  health->expected++;
}

bool db_health_is_ready(const struct db_health *health) {
  return health->expected > 0 && health->ready == health->expected;
}

bool db_health_is_down(const struct db_health *health) {
  return !db_health_is_ready(health) && health->contact_since_us == 0;
}

bool db_health_is_idle(const struct db_health *health) {
  return health->is_idle && db_health_is_ready(health);
}

const char *db_health_text(const struct db_health *health) {
  if (db_health_is_ready(health)) return "ok";
  return health->reason[0] ? health->reason : "connecting";
}

void db_health_report_upgrade(struct db_health *health, const char *reason) {
  if (health->on_schema_upgraded && !health->stopping)
    health->on_schema_upgraded(health->owner, reason);
}

void db_health_report_error(struct db_health *health, const char *sqlstate, const char *message) {
  if (strcmp(sqlstate, DB_DISK_FULL) != 0) return;
  snprintf(health->failed_write, sizeof health->failed_write, "%s", message);
}

void db_health_report(struct db_health *health, bool was_ready, bool is_ready, const char *reason) {
  if (was_ready && !is_ready) health->ready--;
  if (!was_ready && is_ready) health->ready++;
  if (!is_ready && reason) snprintf(health->reason, sizeof health->reason, "%s", reason);
  if (health->stopping) return;
  if (was_ready && !is_ready && health->on_loss) health->on_loss(health->owner);
  bool ready = db_health_is_ready(health);
  if (ready && !health->was_ready) {
    health->reason[0] = '\0';
    report_event(REPORT_INFO, "PostgreSQL is available", NULL);
  } else if (!ready && health->was_ready) {
    health->lost_us = clock_monotonic_us();
    health->remind_us = health->lost_us + REMINDER_US / 10;
    report_event(REPORT_WARN,
                 "PostgreSQL is not available; clients get retryable errors until it is back",
                 "reason", health->reason, NULL);
  } else if (!is_ready && reason && health->lost_us && clock_monotonic_us() >= health->remind_us) {
    health->remind_us = clock_monotonic_us() + REMINDER_US;
    report_event(REPORT_WARN, "cannot reconnect to PostgreSQL", "reason", reason, NULL);
  }
  health->was_ready = ready;
}
