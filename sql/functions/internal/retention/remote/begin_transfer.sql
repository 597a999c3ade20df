-- begin_transfer: chooses a range that a broker uploads, or reads back so that it can be offloaded.
--
-- Arguments: _broker_id; _address  of its store; _accepts_retries  also consider partitions whose last transfer has failed;
--            _skipped_logs  consider no partition of these;
--            _lease_ms  the time after which another attempt may begin, even if the broker is still alive. It is multiplied
--              for reading a segment that is larger than usual.
-- Returns:   one row, or none if nothing is due or this database does not own the store:
--            began_at  identifies the transfer; is_retry  the previous one has failed;
--            key       for finish_upload(): the name of the new object, which may end at any batch before end_offset;
--            blocks    for finish_offload(): the remote_object_parts() of every object in the range.
-- Errors:    none.
-- Tables:    remote_objects, cleaner_states (written), topic_definitions, broker_registrations (read), and as the
--            functions it calls.
--
-- Partitions take turns, and each has one transfer at a time. Offloading comes first, because it frees the disk.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_transfer(
  _broker_id text, _address text, _lease_ms bigint, _accepts_retries boolean, _skipped_logs bigint[])
RETURNS TABLE (log_id bigint, partition int, began_at timestamptz, is_retry boolean, base_offset bigint, end_offset bigint,
               key text, blocks bytea[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _now     CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _soon    CONSTANT pg_catalog.timestamptz := _now + interval '2 seconds';
  _cleaner pgcursus_internal.cleaner_states;
  _topic   pgcursus_internal.topic_definitions;
  _offload pg_catalog.record;
  _upload  pg_catalog.record;
BEGIN
  IF NOT owns_remote_store(_address) THEN
    RETURN;
  END IF;
  FOR log_id, partition IN
    SELECT u.log_id, u.partition
      FROM (SELECT c.* FROM cleaner_states c WHERE c.transfer_at <= _now ORDER BY c.transfer_at LIMIT 4000) u
     WHERE (_accepts_retries OR u.transfer_failures = 0) AND u.log_id <> ALL (_skipped_logs)
     LIMIT 100
  LOOP
    _cleaner := (lock_cleaner_state(log_id, partition)).cleaner;
    IF _cleaner.log_id IS NULL THEN  -- it is locked, and must not stay ahead of the others
      UPDATE cleaner_states u SET transfer_at = _now
       WHERE u.ctid = (SELECT c.ctid FROM cleaner_states c
                        WHERE c.log_id = begin_transfer.log_id AND c.partition = begin_transfer.partition AND c.transfer_at < _now
                          FOR NO KEY UPDATE SKIP LOCKED);
    END IF;
    CONTINUE WHEN (_cleaner.transfer_at <= _now) IS NOT TRUE;
    SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _cleaner.log_id;
    _offload := next_offload(_topic, _cleaner);
    _upload := next_upload(_topic, _cleaner);
    IF _now BETWEEN _cleaner.transfer_began_at AND _cleaner.transfer_until
       AND EXISTS (SELECT FROM broker_registrations n
                    WHERE n.broker_id = _cleaner.transfer_broker_id AND n.started_at <= _cleaner.transfer_began_at
                      AND n.lock_key = ANY (live_broker_keys())) THEN
      _cleaner.transfer_at := _soon;
    ELSIF _offload.due_at <= _now THEN
      base_offset := (_offload.segment).base_offset;
      end_offset := (_offload.segment).end_offset;
      blocks := ARRAY(SELECT remote_object_parts(o)
                        FROM remote_objects o
                       WHERE o.log_id = _cleaner.log_id AND o.partition = _cleaner.partition AND o.state = 'stored'
                         AND o.end_offset > begin_transfer.base_offset AND o.end_offset <= begin_transfer.end_offset
                       ORDER BY o.end_offset);
      _cleaner.transfer_until := _now + bounded_interval(_lease_ms * (1 + cardinality(blocks) / 64));
    ELSIF (_upload.due_at <= _now) IS NOT TRUE THEN
      _cleaner := end_transfer(_cleaner, _has_failed => false);
      _cleaner.transfer_at := least(_offload.due_at, _upload.due_at);
      PERFORM schedule_retention(log_id, partition) WHERE _topic.log_id IS NOT NULL;  -- in case a config has changed meanwhile
    ELSIF (_upload.segment).end_offset > cleanable_end(log_id, partition) THEN
      _cleaner.transfer_at := _soon;
    ELSE
      base_offset := _upload.base_offset;
      end_offset := upload_end(_topic, _cleaner, _upload.segment, base_offset);
      key := format('%s/%s/%s/%s/%s-%s.parquet', cluster_id(), _topic.name, log_id, partition,
                    lpad(base_offset::text, 20, '0'), gen_random_uuid());
      _cleaner.transfer_until := _now + bounded_interval(_lease_ms);
      INSERT INTO remote_objects (key, state, retired_at, log_id, partition, log_epoch, base_offset, end_offset)
      VALUES (key, 'uploading', _cleaner.transfer_until, log_id, partition, log_epoch(), base_offset, end_offset);
    END IF;
    IF end_offset IS NOT NULL THEN
      began_at := _now;
      is_retry := _cleaner.transfer_failures > 0;
      _cleaner.transfer_broker_id := _broker_id;
      _cleaner.transfer_began_at := _now;
      _cleaner.transfer_at := _soon;  -- in case the broker dies
      RETURN NEXT;
    END IF;
    PERFORM store_cleaner_state(_cleaner);
    EXIT WHEN end_offset IS NOT NULL;
  END LOOP;
END
$$;
