-- commit_positions: makes offsets a group's, of several topics, whether they rise or fall.
--
-- Arguments: _group       its name, which is valid; one that is not known comes into being;
--            _member      NULL: somebody who is none. The group must then have no members, unless _force;
--            _generation  the member's; NULL: do not compare;
--            _force       do not ask who commits;
--            _log_ids, _partitions  arrays of one length, as all that follow; each partition once;
--            _offsets     the next ones to read; a negative one takes back what was committed;
--            _leader_epochs, _metadata  kept beside them; NULL elements: none.
-- Returns:   status   0: committed; 1: refused, see refusal and fields; 2: the group is just being changed, nothing
--                     was done: try again;
--            unknown  the places in the arrays, from 1 on, of partitions that are not there (any more).
--            The refusals in their order: group_not_found, member_not_found, wrong_generation, group_rebalancing.
-- Errors:    none but PostgreSQL's own.
-- Tables:    as check_positions() and store_positions().
--
-- For protocols in which the last commit counts. At READ COMMITTED, and waits for no group, as commit_offsets().
CREATE OR REPLACE FUNCTION pgcursus.commit_positions(
  _group text, _member text, _generation bigint, _force boolean, _log_ids bigint[], _partitions int[],
  _offsets bigint[], _leader_epochs int[], _metadata text[],
  OUT status int, OUT refusal text, OUT fields text, OUT unknown int[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _checked record := check_positions(_group, _member, _generation, _force, _log_ids, _partitions);
BEGIN
  status := _checked.status;
  refusal := _checked.refusal;
  fields := _checked.fields;
  unknown := _checked.unknown;
  IF status = 0 AND _member IS NOT NULL AND _checked.phase = 'syncing' THEN
    status := 1;
    refusal := 'group_rebalancing';
    fields := jsonb_build_object('group', _group)::text;
  ELSIF _checked.group_id IS NOT NULL THEN
    PERFORM store_positions(_checked.group_id, _log_ids, _partitions, _offsets, _leader_epochs, _metadata);
  END IF;
END
$$;
