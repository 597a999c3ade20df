-- limit_relay_step: chooses the outbox records that fit into one step of the relay.
--
-- Arguments: _ids  the candidates; _max_records.
-- Returns:   the lowest of those IDs, in order. The first record always fits.
-- Tables:    outbox_records (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.limit_relay_step(_ids bigint[], _max_records int)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_bytes      CONSTANT int := 1048576;
  _max_partitions CONSTANT int := 256;  -- each takes an advisory lock
BEGIN
  IF cardinality(_ids) <= 1 THEN
    RETURN _ids;
  END IF;
  RETURN ARRAY(
    WITH numbered AS (
      SELECT s.id, s.byte_count, row_number() OVER (PARTITION BY s.log_id, s.partition ORDER BY s.id) = 1 AS is_first
        FROM outbox_records s
       WHERE s.id = ANY (_ids)
    ), measured AS (
      SELECT n.id, sum(n.byte_count) OVER w - n.byte_count AS bytes_before, count(*) FILTER (WHERE n.is_first) OVER w AS partitions
        FROM numbered n
      WINDOW w AS (ORDER BY n.id)
    )
    SELECT m.id
      FROM measured m
     WHERE m.bytes_before < _max_bytes AND m.partitions <= _max_partitions
     ORDER BY m.id
     LIMIT _max_records);
END
$$;
