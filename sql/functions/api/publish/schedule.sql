-- schedule: creates or replaces a schedule, which publishes a record at the times of a cron expression.
--
-- Arguments: name       identifies the schedule in the database; up to 249 bytes without spaces;
--            topic;
--            cron       minute, hour, day of month, month and day of week, or a shorthand such as @daily;
--            time_zone  UTC, or a name such as Europe/Berlin;
--            payload    any type, converted as in publish(); omitted: empty; NULL: a tombstone;
--            key, headers, event_type  as in publish(). The record may have 64 KiB in all.
-- Returns:   the time of the next run.
-- Example:   SELECT pgcursus.schedule('report', 'jobs', '30 6 * * mon-fri', time_zone => 'Europe/Berlin', payload => 'daily');
-- Errors:    invalid_parameter_value for an invalid name, expression or time zone, or an expression that never matches;
--            insufficient_privilege if the role may not write to the topic, or to that of the schedule that it replaces;
--            configuration_limit_exceeded if there are max_schedules schedules; otherwise as publish().
-- Tables:    schedule_definitions (written).
--
-- A broker publishes each run exactly once, with the rights that the caller has at that time. The record has the headers
-- cursus-schedule and cursus-scheduled-at. Calling the function again neither loses nor repeats a run. If several runs
-- are due, only the latest is published. See docs/guides/recurring-jobs.md.
CREATE OR REPLACE FUNCTION pgcursus.schedule(
  name text, topic text, cron text, time_zone text DEFAULT 'UTC', payload anycompatible DEFAULT ''::text,
  key text DEFAULT NULL, headers jsonb DEFAULT NULL, event_type text DEFAULT NULL)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.schedule_as(
    pgcursus_internal.caller_ticket(), name, topic, cron, time_zone, pgcursus_internal.bytes_of(payload),
    pgcursus_internal.bytes_of(key), headers, event_type);
END
$$;
