-- redrive_records: returns a queue's dead letters among some offsets of a dead-letter topic to that queue.
--
-- Arguments: _group, _topic  the queue and the source topic; _letters_log_id, _offsets  where to look.
-- Returns:   redriven  their number; skipped  the offsets of this queue's dead letters that cannot be returned now,
--            or that have no valid signature.
-- Tables:    redriven_records (written), queue_positions, partition_states (read), and as stored_records() and
--            insert_redriven_deliveries().
--
-- A dead letter keeps its source offset, so the queue must have passed that offset and have no job there. That holds
-- unless the queue was rewound or the topic re-created. Only the partitions that have dead letters are locked.
CREATE OR REPLACE FUNCTION pgcursus_internal.redrive_records(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _letters_log_id bigint,
  _offsets int8multirange, OUT redriven bigint, OUT skipped int8multirange)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _part record;
BEGIN
  redriven := 0;
  skipped := '{}';
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group.group_id, _topic.log_id, p.partition))
     FROM (SELECT DISTINCT substring(h ->> '__dlq.errors.partition' FROM '^[0-9]{1,9}$')::int AS partition
             FROM stored_records(_letters_log_id, 0, _offsets) r, headers_of(r.headers) h
            WHERE h ->> '__dlq.errors.group' = _group.name AND h ->> '__dlq.errors.topic' = _topic.name
            ORDER BY 1) p
    WHERE p.partition < _topic.partition_count;
  FOR _part IN
    WITH letters AS MATERIALIZED (
      SELECT r.*, drop_last_headers(r.headers, 1) AS signed_headers,
             substring(h ->> '__dlq.errors.partition' FROM '^[0-9]{1,9}$')::int AS source_partition,
             substring(h ->> '__dlq.errors.offset' FROM '^[0-9]{1,18}$')::bigint AS source_offset
        FROM stored_records(_letters_log_id, 0, _offsets) r, headers_of(r.headers) h
       WHERE h ->> '__dlq.errors.group' = _group.name AND h ->> '__dlq.errors.topic' = _topic.name
    ), copies AS (
      INSERT INTO redriven_records AS c
      SELECT _topic.log_id, l.source_partition, _group.group_id, l.source_offset, _letters_log_id, l.record_offset,
             l.unix_ms, l.byte_count, l.key, l.payload, l.event_type, l.metadata, drop_last_headers(l.headers, 7),
             l.schema_version, l.aggregate_version, l.event_id, l.payload_digest
        FROM letters l
        JOIN partition_states p ON p.log_id = _topic.log_id AND p.partition = l.source_partition
        LEFT JOIN LATERAL queue_position(_group.group_id, p.log_id, p.partition) q ON true
       WHERE l.source_offset < greatest(q.next_offset, p.earliest_offset)
         AND l.headers = join_headers(l.signed_headers, dead_letter_signature(
               l.key, l.payload, l.event_type, l.metadata, l.signed_headers, l.schema_version, l.aggregate_version,
               l.event_id, l.payload_digest))
         AND (SELECT d.offsets @> l.source_offset
                FROM queue_deliveries d
               WHERE d.log_id = p.log_id AND d.partition = p.partition AND d.group_id = _group.group_id
                 AND d.first_offset <= l.source_offset
               ORDER BY d.first_offset DESC
               LIMIT 1) IS NOT TRUE
       ORDER BY l.record_offset
          ON CONFLICT DO NOTHING
      RETURNING c.partition, c.record_offset, c.letter_offset
    )
    SELECT c.partition, count(*) AS records, range_agg(int8range(c.record_offset, c.record_offset + 1)) AS offsets
      FROM copies c
     GROUP BY c.partition
     UNION ALL
    SELECT NULL, 0, range_agg(int8range(l.record_offset, l.record_offset + 1))
      FROM letters l
     WHERE l.record_offset NOT IN (SELECT c.letter_offset FROM copies c)
  LOOP
    IF _part.partition IS NULL THEN
      skipped := coalesce(_part.offsets, '{}');
    ELSE
      PERFORM insert_redriven_deliveries(_group.group_id, _topic.log_id, _part.partition, _part.offsets);
      redriven := redriven + _part.records;
    END IF;
  END LOOP;
END
$$;
