-- One status for every rule of append_rejection(), which now returns the message for the client.

ALTER TYPE pgcursus_internal.append_status RENAME VALUE 'importing' TO 'read_only';
ALTER TYPE pgcursus_internal.append_result ADD ATTRIBUTE reason text;
ALTER TYPE pgcursus_internal.append_events_result ADD ATTRIBUTE reason text;

DROP FUNCTION IF EXISTS pgcursus_internal.append_rejection, pgcursus_internal.fail_importing, pgcursus_internal.not_appended;
