-- Runs the outbox relay in the calling session, as the broker does.

-- Relays until the outbox is empty and returns the number of appended records.
CREATE FUNCTION pg_temp.relay() RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
  _total bigint := 0;
  _found record;
BEGIN
  LOOP
    SELECT coalesce(sum(d.record_count), 0) AS records, coalesce(bool_or(d.more), false) AS more INTO _found
      FROM pgcursus_internal.relay_outbox_records() d;
    _total := _total + _found.records;
    EXIT WHEN NOT _found.more;
  END LOOP;
  RETURN _total;
END
$$;
