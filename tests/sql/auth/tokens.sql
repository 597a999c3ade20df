-- Delegation tokens: lifetime, and permission to renew and expire them.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.make(_number int, _lifetime_ms bigint, _fingerprint bytea DEFAULT NULL) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', nullif(c.outcome, 'created'), c.expires_ms - c.issued_ms, c.ends_ms - c.issued_ms)
    FROM create_delegation_token(format('token-%s', md5(_number::text) || '0000'), sha256(_number::text::bytea),
                                 pg_temp.credential(256), pg_temp.credential(512), 'ann', 'root', _fingerprint, '{bob}', _lifetime_ms) c
$$;
SELECT is(pg_temp.make(1, 0), '86400000 604800000', 'a_token_lasts_one_day_and_at_most_seven');
SELECT is(pg_temp.make(2, 5000), '5000 5000', 'a_token_may_have_a_shorter_lifetime');
SELECT ok((SELECT bool_or(l.owner = 'ann' AND l.scram_sha512 = pg_temp.credential(512)) FROM login_users() l),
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
  PERFORM set_user(p, '{group}', pg_temp.credential(256), NULL, true) FROM unnest('{ann,root}'::text[]) p;
  PERFORM pg_temp.make(3, 0);
  EXECUTE 'SELECT ' || _change;
  SELECT count(*) INTO _left FROM delegation_tokens;
  RETURN _left;
END
$$;
SELECT is(pg_temp.after($$set_user('ann', '{admin}', NULL, NULL, true)$$), 1::bigint, 'changing_permissions_keeps_delegation_tokens');
SELECT is(pg_temp.after(c), 0::bigint, 'tokens_end_with_' || split_part(c, '(', 1))
  FROM unnest(ARRAY[
    $$set_user('ann', '{group}', pg_temp.credential(256, 3), NULL, true)$$, $$set_credential('ann', pg_temp.credential(512))$$,
    $$delete_credential('ann', false)$$,
    $$drop_user('ann')$$, 'after_restore()']) c;
SELECT is(pg_temp.after($$set_credential('root', pg_temp.credential(256, 3))$$), 0::bigint, 'tokens_end_with_the_requesters_password');
SELECT u.user_id FROM users u WHERE u.principal = 'root' \gset
SELECT is(pg_temp.make(4, 5, credential_fingerprint(:'user_id', pg_temp.credential(256), NULL)), 'password_changed',
          'a_replaced_password_creates_no_token');
SELECT is(pg_temp.make(4, 5, credential_fingerprint(:'user_id', pg_temp.credential(256, 3), NULL)), '5 5',
          'the_current_password_creates_a_token');
SELECT drop_user('root'), set_user('root', '{group}', pg_temp.credential(256, 3), NULL) \g /dev/null
SELECT is(pg_temp.make(5, 5, credential_fingerprint(:'user_id', pg_temp.credential(256, 3), NULL)), 'password_changed',
          'a_removed_user_creates_no_token_for_its_successor');

SELECT begin_console_session(sha256(n::text::bytea), 'bob', n) FROM generate_series(1, 102) n \g /dev/null
SELECT begin_console_session(sha256('expired'), 'eve', 0) \g /dev/null
SELECT is(ARRAY[console_session_exists(sha256('2')), console_session_exists(sha256('3'))], '{f,t}', 'a_user_keeps_100_console_sessions');
SELECT is(console_session_exists(sha256('expired')), false, 'a_console_session_expires');
SELECT * FROM finish();
ROLLBACK;
