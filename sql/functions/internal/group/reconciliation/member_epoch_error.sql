-- member_epoch_error: validates the epoch with which a member of a group with a group_type commits or fetches offsets.
--
-- Arguments: _log_ids, _partitions  the partitions to commit; NULL for a fetch.
-- Returns:   NULL, member_not_found, stale_member_epoch, or wrong_generation for a classic member.
-- Tables:    group_members, group_assignments, streams_subtopologies, topic_definitions (read).
--
-- A commit may race with the heartbeat that raises the member's epoch. An older epoch is therefore valid for partitions
-- that the member has owned since then (KIP-1251).
CREATE OR REPLACE FUNCTION pgcursus_internal.member_epoch_error(
  _g pgcursus_internal.group_definitions, _member text, _epoch bigint, _log_ids bigint[], _partitions int[])
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _m group_members;
BEGIN
  SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
  IF NOT FOUND THEN
    RETURN 'member_not_found';
  ELSIF _epoch = _m.member_epoch THEN
    RETURN NULL;
  ELSIF _m.protocols IS NOT NULL THEN
    RETURN 'wrong_generation';
  ELSIF _epoch < _m.member_epoch AND _log_ids IS NOT NULL
        AND NOT EXISTS (SELECT * FROM unnest(_log_ids, _partitions)
                        EXCEPT
                        SELECT CASE _g.group_type WHEN 'streams' THEN t.log_id ELSE a.source_id END, a.partition
                          FROM group_assignments a
                          LEFT JOIN streams_subtopologies s USING (group_id, source_id)
                          LEFT JOIN topic_definitions t ON t.name = ANY (s.input_topics)
                         WHERE a.group_id = _g.group_id AND a.owner = _member AND a.owner_epoch <= _epoch) THEN
    RETURN NULL;
  END IF;
  RETURN 'stale_member_epoch';
END
$$;
