-- The clock of the SQL tests. It stands still, and only advance_clock() moves it, so no result depends on how long a
-- statement takes. lock_timeout, pg_sleep() and the times in the statistics views remain real.
--
-- The tests' template runs this file before it installs the schema, so views and defaults use these functions too.
-- The time is in a file, because all sessions must see it at once, without a lock or a buffer that a test would count.
-- Each line of that file has the real time of a move and the clock's new value, so now() can look up the time at which
-- the transaction began. A line has 64 bytes and never spans two pages, so a reader sees all of it or nothing.

ALTER FUNCTION pg_catalog.clock_timestamp RENAME TO real_clock_timestamp;
ALTER FUNCTION pg_catalog.statement_timestamp RENAME TO real_statement_timestamp;
ALTER FUNCTION pg_catalog.now RENAME TO real_now;

CREATE FUNCTION pg_catalog.sortable_time(_time timestamptz) RETURNS text STABLE PARALLEL SAFE
RETURN to_char(_time AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"');

CREATE FUNCTION pg_catalog.test_time_at(_real timestamptz) RETURNS timestamptz
LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER COST 1 SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _key    CONSTANT text COLLATE "C" := sortable_time(_real);
  _line   text := pg_read_file('test_clock', -64, 64, true);
  _lines  text[];
  _offset bigint;
BEGIN
  IF _line > _key THEN  -- the clock has moved since, usually not long ago
    _offset := (pg_stat_file('test_clock')).size;
    LOOP
      _offset := greatest(_offset - 4096, 0);
      _lines := string_to_array(rtrim(pg_read_file('test_clock', _offset, 4096), E'\n'), E'\n');
      EXIT WHEN _offset = 0 OR _lines[1] < _key;
    END LOOP;
    _line := _lines[greatest(width_bucket(_key, _lines), 1)];
  END IF;
  RETURN coalesce(split_part(_line, ' ', 2)::timestamptz, _real);
END
$$;

CREATE FUNCTION pg_catalog.clock_timestamp() RETURNS timestamptz VOLATILE PARALLEL SAFE
RETURN test_time_at(real_clock_timestamp());
CREATE FUNCTION pg_catalog.statement_timestamp() RETURNS timestamptz STABLE PARALLEL SAFE
RETURN test_time_at(real_statement_timestamp());
CREATE FUNCTION pg_catalog.now() RETURNS timestamptz STABLE PARALLEL SAFE
RETURN test_time_at(real_now());

-- _redirection is the shell's > or >>.
CREATE FUNCTION pg_catalog.save_clock(_time timestamptz, _redirection text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _line CONSTANT text := rpad(sortable_time(real_clock_timestamp()) || ' ' || sortable_time(_time), 63);
BEGIN
  EXECUTE format('COPY (SELECT WHERE false) TO PROGRAM %L', format('echo "%s" %s test_clock', _line, _redirection));
END
$$;

-- Stops the clock at the real time. Each test file begins so.
CREATE FUNCTION pg_catalog.stop_clock() RETURNS void
RETURN save_clock(real_clock_timestamp(), '>');

-- A rollback does not undo it. Two sessions must not call it at the same time.
CREATE FUNCTION pg_catalog.advance_clock(_by interval) RETURNS void
SECURITY DEFINER
RETURN save_clock(clock_timestamp() + _by, '>>');
