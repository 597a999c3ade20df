-- order_key_of: returns the value that the jobs of one key share in an ordered queue's partition.
--
-- A job without a key gets a value of its own, and so waits for no other.
CREATE OR REPLACE FUNCTION pgcursus_internal.order_key_of(
  _group_id bigint, _log_id bigint, _partition int, _offset bigint, _key bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE
AS $$
  SELECT substr(sha256(int8send(_group_id) || int8send(_log_id) || int4send(_partition)
                       || coalesce('k'::bytea || _key, 'o'::bytea || int8send(_offset))), 1, 16)
$$;
