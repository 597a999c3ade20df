/* PostgreSQL availability: counts ready connections, logs transitions and backs /ready. */
#ifndef PGCURSUS_DB_HEALTH_H
#define PGCURSUS_DB_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#define DB_HEALTH_TEXT_SIZE 240

struct db_health {
  unsigned expected; /* number of required connections */
  unsigned ready;
  bool was_ready;    /* as last logged */
  int64_t lost_us;   /* time of the last transition to not ready */
  int64_t remind_us; /* the next failed connection attempt after this time is logged */
  /* Since when no shared session has been lost; 0 until the next one is established. */
  int64_t contact_since_us;
  bool is_idle;      /* set by db/pool.c; any sign of activity clears it */
  bool is_read_only; /* the primary rejects writes; set by db/primary.c */
  bool stopping;
  /* Optional. Called whenever a connection is lost, because the next one may reach a new primary
   * that lacks unreplicated commits. */
  void (*on_loss)(void *owner);
  /* Optional. Called whenever a new session finds a schema that is newer than this broker. */
  void (*on_schema_upgraded)(void *owner, const char *reason);
  void *owner;
  char reason[DB_HEALTH_TEXT_SIZE]; /* the last connection error; empty when healthy */
  /* The last error that says that the disk is full, until cluster/housekeeping.c has reported it.
   */
  char failed_write[DB_HEALTH_TEXT_SIZE];
};

/* Registers a required connection, initially not ready. */
void db_health_add_connection(struct db_health *health);

/* Records a connection's transition from `was_ready` to `is_ready`. */
void db_health_report(struct db_health *health, bool was_ready, bool is_ready, const char *reason);

/* Records that a new session was rejected, because the schema is newer than this broker. */
void db_health_report_upgrade(struct db_health *health, const char *reason);

/* Records the error of a statement, if it says that the disk is full. */
void db_health_report_error(struct db_health *health, const char *sqlstate, const char *message);

/* True if every required connection is ready. */
bool db_health_is_ready(const struct db_health *health);

/* True if the broker is not ready, and has not reconnected since it lost a shared session. */
bool db_health_is_down(const struct db_health *health);

/* True if PostgreSQL is available and neither clients nor notifications give the broker work. Its
 * periodic checks are then less frequent. */
bool db_health_is_idle(const struct db_health *health);

/* Returns "ok" or a description of the problem. */
const char *db_health_text(const struct db_health *health);

#endif
