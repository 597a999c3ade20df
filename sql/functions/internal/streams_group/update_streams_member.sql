-- update_streams_member: stores the fields of a heartbeat in a locked group. Absent fields are unchanged, except when joining.
--
-- Arguments: _fields  see streams_group_heartbeat().
-- Returns:   the member's row.
-- Tables:    group_members (written), group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.update_streams_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _is_joining boolean, _fields jsonb)
RETURNS pgcursus_internal.group_members
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  UPDATE group_members m
     SET client_id = _fields ->> 'client_id',
         client_host = _fields ->> 'client_host',
         rack_id = coalesce(_fields ->> 'rack_id', m.rack_id),
         process_id = coalesce(_fields ->> 'process_id', m.process_id, ''),
         rebalance_timeout_ms = coalesce((_fields -> 'rebalance_timeout_ms')::int, m.rebalance_timeout_ms),
         session_timeout_ms = group_config(_g.name, 'streams.session.timeout.ms')::int,
         streams_metadata = CASE WHEN _is_joining THEN jsonb_build_object('topology_epoch', _fields -> 'topology' -> 'epoch')
                                 ELSE m.streams_metadata END || (_fields -> 'metadata'),
         last_heartbeat = clock_timestamp()
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id
  RETURNING m.* INTO STRICT _m;
  RETURN _m;
END
$$;
