-- publish_rows: the second trigger function of outbox(): publishes the rows that collect_rows() has left.
--
-- Arguments: of the trigger: the topic, and the columns that are key, payload and headers; '' for none.
-- Returns:   nothing that matters.
-- Errors:    insufficient_privilege when the table's owner may not publish; undefined_column for a column that is gone;
--            object_not_in_prerequisite_state without the first trigger; and as publish().
-- Tables:    as stage_records().
--
-- It publishes for the owner of the table, whoever writes the rows.
CREATE OR REPLACE FUNCTION pgcursus.publish_rows()
RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off  -- it would show the rows to whoever asks for it
AS $$
DECLARE
  _key_kind     CONSTANT text := outbox_column_kind(TG_RELID, TG_ARGV[1]);
  _payload_kind CONSTANT text := outbox_column_kind(TG_RELID, TG_ARGV[2]);
  _setting      CONSTANT text := 'pgcursus.rows_' || md5(TG_ARGV[0]);
  _collected    CONSTANT json := nullif(current_setting(_setting, true), '')::json;
  _rows         record;
BEGIN
  -- Anybody can write the setting: it counts only behind the first trigger.
  IF _collected IS NULL OR EXISTS (
    SELECT
      FROM pg_trigger t
     WHERE t.tgrelid = TG_RELID AND t.tgname = TG_NAME
       AND NOT EXISTS (SELECT
                         FROM pg_trigger o
                        WHERE (o.tgrelid, o.tgtype, o.tgargs) = (t.tgrelid, t.tgtype, t.tgargs) AND o.tgname < t.tgname
                          AND o.tgenabled IN ('A', CASE current_setting('session_replication_role')
                                                   WHEN 'replica' THEN 'R' ELSE 'O' END::"char"))) THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('table %s lacks one of the triggers that publish it', TG_RELID::regclass),
      HINT = 'Call pgcursus.outbox() for it again.';
  END IF;
  PERFORM set_config(_setting, '', true);
  SELECT array_agg(column_bytes(r.content, TG_ARGV[1], _key_kind)) AS keys,
         array_agg(CASE WHEN TG_OP = 'DELETE' THEN NULL
                        WHEN _payload_kind IS NULL THEN convert_to(r.content::jsonb::text, 'UTF8')
                        ELSE column_bytes(r.content, TG_ARGV[2], _payload_kind) END) AS payloads,
         CASE WHEN TG_ARGV[3] <> '' THEN array_agg(nullif((r.content -> TG_ARGV[3])::jsonb, 'null')) END AS headers
    INTO _rows
    FROM json_array_elements(_collected) AS r (content);
  IF _rows.payloads IS NOT NULL THEN
    PERFORM stage_records(outbox_topic(TG_RELID, TG_ARGV[0]), _rows.keys, _rows.payloads, NULL, NULL, NULL, NULL,
                          _rows.headers, NULL);
    PERFORM tell_drainer();
  END IF;
  RETURN NULL;
END
$$;
