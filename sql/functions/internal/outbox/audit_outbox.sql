-- audit_outbox: records that the outboxes of a table have just been created or are about to be removed.
--
-- Arguments: _ticket; _source  the table; _topic  NULL: every topic; _is_removal.
-- Tables:    audit_events (written).
--
-- outbox() and drop_outbox() run as their caller, so writers can call this function too. It therefore records only
-- outboxes that exist, on a table that the caller owns.
CREATE OR REPLACE FUNCTION pgcursus_internal.audit_outbox(_ticket text, _source regclass, _topic text, _is_removal boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF NOT owns_table(_ticket, _source) THEN
    RETURN;
  END IF;
  PERFORM audit(CASE WHEN _is_removal THEN 'remove_outbox' ELSE 'create_outbox' END, 'table', _source::text,
                jsonb_build_object('topic', o.topic))
     FROM (SELECT DISTINCT convert_from(substr(t.tgargs, 1, position(decode('00', 'hex') IN t.tgargs) - 1), 'UTF8')
             FROM pg_trigger t
            WHERE t.tgrelid = _source AND t.tgnargs > 0
              AND t.tgfoid = 'pgcursus_internal.publish_rows()'::regprocedure
          ) AS o (topic)
    WHERE o.topic = coalesce(_topic, o.topic);
END
$$;
