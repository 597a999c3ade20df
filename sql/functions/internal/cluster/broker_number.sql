-- broker_number: returns the stable numeric broker ID (starting at 1) for an advertised host:port.
--
-- Arguments: _listener   the name of the listener that advertises the address.
--            _listeners  all addresses of the same broker, by listener name.
-- Errors:    serialization_failure above READ COMMITTED if another ID is allocated concurrently.
-- Tables:    broker_numbers (read, written).
--
-- A new address takes the number of another address of its broker, so that the broker has one ID on all listeners, as
-- in Kafka. It gets a new number if that one is taken, as when brokers share a load balancer on only one listener.
CREATE OR REPLACE FUNCTION pgcursus_internal.broker_number(_address text, _listener text DEFAULT 'default',
                                                           _listeners jsonb DEFAULT '{}')
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _number int;
BEGIN
  LOOP
    SELECT b.number INTO _number FROM broker_numbers b WHERE b.listener = _listener AND b.address = _address;
    IF FOUND THEN
      RETURN _number;
    END IF;
    SELECT min(b.number) INTO _number
      FROM broker_numbers b
     WHERE b.address = _listeners ->> b.listener
       AND NOT EXISTS (SELECT FROM broker_numbers o WHERE o.listener = _listener AND o.number = b.number);
    -- Retry if a concurrent transaction takes the same number.
    INSERT INTO broker_numbers (listener, address, number)
    SELECT _listener, _address, coalesce(_number, max(o.number) + 1, 1) FROM broker_numbers o
        ON CONFLICT DO NOTHING;
  END LOOP;
END
$$;
