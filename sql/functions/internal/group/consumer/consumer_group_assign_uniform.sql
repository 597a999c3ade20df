-- consumer_group_assign_uniform: one step of the uniform assignor: balances the partitions of a pool among its subscribers.
--
-- Arguments: _members, _log_ids  a row of consumer_group_pools(); _size  its number of partitions.
-- Returns:   whether a target has changed.
-- Tables:    group_assignments (written).
--
-- A member's k-th partition of this pool is a slot, whose cost is k plus the member's partitions in other pools. The
-- cheapest _size slots are filled. Among equal slots, those that are already filled win, so as few partitions as
-- possible move.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_assign_uniform(
  _group_id bigint, _members text[], _log_ids bigint[], _size bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _member    record;
  _vacancies text[] := '{}'::text[];  -- one member ID per slot that is to be filled
  _turns     int[] := '{}'::int[];
  _row       tid;
  _filled    int := 0;
BEGIN
  FOR _member IN
    WITH loads AS MATERIALIZED (
      SELECT m.id, c.held, c.total - c.held AS other,
             (_size + sum(c.total - c.held) OVER ())::bigint / cardinality(_members) + 1 AS max_cost
        FROM unnest(_members) AS m (id)
       CROSS JOIN LATERAL (SELECT count(*) FILTER (WHERE a.source_id = ANY (_log_ids)) AS held, count(*) AS total
                             FROM group_assignments a
                            WHERE a.group_id = _group_id AND a.target = m.id) c
    ), slots AS (
      (SELECT l.id, l.held, k
         FROM loads l, generate_series(1, least(_size, l.max_cost - l.other)) AS k
        ORDER BY l.other + k, k > l.held, l.id COLLATE "C"
        LIMIT _size)
      UNION ALL
      SELECT l.id, l.held, 0 FROM loads l
    )
    SELECT s.id, s.held, max(s.k) AS quota FROM slots s GROUP BY s.id, s.held HAVING max(s.k) <> s.held
  LOOP
    -- Partitions that the member has not received yet are the cheapest to take away.
    UPDATE group_assignments a SET target = NULL
     WHERE a.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM group_assignments o
                                WHERE o.group_id = _group_id AND o.target = _member.id AND o.source_id = ANY (_log_ids)
                                ORDER BY o.owner IS NOT DISTINCT FROM o.target, o.partition DESC, o.source_id
                                LIMIT greatest(_member.held - _member.quota, 0)));
    FOR _turn IN 1 .. (_member.quota - _member.held)::int LOOP
      _vacancies := array_append(_vacancies, _member.id);
      _turns := array_append(_turns, _turn);
    END LOOP;
  END LOOP;

  -- Members take turns, which spreads each topic over them.
  _vacancies := ARRAY(SELECT v.id FROM unnest(_vacancies, _turns) AS v (id, turn) ORDER BY v.turn, v.id COLLATE "C");
  FOR _row IN
    SELECT a.ctid
      FROM group_assignments a
     WHERE a.group_id = _group_id AND a.target IS NULL AND a.source_id = ANY (_log_ids)
     ORDER BY a.source_id, a.partition
  LOOP
    _filled := _filled + 1;
    UPDATE group_assignments a SET target = _vacancies[_filled] WHERE a.ctid = _row;
  END LOOP;
  RETURN _filled > 0;
END
$$;
