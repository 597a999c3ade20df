-- Helpers for tests of erase(). Include helpers.sql first.

-- The tables in which a marker occurs, as text or as bytes.
CREATE FUNCTION pg_temp.tables_with(_marker text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _table regclass;
  _names text[];
  _has   boolean;
BEGIN
  FOR _table IN SELECT c.oid FROM pg_class c WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r' ORDER BY c.relname LOOP
    EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s t WHERE strpos(t::text, $1) > 0 OR strpos(t::text, $2) > 0)', _table)
       INTO _has USING _marker, encode(convert_to(_marker, 'UTF8'), 'hex');
    _names := _names || CASE WHEN _has THEN ARRAY[regexp_replace(_table::text, '_[0-9]$', '')] END;
  END LOOP;
  RETURN coalesce(array_to_string(_names, ' '), '');
END
$$;

-- The broken invariants, the corrupt rows, and the partitions whose counters differ from their rows.
CREATE TEMP VIEW inconsistencies AS
SELECT concat(invariant, ': ', object) AS problem FROM invariant_violations()
 UNION ALL
SELECT 'corrupt row ' || b.base_offset FROM record_batches b WHERE b.record_count > 0 AND batch_is_consistent(b) IS NOT TRUE
 UNION ALL
SELECT 'bytes of segment ' || s.base_offset
  FROM log_segments s
 WHERE s.byte_count <> (SELECT coalesce(sum(b.byte_count), 0) FROM record_batches b
                         WHERE (b.log_id, b.partition) = (s.log_id, s.partition) AND b.base_offset BETWEEN s.base_offset AND s.end_offset - 1)
 UNION ALL
SELECT 'counters of ' || topic_of_log(u.log_id)
  FROM cleaner_states u
 WHERE (u.closed_bytes, u.keyed_bytes, u.active_bytes, u.latest_bytes) <> (
         SELECT coalesce(sum(s.byte_count), 0)::bigint, coalesce(sum(s.keyed_bytes), 0)::bigint,
                (SELECT coalesce(sum(b.byte_count), 0) FROM record_batches b
                  WHERE (b.log_id, b.partition) = (u.log_id, u.partition) AND b.base_offset BETWEEN u.active_base AND u.measured_offset - 1),
                (SELECT coalesce(sum(k.byte_count), 0) FROM latest_keys k WHERE (k.log_id, k.partition) = (u.log_id, u.partition))
           FROM log_segments s
          WHERE (s.log_id, s.partition) = (u.log_id, u.partition));
