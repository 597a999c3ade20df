-- upkeep_end: how far a step of housekeeping goes in a bucket.
--
-- Arguments: _bucket_id;
--            _from      where the last one ended;
--            _before    it does not go over entries of a later time;
--            _max_rows  that it looks at.
-- Returns:   a revision, with 8 MiB of values before it at most; NULL when there is nothing to do.
-- Errors:    none.
-- Tables:    kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.upkeep_end(_bucket_id bigint, _from bigint, _before timestamptz, _max_rows int)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT max(w.revision)
    FROM (SELECT e.revision, e.created_at,
                 sum(octet_length(e.value)) OVER (ORDER BY e.revision) - octet_length(e.value) AS bytes_before
            FROM (SELECT n.revision, n.created_at, n.value
                    FROM pgcursus.kv_entries n
                   WHERE n.bucket_id = _bucket_id AND n.revision > _from
                   ORDER BY n.revision
                   LIMIT _max_rows) e) w
   WHERE w.created_at <= _before AND coalesce(w.bytes_before, 0) < 8388608
$$;
