-- Stands in for a broker with remote storage. Include helpers.sql and retention_helpers.sql first.

-- The object "owner" of each store, and a key that the store lacks. Addresses that differ only after a # lead to one store.
CREATE TEMP TABLE owner_object (token text, store text DEFAULT 'a', missing text DEFAULT '');
INSERT INTO owner_object VALUES (NULL);

-- One check of a store, with an interval of 10 s. Returns the state. Each request to the store takes a millisecond.
CREATE FUNCTION pg_temp.check_store(_address text DEFAULT 'a', _url text DEFAULT 's3://b/p', _delay_ms bigint DEFAULT 0)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _object CONSTANT owner_object := (SELECT o FROM owner_object o WHERE o.store = split_part(_address, '#', 1));
  _check  record;
BEGIN
  PERFORM advance_clock('1 ms');
  _check := pgcursus_internal.check_remote_store('b1', _url, _address, _object.token, NULL, 0, 10000, _delay_ms);
  IF _check.keys IS NOT NULL THEN
    PERFORM advance_clock('1 ms');
    _check := pgcursus_internal.check_remote_store(
      'b1', _url, _address, _object.token, CASE WHEN _object.missing = ANY (_check.keys) THEN _object.missing ELSE '' END, 0, 10000,
      _delay_ms);
  END IF;
  UPDATE owner_object o SET token = _check.token WHERE _check.token IS NOT NULL AND o.store = _object.store;
  IF _check.state = 'owner' AND _check.token IS NOT NULL THEN
    PERFORM advance_clock('1 ms');
    PERFORM pgcursus_internal.check_remote_store('b1', _url, _address, _check.token, NULL, 0, 10000, _delay_ms);
  END IF;
  RETURN _check.state;
END
$$;

-- The transfers that have begun.
CREATE TEMP TABLE transfers AS SELECT * FROM pgcursus_internal.begin_transfer('b1', 'a', 0, true, '{}') WITH NO DATA;

-- Begins a transfer without waiting for a retry's delay.
CREATE FUNCTION pg_temp.begin_transfer(_broker text DEFAULT 'b1') RETURNS transfers LANGUAGE sql AS $$
  UPDATE pgcursus_internal.cleaner_states SET transfer_at = '-infinity' WHERE transfer_at < clock_timestamp() + interval '5 s';
  INSERT INTO transfers SELECT * FROM pgcursus_internal.begin_transfer(_broker, 'a', 60000, true, '{}') RETURNING *;
$$;

-- Finishes an upload with one block up to _end, or up to the end of the first segment. Its size is 7 bytes.
CREATE FUNCTION pg_temp.finish_upload(_key text, _end bigint DEFAULT NULL) RETURNS boolean LANGUAGE sql AS $$
  SELECT pgcursus_internal.finish_upload('a', _key, t.began_at, 7, ARRAY[(
           SELECT ROW(t.base_offset, e.end_offset, 4, 3, 1000, max(b.max_timestamp), min(b.appended_at), max(b.appended_at),
                      sha256(''))::pgcursus_internal.remote_block
             FROM pgcursus_internal.record_batches b
            WHERE (b.log_id, b.partition) = (t.log_id, t.partition)
              AND b.base_offset >= t.base_offset AND b.base_offset < e.end_offset)], NULL)
    FROM transfers t,
         coalesce(_end, (pgcursus_internal.segment_at(t.log_id, t.partition, t.base_offset)).end_offset) AS e (end_offset)
   WHERE t.key = _key
$$;

CREATE FUNCTION pg_temp.fail_upload(_transfer transfers) RETURNS boolean LANGUAGE sql AS $$
  SELECT pgcursus_internal.finish_upload('a', _transfer.key, _transfer.began_at, 0, NULL, NULL)
$$;

CREATE FUNCTION pg_temp.finish_offload(_transfer transfers, _is_damaged boolean DEFAULT false) RETURNS boolean LANGUAGE sql AS $$
  SELECT pgcursus_internal.finish_offload('a', _transfer.log_id, _transfer.partition, _transfer.began_at, o.token,
                                          CASE WHEN _is_damaged THEN _transfer.base_offset ELSE _transfer.end_offset END, _is_damaged)
    FROM owner_object o
   WHERE o.store = 'a'
$$;

-- Runs retention, all transfers that are due, and retention again. Returns the number of uploads. Each has one segment,
-- unless _merges.
CREATE FUNCTION pg_temp.tier(_merges boolean DEFAULT false) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _count    int := 0;
  _transfer transfers;
BEGIN
  PERFORM pg_temp.retain();
  LOOP
    _transfer := pg_temp.begin_transfer();
    EXIT WHEN _transfer.log_id IS NULL;
    IF _transfer.key IS NULL THEN
      PERFORM pg_temp.finish_offload(_transfer);
    ELSE
      _count := _count + pg_temp.finish_upload(_transfer.key, CASE WHEN _merges THEN _transfer.end_offset END)::int;
    END IF;
  END LOOP;
  PERFORM pg_temp.retain();
  RETURN _count;
END
$$;

CREATE FUNCTION pg_temp.states(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('%s-%s:%s', o.base_offset, o.end_offset, o.state), ' ' ORDER BY o.base_offset, o.state)
    FROM pgcursus_internal.remote_objects o WHERE o.key LIKE '%/' || _topic || '/%'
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
