-- The clock of the SQL tests. It stands still, and only advance_clock() moves it, so no result depends on how long a
-- statement takes. lock_timeout, pg_sleep() and the times in the statistics views remain real.
--
-- The tests' template runs this file before it installs the schema, so views and defaults use these functions too.
-- The time is in a file, because all sessions must see it at once, without a lock or a buffer that a test would count.
-- That file has the real times at which the clock moved, and its new values, from which now() gets the time at which
-- the transaction began.

ALTER FUNCTION pg_catalog.clock_timestamp RENAME TO real_clock_timestamp;
ALTER FUNCTION pg_catalog.statement_timestamp RENAME TO real_statement_timestamp;
ALTER FUNCTION pg_catalog.now RENAME TO real_now;

CREATE FUNCTION pg_catalog.test_time_at(_real timestamptz) RETURNS timestamptz
LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER COST 1 SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _steps CONSTANT text[] := string_to_array(pg_read_file('test_clock', 0, 1000000, true), E'\t');
BEGIN
  RETURN coalesce((_steps[2]::timestamptz[])[width_bucket(_real, _steps[1]::timestamptz[])], _real);
END
$$;

CREATE FUNCTION pg_catalog.clock_timestamp() RETURNS timestamptz VOLATILE PARALLEL SAFE
RETURN test_time_at(real_clock_timestamp());
CREATE FUNCTION pg_catalog.statement_timestamp() RETURNS timestamptz STABLE PARALLEL SAFE
RETURN test_time_at(real_statement_timestamp());
CREATE FUNCTION pg_catalog.now() RETURNS timestamptz STABLE PARALLEL SAFE
RETURN test_time_at(real_now());

CREATE FUNCTION pg_catalog.save_clock(_moved_at timestamptz[], _times timestamptz[]) RETURNS void
LANGUAGE plpgsql SET DateStyle = ISO SET TimeZone = UTC
AS $$
BEGIN
  EXECUTE format('COPY (SELECT %L, %L) TO PROGRAM %L', _moved_at, _times, 'cat > test_clock.new && mv test_clock.new test_clock');
END
$$;

-- Stops the clock at the real time. Each test file begins so.
CREATE FUNCTION pg_catalog.stop_clock() RETURNS void
RETURN save_clock('{-infinity}', ARRAY[real_clock_timestamp()]);

-- A rollback does not undo it. Two sessions must not call it at the same time.
CREATE FUNCTION pg_catalog.advance_clock(_by interval) RETURNS void
SECURITY DEFINER
RETURN (SELECT save_clock(s[1]::timestamptz[] || real_clock_timestamp(), s[2]::timestamptz[] || (clock_timestamp() + _by))
          FROM string_to_array(pg_read_file('test_clock'), E'\t') s);
