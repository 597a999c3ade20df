-- reset_group_offsets: calls reset_offset() on behalf of a broker and converts its errors to broker errors.
--
-- Errors:    PC001 offsets_rejected {reason}.
-- Tables:    as reset_offset().
CREATE OR REPLACE FUNCTION pgcursus_internal.reset_group_offsets(
  _group text, _topic text, _partition int, _target text, _force boolean, _preview boolean,
  _create boolean DEFAULT false)
RETURNS SETOF pgcursus.offset_reset
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _hint pg_catalog.text;
BEGIN
  RETURN QUERY SELECT r.* FROM reset_offset(_group, _topic, _partition, _target, _force, _preview, _create) r;
EXCEPTION
  WHEN undefined_object OR object_in_use OR invalid_parameter_value OR data_exception OR feature_not_supported THEN
    GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
    PERFORM raise_error('offsets_rejected', jsonb_build_object('reason', concat_ws('. ', SQLERRM, nullif(_hint, ''))));
END
$$;
