-- Tiered storage: deciding whether this database may change the store.
--
-- Problem
--   A clone of the database has the same cluster ID and often the same settings, and its retention would delete the
--   original's objects. Comparing server identifiers is not enough, because a physical clone looks like a failover. The
--   store can be copied too, and a broker that offloads to an outdated copy loses records.
--
-- Design
--   The owner keeps writing new random tokens from remote_owner_tokens to the store's object "owner". Every broker
--   reads that object periodically, and passes the token to check_remote_store(). advance_ownership() moves the row of
--   remote_store between the states new, claiming, waiting, owner and foreign. After a change of server_identity(), the
--   database does not act as the owner until it has watched the token, or an administrator has called
--   claim_remote_storage().
--
--   confirm_store_address() then decides whether the broker's address leads to the current store or to a copy. A store
--   replaces the confirmed addresses only if it has objects_to_find().
--
--   An unknown token makes the state foreign, as does another system identifier or database OID. Reads then continue, and
--   uploads and deletions stop. A missing object "owner" is claimed only while the database has no objects.
--   claim_remote_storage() takes over regardless of the token. after_restore() does not claim, because clones run it too.
--
--   A clone wins only if the original has written no token between the clone's backup and the end of the clone's wait. The
--   original then becomes foreign and raises an alert, and the deletion delay leaves time to react.
--
-- Invariants
--   * owns_remote_store() is true only in the state owner, for a confirmed address, and with the server identity that
--     the row records. A restart or a new log epoch therefore suspends the ownership without any write.
--   * check_remote_store() locks the row of remote_store before it decides, and ignores a token that the broker
--     requested before the last change of state.
--   * Once a token has been read back, is_current_token() rejects all older tokens in later requests.
--   * advance_ownership() issues a new token when it starts to wait, and discards all tokens when a claim starts,
--     because a clone knows the tokens that were issued before its backup.

