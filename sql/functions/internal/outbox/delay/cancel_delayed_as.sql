-- cancel_delayed_as: implements cancel_delayed() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.cancel_delayed_as(
  _ticket text, topic text, id bigint, idempotency_key text, key bytea)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _log_id CONSTANT bigint := (writable_topic(verified_caller(_ticket), topic, NULL)).log_id;
  _ids    bigint[];
BEGIN
  IF num_nonnulls(id, idempotency_key, key) <> 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'exactly one of id, key and idempotency_key must be given';
  ELSIF id IS NOT NULL THEN
    _ids := ARRAY[id];
  ELSIF key IS NOT NULL THEN
    _ids := ARRAY(SELECT d.id FROM delayed_records d
                   WHERE d.log_id = _log_id AND d.key IS NOT NULL AND sha256(d.key) = sha256(cancel_delayed_as.key)
                     AND d.deliver_at >= (SELECT earliest_due_time()));
  ELSE
    _ids := ARRAY(SELECT d.id FROM delayed_records d
                   WHERE d.log_id = _log_id AND d.idempotency_key = cancel_delayed_as.idempotency_key
                     AND d.deliver_at >= (SELECT earliest_due_time()));
  END IF;
  WITH cancelled AS (
    DELETE FROM delayed_records d WHERE d.log_id = _log_id AND d.id = ANY (_ids) RETURNING d.id
  )
  SELECT array_agg(c.id) INTO _ids FROM cancelled c;
  IF _ids IS NULL THEN
    PERFORM force_synchronous_commit();
    RETURN false;
  END IF;
  PERFORM count_delayed_records(_log_id, -cardinality(_ids)),
          record_dropped(array_fill(_log_id, ARRAY[cardinality(_ids)]), _ids, NULL);
  RETURN true;
END
$$;
