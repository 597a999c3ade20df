-- delivery_span: returns the offsets that a row of queue_deliveries covers. The rows into which it is split stay within them.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_span(_first_offset bigint, _offsets int8multirange)
RETURNS int8range
LANGUAGE sql IMMUTABLE
AS $$
  SELECT int8range(_first_offset, upper(_offsets))
$$;
