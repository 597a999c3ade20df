-- kv_cleanup_end: returns the last revision that a housekeeping step covers in a bucket; NULL if there is no work.
--
-- Tables:    kv_entries (read).
--
-- The step starts after _from and covers at most _max_rows entries and about 8 MiB of values, none newer than _before.
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_cleanup_end(_bucket_id bigint, _from bigint, _before timestamptz, _max_rows int)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT max(w.revision)
    FROM (SELECT e.revision, e.created_at,
                 sum(octet_length(e.value)) OVER (ORDER BY e.revision) - octet_length(e.value) AS bytes_before
            FROM (SELECT n.revision, n.created_at, n.value
                    FROM pgcursus_internal.kv_entries n
                   WHERE n.bucket_id = _bucket_id AND n.revision > _from
                   ORDER BY n.revision
                   LIMIT _max_rows) e) w
   WHERE w.created_at <= _before AND coalesce(w.bytes_before, 0) < 8388608
$$;
