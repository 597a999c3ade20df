-- set_metrics_subscription: replaces a subscription to client metrics (KIP-714), or deletes it if all configs are NULL.
--
-- Arguments: the columns of metrics_subscriptions, which the broker has validated.
-- Errors:    PC001 limit_exceeded {limit, maximum, reason}.
-- Tables:    metrics_subscriptions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.set_metrics_subscription(_name text, _metrics text, _interval_ms text, _match text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _maximum CONSTANT int := 100;
BEGIN
  DELETE FROM metrics_subscriptions s WHERE s.name = _name;
  INSERT INTO metrics_subscriptions (name, metrics, interval_ms, match)
  SELECT _name, _metrics, _interval_ms, _match WHERE num_nonnulls(_metrics, _interval_ms, _match) > 0;
  IF (SELECT count(*) FROM metrics_subscriptions) > _maximum THEN
    PERFORM raise_error('limit_exceeded', jsonb_build_object(
      'limit', 'metrics_subscriptions', 'maximum', _maximum,
      'reason', format('cannot add client metrics subscription "%s": there are already %s', _name, _maximum)));
  END IF;
  PERFORM audit('set_metrics_subscription', 'metrics_subscription', _name,
                jsonb_build_object('metrics', _metrics, 'interval.ms', _interval_ms, 'match', _match));
  PERFORM notify_brokers('control', 'metrics_subscriptions');
END
$$;
