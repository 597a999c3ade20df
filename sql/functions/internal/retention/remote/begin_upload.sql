-- begin_upload: chooses the next range to upload, and records the name of its object before that is written.
--
-- Arguments: _broker_id  a broker without another upload; _url  its store;
--            _lease_ms  the time after which another attempt may begin, even if the broker is still alive.
-- Returns:   one row, or none if nothing is due or this database does not own the store. The broker may end the object at
--            any batch before end_offset.
-- Errors:    none.
-- Tables:    remote_objects, cleaner_states (written), topic_definitions, broker_registrations (read), and as the
--            functions it calls.
--
-- Partitions take turns. The lease only avoids duplicate work: finish_upload() accepts one object per range.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_upload(_broker_id text, _url text, _lease_ms bigint)
RETURNS TABLE (key text, log_id bigint, partition int, base_offset bigint, end_offset bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
#print_strict_params off
DECLARE
  _now       CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _lease_end CONSTANT pg_catalog.timestamptz := _now + bounded_interval(_lease_ms);
  _retry_at  CONSTANT pg_catalog.timestamptz := _now + interval '2 seconds';
  _cleaner   pgcursus_internal.cleaner_states;
  _topic     pgcursus_internal.topic_definitions;
  _next      pg_catalog.record;
BEGIN
  IF NOT owns_remote_store(_url) THEN
    RETURN;
  END IF;
  FOR log_id, partition IN
    SELECT u.log_id, u.partition FROM cleaner_states u WHERE u.upload_at <= _now ORDER BY u.upload_at LIMIT 100
  LOOP
    _cleaner := (lock_cleaner_state(log_id, partition)).cleaner;
    CONTINUE WHEN _cleaner.log_id IS NULL;
    SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _cleaner.log_id;
    _next := next_upload(_topic, _cleaner);
    _cleaner.upload_at := CASE
      WHEN _next.due_at IS NULL OR _next.due_at > _now THEN _next.due_at
      WHEN (_next.segment).end_offset > cleanable_end(log_id, partition) THEN _retry_at
      WHEN EXISTS (SELECT
                     FROM remote_objects o
                     JOIN broker_registrations n USING (broker_id)
                    WHERE o.log_id = _cleaner.log_id AND o.partition = _cleaner.partition AND o.state = 'uploading'
                      AND o.base_offset = _next.base_offset AND o.retired_at BETWEEN _now AND _lease_end + interval '1 minute'
                      AND o.broker_id <> _broker_id AND n.lock_key = ANY (live_broker_keys())) THEN _retry_at
      ELSE _now END;
    IF _cleaner.upload_at = _now THEN
      key := format('%s/%s/%s/%s/%s-%s.parquet', cluster_id(), _topic.name, log_id, partition,
                    lpad(_next.base_offset::text, 20, '0'), gen_random_uuid());
      base_offset := _next.base_offset;
      end_offset := (_next.segment).end_offset;
      INSERT INTO remote_objects (key, state, retired_at, log_id, partition, broker_id, log_epoch, base_offset, end_offset)
      VALUES (key, 'uploading', _lease_end, log_id, partition, _broker_id, log_epoch(), base_offset, end_offset);
      _cleaner.upload_at := _retry_at;
      PERFORM store_cleaner_state(_cleaner);
      RETURN NEXT;
      RETURN;
    END IF;
    PERFORM store_cleaner_state(_cleaner);
    IF _topic.log_id IS NOT NULL AND (_next.due_at <= _now) IS NOT TRUE THEN
      PERFORM schedule_retention(log_id, partition);  -- in case a config has changed meanwhile
    END IF;
  END LOOP;
END
$$;
