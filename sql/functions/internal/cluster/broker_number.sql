-- broker_number: the number of a broker, for protocols that know brokers by one.
--
-- Arguments: _address  the advertised address of a registered node, host:port.
-- Returns:   from 1 on; always the same for an address, also when its node has gone and comes again.
-- Errors:    serialization_failure above READ COMMITTED when another session numbers an address at the same time.
-- Tables:    broker_numbers (read, written).
CREATE OR REPLACE FUNCTION pgcursus.broker_number(_address text)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _number int;
BEGIN
  LOOP
    SELECT b.number INTO _number FROM broker_numbers b WHERE b.address = _address;
    IF FOUND THEN
      RETURN _number;
    END IF;
    -- Another session may take the same number for another address; then this begins again.
    INSERT INTO broker_numbers (address, number)
    SELECT _address, coalesce(max(o.number), 0) + 1 FROM broker_numbers o
        ON CONFLICT DO NOTHING;
  END LOOP;
END
$$;
