-- audit_log: administrative changes, logins and denials. Only the schema's owner can select from it.
--
-- A change is recorded in the transaction that makes it. Other events are written within about a second, and are
-- rate-limited. set_audit_retention() sets how long events are kept.
--
-- Columns:
--   event_id       ascending number, with gaps
--   time           time of the event; for repeated events, the end of the minute in which they were counted
--   principal      the broker's client, ANONYMOUS, or role:NAME for an SQL session; for a failed login, the name given
--   address        the client's IP address; NULL for a Unix socket
--   protocol       kafka, crs2, srwv, http or sql
--   operation      for example create_topic or login; suppressed: events beyond the rate limit
--   object_type    for example topic, group, user or cluster
--   object_name    name of the object, or NULL
--   outcome        ok, unauthenticated, denied, rejected or failed
--   details        what changed, or the reason for the outcome; never a secret; a large change has several rows
--   occurrences    number of events that the row stands for
--   database_user  the PostgreSQL session user that wrote the row
CREATE OR REPLACE VIEW pgcursus.audit_log AS
SELECT e.event_id, e.occurred_at AS time, e.principal, e.address, e.protocol, e.operation, e.object_type, e.object_name,
       e.outcome, e.details, e.occurrences, e.database_user
  FROM pgcursus_internal.audit_events e;
