-- dead_jobs: decodes a queue's dead letters among some records of a dead-letter topic.
--
-- Arguments: _letters  that topic; _outbox_ids, _offsets  its records in the outbox and in the log; _event_type  NULL: any.
-- Returns:   job  as dead_job(); outbox_id, record_offset  one of them is NULL.
-- Tables:    outbox_records (read), and as stored_records(), append_time_at() and dead_job().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_jobs(
  _group text, _letters pgcursus_internal.topic_definitions, _outbox_ids bigint[], _offsets int8multirange, _event_type text)
RETURNS TABLE (job pgcursus.job_details, outbox_id bigint, record_offset bigint)
LANGUAGE sql STABLE
AS $$
  SELECT pgcursus_internal.dead_job(
           _letters.name, NULL, o.staged_at, o.created_at, o.key, o.payload, o.event_type, o.metadata, o.headers,
           o.schema_version, o.aggregate_version, o.event_id, o.payload_digest), o.id, NULL::bigint
    FROM pgcursus_internal.outbox_records o
   WHERE o.id = ANY (_outbox_ids) AND (_event_type IS NULL OR o.event_type = _event_type)
     AND pgcursus_internal.has_failed_in(o.headers, _group)
   UNION ALL
  SELECT pgcursus_internal.dead_job(
           _letters.name, r.record_offset, (SELECT a.appended_at FROM pgcursus_internal.append_time_at(_letters.log_id, 0, r.record_offset) a),
           r.unix_ms, r.key, r.payload, r.event_type, r.metadata, r.headers, r.schema_version, r.aggregate_version, r.event_id,
           r.payload_digest), NULL, r.record_offset
    FROM pgcursus_internal.stored_records(_letters.log_id, 0, _offsets) r
   WHERE NOT isempty(_offsets) AND (_event_type IS NULL OR r.event_type = _event_type)
     AND pgcursus_internal.has_failed_in(r.headers, _group)
$$;
