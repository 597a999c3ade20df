-- broker_number: returns the stable numeric broker ID (starting at 1) for an advertised host:port.
--
-- Errors:    serialization_failure above READ COMMITTED if another ID is allocated concurrently.
-- Tables:    broker_numbers (read, written).
CREATE OR REPLACE FUNCTION pgcursus_internal.broker_number(_address text)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _number int;
BEGIN
  LOOP
    SELECT b.number INTO _number FROM broker_numbers b WHERE b.address = _address;
    IF FOUND THEN
      RETURN _number;
    END IF;
    -- Retry if a concurrent transaction takes the same number.
    INSERT INTO broker_numbers (address, number)
    SELECT _address, coalesce(max(o.number), 0) + 1 FROM broker_numbers o
        ON CONFLICT DO NOTHING;
  END LOOP;
END
$$;
