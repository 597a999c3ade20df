-- update_streams_member: stores the fields of a heartbeat in a locked group. Absent fields are unchanged, except when joining.
--
-- Arguments: _fields  see streams_group_heartbeat().
-- Returns:   the member's row.
-- Tables:    group_members, member_heartbeats (written), group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.update_streams_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _is_joining boolean, _fields jsonb)
RETURNS pgcursus_internal.group_members
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _new group_members := _m;
BEGIN
  _new.client_id := _fields ->> 'client_id';
  _new.client_host := _fields ->> 'client_host';
  _new.rack_id := coalesce(_fields ->> 'rack_id', _m.rack_id);
  _new.process_id := coalesce(_fields ->> 'process_id', _m.process_id, '');
  _new.rebalance_timeout_ms := coalesce((_fields -> 'rebalance_timeout_ms')::int, _m.rebalance_timeout_ms);
  _new.session_timeout_ms := group_config(_g.name, 'streams.session.timeout.ms')::int;
  _new.streams_metadata := CASE WHEN _is_joining THEN jsonb_build_object('topology_epoch', _fields -> 'topology' -> 'epoch')
                                ELSE _m.streams_metadata END || (_fields -> 'metadata');
  IF _new IS DISTINCT FROM _m THEN
    UPDATE group_members m
       SET (client_id, client_host, rack_id, process_id, rebalance_timeout_ms, session_timeout_ms, streams_metadata) =
           (_new.client_id, _new.client_host, _new.rack_id, _new.process_id, _new.rebalance_timeout_ms,
            _new.session_timeout_ms, _new.streams_metadata)
     WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
  END IF;
  PERFORM FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id FOR NO KEY UPDATE;
  PERFORM store_heartbeat(_g.group_id, _m.member_id);
  RETURN _new;
END
$$;
