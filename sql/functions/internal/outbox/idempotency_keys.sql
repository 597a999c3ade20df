-- Idempotency keys of published records, and the fate of a record.
--
-- Problem
--   An application that retries a transaction may publish a record twice. A unique index on the key would make publish() wait
--   for another open transaction, and fail the application's own work for a duplicate.
--
-- Design
--   Duplicates are accepted into the outbox, and dropped on their way to the log. claim_published_keys() gives each key to the
--   first record that has it, and append_outbox_records() appends only the owners. A record that a writer has cancelled gives up
--   its key.
--
--   locate_record() finds a record by the ID that publish() has returned: in the log, the outbox, delayed_records or
--   dropped_records.
--
-- Invariants
--   * A key is claimed in the transaction that moves its record, so both commit or neither does.
--   * The relay never waits long for a key that an application's transaction has claimed (try_claim_published_keys()).
--   * locate_record() reads all four places in one snapshot, so it cannot miss a record that the relay is moving.

-- claim_published_keys: records the idempotency keys of outbox records, for append_outbox_records().
--
-- Arguments: _rows  the ctids of the records, which the caller has locked. Of several with one key, the first that is not
--              cancelled gets it.
-- Tables:    outbox_records, job_outcomes (read), published_keys (written), and as record_dropped().
--
-- A cancelled job loses its key to the next record that has it. The call waits for an open transaction that has claimed
-- one of the keys.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_published_keys(_rows tid[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  DELETE FROM published_keys k
   WHERE k.ctid = ANY (ARRAY(
           SELECT (SELECT p.ctid
                     FROM published_keys p
                    WHERE p.log_id = o.log_id AND p.idempotency_key = o.idempotency_key
                      AND EXISTS (SELECT FROM job_cancellations(p.log_id, p.record_id)))
             FROM outbox_records o
            WHERE o.ctid = ANY (_rows) AND o.idempotency_key IS NOT NULL));
  INSERT INTO published_keys (log_id, idempotency_key, record_id)
  SELECT o.log_id, o.idempotency_key, coalesce(o.delayed_id, o.id)
    FROM outbox_records o
   WHERE o.ctid = ANY (_rows) AND o.idempotency_key IS NOT NULL
   ORDER BY EXISTS (SELECT FROM job_cancellations(o.log_id, coalesce(o.delayed_id, o.id))), o.id
      ON CONFLICT DO NOTHING;
  PERFORM record_dropped(array_agg(d.log_id), array_agg(d.id), array_agg(d.original))
     FROM (SELECT o.log_id, coalesce(o.delayed_id, o.id) AS id,
                  (SELECT k.record_id FROM published_keys k
                    WHERE k.log_id = o.log_id AND k.idempotency_key = o.idempotency_key) AS original
             FROM outbox_records o
            WHERE o.ctid = ANY (_rows) AND o.idempotency_key IS NOT NULL
           OFFSET 0) d
    WHERE d.original <> d.id
   HAVING count(*) > 0;
END
$$;

-- try_claim_published_keys: claim_published_keys() for the relay, which must not wait for an application's transaction.
--
-- Returns:   false if a key is busy, and none was claimed; NULL without _rows.
-- Tables:    as claim_published_keys().
CREATE OR REPLACE FUNCTION pgcursus_internal.try_claim_published_keys(_rows tid[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE STRICT
SET lock_timeout = '5ms'
AS $$
BEGIN
  PERFORM claim_published_keys(_rows);
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END
$$;

-- record_dropped: notes that published records will never enter the log, for publish_status().
--
-- Arguments: _log_ids, _ids, _originals  parallel arrays. An original is the record that has the idempotency key; NULL:
--            the record was cancelled.
-- Tables:    dropped_records, job_outcomes (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.record_dropped(_log_ids bigint[], _ids bigint[], _originals bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO dropped_records (log_id, id, duplicate_of) SELECT * FROM unnest(_log_ids, _ids, _originals)
      ON CONFLICT DO NOTHING;
  DELETE FROM job_outcomes o
   WHERE o.log_id = ANY (ARRAY(SELECT DISTINCT unnest(_log_ids))) AND o.job_id = ANY (_ids);
END
$$;

-- publish_status_as: implements publish_status() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_status_as(_ticket text, topic text, id bigint)
RETURNS pgcursus.publish_state
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _log_id CONSTANT bigint := (writable_topic(verified_caller(_ticket), topic, NULL)).log_id;
BEGIN
  RETURN locate_record(_log_id, CASE WHEN id > 0 THEN id END);
END
$$;

-- locate_record: finds the record that has an ID; see publish_status().
--
-- Arguments: _id  as job_id_at() returns it.
-- Tables:    record_ids, partition_states, outbox_records, delayed_records, published_keys, job_outcomes,
--            dropped_records (read).
--
-- It is STABLE, so its statements share a snapshot and cannot miss a record that the relay is moving.
CREATE OR REPLACE FUNCTION pgcursus_internal.locate_record(_log_id bigint, _id bigint)
RETURNS pgcursus.publish_state
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found publish_state;
BEGIN
  IF _id < 0 THEN
    _found.state := 'appended';
    _found.partition := ((-1 - _id) % 100000)::int;  -- see offset_job_id()
    _found."offset" := (-1 - _id) / 100000;
    PERFORM FROM job_id_at(_log_id, _found.partition, _found."offset") j
      WHERE j.id = _id AND _found."offset" < partition_end(_log_id, _found.partition);
  ELSE
    SELECT 'appended', i.partition, i.base_offset + array_position(i.ids, _id) - 1
      INTO _found.state, _found.partition, _found."offset"
      FROM record_ids i
     WHERE i.max_id BETWEEN _id AND _id | 255 AND i.log_id + 0 = _log_id  -- "+ 0" avoids the primary key
       AND _id = ANY (i.ids);
  END IF;
  IF FOUND THEN
    PERFORM FROM partition_states p
      WHERE p.log_id = _log_id AND p.partition = _found.partition AND p.earliest_offset <= _found."offset";
  ELSE
    SELECT r.state, r.partition, NULL::bigint, r.deliver_at,
           (SELECT nullif(k.record_id, _id)
              FROM published_keys k
             WHERE k.log_id = _log_id AND k.idempotency_key = r.idempotency_key
               AND NOT EXISTS (SELECT FROM job_cancellations(_log_id, k.record_id)))
      INTO _found
      FROM (SELECT 'pending' AS state, o.log_id, o.partition, NULL::timestamptz AS deliver_at, o.idempotency_key
              FROM outbox_records o
             WHERE o.log_id = _log_id AND o.id = _id AND o.delayed_id IS NULL
             UNION ALL
            SELECT 'pending', o.log_id, o.partition, NULL, o.idempotency_key FROM outbox_records o WHERE o.delayed_id = _id
             UNION ALL
            SELECT 'delayed', d.log_id, d.partition, d.deliver_at, d.idempotency_key FROM delayed_records d WHERE d.id = _id) r
     WHERE r.log_id + 0 = _log_id;  -- "+ 0" avoids the indexes on log_id
    IF NOT FOUND THEN
      SELECT CASE WHEN d.duplicate_of IS NULL THEN 'cancelled' ELSE 'duplicate' END, d.duplicate_of
        INTO _found.state, _found.duplicate_of
        FROM dropped_records d
       WHERE d.id = _id AND d.log_id = _log_id;
    END IF;
  END IF;
  IF NOT FOUND THEN
    _found := NULL;
    _found.state := 'unknown';
  END IF;
  RETURN _found;
END
$$;

-- expire_published_keys: a housekeeping step that deletes expired idempotency keys of published records.
--
-- Arguments: _ttl_ms  how long a key is kept.
-- Returns:   done  rows removed; more  whether there are more to remove.
-- Errors:    none.
-- Tables:    published_keys (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_published_keys(_ttl_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _limit  CONSTANT int := 5000;
  _before pg_catalog.timestamptz := clock_timestamp() - least(_ttl_ms, 3153600000000) * interval '1 millisecond';
  _from   CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.keys_sweep');
  _last   pg_catalog.timestamptz;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  WITH removed AS (
    DELETE FROM published_keys k
     WHERE k.ctid = ANY (ARRAY(SELECT o.ctid  -- not a join; see expire_producers()
                                 FROM published_keys o
                                WHERE o.published_at >= _from AND o.published_at < _before
                                ORDER BY o.published_at
                                LIMIT _limit
                                  FOR UPDATE SKIP LOCKED))
    RETURNING k.published_at
  )
  SELECT count(*), max(r.published_at) INTO done, _last FROM removed r;
  more := done = _limit;
  PERFORM end_sweep('pgcursus.keys_sweep', CASE WHEN more THEN _last ELSE _before END);
END
$$;

-- job_cancellations (private): returns a row for each queue in which a writer of the topic has cancelled or discarded a record.
--
-- Tables:    job_outcomes (read).
--
-- Such a record gives up its idempotency key. That changes what all groups receive, so the right to read does not suffice.
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_cancellations(_log_id bigint, _id bigint)
RETURNS TABLE (group_id bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT o.group_id
    FROM pgcursus_internal.job_outcomes o
   WHERE o.log_id = _log_id AND o.job_id = _id AND o.outcome IN ('cancelled', 'discarded') AND o.releases_key
  OFFSET 0  -- one lookup for each record, whatever the statistics
$$;
