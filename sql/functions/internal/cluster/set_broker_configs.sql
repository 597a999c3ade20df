-- set_broker_configs: changes the dynamic configs of a broker (KIP-226).
--
-- Arguments: _broker   its ID, or '' for the defaults of all brokers;
--            _configs  an object of integers, whose names the broker has validated; null removes one;
--            _replace  remove every config that is not given.
-- Tables:    broker_configs (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.set_broker_configs(_broker text, _configs jsonb, _replace boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _has_deleted boolean;
BEGIN
  DELETE FROM broker_configs c WHERE c.broker = _broker AND (_replace OR _configs ? c.name);
  _has_deleted := FOUND;
  INSERT INTO broker_configs (broker, name, value)
  SELECT _broker, c.key, c.value::bigint FROM jsonb_each_text(_configs) c WHERE c.value IS NOT NULL;
  IF FOUND OR _has_deleted THEN
    PERFORM audit('alter_broker_configs', 'broker', _broker, _configs);
  END IF;
END
$$;
