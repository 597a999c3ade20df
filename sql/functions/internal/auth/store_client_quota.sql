-- store_client_quota: makes and audits the change of set_client_quota().
-- Tables:    client_quotas (written), and as audit().
CREATE OR REPLACE FUNCTION pgcursus_internal.store_client_quota(_principal text, _client_id text, _rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _quota   client_quotas;
  _unknown text;
BEGIN
  SELECT min(k.key) INTO _unknown
    FROM jsonb_object_keys(_rates) AS k (key)
   WHERE NOT to_jsonb(jsonb_populate_record(_quota, '{}')) - '{principal,client_id}'::text[] ? k.key;
  IF _unknown IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('unknown quota "%s"', _unknown);
  END IF;
  SELECT q.* INTO _quota
    FROM client_quotas q
   WHERE q.principal = _principal AND q.client_id = _client_id
     FOR UPDATE;
  _quota.principal := _principal;
  _quota.client_id := _client_id;
  _quota := jsonb_populate_record(_quota, _rates);
  DELETE FROM client_quotas q WHERE q.principal = _quota.principal AND q.client_id = _quota.client_id;
  IF jsonb_strip_nulls(to_jsonb(_quota)) - '{principal,client_id}'::text[] <> '{}' THEN
    INSERT INTO client_quotas VALUES (_quota.*);
  END IF;
  PERFORM audit('set_quota', 'quota', _quota.principal, to_jsonb(_quota) - 'principal');
  PERFORM notify_brokers('control', 'quotas');
END
$$;
