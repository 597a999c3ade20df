-- queue_policy: returns a queue's settings with their defaults, as one row, even if the queue does not exist.
--
-- Returns:   from_end and backoff_ms are NULL unless they are set, because their defaults differ between SQL workers and
--            share consumers. from_age and max_leased are NULL if they do not apply. uses_windows is false if the queue
--            has a config that is not listed below, so take() cannot bypass a new one. take() may set
--            is_concurrent, has_row_per_job and window_batch.
-- Tables:    group_configs (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_policy(_group text)
RETURNS SETOF pgcursus_internal.queue_settings
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT btrim(c.configs ->> 'share.auto.offset.reset') COLLATE "C" ILIKE 'latest',
         upper(nullif(split_part(btrim(c.configs ->> 'share.auto.offset.reset'), ':', 2), '') COLLATE "C")::interval,
         coalesce(c.configs ->> 'share.delivery.count.limit',
                  pgcursus_internal.group_config_default('share.delivery.count.limit'))::int,
         coalesce(c.configs ->> 'share.record.lock.duration.ms',
                  pgcursus_internal.group_config_default('share.record.lock.duration.ms'))::bigint,
         (c.configs ->> 'share.retry.backoff.ms')::bigint,
         coalesce((c.configs ->> 'share.retry.backoff.max.ms')::bigint,
                  greatest((c.configs ->> 'share.retry.backoff.ms')::bigint,
                           pgcursus_internal.group_config_default('share.retry.backoff.max.ms')::bigint)),
         coalesce(c.configs ->> 'share.retention.hold.max.ms',
                  pgcursus_internal.group_config_default('share.retention.hold.max.ms'))::bigint,
         (c.configs ->> 'share.partition.max.record.locks')::int,
         (c.configs ->> 'share.renew.acknowledge.enable')::boolean IS NOT FALSE,
         (btrim(c.configs ->> 'share.isolation.level') COLLATE "C" ILIKE 'read_uncommitted') IS TRUE,
         (c.configs ->> 'share.ordered')::boolean IS TRUE,
         (c.configs ->> 'share.paused')::boolean IS TRUE,
         -- Windows support any value of the configs in the array, and only the given value of those in the object.
         (c.configs - '{share.assignment.interval.ms, share.auto.offset.reset, share.delivery.count.limit,
                        share.heartbeat.interval.ms, share.record.lock.duration.ms, share.renew.acknowledge.enable,
                        share.retention.hold.max.ms, share.retry.backoff.max.ms, share.retry.backoff.ms,
                        share.session.timeout.ms}'::text[]
            <@ '{"share.isolation.level": "read_committed", "share.ordered": "false", "share.paused": "false"}'
          AND (c.configs ->> 'share.delivery.count.limit')::int IS DISTINCT FROM 1) IS NOT FALSE,
         false, false, NULL::int
    FROM (SELECT) one
    LEFT JOIN pgcursus_internal.group_configs c ON c.group_name = _group
$$;
