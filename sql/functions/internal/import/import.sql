-- Importing topics and committed offsets from a Kafka cluster.
--
-- Problem
--   Consumers can move from Kafka only if every record keeps its offset, including the gaps that compaction and
--   transactions have left. An import runs for a long time beside the source's producers, can be interrupted, and may
--   be started twice.
--
-- Design
--   `pgcursus import` calls these functions directly. import_topic() creates a read-only topic and follows the source's
--   partition count and configs. import_positions() tells the client where to resume. Each transaction calls
--   advance_import(), and then append_at() for records and skip_to_offset() for a gap at the end.
--   import_group_offsets() copies committed offsets, and cut_over_topic() makes the topic writable.
--
-- Invariants
--   * While topic_definitions.is_importing is set, append_rejection() rejects all other writers.
--   * advance_import() succeeds only if the partition ends where the client expects, under the partition's lock, so two
--     imports cannot both append the same records.
--   * advance_import() updates the partition's row in partition_imports, and cut_over_topic() locks those rows, so no
--     imported record follows the cut-over.
--   * import_group_offsets() stores no offset beyond the log end offset, and none after the cut-over.

-- import_topic: creates a read-only topic for an import, or gives it the source's current partition count and configs.
-- It changes nothing after the cut-over.
--
-- Arguments: _topic; _source_cluster  the source's cluster ID; _partitions, _replication_factor  of the source;
--            _configs  the source's configs, as import_topic_configs() takes them;
--            _prefers_packed  a new topic is packed, unless it is compacted.
-- Returns:   the configs that were dropped: an object of names and reasons.
-- Errors:    object_in_use if the topic exists and is not an import from that cluster, or has more partitions;
--            as fail_topic_change().
-- Tables:    topic_definitions, topic_imports, partition_imports (written), and as save_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.import_topic(
  _topic text, _source_cluster text, _partitions int, _replication_factor int, _configs jsonb,
  _prefers_packed boolean DEFAULT false)
RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _packs    CONSTANT boolean := (_prefers_packed OR _configs #>> '{pgcursus.storage.format,value}' = 'packed')
                                AND _configs #>> '{cleanup.policy,value}' = 'delete';
  _found    topic_definitions;
  _import   topic_imports;
  _problem  text;
  _detail   text;
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(0, 0));  -- as save_topic()
  IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = _topic) THEN
    PERFORM save_topic(
      _topic, 'create', jsonb_build_object('partitions', _partitions, 'replication_factor', _replication_factor),
      CASE WHEN _packs THEN jsonb '{"pgcursus.storage.format": "packed", "cleanup.policy": "delete"}' ELSE '{}' END);
    UPDATE topic_definitions t SET is_importing = true WHERE t.name = _topic RETURNING t.* INTO _found;
    INSERT INTO topic_imports (topic_id, source_cluster) VALUES (_found.topic_id, _source_cluster);
    PERFORM audit('begin_import', 'topic', _topic, jsonb_build_object('source_cluster', _source_cluster));
  END IF;
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  SELECT i.* INTO _import FROM topic_imports i WHERE i.topic_id = _found.topic_id;
  _problem := CASE
    WHEN _import.topic_id IS NULL THEN 'it already exists and was not created by an import'
    WHEN _import.source_cluster <> _source_cluster THEN
      format('it was imported from cluster %s, not %s', _import.source_cluster, _source_cluster)
    WHEN _found.is_importing AND _found.partition_count > _partitions THEN
      format('it has %s partitions, but the source has %s', _found.partition_count, _partitions)
  END;
  IF _problem IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_in_use', MESSAGE = format('cannot import topic "%s": %s', _topic, _problem),
      HINT = 'Delete the topic, or leave it out with --exclude-topics.';
  ELSIF NOT _found.is_importing THEN
    RETURN _import.dropped_configs;
  END IF;
  IF _found.partition_count < _partitions THEN
    PERFORM save_topic(_topic, 'alter', jsonb_build_object('partitions', _partitions), _force => true);  -- the source has moved the keys
  END IF;
  INSERT INTO partition_imports (topic_id, partition)
  SELECT _found.topic_id, generate_series(0, _partitions - 1)
      ON CONFLICT DO NOTHING;
  RETURN import_topic_configs(_topic, _import, _configs);
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  PERFORM fail_topic_change('import', _topic, SQLERRM, _detail::jsonb);
  RETURN NULL;
END
$$;

