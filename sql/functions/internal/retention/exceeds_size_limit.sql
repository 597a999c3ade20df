-- exceeds_size_limit: whether a partition's size limit requires deleting its oldest segment.
--
-- Arguments: _partition_bytes  the size of the partition, including that segment; _segment_bytes  the segment's size;
--            _size_limit, _size_is_floor  the limit, as retention_rules() returns it.
-- Returns:   true or false.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.exceeds_size_limit(
  _partition_bytes bigint, _segment_bytes bigint, _size_limit bigint, _size_is_floor boolean)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _size_is_floor THEN _partition_bytes - _segment_bytes >= _size_limit
              ELSE _partition_bytes > _size_limit END IS TRUE
$$;
