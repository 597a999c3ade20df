-- backoff_ms: returns the delay after a job's failed attempt, in milliseconds: exponential, with jitter and a cap.
--
-- Arguments: _attempt  from 1; _first_ms  the delay after the first attempt; _max_ms  the cap.
--
-- The jitter adds up to a quarter. Growth stops that far below the cap, so that capped delays are spread too.
CREATE OR REPLACE FUNCTION pgcursus_internal.backoff_ms(_attempt int, _first_ms bigint, _max_ms bigint)
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT least(_max_ms, least(_first_ms * 2::float8 ^ least(_attempt - 1, 62), greatest(_first_ms, _max_ms * 0.8))
                        * (1 + random() / 4))::bigint
$$;
