-- change_dead_letters: does the work of redrive() or discard() for a broker's client, in steps of about 1,000 jobs.
--
-- Arguments: _letters  the result of find_dead_letter_topic();
--            _action, _ids, _before, _may_write  as in settle_dead_letters().
-- Returns:   as settle_dead_letters().
-- Errors:    as existing_queue().
-- Tables:    topic_definitions (read), and as settle_dead_letters().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_dead_letters(
  _group text, _topic text, _letters text, _action text, _ids bigint[], _before bigint, _may_write boolean,
  OUT settled bigint, OUT skipped bigint, OUT continue_before bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _queue          pgcursus_internal.group_definitions;
  _source         pgcursus_internal.topic_definitions;
  _letters_log_id bigint;
BEGIN
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  _queue := existing_queue(_group, _topic);
  SELECT t.* INTO _source FROM topic_definitions t WHERE t.name = _topic;
  SELECT t.log_id INTO _letters_log_id FROM topic_definitions t WHERE t.name = _letters;
  IF _letters_log_id IS NULL OR _source.name IS NULL THEN
    SELECT 0::bigint, 0::bigint INTO settled, skipped;
    RETURN;
  END IF;
  SELECT r.* INTO settled, skipped, continue_before
    FROM settle_dead_letters(_queue, _source, _letters_log_id, _action, _ids, _before, 1000, _may_write) r;
END
$$;
