-- offset_at_as: implements offset_at() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_at_as(_ticket text, topic text, partition int, since timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _log_id bigint := (readable_topic(verified_caller(_ticket), 'fetch', offset_at_as.topic,
                                    coalesce(offset_at_as.partition, -1))).log_id;
BEGIN
  IF offset_at_as.since IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'since must not be null';
  END IF;
  RETURN offset_appended_at(_log_id, offset_at_as.partition,
                            (SELECT p.log_start_offset FROM partition_states p
                              WHERE p.log_id = _log_id AND p.partition = offset_at_as.partition),
                            partition_end(_log_id, offset_at_as.partition), offset_at_as.since);
END
$$;