-- check_remote_store: decides from a store's object "owner" whether a broker may change that store.
--
-- Arguments: _broker_id; _url, _address  its store, as an s3:// and as an HTTP URL;
--            _token  the contents of the object; NULL: it does not exist;
--            _missing  NULL, unless the broker has just looked for `keys`: the first that it did not find, or '';
--            _age_ms  the time since it asked for the object; _interval_ms, _delay_ms  its settings
--              remote_storage_check_interval_ms and remote_delete_delay_ms.
-- Returns:   state, reason, token  as advance_ownership(); keys  objects to look for before the next call, or NULL;
--            delay_ms  the installation's deletion delay.
-- Errors:    none.
-- Tables:    remote_store, broker_registrations (written), and as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_remote_store(
  _broker_id text, _url text, _address text, _token text, _missing text, _age_ms bigint, _interval_ms bigint, _delay_ms bigint,
  OUT state text, OUT reason text, OUT token text, OUT keys text[], OUT delay_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _asked_at CONSTANT pg_catalog.timestamptz := clock_timestamp() - bounded_interval(_age_ms);
  _store    pgcursus_internal.remote_store;
BEGIN
  PERFORM create_remote_store();
  UPDATE remote_store s SET delete_delay_ms = greatest(s.delete_delay_ms, _delay_ms) RETURNING s.* INTO _store;
  delay_ms := _store.delete_delay_ms;
  IF _store.url <> _url AND isfinite(_store.checked_at)
     AND (EXISTS (SELECT FROM remote_objects) OR array_position(live_remote_storage_urls(), _store.url) IS NOT NULL) THEN
    reason := format('the database uses the store %s', _store.url);
  ELSIF _store.changed_at BETWEEN _asked_at AND clock_timestamp() THEN
    state := 'waiting';  -- the object may have been written since the broker read it
    RETURN;
  ELSE
    SELECT a.* INTO state, reason, token
      FROM advance_ownership(_store, _url, _address, _token, _missing = '', _asked_at, bounded_interval(_interval_ms)) a;
  END IF;
  IF state = 'inspecting' AND _missing IS NULL THEN
    keys := objects_to_find(_is_claimed => _store.state = 'claiming');
    RETURN;
  ELSIF state = 'inspecting' THEN
    reason := format('the store lacks the object %s/%s', _address, _missing);
  END IF;
  state := CASE WHEN reason IS NULL THEN state ELSE 'foreign' END;
  UPDATE broker_registrations n SET remote_storage_problem = reason
   WHERE n.broker_id = _broker_id AND n.remote_storage_problem IS DISTINCT FROM reason;
END
$$;

-- owns_remote_store: whether this database may upload, offload and delete; see check_remote_store().
--
-- Arguments: _address  the store of the broker that asks.
-- Errors:    none.
-- Tables:    remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.owns_remote_store(_address text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN EXISTS (SELECT FROM remote_store s JOIN server_identity() USING (database_identity, run_identity)
                  WHERE s.state = 'owner' AND _address = ANY (s.addresses));
END
$$;

-- claim_remote_storage_as: implements claim_remote_storage() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_remote_storage_as(_ticket text, force boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.claim_remote_storage');
  IF log_epoch_is_over() THEN  -- the first broker would otherwise start an epoch, which ends the claim
    LOCK TABLE log_epoch_marker IN EXCLUSIVE MODE;
    PERFORM begin_log_epoch();
  END IF;
  PERFORM create_remote_store();
  UPDATE remote_store
     SET (state, changed_at, checked_at, confirmed_at, forced_at, database_identity, run_identity) = (
           SELECT 'claiming', t.now, timestamptz '-infinity', timestamptz '-infinity', CASE WHEN force THEN t.now ELSE forced_at END, i.*
             FROM clock_timestamp() AS t (now), server_identity() i);
  DELETE FROM remote_owner_tokens;
  PERFORM upload_again(p.log_id, p.partition, NULL)
     FROM (SELECT s.* FROM partition_states s WHERE force AND s.remote_end_offset > s.earliest_offset ORDER BY s.log_id, s.partition) p;
  UPDATE remote_objects o SET retired_at = greatest(o.retired_at, clock_timestamp()) WHERE o.retired_at IS NOT NULL;
  PERFORM audit('claim_remote_storage', 'cluster', NULL, jsonb_build_object('force', force));
END
$$;

-- create_remote_store: inserts the row of remote_store, unless it exists.
--
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    remote_store (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.create_remote_store()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO remote_store (state, changed_at, checked_at, database_identity, run_identity)
  SELECT 'foreign', '-infinity', clock_timestamp(), i.* FROM server_identity() i
      ON CONFLICT DO NOTHING;
END
$$;

-- is_current_token: whether the contents of the object "owner" can be those of the store that this database uses.
--
-- Arguments: _token  the contents; _asked_at  a time before the broker asked for them.
-- Returns:   false if the token is unknown, or if a later one had been read back by that time.
-- Errors:    none.
-- Tables:    remote_owner_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.is_current_token(_token text, _asked_at timestamptz)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _seen remote_owner_tokens;
BEGIN
  FOR _seen IN SELECT t.* FROM remote_owner_tokens t ORDER BY t.number DESC LOOP
    IF _seen.token::text = _token THEN
      RETURN true;
    END IF;
    EXIT WHEN _seen.read_at < _asked_at;
  END LOOP;
  RETURN false;
END
$$;

-- advance_ownership (private): the state machine of check_remote_store().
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

-- server_identity (private): values that differ between this database and copies of it.
--
-- Returns:   database_identity  differs in a restored dump, in a copy of a template, and after pg_upgrade;
--            run_identity       also differs in a physical copy, but as well after a restart or a failover.
-- Errors:    none.
-- Tables:    log_epochs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.server_identity(OUT database_identity text, OUT run_identity text)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  database_identity := concat_ws(' ', (SELECT c.system_identifier FROM pg_control_system() c),
                                 (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
  run_identity := concat_ws(' ', log_epoch(), extract(epoch FROM pg_postmaster_start_time()));
END
$$;

-- confirm_store_address (private): decides whether an address leads to the store that the owning database uses, or to a copy of it.
--
-- Arguments: _address; _seen  the number of the token that was read there; _is_current  as is_current_token();
--            _is_in_use  a broker has recently read the current token at a confirmed address; the rest as advance_ownership().
-- Returns:   as advance_ownership().
-- Errors:    none.
-- Tables:    remote_store, remote_owner_tokens (written).
--
-- A copy shows itself by a token that is older than one which a broker has read back. A fresh copy has the current token,
-- though, and so has a replica. A further address is therefore confirmed only when a token that was written to it is read at
-- a confirmed one. If those have not been in use for a while, a store that has objects_to_find() replaces them.
--
-- A token is normally written one check after it was issued, by when asynchronous standbys have it.
CREATE OR REPLACE FUNCTION pgcursus_internal.confirm_store_address(
  _address text, _seen bigint, _is_current boolean, _is_in_use boolean, _has_objects boolean, _interval interval,
  OUT state text, OUT reason text, OUT token text)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now          CONSTANT timestamptz := clock_timestamp();
  _is_confirmed CONSTANT boolean := (SELECT _address = ANY (s.addresses) FROM remote_store s);
  _writer       text;
  _writes       boolean;
BEGIN
  IF _is_confirmed AND _is_current THEN
    state := 'owner';
    UPDATE remote_owner_tokens t SET read_at = _now WHERE t.number = _seen AND t.read_at IS NULL RETURNING t.address INTO _writer;
    UPDATE remote_store s
       SET (confirmed_at, check_interval) = (_now, _interval),
           addresses = s.addresses || CASE WHEN _writer <> ALL (s.addresses) THEN ARRAY[_writer] END;
    _writes := NOT EXISTS (SELECT FROM remote_owner_tokens t
                            WHERE greatest(t.created_at, t.read_at) BETWEEN _now - _interval / 2 AND _now);
  ELSIF _is_in_use AND NOT _is_current THEN
    reason := format('the store at %s is an outdated copy', _address);
  ELSIF _is_in_use THEN
    state := 'waiting';
    _writes := EXISTS (SELECT FROM remote_owner_tokens t WHERE t.number = _seen AND t.read_at IS NOT NULL);
  ELSIF _has_objects THEN
    state := 'owner';
    UPDATE remote_store SET (addresses, confirmed_at, check_interval) = (ARRAY[_address], _now, _interval);
    UPDATE remote_owner_tokens t SET (read_at, address) = (NULL, NULL) WHERE t.number >= _seen;
    _writes := true;
  ELSE
    state := 'inspecting';
  END IF;
  IF _writes THEN
    WITH written AS (
      UPDATE remote_owner_tokens t SET address = _address
       WHERE t.number = (SELECT max(n.number) FROM remote_owner_tokens n)
      RETURNING t.number, t.token
    ), issued AS (
      INSERT INTO remote_owner_tokens (number) SELECT w.number + 1 FROM written w)
    SELECT w.token::text INTO token FROM written w;
    DELETE FROM remote_owner_tokens t
     WHERE t.number <> _seen AND t.number < (SELECT max(n.number) FROM remote_owner_tokens n) - 1000;
  END IF;
END
$$;

-- objects_to_find (private): the objects that a store must have to be accepted.
--
-- Arguments: _is_claimed  an administrator has asked for it.
-- Returns:   the keys of the last object of the 100 partitions that have uploaded most recently, which an outdated copy lacks.
--            Without a claim, also a fixed sample of 100 others, which an incomplete copy is likely to lack.
-- Errors:    none.
-- Tables:    remote_store, topic_definitions, partition_states, remote_objects (read).
--
-- A forced claim has accepted the loss of earlier objects, so those count only while there is no later one.
CREATE OR REPLACE FUNCTION pgcursus_internal.objects_to_find(_is_claimed boolean)
RETURNS text[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _percent CONSTANT numeric := least(100, 100.0 * 2000000 / greatest(pg_relation_size('remote_objects'), 1));  -- 2 MB of the table
  _since   timestamptz := (SELECT s.forced_at FROM remote_store s);
  _keys    text[];
BEGIN
  LOOP
    _keys := ARRAY(
      SELECT o.key::text
        FROM topic_definitions t
        JOIN partition_states p USING (log_id)
        JOIN remote_objects o ON (o.log_id, o.partition, o.end_offset) = (p.log_id, p.partition, p.remote_end_offset)
       WHERE t.is_tiered AND o.state = 'stored' AND o.stored_at >= _since
       ORDER BY o.stored_at DESC
       LIMIT 100);
    EXIT WHEN _keys <> '{}' OR _since = '-infinity';
    _since := timestamptz '-infinity';
  END LOOP;
  RETURN _keys || ARRAY(
    SELECT o.key::text
      FROM remote_objects o TABLESAMPLE SYSTEM (_percent) REPEATABLE (0)
     WHERE NOT _is_claimed AND o.state = 'stored' AND o.stored_at >= _since AND o.key <> ALL (_keys)
     ORDER BY hashtext(o.key)
     LIMIT 100);
END
$$;
