-- outbox_approval: returns the comment by which a table's owner approves the triggers of an outbox; see outbox_roles().
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_approval(_topic text)
RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT 'Publishes to topic "' || _topic || '" with the rights of the table''s owner.'
$$;
