-- consumer_group_update_member: stores the changed fields of a member of a locked consumer group.
--
-- Arguments: _old, _new  the member's row before and after the request.
-- Returns:   whether the group needs a new target assignment.
-- Tables:    group_members (written).
--
-- Topics that have begun to match the member's regular expression are also added for the other members that have it.
-- This member would otherwise receive all their partitions, and have to revoke most. The others may not be allowed to
-- see those topics, so their regex_version becomes NULL, which makes their next heartbeat resolve the expression first.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_update_member(_old pgcursus_internal.group_members, _new pgcursus_internal.group_members)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _added text[];
BEGIN
  _new.topics := ARRAY(SELECT DISTINCT n.topic COLLATE "C" FROM unnest(_new.topics) AS n (topic) ORDER BY 1);
  IF _new IS DISTINCT FROM _old THEN
    UPDATE group_members m
       SET (client_id, client_host, rack_id, session_timeout_ms, rebalance_timeout_ms, server_assignor, topics,
            topic_regex, regex_topics, regex_version, protocols, protocol_metadata) =
           (_new.client_id, _new.client_host, _new.rack_id, _new.session_timeout_ms, _new.rebalance_timeout_ms,
            _new.server_assignor, _new.topics, _new.topic_regex, _new.regex_topics, _new.regex_version, _new.protocols,
            _new.protocol_metadata)
     WHERE m.group_id = _old.group_id AND m.member_id = _old.member_id;
  END IF;
  IF _new.topic_regex = _old.topic_regex AND _new.regex_topics <> _old.regex_topics THEN
    _added := ARRAY(SELECT unnest(_new.regex_topics) EXCEPT SELECT unnest(_old.regex_topics));
    UPDATE group_members m
       SET regex_topics = ARRAY(SELECT DISTINCT unnest(m.regex_topics || _added) ORDER BY 1), regex_version = NULL
     WHERE m.group_id = _old.group_id AND m.topic_regex = _new.topic_regex AND NOT m.regex_topics @> _added;
  END IF;
  RETURN (_new.topics, _new.topic_regex, _new.regex_topics, _new.server_assignor)
         IS DISTINCT FROM (_old.topics, _old.topic_regex, _old.regex_topics, _old.server_assignor);
END
$$;
