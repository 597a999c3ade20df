-- page_of_jobs: returns a page of a queue's jobs; see list_jobs().
--
-- Arguments: _group, _log_id  the queue and its topic;
--            _letters  the dead-letter topic; NULL if it does not exist;
--            _max_bytes  the length to which keys and payloads are cut; the others as in list_jobs().
-- Returns:   as list_jobs(); jobs is NULL if _page is malformed, or belongs to another state.
-- Tables:    topic_definitions (read), and as the functions scan_*().
--
-- The places that store jobs are read one after another, in steps. A step returns rows with a job and the position after
-- it, which is two numbers. A row without a job only advances the position, and no row means that the place is finished. A
-- page is the name of a place and a position. It comes from the client, and only bounds searches within the topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.page_of_jobs(
  _group pgcursus_internal.group_definitions, _log_id bigint, _letters text, _state text, _event_type text, _max_jobs int,
  _page text, _max_bytes int, OUT jobs pgcursus.job_details[], OUT next_page text)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _budget int := 10000;     -- records to examine
  _room   int := 16777216;  -- bytes to return
  _count  int := _max_jobs + 1;
  _places text[] := CASE _state WHEN 'dead' THEN '{dead}'
                                WHEN 'running' THEN '{deliveries}'
                                WHEN 'retrying' THEN '{deliveries}'
                                WHEN 'scheduled' THEN '{deliveries,delayed}'
                                ELSE '{deliveries,log,outbox,delayed}' END::text[];
  _parts  CONSTANT text[] := regexp_match(_page COLLATE "C", '^([a-z]{1,10}):([0-9]{1,18}):(-?[0-9]{1,18})$');
  _major  bigint := coalesce(_parts[2]::bigint, 0);
  _minor  bigint := _parts[3]::bigint;
  _topic  topic_definitions;
  _row    record;
  _job    job_details;
BEGIN
  IF _page IS NOT NULL THEN
    _places := _places[array_position(_places, _parts[1] COLLATE "default"):];
    IF _places IS NULL THEN
      RETURN;
    END IF;
  END IF;
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.name = _letters;
  jobs := '{}';

  <<steps>>
  WHILE _places <> '{}' AND _budget > 0 LOOP
    FOR _row IN
      SELECT s.* FROM scan_deliveries(_group.group_id, _log_id, _state, _major, _minor, _count) s WHERE _places[1] = 'deliveries'
       UNION ALL
      SELECT s.* FROM scan_log(_group.group_id, _log_id, _major, _minor, _count) s WHERE _places[1] = 'log'
       UNION ALL
      SELECT s.* FROM scan_outbox(_group.group_id, _log_id, coalesce(_minor, 0), _count, _max_bytes) s WHERE _places[1] = 'outbox'
       UNION ALL
      SELECT s.* FROM scan_delayed(_group.group_id, _log_id, _state, _major, coalesce(_minor, 0), _count, _max_bytes) s
       WHERE _places[1] = 'delayed'
       UNION ALL
      SELECT s.* FROM scan_dead_letters(_group.name, _topic, _event_type, _minor, _count) s
       WHERE _places[1] = 'dead' AND _topic.name IS NOT NULL
    LOOP
      _job := _row.job;
      IF _job.state IS NOT NULL AND (_event_type IS NULL OR _job.event_type = _event_type) THEN
        EXIT steps WHEN cardinality(jobs) = _max_jobs OR _room <= 0;
        _job.key := utf8_prefix(_job.key, _max_bytes);
        _job.payload := utf8_prefix(_job.payload, _max_bytes);
        _room := _room - pg_column_size(_job);
        jobs := jobs || _job;
      END IF;
      _major := _row.major;
      _minor := _row.minor;
    END LOOP;
    IF FOUND THEN
      _budget := _budget - _count;
      _count := least(2 * _count, 2000, _budget);
    ELSE
      _places := _places[2:];
      _major := 0::bigint;
      _minor := NULL;
    END IF;
  END LOOP;
  IF _places <> '{}' THEN
    next_page := format('%s:%s:%s', _places[1], _major, coalesce(_minor, 0));
  END IF;
END
$$;
