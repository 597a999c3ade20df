-- show_job: describes one job of a queue, for the console and the CLI.
--
-- Arguments: _letters  the result of find_dead_letter_topic(); NULL if the client may not read it;
--            _characters  the length to which the key and the payload are truncated.
-- Returns:   no row for an unknown job. Otherwise the columns of show_jobs(), metadata and headers. The record's columns
--            are NULL, timestamp included, if it is no longer stored.
-- Errors:    as existing_queue().
-- Tables:    topic_definitions, partition_states, outbox_records, delayed_records, job_outcomes (read), and as find_job(),
--            queued_jobs() and selected_dead_letters().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_job(_group text, _topic text, _id bigint, _letters text, _characters int)
RETURNS TABLE (
  id bigint, state text, attempts int, error text, until timestamptz, partition int, "offset" bigint, member text,
  is_redriven boolean, "timestamp" timestamptz, event_type text, key json, payload json, payload_bytes int, metadata text,
  headers json)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _group_id CONSTANT bigint := (existing_queue(_group, _topic)).group_id;
  _log_id   CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
  _job      CONSTANT pgcursus.job_state := find_job(_group_id, _log_id, _id);
  _delivery pgcursus_internal.queue_deliveries;
  _record   pg_catalog.record;
BEGIN
  IF _job.state = 'unknown' THEN
    RETURN;
  END IF;
  SELECT d.* INTO _delivery FROM delivery_at(_group_id, _log_id, _job.partition, _job."offset") d;

  IF _job."offset" IS NULL THEN
    SELECT r.key, r.payload, coalesce(record_timestamp(r.created_at), r.staged_at) AS created_at, r.event_type, r.metadata,
           other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata) AS headers
      INTO _record
      FROM (SELECT o.log_id, o.key, o.payload, o.created_at, o.staged_at, o.event_type, o.metadata, o.headers,
                   o.schema_version, o.aggregate_version
              FROM outbox_records o
             WHERE o.id = coalesce((SELECT m.id FROM outbox_records m WHERE m.delayed_id = _id), _id)
             UNION ALL
            SELECT d.log_id, d.key, d.payload, d.created_at, d.staged_at, d.event_type, d.metadata, d.headers,
                   d.schema_version, d.aggregate_version
              FROM delayed_records d
             WHERE d.id = _id) r
     WHERE r.log_id + 0 = _log_id;  -- "+ 0" avoids the indexes on log_id
  ELSE
    SELECT j.key, j.payload, j.created_at, j.event_type, j.metadata, j.headers
      INTO _record
      FROM partition_states p,
           queued_jobs(_group_id, _log_id, p.partition, int8multirange(int8range(_job."offset", _job."offset" + 1)),
                       _delivery.is_redriven IS TRUE) j
     WHERE p.log_id = _log_id AND p.partition = _job.partition AND j.id = _id
       AND (_delivery.is_redriven OR _job."offset" >= p.earliest_offset);
  END IF;
  IF NOT FOUND AND _job.state = 'dead' THEN  -- the dead letter can outlive the record
    SELECT l.key, l.payload, record_timestamp(l.unix_ms) AS created_at, l.event_type, l.metadata,
           other_headers(drop_last_headers(l.headers, l.header_count), l.event_type, l.schema_version, l.aggregate_version,
                         l.metadata) AS headers
      INTO _record
      FROM job_outcomes o, topic_definitions t,
           selected_dead_letters(_group, _topic, t.log_id, int8multirange(int8range(o.letter_from, o.letter_from + 10000)),
                                 ARRAY[_id]) l
     WHERE o.log_id = _log_id AND o.job_id = _id AND o.group_id = _group_id AND t.name = _letters AND l.is_genuine
     LIMIT 1;
  END IF;

  RETURN QUERY
  SELECT _id, _job.state, _job.attempts, _job.error, _job.until, _job.partition, _job."offset", lease_holder(_delivery),
         _delivery.is_redriven IS TRUE, _record.created_at, _record.event_type, bytes_to_json(_record.key, _characters),
         bytes_to_json(_record.payload, _characters), octet_length(_record.payload), _record.metadata, _record.headers::json;
END
$$;
