-- max_deliveries: returns the number of deliveries after which a queue dead-letters a record.
CREATE OR REPLACE FUNCTION pgcursus_internal.max_deliveries()
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT 5
$$;
