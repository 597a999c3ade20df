-- find_offsets(): log start and end offsets, and lookup by timestamp or by maximum timestamp.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 2) \g /dev/null
SELECT log_id AS t FROM topic_definition('t') \gset
SELECT pg_temp.append('t', '{a,b,c}', _timestamps => '{5000,9000,7000}') \g /dev/null
SELECT pg_temp.append('t', '{d,e}', _timestamps => '{9000,1000}') \g /dev/null
CREATE FUNCTION pg_temp.found(_log_id bigint, _time bigint, _partition int DEFAULT 0) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', f.earliest_offset || '-' || f.end_offset, f.found_offset, f.found_time)
    FROM find_offsets(ARRAY[_log_id], ARRAY[_partition], ARRAY[_time]) f
$$;
SELECT is(pg_temp.found(:t, r.time), r.expected, r.description)
  FROM (VALUES (NULL, '0-5', 'no_timestamp_is_requested'),
               (6000, '0-5 1 9000', 'the_first_record_that_is_not_older'),
               (9001, '0-5', 'there_is_none'),
               (9223372036854775806, '0-5', 'however_late'),
               (9223372036854775807, '0-5 1 9000', 'the_first_of_those_with_the_greatest_time')) AS r (time, expected, description);
SELECT is(pg_temp.found(:t, 9223372036854775807, 1), '0-0', 'an_empty_partition_has_none');
SELECT is(pg_temp.found(:t, 0, 2), '', 'an_unknown_partition_has_no_result');

-- In a long partition, only batches that may contain the maximum timestamp are read.
CREATE FUNCTION pg_temp.fill(_log_id bigint, _rows int) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  FOR _n IN 0 .. _rows - 1 LOOP
    PERFORM pg_temp.append('t', ARRAY[repeat('x', 1000)], 1, _timestamps => ARRAY[1000 * _n::bigint]);
    UPDATE record_batches SET last_offset = 65536 * _n + 65535
     WHERE log_id = _log_id AND partition = 1 AND base_offset = 65536 * _n;
  END LOOP;
END $$;
SELECT pg_temp.fill(:t, 50);
SELECT is(pg_temp.found(:t, 9223372036854775807, 1), '0-3276800 3211264 49000', 'the_greatest_time_of_a_long_partition');

SELECT * FROM finish();
ROLLBACK;
