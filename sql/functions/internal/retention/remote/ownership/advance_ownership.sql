-- advance_ownership: the state machine of check_remote_store(); see docs/internals/tiered-storage.md#ownership.
--
-- Arguments: _store  the locked row; _url, _address, _token  as check_remote_store();
--            _has_objects  the store has objects_to_find(); NULL: unknown;
--            _asked_at  when the broker asked for the token; _interval  the time between its checks.
-- Returns:   state   as in remote_store, but for this broker; inspecting: the decision needs _has_objects to be true;
--            reason  why it is foreign; token  to write to the object, or NULL.
-- Errors:    none.
-- Tables:    remote_store, remote_owner_tokens (written), remote_objects (read), and as confirm_store_address().
--
-- A physical copy of the database cannot tell itself from the original after a failover. Only the owner therefore
-- keeps writing new tokens, and a database that may be a copy first watches for six intervals. If the original is
-- running, a token appears that the copy does not know.
CREATE OR REPLACE FUNCTION pgcursus_internal.advance_ownership(
  _store pgcursus_internal.remote_store, _url text, _address text, _token text, _has_objects boolean, _asked_at timestamptz,
  _interval interval, OUT state text, OUT reason text, OUT token text)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now         CONSTANT timestamptz := clock_timestamp();
  _server      CONSTANT record := server_identity();
  _is_same_run CONSTANT boolean := _store.run_identity = _server.run_identity;
  _watch       CONSTANT interval := 6 * greatest(_interval, _store.check_interval);
  _is_in_use   CONSTANT boolean := _store.confirmed_at BETWEEN _asked_at - _watch AND _now;
  _seen        CONSTANT bigint := (SELECT t.number FROM remote_owner_tokens t WHERE t.token::text = _token);
  _unknown     CONSTANT text := CASE WHEN _token IS NULL THEN 'the object "owner" is missing from the store'
                                     ELSE 'another copy of the database has written the object "owner"' END;
BEGIN
  IF _seen IS NULL AND _is_in_use AND _is_same_run AND _address <> ALL (_store.addresses) AND _url = _store.url THEN
    reason := _unknown;  -- this says nothing about the store that the other brokers use
    RETURN;
  ELSIF _token IS NULL AND NOT EXISTS (SELECT FROM remote_objects) THEN
    state := 'new';
  ELSIF _store.database_identity <> _server.database_identity THEN
    reason := 'the database is a copy, or has been restored or upgraded';
  ELSIF _is_same_run AND _store.state = 'claiming' THEN
    IF _seen IS NULL AND _store.forced_at <> _store.changed_at AND _has_objects IS NOT TRUE THEN
      state := 'inspecting';
      RETURN;
    END IF;
    state := CASE WHEN _seen IS NULL THEN 'claiming' ELSE 'owner' END;
  ELSIF _seen IS NULL THEN
    reason := _unknown;
  ELSIF _is_same_run AND _store.state IN ('new', 'owner') THEN
    state := 'owner';
  ELSIF _is_same_run AND _store.state = 'waiting' AND _store.checked_at BETWEEN _now - 3 * _interval - interval '5 s' AND _now THEN
    state := CASE WHEN _store.changed_at < _now - _watch THEN 'owner' ELSE 'waiting' END;
  ELSE
    state := 'waiting';
    _store.changed_at := _now;
    -- A copy knows the token that was issued last, so it would not notice that one.
    INSERT INTO remote_owner_tokens (number) SELECT max(t.number) + 1 FROM remote_owner_tokens t;
  END IF;
  state := coalesce(state, 'foreign');

  IF state IN ('new', 'claiming') THEN
    IF (_store.state, _store.run_identity) <> (state, _server.run_identity) OR NOT EXISTS (SELECT FROM remote_owner_tokens) THEN
      DELETE FROM remote_owner_tokens;  -- a copy knows them too
      INSERT INTO remote_owner_tokens (number) VALUES (1);
    END IF;
    token := (SELECT t.token::text FROM remote_owner_tokens t);
  ELSIF state = 'owner' AND _store.state IN ('new', 'claiming') THEN
    _store.addresses := ARRAY[_address];
    INSERT INTO remote_owner_tokens (number) VALUES (_seen + 1);
  END IF;
  UPDATE remote_store s
     SET (url, state, checked_at, run_identity, addresses) = (_url, advance_ownership.state, _now, _server.run_identity, _store.addresses),
         changed_at = CASE WHEN s.state = advance_ownership.state THEN _store.changed_at ELSE _now END,
         database_identity = CASE advance_ownership.state WHEN 'new' THEN _server.database_identity ELSE s.database_identity END;
  IF state = 'owner' THEN
    SELECT c.* INTO state, reason, token
      FROM confirm_store_address(_address, _seen, is_current_token(_token, _asked_at), _is_in_use, _has_objects, _interval) c;
  ELSIF state = 'waiting' AND _address = ANY (_store.addresses) AND is_current_token(_token, _asked_at) THEN
    UPDATE remote_store SET confirmed_at = _now;
  END IF;
END
$$;
