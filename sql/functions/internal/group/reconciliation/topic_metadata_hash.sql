-- topic_metadata_hash: returns a value that changes when one of the topics is created, deleted, truncated or grown.
--
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_metadata_hash(_topics text[])
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT coalesce(bit_xor(hashtextextended(t.log_id || ':' || t.partition_count, 0)), 0)
            FROM topic_definitions t
           WHERE t.name = ANY (_topics));
END
$$;
