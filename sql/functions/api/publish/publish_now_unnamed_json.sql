-- publish_now_unnamed_json: the overload of publish_now() that rejects a json value without a name. See publish.sql.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(topic text, unnamed json)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish_now', topic, pg_catalog.pg_typeof(unnamed));
END
$$;
