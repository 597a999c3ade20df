-- Stands in for a broker with remote storage. Include helpers.sql and retention_helpers.sql first.

-- The store's object "owner".
CREATE TEMP TABLE owner_object (token text);
INSERT INTO owner_object VALUES (NULL);

-- One check of the store, with an interval of 10 s. Returns the state.
CREATE FUNCTION pg_temp.check_store(_url text DEFAULT 's3://b/p') RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _check record := pgcursus_internal.check_remote_store(_url, (SELECT token FROM owner_object), 0, 10000);
BEGIN
  UPDATE owner_object SET token = _check.token WHERE _check.token IS NOT NULL;
  RETURN _check.state;
END
$$;

-- Finishes an upload with one block up to _end, or up to the end of the segment. Its size is 7 bytes.
CREATE FUNCTION pg_temp.finish_upload(_key text, _end bigint DEFAULT NULL) RETURNS boolean LANGUAGE sql AS $$
  SELECT pgcursus_internal.finish_upload(_key, 7, ARRAY[(
    SELECT ROW(o.base_offset, coalesce(_end, o.end_offset), 4, 3, 0, 1000, max(b.max_timestamp), min(b.appended_at),
               max(b.appended_at))::pgcursus_internal.remote_block
      FROM pgcursus_internal.remote_objects o
      LEFT JOIN pgcursus_internal.record_batches b
        ON (b.log_id, b.partition) = (o.log_id, o.partition)
       AND b.base_offset >= o.base_offset AND b.base_offset < coalesce(_end, o.end_offset)
     WHERE o.key = _key
     GROUP BY o.key)])
$$;

-- Begins an upload without waiting for a retry's delay. Returns its key, or NULL.
CREATE FUNCTION pg_temp.begin_upload(_broker text DEFAULT 'b1') RETURNS text LANGUAGE sql AS $$
  UPDATE pgcursus_internal.cleaner_states SET upload_at = '-infinity' WHERE upload_at < clock_timestamp() + interval '5 s';
  SELECT u.key FROM pgcursus_internal.begin_upload(_broker, 's3://b/p', 60000) u;
$$;

-- Runs retention, all uploads that are due, and retention again. Returns the number of uploads.
CREATE FUNCTION pg_temp.tier() RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _count int := 0;
  _key   text;
BEGIN
  PERFORM pg_temp.retain();
  LOOP
    _key := pg_temp.begin_upload();
    EXIT WHEN _key IS NULL;
    _count := _count + pg_temp.finish_upload(_key)::int;
  END LOOP;
  PERFORM pg_temp.retain();
  RETURN _count;
END
$$;

-- 'S L U end' of a topic's first partition, with - for no U.
CREATE FUNCTION pg_temp.tiers(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', p.earliest_offset, p.local_start_offset, coalesce(p.remote_end_offset::text, '-'), p.end_offset)
    FROM pgcursus.partitions p
   WHERE p.topic = _topic AND p.partition = 0
$$;

-- Appends batches of two records and 100 bytes, each of which fills a segment of pg_temp.retain().
CREATE FUNCTION pg_temp.fill(_topic text, _batches int) RETURNS void LANGUAGE sql AS $$
  SELECT count(pg_temp.append(_topic, ARRAY[repeat('a', 50), repeat('b', 50)])) FROM generate_series(1, _batches)
$$;

CREATE FUNCTION pg_temp.make_tiered(_topic text, _batches int, _configs jsonb) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.make(_topic, '{"remote.storage.enable": true, "retention.ms": -1}' || _configs);
  SELECT pg_temp.fill(_topic, _batches);
$$;
