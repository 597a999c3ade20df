-- confirm_store_address: decides whether an address leads to the store that the owning database uses, or to a copy of it.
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
