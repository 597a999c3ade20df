-- consumer_group_classic_sync: handles SyncGroup from a valid classic member of a locked consumer group.
--
-- Arguments: as classic_group_sync_member().
-- Returns:   status is done or inconsistent.
-- Tables:    group_members (written), and as encode_classic_assignment().
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_classic_sync(
  _g pgcursus_internal.group_definitions, _member text, _type text, _protocol text)
RETURNS pgcursus_internal.classic_group_response
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _protocols text[];
  _result    classic_group_response;
BEGIN
  UPDATE group_members m SET last_heartbeat = clock_timestamp()
   WHERE m.group_id = _g.group_id AND m.member_id = _member
  RETURNING m.protocols, m.member_epoch INTO _protocols, _result.generation;
  _result.status := CASE WHEN _type <> 'consumer' OR _protocol <> ALL (_protocols) THEN 'inconsistent' ELSE 'done' END;
  _result.member_id := _member;
  _result.group_id := _g.group_id;
  _result.protocol_type := 'consumer';
  _result.protocol := coalesce(_protocol, _protocols[1]);
  _result.assignment := encode_classic_assignment(_g.group_id, _member);
  RETURN _result;
END
$$;
