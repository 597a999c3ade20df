-- producer_number: the numeric producer id that Kafka and SRWV clients see.
--
-- Arguments: _producer_id;
--            _session_epoch  the session epoch of a transactional producer.
-- Returns:   the numeric ID, which is not negative; NULL if a client chose the producer ID.
-- Errors:    none.
-- Tables:    none.
--
-- A transactional producer's number is the low 63 bits of the hexadecimal digits in its ID. It changes each time the
-- 16-bit epoch is exhausted (next_session_epoch()), so that a (number, epoch) pair is never reused. For other
-- producers, the number is the one that a broker allocated.
CREATE OR REPLACE FUNCTION pgcursus_internal.producer_number(_producer_id text, _session_epoch bigint DEFAULT 0)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _producer_id ~ '^txn-[0-9a-f]{16}$'
              THEN (('x' || substr(_producer_id, 5))::bit(64)::bigint & 9223372036854775807) # (_session_epoch / 32768)
              WHEN _producer_id ~ '^producer [0-9]{1,19}$'
              THEN CASE WHEN substr(_producer_id, 10)::numeric <= 9223372036854775807 THEN substr(_producer_id, 10)::bigint END
         END
$$;
