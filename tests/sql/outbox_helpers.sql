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

-- Removes the records that wait in the outbox, and returns them in order as KEY=PAYLOAD. A tombstone is its key and a minus.
CREATE FUNCTION pg_temp.published_records() RETURNS text
LANGUAGE sql AS $$
  WITH taken AS (DELETE FROM pgcursus_internal.outbox_records o RETURNING o.*)
  SELECT string_agg(concat(pgcursus.text_of(t.key), coalesce('=' || pgcursus.text_of(t.payload), '-')), ' ' ORDER BY t.id) FROM taken t
$$;
