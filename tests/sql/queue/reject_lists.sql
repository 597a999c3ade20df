-- reject() means the same for a list of any length, as a driver writes it that expands a list into arguments.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('t', 1), set_test_database(force => true) \g /dev/null
SELECT publish_now('t', payload => n) FROM generate_series(1, 7) n \g /dev/null

SELECT results_eq((SELECT format('SELECT reject(%s)', string_agg(quote_literal(receipt), ', ')) FROM take('q', 't', n)),
                  ARRAY[n], format('a list of %s is rejected', n))
  FROM generate_series(1, 3) n;
SELECT reject(receipt, '2026-12-31-23-59') FROM take('q', 't') \g /dev/null
SELECT relay_outbox() \g /dev/null
SELECT is((SELECT string_agg(payload_text, '' ORDER BY "offset") FROM dead_letters), '1234567', 'all_are_dead_letters');
SELECT is((SELECT error FROM dead_letters WHERE payload_text = '7'), '2026-12-31-23-59', 'a_similar_text_is_a_reason');
SELECT * FROM finish();
ROLLBACK;
