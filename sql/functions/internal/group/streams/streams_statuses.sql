-- streams_statuses: returns the statuses for a member's heartbeat response, as an object from their names to details.
--
-- Arguments: _delay  from assign_streams_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_statuses(_s pgcursus_internal.streams_groups, _m pgcursus_internal.group_members, _delay text)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _epoch CONSTANT int := (_m.streams_metadata -> 'topology_epoch')::int;
BEGIN
  RETURN (SELECT coalesce(jsonb_object_agg(x.status, x.detail), '{}')
            FROM (VALUES (_s.status, _s.status_detail),
                         ('assignment_delayed', _delay),
                         ('stale_topology', CASE WHEN _epoch < _s.topology_epoch THEN format(
                            'topology epoch %s of the member is behind epoch %s of the group', _epoch, _s.topology_epoch) END),
                         ('shutdown_application', 'member ' || _s.shutdown_member || ' requested the shutdown of the application'),
                         ('missing_client_tags',
                          (SELECT 'client tags for streams.rack.aware.assignment.tags are missing: ' || left(string_agg(t.key, ', '), 2000)
                             FROM unnest(_s.rack_tags) AS t (key)
                            WHERE _m.streams_metadata -> 'client_tags' -> t.key IS NULL))) AS x (status, detail)
           WHERE x.detail IS NOT NULL);
END
$$;
