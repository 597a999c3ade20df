-- publish_unnamed_text: the overload of publish() that rejects a text value without a name. See publish.sql.
CREATE OR REPLACE FUNCTION pgcursus.publish(topic text, unnamed text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish', topic, pg_catalog.pg_typeof(unnamed));
END
$$;
