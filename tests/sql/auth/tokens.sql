-- Delegation tokens: lifetime, and permission to renew and expire them.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.make(_number int, _lifetime_ms bigint) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', c.expires_ms - c.issued_ms, c.ends_ms - c.issued_ms)
    FROM create_delegation_token(format('token-%s', md5(_number::text) || '0000'), sha256(_number::text::bytea), 'ann', 'root',
                                 '{bob}', _lifetime_ms) c
$$;
SELECT is(pg_temp.make(1, 0), '86400000 604800000', 'a_token_lasts_one_day_and_at_most_seven');
SELECT is(pg_temp.make(2, 5000), '5000 5000', 'a_token_may_have_a_shorter_lifetime');
SELECT ok((SELECT bool_or(l.owner || l.password = 'ann' || encode(sha256('1'), 'hex')) FROM login_tokens() l),
          'brokers_can_list_the_tokens_for_login');
SELECT is((SELECT array_agg((SELECT count(*) FROM list_delegation_tokens(a, o)))
             FROM (VALUES ('ann', NULL::text[]), ('bob', '{ann}'), ('eve', NULL), (NULL, '{eve}'), (NULL, NULL)) v (a, o)),
          '{2,2,0,0,2}', 'owners_renewers_and_administrators_see_them');
SELECT is(change_delegation_token(sha256('2'), 'bob', 9000000) - unix_ms(now()), 5000::bigint, 'renewal_is_capped_at_the_max_lifetime');
SELECT is(change_delegation_token(sha256('1'), 'eve', 0), NULL, 'other_users_cannot_change_a_token');
SELECT is(change_delegation_token(sha256('1'), NULL, -1), unix_ms(now()), 'an_authorized_user_can_expire_a_token');
SELECT is(change_delegation_token(sha256('1'), NULL, 1000), NULL, 'an_expired_token_cannot_be_renewed');
SELECT is((SELECT f.done FROM expire_delegation_tokens() f), 1::bigint, 'an_expired_token_is_removed');

-- An attacker with the user's password may have created these tokens.
CREATE FUNCTION pg_temp.after(_change text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  _left bigint;
BEGIN
  PERFORM set_user('ann', '{group}', decode(repeat('01', 16), 'hex'), 20000, decode(repeat('02', 32), 'hex'), true),
          pg_temp.make(3, 0);
  EXECUTE 'SELECT ' || _change;
  SELECT count(*) INTO _left FROM login_tokens();
  RETURN _left;
END
$$;
SELECT is(pg_temp.after($$set_user('ann', '{admin}', NULL, NULL, NULL, true)$$), 1::bigint, 'changing_permissions_keeps_delegation_tokens');
SELECT is(pg_temp.after(c), 0::bigint, 'tokens_end_with_' || split_part(c, '(', 1))
  FROM unnest(ARRAY[
    $$set_user('ann', '{group}', decode(repeat('01', 16), 'hex'), 20000, decode(repeat('03', 32), 'hex'), true)$$,
    $$set_credential('ann', true, decode(repeat('01', 16), 'hex'), 20000, decode(repeat('03', 64), 'hex'))$$,
    $$remove_user('ann')$$, 'after_restore()']) c;
SELECT * FROM finish();
ROLLBACK;
