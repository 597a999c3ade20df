-- collect_rows: the first trigger function of outbox(): makes JSON of the rows that a statement has written.
--
-- Arguments: of the trigger: as publish_rows() has them.
-- Returns:   nothing that matters. It leaves the rows for publish_rows(), in a setting that is named after the topic.
-- Errors:    none.
-- Tables:    changed_rows, which the statement's trigger has (read).
--
-- Making JSON calls the casts of the columns' types, which may be anybody's code. So this part runs with the rights of
-- who writes the rows. That role need not have any in the schema, and so can call nothing there.
CREATE OR REPLACE FUNCTION pgcursus.collect_rows()
RETURNS trigger
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET bytea_output = hex
SET debug_print_plan = off  -- it would show the rows to whoever asks for it
AS $$
DECLARE
  _rows json;
BEGIN
  -- Where no second trigger takes them away, the role could see them, which may not be allowed to read the table.
  IF EXISTS (
    SELECT
      FROM pg_trigger t
     WHERE t.tgrelid = TG_RELID AND t.tgname = TG_NAME
       AND NOT EXISTS (SELECT
                         FROM pg_trigger o
                        WHERE (o.tgrelid, o.tgtype, o.tgargs) = (t.tgrelid, t.tgtype, t.tgargs) AND o.tgname > t.tgname
                          AND o.tgenabled IN ('A', CASE current_setting('session_replication_role')
                                                   WHEN 'replica' THEN 'R' ELSE 'O' END::"char"))) THEN
    RETURN NULL;
  END IF;
  SELECT json_agg(CASE WHEN TG_OP = 'DELETE'
                       THEN json_build_object(TG_ARGV[1], r.content -> TG_ARGV[1], TG_ARGV[3], r.content -> TG_ARGV[3])
                       ELSE r.content END)
    INTO _rows
    FROM (SELECT to_json(c.*) AS content FROM changed_rows c) r;
  PERFORM set_config('pgcursus.rows_' || md5(TG_ARGV[0]), coalesce(_rows::text, '[]'), true);
  RETURN NULL;
END
$$;
