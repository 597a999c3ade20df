-- set_client_quota: changes the byte rates of a client quota.
--
-- Arguments: _principal, _client_id  the quota entity; '' omits that part, and '*' is the default for all;
--            _rates  an object with producer_byte_rate, consumer_byte_rate or both; null removes a rate, so that a less
--              specific quota applies.
-- Example:   SELECT pgcursus.set_client_quota('billing', '', '{"producer_byte_rate": 1000000}');
-- Errors:    check_violation for an invalid name or rate.
-- Tables:    client_quotas (written).
CREATE OR REPLACE FUNCTION pgcursus.set_client_quota(_principal text, _client_id text, _rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _quota client_quotas;
BEGIN
  SELECT q.* INTO _quota
    FROM client_quotas q
   WHERE q.principal = _principal AND q.client_id = _client_id
     FOR UPDATE;
  _quota.principal := _principal;
  _quota.client_id := _client_id;
  _quota := jsonb_populate_record(_quota, _rates);
  DELETE FROM client_quotas q WHERE q.principal = _principal AND q.client_id = _client_id;
  IF _quota.producer_byte_rate IS NOT NULL OR _quota.consumer_byte_rate IS NOT NULL THEN
    INSERT INTO client_quotas VALUES (_quota.*);
  END IF;
  PERFORM audit('set_quota', 'quota', _principal, to_jsonb(_quota) - 'principal');
  PERFORM notify_brokers('control', 'quotas');
END
$$;
