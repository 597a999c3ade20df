-- find_dead_job: returns the dead letter of a queue's job, as dead_job() does; NULL if it is not found.
--
-- Arguments: _letters  the dead-letter topic; _from  the letter_from of the job's outcome.
-- Tables:    as stored_records(), unrelayed_records() and dead_jobs().
--
-- The dead letters that were in the outbox when the job failed lie between _from and its own. The search passes at most
-- 100,000 of them, without decoding their headers.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_dead_job(
  _group text, _letters pgcursus_internal.topic_definitions, _id bigint, _from bigint)
RETURNS pgcursus.job_details
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _max_count CONSTANT int := 100000;
  _header    CONSTANT bytea := encoded_header('__dlq.job.id', convert_to(_id::text, 'UTF8'));
  _found     record;
  _job       job_details;
BEGIN
  FOR _found IN
    SELECT '{}'::bigint[] AS outbox_ids, int8multirange(int8range(r.record_offset, r.record_offset + 1)) AS offsets
      FROM stored_records(_letters.log_id, 0, int8multirange(int8range(_from, _from + _max_count))) r
     WHERE position(_header IN r.headers) > 0
     UNION ALL
    SELECT ARRAY[o.id], '{}'
      FROM (SELECT u.id, u.headers FROM unrelayed_records(_letters.log_id, 0) u LIMIT _max_count) o
     WHERE position(_header IN o.headers) > 0
  LOOP
    _job := (SELECT d.job FROM dead_jobs(_group, _letters, _found.outbox_ids, _found.offsets, NULL) d);
    IF _job.id = _id THEN
      RETURN _job;
    END IF;
  END LOOP;
  RETURN NULL;
END
$$;
