-- find_job_details: returns the state and the record of a job in a queue; see describe_job().
--
-- Arguments: _group  NULL: a queue that does not exist yet;
--            _letters  the dead-letter topic; NULL if it does not exist or the client may not read it.
-- Tables:    topic_definitions, partition_states, outbox_records, job_outcomes (read), and as find_job(), unappended_jobs(),
--            queued_jobs() and find_dead_job().
CREATE OR REPLACE FUNCTION pgcursus_internal.find_job_details(
  _group pgcursus_internal.group_definitions, _log_id bigint, _id bigint, _letters text)
RETURNS pgcursus.job_details
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _state  CONSTANT job_state := find_job(_group.group_id, _log_id, _id);
  _job    job_details;
  _letter job_details;
BEGIN
  IF _state.state = 'unknown' THEN  -- its offset may have an aborted or uncommitted record
    _job.id := _id;
    _job.state := 'unknown';
    RETURN _job;
  ELSIF _state."offset" IS NULL THEN
    _job := (SELECT u.job
               FROM unappended_jobs(_log_id, ARRAY[coalesce((SELECT o.id FROM outbox_records o WHERE o.delayed_id = _id), _id)],
                                    1073741823) u);
  ELSE
    SELECT j.event_type, j.created_at, j.key, j.payload, octet_length(j.payload), j.headers, j.metadata
      INTO _job.event_type, _job."timestamp", _job.key, _job.payload, _job.payload_bytes, _job.headers, _job.metadata
      FROM partition_states p
      LEFT JOIN LATERAL delivery_at(_group.group_id, _log_id, p.partition, _state."offset") d ON true
     CROSS JOIN LATERAL queued_jobs(_group.group_id, _log_id, p.partition,
                                    int8multirange(int8range(_state."offset", _state."offset" + 1)), d.is_redriven IS TRUE) j
     WHERE p.log_id = _log_id AND p.partition = _state.partition AND j.id = _id
       AND (d.is_redriven OR _state."offset" >= p.earliest_offset);
  END IF;

  IF _state.state = 'dead' THEN  -- the dead letter can outlive the record
    _letter := (SELECT find_dead_job(_group.name, t, _id, o.letter_from)
                  FROM job_outcomes o, topic_definitions t
                 WHERE o.log_id = _log_id AND o.job_id = _id AND o.group_id = _group.group_id AND t.name = _letters);
    IF _letter.id IS NOT NULL THEN
      _job := _letter;
    END IF;
  END IF;
  SELECT (_state).* INTO _job.id, _job.state, _job.attempts, _job.error, _job.until, _job.partition, _job."offset";
  RETURN _job;
END
$$;
