-- next_session_epoch: the session_epoch that follows another.
--
-- Arguments: _session_epoch.
-- Returns:   the next one.
-- Errors:    none.
-- Tables:    none.
--
-- session_epoch never wraps. Clients see it as two numbers: the remainder of a division by 32768 is their 16-bit epoch,
-- and the quotient goes into their producer id (producer_number()). As in Kafka, epoch 32767 is not given out: 32766 is
-- followed by a new producer id with epoch 0 (KIP-360, KIP-890).
CREATE OR REPLACE FUNCTION pgcursus_internal.next_session_epoch(_session_epoch bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT _session_epoch + CASE WHEN _session_epoch % 32768 = 32766 THEN 2 ELSE 1 END
$$;
