-- consume: returns the next records of a topic and commits the group's offset in the caller's transaction.
--
-- Arguments: "group"      the consumer group; an unknown group is registered and starts at the earliest offset;
--            topic;
--            max_records  the maximum number of records; 0 only registers the group;
--            max_bytes    the maximum total size of keys and payloads; the first record is always returned.
-- Returns:   committed records of one partition, in offset order; no rows if every partition is consumed or locked by
--            another worker.
-- Example:   INSERT INTO bills SELECT ... FROM pgcursus.consume('billing', 'orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            invalid_parameter_value for an invalid argument or a topic that the group does not consume; object_in_use
--            while the group has members; object_not_in_prerequisite_state above READ COMMITTED, or if the group's
--            offset was deleted or is outside the log; wrong_object_type for a packed topic.
-- Tables:    offset_commits (written), group_definitions (written on first use), group_members, lost_offsets,
--            partition_states, record_batches, transaction_states, transaction_partitions (read).
--
-- A worker's writes and its consumer offset commit together, so each record is processed exactly once. After a rollback
-- or crash another worker receives the same records. The partition stays locked until the transaction ends. Further
-- calls in the transaction read the same partition while it has records. Any other call chooses the partition that has
-- waited longest.
--
-- Every returned row counts as consumed, even if the statement discards it. Call the function in FROM, without LIMIT.
--
-- A group never repeats or skips records unnoticed. Its offsets do not expire, and if they are deleted, or retention
-- removes records that it has not consumed, the function fails until commit_offset() or reset_offset() has moved it.
--
-- A group has either protocol members or SQL workers. A join waits for all workers' transactions, and workers are then
-- rejected until the last member has left. Workers never wait for each other, and receive no rows while another
-- transaction registers or changes the group.
CREATE OR REPLACE FUNCTION pgcursus.consume(
  "group" text, topic text, max_records int DEFAULT 100, max_bytes bigint DEFAULT 16777216)
RETURNS SETOF pgcursus.log_record
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
-- See read() for these settings.
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
#variable_conflict use_column
DECLARE
  _topic        topic_definitions := worker_topic(consume.topic);
  _fence        commit_fence;
  _setting_name text;  -- name of the transaction-local setting that holds the caller's partition
  _partition    int;
  _has_started  boolean;  -- the result of start_partitions()
  _earliest     bigint;
  _from         bigint;
  _end          bigint;
  _count        int := 0;
  _bytes        bigint := 0::bigint;
  _record       log_record;
BEGIN
  IF coalesce(consume.max_records, -1) < 0 OR coalesce(consume.max_bytes, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'max_records and max_bytes must not be null or negative';
  END IF;
  PERFORM check_group_name(consume."group");
  IF NOT try_lock_group(consume."group", _topic.name) THEN
    RETURN;
  END IF;
  _fence := check_standalone_commit(consume."group", _topic.name);
  IF _fence.code IS NOT NULL THEN
    PERFORM fail_commit(consume."group", _fence);
  END IF;

  PERFORM keep_group_for_sql(consume."group");
  _setting_name := format('pgcursus.consumes_%s_%s', _fence.group_id, _fence.log_id);
  FOR _partition, _from, _end IN
    SELECT w.* FROM lagging_partitions(_fence.group_id, _fence.log_id,
                                       nullif(current_setting(_setting_name, true), '')::int) w
  LOOP
    IF _from IS NULL AND _has_started IS NULL THEN
      _has_started := start_partitions(consume."group", _fence.group_id, _topic);
    ELSIF _from > _end THEN
      PERFORM fail_lost_position(consume."group", _topic.name, _partition, format(
        'its committed offset %s is beyond the log end offset %s', _from, _end));
    END IF;
    EXIT WHEN consume.max_records = 0;
    SELECT c.from_offset, c.end_offset INTO _from, _end
      FROM claim_partition(_fence.group_id, _fence.log_id, _partition) c;
    CONTINUE WHEN _from IS NULL;
    -- Find the first batch and read from it in one statement. Between two statements, it could be merged into an
    -- earlier batch.
    FOR _record IN
      SELECT _topic.name, r.partition, r."offset", r.key, r.payload, r."timestamp", r.appended_at,
             r.producer_id, r.producer_epoch, r.sequence, r.transaction_state, r.is_control,
             r.event_type, r.schema_version, r.aggregate_version, r.metadata, r.headers
        FROM record_rows r
       WHERE r.log_id = _fence.log_id AND r.partition = _partition AND r.base_offset < _end
         AND r.base_offset >= coalesce((SELECT b.base_offset
                                          FROM record_batches b
                                         WHERE b.log_id = _fence.log_id AND b.partition = _partition
                                           AND b.base_offset <= _from
                                         ORDER BY b.base_offset DESC
                                         LIMIT 1), _from)
         AND r."offset" >= _from AND r."offset" < _end
         AND NOT r.is_control AND r.transaction_state IS DISTINCT FROM 'aborted'
       ORDER BY r.base_offset, r."offset"
    LOOP
      _bytes := _bytes + coalesce(octet_length(_record.payload), 0) + coalesce(octet_length(_record.key), 0);
      IF _count = consume.max_records OR (_count > 0 AND _bytes > consume.max_bytes)
         OR _record.transaction_state = 'open' THEN
        _end := _record."offset";
        EXIT;
      END IF;
      _count := _count + 1;
      RETURN NEXT _record;
    END LOOP;
    -- Checked after reading, so that a concurrent removal is noticed too.
    SELECT p.earliest_offset INTO _earliest FROM partition_states p WHERE p.log_id = _fence.log_id AND p.partition = _partition;
    IF _from < _earliest THEN
      PERFORM fail_lost_position(consume."group", _topic.name, _partition, format(
        'offsets %s to %s were removed before it consumed them', _from, _earliest - 1));
    END IF;

    -- The offset also advances over control records and aborted records.
    IF _end > _from THEN
      PERFORM store_offsets(_fence.group_id, ARRAY[_fence.log_id], ARRAY[_partition], ARRAY[_end]);
    END IF;
    IF _count > 0 THEN
      PERFORM set_config(_setting_name, _partition::text, true);
      RETURN;
    END IF;
  END LOOP;
END
$$;
