-- check_remote_store: decides from the store's object "owner" whether the store belongs to this database.
--
-- Arguments: _url  the broker's store; _token  the contents of the object; NULL: it does not exist;
--            _age_ms  the time since the broker asked for it; _interval_ms  the time between its checks.
-- Returns:   state   as in remote_store, or foreign if the database uses another URL; reason  why it is foreign;
--            token   to write to the object, or NULL.
-- Errors:    none.
-- Tables:    remote_store, remote_owner_tokens (written), remote_objects, broker_registrations (read).
--
-- A physical copy of the database cannot tell itself from the original after a failover. Only the owner therefore
-- keeps writing new tokens, and a database that may be a copy first watches for six intervals. If the original is
-- running, a token appears that the copy does not know.
--
-- A token is written one check after it was issued, by when asynchronous standbys normally have it.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_remote_store(
  _url text, _token text, _age_ms bigint, _interval_ms bigint, OUT state text, OUT reason text, OUT token text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  _interval CONSTANT interval := bounded_interval(_interval_ms);
  _server   CONSTANT pg_catalog.record := server_identity();
  _now      pg_catalog.timestamptz := clock_timestamp();
  _store    pgcursus_internal.remote_store;
  _newest   pgcursus_internal.remote_owner_tokens;
  _seen     bigint;
  _is_empty boolean;
BEGIN
  INSERT INTO remote_store (state, changed_at, checked_at, database_identity, run_identity)
  VALUES ('foreign', '-infinity', _now, _server.database_identity, _server.run_identity)
      ON CONFLICT DO NOTHING;
  SELECT s.* INTO _store FROM remote_store s FOR UPDATE;
  _is_empty := NOT EXISTS (SELECT FROM remote_objects);
  IF _store.url <> _url AND isfinite(_store.checked_at)
     AND (NOT _is_empty OR array_position(live_remote_storage_urls(), _store.url) IS NOT NULL) THEN
    state := 'foreign';
    reason := format('the database uses the store %s', _store.url);
    RETURN;
  ELSIF _store.changed_at BETWEEN _now - bounded_interval(_age_ms) AND clock_timestamp() THEN
    state := 'waiting';  -- the object may have been written since the broker read it
    RETURN;
  END IF;

  _now := clock_timestamp();
  _seen := (SELECT t.number FROM remote_owner_tokens t WHERE t.token::text = _token);
  IF _token IS NULL AND _is_empty THEN
    state := 'new';
  ELSIF _store.database_identity <> _server.database_identity THEN
    reason := 'the database is a copy, or has been restored or upgraded';
  ELSIF _store.run_identity = _server.run_identity AND _store.state = 'claiming' THEN
    state := CASE WHEN _seen IS NULL THEN 'claiming' ELSE 'owner' END;
  ELSIF _seen IS NULL THEN
    reason := CASE WHEN _token IS NULL THEN 'the object "owner" is missing from the store'
                   ELSE 'another copy of the database has written the object "owner"' END;
  ELSIF _store.run_identity = _server.run_identity AND _store.state IN ('new', 'owner') THEN
    state := 'owner';
  ELSIF _store.run_identity = _server.run_identity AND _store.state = 'waiting'
        AND _store.checked_at BETWEEN _now - 3 * _interval - interval '5 s' AND _now THEN
    state := CASE WHEN _store.changed_at < _now - 6 * _interval THEN 'owner' ELSE 'waiting' END;
  ELSE
    state := 'waiting';
    _store.changed_at := _now;
  END IF;
  state := coalesce(state, 'foreign');

  SELECT t.* INTO _newest FROM remote_owner_tokens t ORDER BY t.number DESC LIMIT 1;
  IF state IN ('new', 'claiming') THEN
    IF _newest IS NULL OR (_store.state, _store.run_identity) <> (state, _server.run_identity) THEN
      DELETE FROM remote_owner_tokens;  -- a copy knows them too
      INSERT INTO remote_owner_tokens (number) VALUES (1) RETURNING * INTO _newest;
    END IF;
    token := _newest.token::text;
  ELSIF state = 'owner' AND _newest.created_at NOT BETWEEN _now - _interval / 2 AND _now THEN
    token := _newest.token::text;
    INSERT INTO remote_owner_tokens (number) VALUES (_newest.number + 1);
    DELETE FROM remote_owner_tokens t WHERE t.number < _seen - 1000;
  END IF;
  UPDATE remote_store s
     SET (url, state, reason, checked_at, run_identity) = (_url, check_remote_store.state, check_remote_store.reason, _now,
                                                           _server.run_identity),
         changed_at = CASE WHEN s.state = check_remote_store.state THEN _store.changed_at ELSE _now END,
         database_identity = CASE check_remote_store.state WHEN 'new' THEN _server.database_identity ELSE s.database_identity END;
END
$$;
