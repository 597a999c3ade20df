-- check_queue_topics: rejects packed topics for work queues, share groups and negative acknowledgements.
--
-- Errors:    PC001 topic_rejected {topic, reason}.
-- Tables:    topic_definitions (read).
--
-- All of these read single records from the arrays of a row, which a packed row lacks.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_queue_topics(_topics text[])
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM raise_error('topic_rejected', jsonb_build_object('topic', t.name, 'reason', format(
            'topic "%s" cannot be used as a queue, because it has pgcursus.storage.format=packed', t.name)))
     FROM topic_definitions t
    WHERE t.name = ANY (_topics) AND t.is_packed;
END
$$;
