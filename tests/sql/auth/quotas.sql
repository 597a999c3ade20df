-- Setting, listing and removing client quotas.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.quotas() RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('%s/%s:%s,%s', q.principal, q.client_id, q.producer_byte_rate, q.consumer_byte_rate), ' ')
    FROM list_client_quotas() q
$$;
SELECT set_client_quota('ann', '', '{"producer_byte_rate": 1000}'), set_client_quota('*', 'app', '{"consumer_byte_rate": 5}') \g /dev/null
SELECT is(pg_temp.quotas(), '*/app:,5 ann/:1000,', 'each_rate_is_set_independently');
SELECT set_client_quota('ann', '', '{"consumer_byte_rate": 7}'), set_client_quota('*', 'app', '{"consumer_byte_rate": null}') \g /dev/null
SELECT is(pg_temp.quotas(), 'ann/:1000,7', 'a_quota_without_rates_is_removed');
SELECT throws_ok($$SELECT set_client_quota('', '', '{"producer_byte_rate": 1}')$$, '23514', NULL, 'a_quota_needs_a_user_or_client_id');
SELECT throws_ok($$SELECT set_client_quota('ann', '', '{"producer_byte_rate": 0}')$$, '23514', NULL, 'a_zero_quota_is_rejected');
SELECT set_quota_config(false, '{"producer_byte_rate": 9}'), set_quota_config(NULL, '{"consumer_byte_rate": 8}') \g /dev/null
SELECT is(q::text, '(f,9,8,)', 'quotas_are_kept_while_not_enforced')
  FROM quota_config() q;
SELECT * FROM finish();
ROLLBACK;
