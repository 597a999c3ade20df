-- cancel_delayed_as: implements cancel_delayed() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.cancel_delayed_as(
  _ticket text, topic text, id bigint, idempotency_key text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _log_id CONSTANT bigint := (writable_topic(verified_caller(_ticket), topic, NULL)).log_id;
  _count  int;
BEGIN
  IF num_nonnulls(id, idempotency_key) <> 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'exactly one of id and idempotency_key must be given';
  ELSIF id IS NOT NULL THEN
    DELETE FROM delayed_records d WHERE d.log_id = _log_id AND d.id = cancel_delayed_as.id;
  ELSE
    DELETE FROM delayed_records d WHERE d.log_id = _log_id AND d.idempotency_key = cancel_delayed_as.idempotency_key;
  END IF;
  GET DIAGNOSTICS _count = ROW_COUNT;
  IF _count = 0 THEN
    PERFORM force_synchronous_commit();
  ELSE
    PERFORM count_delayed_records(_log_id, -_count);
  END IF;
  RETURN _count > 0;
END
$$;
