-- Deletions and offset resets that do no more than their preview has shown.
--
-- Problem
--   Records, jobs and keys keep arriving while an operator reads a preview. The confirmed operation would destroy them too.
--
-- Design
--   Each function takes the effects that the preview returned as _shown, and passes them to check_effects_shown(), together with the
--   current result of the preview's function in effects.sql. NULL sets no bound. A reset is checked afterwards, by its own result.
--
-- Invariants
--   * The check runs under the locks of the operation, at READ COMMITTED.
--   * delete_group() needs force exactly if group_deletion_effects() has a row with needs_force.

-- delete_group: deletes a group for the console and the CLI.
--
-- Arguments: _force  also delete a queue that has workers or jobs.
-- Errors:    PC001 needs_force {reason}; as check_effects_shown() and remove_group().
-- Tables:    as group_deletion_effects() and remove_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_group(_group text, _force boolean, _shown jsonb DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _effects pgcursus_internal.effect[];
BEGIN
  PERFORM lock_group(_group);
  IF _force IS NOT TRUE OR _shown IS NOT NULL THEN
    _effects := ARRAY(SELECT e FROM group_deletion_effects(_group) e);
    PERFORM check_effects_shown(_effects, _shown);
    PERFORM raise_error('needs_force', jsonb_build_object('reason', rtrim(left(string_agg(e.message, ' '), 800), '.')))
       FROM unnest(_effects) e
      WHERE e.needs_force AND _force IS NOT TRUE
     HAVING count(*) > 0;
  END IF;
  PERFORM remove_group(_group, _stops_workers => _force);
END
$$;

-- reset_group_offsets: calls reset_offset() on behalf of a broker and converts its errors to broker errors.
--
-- Returns:   partitions  a JSON array of the rows of reset_offset(); effects  likewise of reset_effects().
-- Errors:    PC001 offsets_rejected {reason}; as check_effects_shown().
-- Tables:    as reset_offset().
CREATE OR REPLACE FUNCTION pgcursus_internal.reset_group_offsets(
  _group text, _topic text, _partition int, _target text, _force boolean, _preview boolean, _create boolean, _shown jsonb,
  OUT partitions json, OUT effects json)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _resets  pgcursus.offset_reset[];
  _effects pgcursus_internal.effect[];
  _hint    pg_catalog.text;
BEGIN
  _resets := ARRAY(SELECT r FROM reset_offset(_group, _topic, _partition, _target, _force, _preview, _create) r);
  _effects := ARRAY(SELECT e FROM reset_effects(_group, _topic, _resets) e);
  PERFORM check_effects_shown(_effects, _shown);
  partitions := to_json(_resets);
  effects := to_json(_effects);
EXCEPTION
  WHEN undefined_object OR object_in_use OR invalid_parameter_value OR data_exception OR feature_not_supported THEN
    GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
    PERFORM raise_error('offsets_rejected', jsonb_build_object('reason', concat_ws('. ', SQLERRM, nullif(rtrim(_hint, '.'), ''))));
END
$$;

-- delete_shown_topic: calls delete_topic() for the management API.
--
-- Errors:    as check_effects_shown() and delete_topic().
-- Tables:    as topic_deletion_effects() and delete_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_shown_topic(_topic text, _shown jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM check_topic_effects(lock_topic(_topic), false, _shown);
  PERFORM delete_topic(_topic, false);
END
$$;

-- truncate_shown_topic: calls truncate_topic() for the management API.
--
-- Errors:    as check_effects_shown() and truncate_topic().
-- Tables:    as topic_deletion_effects() and truncate_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.truncate_shown_topic(_topic text, _expected_revision bigint, _expected_instance text, _shown jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current CONSTANT pgcursus_internal.topic_definitions := lock_topic(_topic);
BEGIN
  IF _current.revision = _expected_revision THEN  -- otherwise it removes nothing
    PERFORM check_topic_effects(_current, true, _shown);
  END IF;
  PERFORM truncate_topic(_topic, _expected_revision, _expected_instance);
END
$$;

-- delete_shown_bucket: calls drop_bucket() for the management API.
--
-- Errors:    as check_effects_shown() and drop_bucket().
-- Tables:    as bucket_deletion_effects() and drop_bucket().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_shown_bucket(_bucket text, _shown jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF _shown IS NOT NULL THEN
    PERFORM lock_bucket((bucket_named(_bucket)).bucket_id, NULL);
    PERFORM check_effects_shown(ARRAY(SELECT e FROM bucket_deletion_effects(_bucket) e), _shown);
  END IF;
  PERFORM drop_bucket(_bucket);
END
$$;

-- check_topic_effects (private): locks the log of a topic that lock_topic() has returned, and checks the effects of removing it.
--
-- Errors:    as lock_log() and check_effects_shown().
-- Tables:    as lock_log() and topic_deletion_effects().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_topic_effects(_topic pgcursus_internal.topic_definitions, _truncates boolean, _shown jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _shown IS NULL OR _topic.name IS NULL THEN
    RETURN;
  END IF;
  PERFORM check_topic_unused(_topic.name, _topic.log_id);
  PERFORM lock_log(_topic.log_id, _topic.partition_count);
  PERFORM set_config('pgcursus.locked_partitions', '0', true);  -- the operation takes the same locks, which must not count twice
  PERFORM check_effects_shown(ARRAY(SELECT e FROM topic_deletion_effects(_topic.name, _truncates) e), _shown);
END
$$;
