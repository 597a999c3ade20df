-- consume: the next records of a topic for one of any number of workers, each record for one of them.
--
-- Arguments: "group"      the workers' common name; a new one is registered and begins with the earliest records;
--            topic;
--            max_records  at most this many records; 0: none, but the group is registered;
--            max_bytes    stop before keys and payloads pass this; the first record always comes.
-- Returns:   records of one partition in their order, as read() shows them to read_committed; nothing when all are
--            consumed or in the hands of others.
-- Example:   INSERT INTO bills SELECT ... FROM pgcursus.consume('billing', 'orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege for a role that may not read() the topic;
--            invalid_parameter_value for a name or a number that cannot be, or a topic that the group does not consume;
--            object_in_use while the group has members; object_not_in_prerequisite_state above READ COMMITTED.
-- Tables:    offset_commits (written), group_definitions (written when the group is new), group_members,
--            partition_states, record_batches, transaction_states, transaction_partitions (read).
--
-- The group's offset moves when the caller commits, and with it whatever the caller has made of the records; when it
-- rolls back, or dies, another worker gets the same records. Until then its partition is nobody else's. Further calls in
-- the same transaction go on there, and take another partition once nothing is left. Otherwise the partition comes
-- first that has been waiting for the longest time.
--
-- What is returned counts as consumed, whatever the statement does with it: it belongs into FROM, without a LIMIT.
--
-- Members, who join by the protocol, and workers exclude each other: nobody joins until all workers' transactions have
-- ended, then the workers are refused until the last member has left. Workers never wait for each other. While the group is being
-- registered or changed by somebody else they get nothing.
CREATE OR REPLACE FUNCTION pgcursus.consume(
  "group" text, topic text, max_records int DEFAULT 100, max_bytes bigint DEFAULT 16777216)
RETURNS SETOF pgcursus.log_record
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
-- As read(), for the same reason.
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
#variable_conflict use_column
DECLARE
  _topic      topic_definitions := worker_topic(consume.topic);
  _fence      commit_fence;
  _mine       text;  -- the setting that remembers the caller's partition while its transaction lasts
  _partition  int;
  _from       bigint;
  _end        bigint;
  _count      int := 0;
  _bytes      bigint := 0::bigint;
  _record     log_record;
BEGIN
  IF coalesce(consume.max_records, -1) < 0 OR coalesce(consume.max_bytes, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'max_records and max_bytes must be 0 or more';
  END IF;
  PERFORM check_group_name(consume."group");
  IF NOT share_group(consume."group", _topic.name) THEN
    RETURN;
  END IF;
  _fence := check_lone_commit(consume."group", _topic.name);
  IF _fence.code IS NOT NULL THEN
    PERFORM fail_commit(consume."group", _fence);
  END IF;

  _mine := format('pgcursus.consumes_%s_%s', _fence.group_id, _fence.log_id);
  FOR _partition IN
    SELECT w FROM waiting_partitions(_fence.group_id, _fence.log_id,
                                     nullif(current_setting(_mine, true), '')::int) w
     WHERE consume.max_records > 0
  LOOP
    SELECT c.from_offset, c.end_offset INTO _from, _end
      FROM claim_partition(_fence.group_id, _fence.log_id, _partition) c;
    CONTINUE WHEN _from IS NULL;
    -- One statement finds the first row and reads on: between two, that row might be merged into an earlier one.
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
    -- Also when there was nothing to see but markers and what was aborted.
    IF _end > _from THEN
      INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
      VALUES (_fence.group_id, _fence.log_id, _partition, _end)
      ON CONFLICT DO NOTHING;
    END IF;
    IF _count > 0 THEN
      PERFORM set_config(_mine, _partition::text, true);
      RETURN;
    END IF;
  END LOOP;
END
$$;
