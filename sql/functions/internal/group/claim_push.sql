-- claim_push: records that a CRS2 stream is the newest for its group and partition, and notifies the brokers.
--
-- Returns:   the claim's id, which is greater than that of every earlier claim for the group and partition.
-- Tables:    push_claims (written).
--
-- A claim is needed only until the brokers have looked it up, so each call also deletes a few old ones.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_push(_topic text, _partition int, _group text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _id bigint;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  INSERT INTO push_claims AS c (topic, partition, group_name) VALUES (_topic, _partition, _group)
      ON CONFLICT (topic, partition, group_name) DO UPDATE SET claim_id = DEFAULT, claimed_at = DEFAULT
  RETURNING c.claim_id INTO _id;
  DELETE FROM push_claims c
   WHERE c.ctid = ANY (ARRAY(SELECT o.ctid FROM push_claims o WHERE o.claimed_at < now() - interval '1 minute'
                              ORDER BY o.claimed_at LIMIT 10 FOR UPDATE SKIP LOCKED));
  PERFORM notify_brokers('control', format('stream %s %s %s %s', _id, _partition, _topic, _group));
  RETURN _id;
END
$$;
