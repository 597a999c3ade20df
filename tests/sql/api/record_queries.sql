-- records() returns the rows that conditions on the view would select, and reads little else.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET LOCAL jit = off;
SELECT pgcursus.create_topic('t', 3), pgcursus.create_topic('large', 1) \g /dev/null

-- Batches of 1 to 7 records, appended a minute apart. Timestamps are unordered, and some are missing or invalid.
SELECT pg_temp.append('t', array_agg('v' || i), n % 2, _keys => array_agg('k' || nullif((n + i) % 5, 4)),
                      _timestamps => array_agg(CASE (n + i) % 11 WHEN 0 THEN -1 WHEN 1 THEN NULL WHEN 2 THEN 9e18::bigint
                                                    ELSE (n * 37 + i) % 100 * 60000 END))
  FROM generate_series(1, 60) n, generate_series(0, n % 7) i GROUP BY n ORDER BY n \g /dev/null
UPDATE record_batches
   SET appended_at = timestamptz 'epoch' + base_offset * interval '1 minute',
       (max_timestamp, peak_timestamp) = (max_timestamp_of(timestamps, timestamptz 'epoch' + base_offset * interval '1 minute'), NULL);
-- A gap as compaction leaves it, a control record, an open transaction, and a log start offset inside a batch.
DELETE FROM record_batches WHERE base_offset BETWEEN 90 AND 105;
UPDATE record_batches SET kind = 1 WHERE base_offset BETWEEN 80 AND 85;
UPDATE record_batches SET transaction_id = 77 WHERE base_offset > 110;
SELECT trim_partition(t.log_id, 0, 4) FROM topic_definition('t') t \g /dev/null
CREATE TEMP TABLE every_record AS SELECT * FROM records WHERE topic = 't';

CREATE TEMP TABLE cases AS
SELECT *
  FROM (VALUES (NULL::int, 0), (1, 42)) a (partition, from_offset),
       (VALUES (NULL::timestamptz, NULL::timestamptz), ('1970-01-01 00:20Z', '1970-01-01 01:35Z')) b (since, until),
       (VALUES (NULL::timestamptz, NULL::timestamptz), ('1970-01-01 01:39:00.0005Z', 'infinity'),
               ('-infinity', '1970-01-01 00:05Z'), ('1970-01-01 00:40Z', '1970-01-01 00:45Z')) c (timestamp_since, timestamp_until),
       (VALUES (NULL), ('k1')) d (key),
       (VALUES (NULL::int, NULL::int), (1, NULL), (30, 12), (NULL, 3)) e (last, max_records);
SELECT is_empty($$
  SELECT c.*
    FROM cases c
   WHERE ARRAY(SELECT to_jsonb(r) FROM records('t', c.partition, c.from_offset, c.since, c.max_records, c.until,
                                               coalesce(c.key, omitted()), c.last, c.timestamp_since, c.timestamp_until) r)
      <> ARRAY(SELECT l.record
                 FROM generate_series(coalesce(c.partition, 0), coalesce(c.partition, 2)) p,
                      LATERAL (SELECT *
                                 FROM (SELECT r."offset", to_jsonb(r) - 'batch_offset' AS record
                                         FROM every_record r
                                        WHERE r.partition = p AND r."offset" >= c.from_offset AND (c.key IS NULL OR r.key_text = c.key)
                                          AND r.appended_at <@ tstzrange(c.since, c.until)
                                          AND r."timestamp" <@ tstzrange(c.timestamp_since, c.timestamp_until)
                                        ORDER BY 1 DESC LIMIT c.last) f
                                ORDER BY 1 LIMIT c.max_records) l
                ORDER BY p, l."offset")$$, 'the_arguments_combine_like_conditions_on_the_view');
SELECT is_empty($$SELECT FROM records('t', last => 0) UNION ALL SELECT FROM records('t', key => 'other', last => 1)$$,
                'there_may_be_no_last_records');
SELECT is((SELECT count(*) FROM records('t', last => 1000)), (SELECT count(*) FROM every_record), 'last_may_exceed_the_topic');
SELECT throws_ok(format($$SELECT * FROM records('t', %s)$$, a), '22023', NULL, a || ' is rejected')
  FROM unnest(ARRAY['last => -1', 'max_records => -1', 'partition => 3']) a;
UPDATE partition_states SET earliest_offset = 50;
SELECT is_empty($$SELECT FROM batch_records_as(caller_ticket(), 't', 1, 0, 50, NULL, NULL, NULL, '{0}', true, NULL, NULL)
                  UNION ALL SELECT FROM next_batches_as(caller_ticket(), 't', 1, 0, 40, NULL, NULL, NULL, 9, false) WHERE next_offset > 0$$,
                'the_helpers_do_not_reveal_removed_records');
UPDATE partition_states SET earliest_offset = 0;

-- Batches of 20 records in 'large', with one timestamp each.
CREATE FUNCTION pg_temp.grow(_from int, _to int) RETURNS bigint LANGUAGE sql AS $$
  SELECT count(pg_temp.append('large', array_fill('{}'::text, '{20}'), _keys => array_fill('k' || n, '{20}'),
                              _timestamps => array_fill(4e12::bigint + n, '{20}')))
    FROM generate_series(_from, _to) n
$$;
SELECT pg_temp.grow(1, 200) \g /dev/null
UPDATE record_batches SET headers = ARRAY[header_block('{"a": "b"}')];
SELECT is(pg_temp.calls(f, $$SELECT count(payload) FROM records('large')$$), 0::bigint, f || ' is not called for an unused column')
  FROM unnest('{json_of,text_of,other_headers}'::name[]) f;
SELECT is(pg_temp.calls('json_of', $$SELECT * FROM records('large') LIMIT 3$$), 3::bigint, 'nor_for_rows_beyond_a_limit');
SELECT is(pg_temp.calls('batch_records_as', 'SELECT * FROM ' || q), n::bigint, q || ' reads only the batches that it needs')
  FROM (VALUES ($$records('large') LIMIT 3$$, 1), ($$records('large', max_records => 3)$$, 1), ($$records('large', last => 3)$$, 2),
               ($$records('large', key => 'k150')$$, 1), ($$records('large', key => 'none')$$, 0),
               ($$records('large', timestamp_since => to_timestamp(4000000000.1995))$$, 1),
               ($$records('large', until => 'epoch')$$, 0)) v (q, n);
CREATE TEMP TABLE costs AS
SELECT q, pg_temp.buffers('SELECT * FROM ' || q) AS buffers
  FROM unnest(ARRAY[$$records('large') LIMIT 3$$, $$records('large', last => 3)$$, $$records WHERE topic = 'large' LIMIT 3$$]) q;
SELECT pg_temp.grow(201, 500) \g /dev/null
SELECT cmp_ok(pg_temp.buffers('SELECT * FROM ' || q), '<=', buffers + 20, q || ' does not grow with the topic') FROM costs;
SELECT * FROM finish();
ROLLBACK;
