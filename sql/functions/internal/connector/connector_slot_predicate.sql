-- connector_slot_predicate: the index predicate through which ANALYZE runs a connector's step; see run_in_gateway().
--
-- Returns:   false.
-- Tables:    as fetch_gateway_result().
--
-- A predicate must be declared IMMUTABLE. Its argument keeps the planner from evaluating it.
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_slot_predicate(_only_row boolean)
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.fetch_gateway_result();
  RETURN NOT _only_row;
END
$$;
