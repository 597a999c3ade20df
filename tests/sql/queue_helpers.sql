-- Helpers for tests of jobs. A job is named by its payload.

SELECT pgcursus.set_test_database() \g /dev/null
CREATE TEMP TABLE published (name text PRIMARY KEY, id bigint);
CREATE TEMP TABLE held (name text, "group" text, receipt text, PRIMARY KEY (name, "group"));

-- Publishes jobs. The first letter of a name is the job's key, unless it is "_".
CREATE FUNCTION pg_temp.publish(_topic text, _names text, _delay interval DEFAULT NULL, _idempotency_key text DEFAULT NULL)
RETURNS void LANGUAGE sql AS $$
  INSERT INTO published
  SELECT n, pgcursus.publish(_topic, nullif(left(n, 1), '_'), n, deliver_at => now() + _delay, idempotency_key => _idempotency_key)
    FROM string_to_table(_names, ' ') n
$$;
CREATE FUNCTION pg_temp.id(_name text) RETURNS bigint LANGUAGE sql AS $$ SELECT id FROM published WHERE name = _name $$;
CREATE FUNCTION pg_temp.ids(_names text) RETURNS bigint[] LANGUAGE sql AS $$
  SELECT array_agg(pg_temp.id(n)) FROM string_to_table(_names, ' ') n
$$;

-- Takes jobs, keeps their receipts, and returns their names. A job whose ID is not that of publish() gets a "?".
CREATE FUNCTION pg_temp.take(_group text, _topic text, _count int DEFAULT 100, _concurrent boolean DEFAULT false)
RETURNS text LANGUAGE sql AS $$
  WITH taken AS (
    SELECT pgcursus.text_of(t.payload) AS name, t.*
      FROM pgcursus.take(_group, _topic, _count, concurrent => _concurrent) WITH ORDINALITY t
  ), kept AS (
    INSERT INTO held SELECT name, _group, receipt FROM taken ON CONFLICT (name, "group") DO UPDATE SET receipt = excluded.receipt
  )
  SELECT coalesce(string_agg(name || CASE WHEN id <> pg_temp.id(name) THEN '?' ELSE '' END, ' ' ORDER BY ordinality), '') FROM taken
$$;
CREATE FUNCTION pg_temp.receipt(_group text, _name text) RETURNS text LANGUAGE sql AS $$
  SELECT receipt FROM held WHERE name = _name AND "group" = _group
$$;
CREATE FUNCTION pg_temp.acknowledge(_group text, _names text) RETURNS int LANGUAGE sql AS $$
  SELECT pgcursus.acknowledge(VARIADIC array_agg(pg_temp.receipt(_group, n))) FROM string_to_table(_names, ' ') n
$$;

-- The status of jobs as 'state/attempts/error ...'.
CREATE FUNCTION pg_temp.status(_group text, _topic text, _names text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(concat_ws('/', s.state, s.attempts, s.error), ' ')
    FROM string_to_table(_names, ' ') n, pgcursus.job_status(_group, _topic, pg_temp.id(n)) s
$$;

-- Lets all leases and backoffs end.
CREATE FUNCTION pg_temp.wait() RETURNS void LANGUAGE sql AS $$
  UPDATE queue_deliveries SET leased_until = now() - interval '1 s' WHERE leased_until IS NOT NULL;
  UPDATE queue_deliveries SET available_at = now() WHERE available_at > now();
  UPDATE queue_positions SET next_expiry = now() - interval '1 s', tighten_at = '-infinity',
                             backoff_ends = multirange(tstzrange(now() - interval '1 day', 'infinity', '[]'));
$$;

-- Deletes a partition's records below an offset, as DeleteRecords does.
CREATE FUNCTION pg_temp.delete_records(_topic text, _offset bigint) RETURNS void LANGUAGE sql AS $$
  SELECT trim_partitions(ARRAY[t.log_id], '{0}', ARRAY[_offset]) FROM topic_definition(_topic) t
$$;
