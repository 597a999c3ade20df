-- reassess_storage_tables: has the closed storage tables with rows of a removed log measured and emptied without delay.
--
-- Arguments: _log_id.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    housekeeping_progress (locked), storage_tables (written), the storage tables (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.reassess_storage_tables(_log_id bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _number   int;
  _has_rows boolean;
BEGIN
  PERFORM FROM housekeeping_progress p WHERE p.task = 'storage_tables' FOR UPDATE;  -- as maintain_storage_tables()
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  FOR _number IN SELECT s.table_number FROM storage_tables s WHERE s.state = 'closed' LOOP
    EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s b WHERE b.log_id = $1)', storage_table(_number)) INTO _has_rows USING _log_id;
    UPDATE storage_tables s
       SET (measure_at, needed_since, fingerprint, move_failures) = (clock_timestamp(), '-infinity', NULL, 0)
     WHERE s.table_number = _number AND s.state = 'closed' AND _has_rows;
    IF FOUND THEN
      PERFORM begin_storage_step(_number, 'closed');
    END IF;
  END LOOP;
END
$$;
