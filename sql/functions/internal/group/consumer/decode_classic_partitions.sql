-- decode_classic_partitions: reads the partitions of a classic member's subscription (those that it owns) or assignment.
--
-- Arguments: _bytes  a ConsumerProtocolSubscription or ConsumerProtocolAssignment; NULL or empty: no partitions;
--            _count_size  the size of the topic count in bytes, which depends on the group's member_format.
-- Returns:   log_ids, partitions  parallel arrays without unknown topics; NULL if _bytes is malformed or exceeds 1 MiB;
--            has_user_data        whether an assignment carries data of its assignor.
-- Tables:    assignable_topics (read).
--
-- The views, and the conversion of a group in one transaction, need bytes that brokers have stored, so they are decoded here.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_classic_partitions(
  _bytes bytea, _is_subscription boolean, _count_size int DEFAULT 4,
  OUT log_ids bigint[], OUT partitions int[], OUT has_user_data boolean)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _at        int := 2 + _count_size;  -- after the version and the length of the first array
  _length    int;
  _log_id    bigint;
  _partition int;
BEGIN
  IF octet_length(_bytes) > 1048576 THEN
    RETURN;
  END IF;
  SELECT '{}'::bigint[], '{}'::int[], false INTO log_ids, partitions, has_user_data;
  IF coalesce(_bytes, '') = '' OR (_is_subscription AND read_big_endian(_bytes, 0, 2) < 1) THEN
    RETURN;
  END IF;
  _bytes := _bytes || ''::bytea;  -- detoasts it once
  IF _is_subscription THEN  -- skip the topics and the user data
    FOR _topic IN 1 .. read_big_endian(_bytes, 2, _count_size) LOOP
      _at := _at + 2 + greatest(read_big_endian(_bytes, _at, 2), 0);
    END LOOP;
    _at := _at + 4 + greatest(read_big_endian(_bytes, _at, 4), 0) + _count_size;
  END IF;
  FOR _topic IN 1 .. read_big_endian(_bytes, _at - _count_size, _count_size) LOOP
    _length := read_big_endian(_bytes, _at, 2);
    SELECT t.log_id INTO _log_id FROM assignable_topics t WHERE t.name = convert_from(substr(_bytes, _at + 3, _length), 'UTF8');
    _at := _at + 2 + _length + 4;
    FOR _index IN 1 .. read_big_endian(_bytes, _at - 4, 4) LOOP
      _partition := read_big_endian(_bytes, _at, 4);
      _at := _at + 4;
      CONTINUE WHEN _log_id IS NULL;
      log_ids := array_append(log_ids, _log_id);
      partitions := array_append(partitions, _partition);
    END LOOP;
  END LOOP;
  has_user_data := NOT _is_subscription AND read_big_endian(_bytes, _at, 4) > 0;
EXCEPTION WHEN data_exception THEN
  log_ids := NULL;
  partitions := NULL;
END
$$;
