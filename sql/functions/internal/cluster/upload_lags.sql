-- upload_lags: returns the upload lag of each log that has closed segments to upload.
--
-- Returns:   bytes    the size of those segments, without the part that is uploaded;
--            seconds  how long the oldest of them has been due, or 0. Without remote.copy.lag.ms, that is the age of its last
--                     record.
-- Tables:    cleaner_states, topic_definitions, log_segments (read), and as next_upload().
CREATE OR REPLACE FUNCTION pgcursus_internal.upload_lags()
RETURNS TABLE (log_id bigint, bytes bigint, seconds float8)
LANGUAGE plpgsql STABLE ROWS 100
AS $$
BEGIN
  RETURN QUERY
  SELECT u.log_id, sum(w.bytes)::bigint, extract(epoch FROM now() - least(min(n.due_at), now()))::float8
    FROM cleaner_states u
    JOIN topic_definitions t USING (log_id)
   CROSS JOIN LATERAL next_upload(t, u) n
   CROSS JOIN LATERAL (
      SELECT sum(s.byte_count::numeric * (s.end_offset - greatest(s.base_offset, n.base_offset)) / (s.end_offset - s.base_offset))
        FROM log_segments s
       WHERE s.log_id = u.log_id AND s.partition = u.partition AND s.base_offset >= (n.segment).base_offset) AS w (bytes)
   WHERE u.transfer_at IS NOT NULL AND n.due_at IS NOT NULL
   GROUP BY u.log_id;
END
$$;
