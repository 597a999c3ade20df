-- set_client_quota: changes the rates and limits of a client quota.
--
-- Arguments: principal, client_id  the quota entity; '' omits that part, and '*' is the default for all;
--            rates  an object with any of producer_byte_rate, consumer_byte_rate and request_rate, and for a user also
--              max_groups, max_group_members, max_transactional_ids, max_subjects and max_topics; null removes a value, so
--              that a less specific quota or the brokers' setting applies.
-- Example:   SELECT pgcursus.set_client_quota('billing', '', '{"producer_byte_rate": 1000000}');
-- Errors:    check_violation for an invalid name or value; invalid_parameter_value for an unknown key.
-- Tables:    client_quotas (written).
CREATE OR REPLACE FUNCTION pgcursus.set_client_quota(principal text, client_id text, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _quota   client_quotas;
  _unknown text;
BEGIN
  SELECT min(k.key) INTO _unknown
    FROM jsonb_object_keys(rates) AS k (key)
   WHERE NOT to_jsonb(jsonb_populate_record(_quota, '{}')) - '{principal,client_id}'::text[] ? k.key;
  IF _unknown IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('unknown quota "%s"', _unknown);
  END IF;
  SELECT q.* INTO _quota
    FROM client_quotas q
   WHERE q.principal = set_client_quota.principal AND q.client_id = set_client_quota.client_id
     FOR UPDATE;
  _quota.principal := set_client_quota.principal;
  _quota.client_id := set_client_quota.client_id;
  _quota := jsonb_populate_record(_quota, rates);
  DELETE FROM client_quotas q WHERE q.principal = _quota.principal AND q.client_id = _quota.client_id;
  IF jsonb_strip_nulls(to_jsonb(_quota)) - '{principal,client_id}'::text[] <> '{}' THEN
    INSERT INTO client_quotas VALUES (_quota.*);
  END IF;
  PERFORM audit('set_quota', 'quota', _quota.principal, to_jsonb(_quota) - 'principal');
  PERFORM notify_brokers('control', 'quotas');
END
$$;
