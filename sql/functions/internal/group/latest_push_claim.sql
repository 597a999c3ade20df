-- latest_push_claim: returns the id of the last claim_push() for a group and partition, or NULL.
--
-- Arguments: _max_age_us  ignore a claim that is older, in microseconds; NULL: no limit.
-- Tables:    push_claims (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.latest_push_claim(_topic text, _partition int, _group text, _max_age_us bigint)
RETURNS bigint
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.claim_id
    FROM push_claims c
   WHERE (c.topic, c.partition, c.group_name) = (_topic, _partition, _group)
     AND (_max_age_us IS NULL OR c.claimed_at > now() - _max_age_us * interval '1 microsecond')
$$;
