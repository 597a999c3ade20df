-- trim_partitions: gives up the beginnings of partitions because somebody says so.
--
-- Arguments: _log_ids, _partitions, _offsets  arrays of one length; see trim_partition().
-- Returns:   a row each; place counts from 1, the others are as trim_partition() says.
-- Errors:    none.
-- Tables:    as trim_partition().
--
-- At READ COMMITTED: it waits for housekeeping, and must then see what that has done.
CREATE OR REPLACE FUNCTION pgcursus.trim_partitions(_log_ids bigint[], _partitions int[], _offsets bigint[])
RETURNS TABLE (place int, earliest_offset bigint, is_beyond boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _wanted record;
BEGIN
  FOR _wanted IN
    SELECT w.*
      FROM unnest(_log_ids, _partitions, _offsets) WITH ORDINALITY AS w (log_id, partition, next_offset, place)
     ORDER BY w.log_id, w.partition, w.place
  LOOP
    place := _wanted.place::int;
    SELECT t.* INTO earliest_offset, is_beyond
      FROM trim_partition(_wanted.log_id, _wanted.partition, _wanted.next_offset) t;
    RETURN NEXT;
  END LOOP;
END
$$;
