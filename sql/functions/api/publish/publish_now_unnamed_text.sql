-- publish_now_unnamed_text: the overload of publish_now() that rejects a text value without a name. See publish.sql.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(topic text, unnamed text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish_now', topic, pg_catalog.pg_typeof(unnamed));
END
$$;
