-- publish_unnamed_jsonb: the overload of publish() that rejects a jsonb value without a name. See publish.sql.
CREATE OR REPLACE FUNCTION pgcursus.publish(topic text, unnamed jsonb)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish', topic, pg_catalog.pg_typeof(unnamed));
END
$$;