-- check_import_minimums: rejects an import whose topics would accept no writes with acks=all after the cut-over.
--
-- Arguments: _configs  an object of topic names and their configs, as import_topic() takes them.
-- Errors:    invalid_parameter_value if import_topic() would copy a min.insync.replicas that is not met.
-- Tables:    topic_definitions, topic_imports (read), and as durable_copies().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_import_minimums(_configs jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _copies CONSTANT int := durable_copies();
  _topics text;
BEGIN
  SELECT string_agg(format('"%s" (%s)', c.key, m.config ->> 'value'), ', ' ORDER BY c.key COLLATE "C") INTO _topics
    FROM jsonb_each(_configs) c
   CROSS JOIN LATERAL (SELECT c.value -> 'min.insync.replicas') AS m (config)
    LEFT JOIN topic_definitions t ON t.name = c.key
    LEFT JOIN topic_imports i ON i.topic_id = t.topic_id
   WHERE m.config ->> 'origin' = 'topic' AND (m.config ->> 'value')::int > _copies AND t.is_importing IS NOT FALSE
     AND m.config -> 'value' IS DISTINCT FROM i.source_configs -> 'min.insync.replicas';
  IF _topics IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('cannot import topics whose min.insync.replicas exceeds the number of copies (%s): %s', _copies, _topics),
      HINT = format('Add a synchronous standby, or start the brokers with storage_copies if the storage is replicated, '
                    'or lower the config with --min-in-sync-replicas %s.', _copies);
  END IF;
END
$$;

-- import_positions: the state of each partition of an imported topic.
--
-- Returns:   one row per partition, in order; none if the topic is not an import from _source_cluster:
--            end_offset      the import's position: the log end offset, or what it was at the cut-over;
--            source_start, last_offset, last_digest  as in partition_imports; last_offset is -1 without a record;
--            cleaned_offset  compaction may have removed records below this offset;
--            expired_before  retention may have removed records with an earlier timestamp, in Unix milliseconds.
-- Errors:    none.
-- Tables:    topic_definitions, topic_imports, partition_imports, cleaner_states (read), and as partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.import_positions(_topic text, _source_cluster text)
RETURNS TABLE (
  partition int, log_id bigint, is_importing boolean, is_compacted boolean, earliest_offset bigint, end_offset bigint,
  source_start bigint, last_offset bigint, last_digest bigint, cleaned_offset bigint, expired_before bigint,
  is_packed boolean)
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT i.partition, t.log_id, t.is_importing, t.cleanup_policy LIKE '%compact', l.log_start_offset,
         coalesce(i.cut_over_offset, l.end_offset), i.source_start,
         CASE WHEN i.last_offset < l.end_offset THEN i.last_offset ELSE -1 END,  -- the topic may have been truncated
         i.last_digest, coalesce(u.cleaned_offset, 0),
         CASE WHEN t.cleanup_policy NOT LIKE 'delete%' THEN -1
              WHEN coalesce(t.retention_bytes, 0) >= 0 OR t.retention_ms IS NULL THEN 9223372036854775807
              WHEN t.retention_ms = -1 THEN -1
              ELSE unix_ms(clock_timestamp()) - t.retention_ms END,
         t.is_packed
    FROM topic_definitions t
    JOIN topic_imports s USING (topic_id)
    JOIN partition_imports i USING (topic_id)
   CROSS JOIN LATERAL partition_tail(t.log_id, i.partition) l
    LEFT JOIN cleaner_states u ON u.log_id = t.log_id AND u.partition = i.partition
   WHERE t.name = _topic AND s.source_cluster = _source_cluster
   ORDER BY i.partition
$$;

-- advance_import: locks a partition for an import, and stores the progress of the appends that follow in the same
-- transaction.
--
-- Arguments: _log_id, _partition; _from_offset  the log end offset that the caller knows; _to_offset  the one that its
--            appends will reach; the rest as in partition_imports, NULL: unchanged.
-- Returns:   false, and changes nothing, if the caller's knowledge is stale: another import has appended or cut over,
--            or the topic was deleted or truncated.
-- Errors:    as check_storage_limit().
-- Tables:    topic_definitions (read), partition_imports (written), and as partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.advance_import(
  _log_id bigint, _partition int, _from_offset bigint, _to_offset bigint, _source_start bigint, _last_offset bigint,
  _last_digest bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM check_storage_limit();
  PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  UPDATE partition_imports i
     SET source_start = greatest(i.source_start, _source_start), last_offset = coalesce(_last_offset, i.last_offset),
         last_digest = coalesce(_last_digest, i.last_digest)
    FROM topic_definitions t
   WHERE t.log_id = _log_id AND t.is_importing AND i.topic_id = t.topic_id AND i.partition = _partition
     AND i.cut_over_offset IS NULL  -- unlike is_importing, this is checked again after a wait for cut_over_topic()
     AND partition_end(_log_id, _partition) = _from_offset;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  PERFORM notify_brokers('append', format('import %s:%s=%s', _log_id, _partition, _to_offset));
  RETURN true;
END
$$;

-- skip_to_offset: raises a partition's log end offset without appending records.
--
-- Arguments: _log_id, _partition; _offset  the new log end offset. Nothing happens unless it is greater;
--            _is_log_start  the skipped offsets were deleted at the source, so an empty partition starts at _offset.
-- Returns:   nothing.
-- Errors:    as append_at().
-- Tables:    partition_states, cleaner_states (written), and as append_at().
--
-- Kafka's consumers advance only by the batches that they receive, and would never reach the end of a log that ends in
-- a gap. The last skipped offset therefore gets a commit marker that belongs to no transaction.
CREATE OR REPLACE FUNCTION pgcursus_internal.skip_to_offset(
  _log_id bigint, _partition int, _offset bigint, _is_log_start boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _tail    record;
  _cleaner cleaner_states;
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  SELECT t.log_start_offset, t.earliest_offset, t.end_offset, t.appended_at INTO _tail FROM partition_tail(_log_id, _partition) t;
  IF _offset <= _tail.end_offset THEN
    RETURN;
  ELSIF _is_log_start AND _tail.log_start_offset = _tail.end_offset THEN
    PERFORM prepare_append(_log_id, _partition, _tail.end_offset, _tail.earliest_offset, _tail.appended_at);
    PERFORM FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition FOR NO KEY UPDATE;
    _cleaner := (lock_cleaner_state(_log_id, _partition)).cleaner;
    _cleaner.active_base := _offset;
    _cleaner.measured_offset := _offset;
    PERFORM store_cleaner_state(advance_log_start(_cleaner, _offset));
  ELSE
    PERFORM append_at(_log_id, _partition, _offset - 1, _offset_deltas => NULL, _byte_count => 0, _max_timestamp => -1,
                      _payloads => ARRAY[''::bytea], _is_marker => true);
  END IF;
END
$$;

-- import_group_offsets: copies a group's committed offsets for topics that are being imported.
--
-- Arguments: _group; _offsets  an array of {"topic", "partition", "next_offset", "metadata"}.
-- Returns:   NULL, or the reason why the offsets that have changed could not be stored.
-- Errors:    none.
-- Tables:    topic_definitions (locked), offset_imports (written), and as commit_group_offsets().
--
-- An offset is copied only if it has changed at the source, so consumers that moved here before the cut-over keep their
-- progress. It is capped at the log end offset, beyond which a consumer would be out of range. Leader epochs are not
-- copied, because they mean nothing here.
CREATE OR REPLACE FUNCTION pgcursus_internal.import_group_offsets(_group text, _offsets jsonb)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _new    record;
  _result record;
BEGIN
  -- Keeps a slower import from storing offsets after the cut-over.
  PERFORM FROM topic_definitions t
    WHERE t.name IN (SELECT o ->> 'topic' FROM jsonb_array_elements(_offsets) o)
    ORDER BY t.name
      FOR SHARE;
  SELECT array_agg(t.topic_id) AS topic_ids, array_agg(t.log_id) AS log_ids, array_agg(o.partition) AS partitions,
         array_agg(c.next_offset) AS offsets, array_agg(o.metadata) AS metadata
    INTO _new
    FROM jsonb_to_recordset(_offsets) AS o (topic text, partition int, next_offset bigint, metadata text)
    JOIN topic_definitions t ON t.name = o.topic AND t.is_importing AND o.partition < t.partition_count
   CROSS JOIN LATERAL (SELECT least(o.next_offset, partition_end(t.log_id, o.partition)) AS next_offset) c
    LEFT JOIN offset_imports i ON i.topic_id = t.topic_id AND i.partition = o.partition AND i.group_name = _group
    LEFT JOIN group_definitions g ON g.name = _group AND g.registered
   WHERE (c.next_offset, o.metadata) IS DISTINCT FROM (i.next_offset, i.metadata)
      OR committed_offset(g.group_id, t.log_id, o.partition) IS NULL;
  IF _new.log_ids IS NULL THEN
    RETURN NULL;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));  -- commit_group_offsets() does not wait
  _result := commit_group_offsets(_group, NULL, NULL, false, _new.log_ids, _new.partitions, _new.offsets, NULL, _new.metadata);
  IF _result.status <> 'committed' THEN
    RETURN CASE _result.error_code WHEN 'member_not_found' THEN 'it has active members here'
                                   WHEN 'group_not_found' THEN 'it is a queue here'
                                   ELSE coalesce(_result.error_code, 'it is being changed here') END;
  END IF;
  INSERT INTO offset_imports (topic_id, partition, next_offset, metadata, group_name)
  SELECT n.*, _group FROM unnest(_new.topic_ids, _new.partitions, _new.offsets, _new.metadata) n
      ON CONFLICT (topic_id, partition, group_name)
      DO UPDATE SET (next_offset, metadata) = (excluded.next_offset, excluded.metadata);
  RETURN NULL;
END
$$;

-- cut_over_topic: ends the import of a topic and makes it writable.
--
-- Arguments: _topic; _end_offsets  the log end offset of each of the source's partitions; NULL: do not compare.
-- Returns:   nothing. It does nothing if the topic is not being imported.
-- Errors:    object_in_use if the topic's log end offsets differ from the source's.
-- Tables:    topic_definitions, partition_imports, offset_imports (written).
--
-- It waits for advance_import() by row locks. One transaction cuts over all topics, whose partition locks might not fit
-- in PostgreSQL's lock table.
CREATE OR REPLACE FUNCTION pgcursus_internal.cut_over_topic(_topic text, _end_offsets bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
  _ends  bigint[];
BEGIN
  UPDATE topic_definitions t SET is_importing = false WHERE t.name = _topic AND t.is_importing RETURNING t.* INTO _found;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  PERFORM FROM partition_imports i WHERE i.topic_id = _found.topic_id ORDER BY i.partition FOR NO KEY UPDATE;
  _ends := ARRAY(SELECT partition_end(_found.log_id, p) FROM generate_series(0, _found.partition_count - 1) p);
  IF _ends <> _end_offsets THEN
    RAISE EXCEPTION USING ERRCODE = 'object_in_use',
      MESSAGE = format('cannot cut over topic "%s": its end offsets are %s, but those of the source are %s', _topic,
                       _ends, _end_offsets),
      HINT = 'Stop the producers at the source, wait until their transactions have ended, and try again.';
  END IF;
  UPDATE partition_imports i SET cut_over_offset = _ends[i.partition + 1] WHERE i.topic_id = _found.topic_id;
  DELETE FROM offset_imports i WHERE i.topic_id = _found.topic_id;
  PERFORM audit('cut_over_import', 'topic', _topic, jsonb_build_object('end_offsets', _ends));
END
$$;

-- import_topic_configs (private): copies the configs that have changed at the source since the last call.
--
-- Arguments: _topic, which the caller has locked; _import  its row of topic_imports;
--            _configs  an object of config names and {"value", "origin"}. The origin is 'topic', 'broker' for a setting
--              of the source's brokers, or 'default'.
-- Returns:   the configs that were dropped: an object of names and reasons.
-- Errors:    none.
-- Tables:    topic_imports (written), and as save_topic().
--
-- An inherited config becomes the topic's own if it decides which records the topic accepts and keeps, because these
-- brokers may have other defaults. min.insync.replicas and the like describe the source's brokers instead.
CREATE OR REPLACE FUNCTION pgcursus_internal.import_topic_configs(
  _topic text, _import pgcursus_internal.topic_imports, _configs jsonb)
RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _wanted  jsonb;
  _dropped jsonb := _import.dropped_configs;
  _name    text;
  _detail  text;
BEGIN
  SELECT coalesce(jsonb_object_agg(c.key, c.value -> 'value'), '{}') INTO _wanted
    FROM jsonb_each(_configs) c
    LEFT JOIN topic_config_rules() r ON r.name = c.key
   WHERE c.value ->> 'origin' = 'topic'
      OR c.key IN ('cleanup.policy', 'retention.ms', 'retention.bytes')
      OR (c.key = 'message.timestamp.after.max.ms' AND c.value ->> 'value' <> topic_config_default(c.key)::text)  -- unlimited before 4.0
      OR (c.value ->> 'origin' = 'broker' AND r.effect = 'enforced' AND c.key !~ '^(min[.]insync|compression)');
  IF _wanted = _import.source_configs THEN
    RETURN _dropped;
  END IF;
  -- One at a time, so that a rejected config does not take the others with it.
  FOR _name IN
    SELECT k.name FROM jsonb_object_keys(_wanted || _import.source_configs) AS k (name)
     WHERE _wanted -> k.name IS DISTINCT FROM _import.source_configs -> k.name OR _dropped ? k.name
  LOOP
    _dropped := _dropped - _name;
    BEGIN
      PERFORM save_topic(_topic, 'alter', _configs => jsonb_build_object(_name, _wanted -> _name));
    EXCEPTION WHEN SQLSTATE 'PC001' THEN
      GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
      _dropped := _dropped || jsonb_build_object(_name, coalesce(_detail::jsonb ->> 'reason', SQLERRM || ' ' || _detail));
    END;
  END LOOP;
  UPDATE topic_imports i SET (source_configs, dropped_configs) = (_wanted, _dropped) WHERE i.topic_id = _import.topic_id;
  RETURN _dropped;
END
$$;
