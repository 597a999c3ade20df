-- What a broker's user may do, for the decisions that SQL makes about such a user.
--
-- Problem
--   Brokers authorize their clients themselves. But a queue's limits depend on whether the client that subscribes it may also
--   write, whichever request does that. The warning of add_acl_entry() must name users who are not connected at all.
--
-- Design
--   user_is_allowed() repeats the decision of broker/auth/authorizer.c for reading and writing. client_may_write() applies it
--   to current_client().
--
-- Invariants
--   * No request is granted or denied by these functions.

-- user_is_allowed: tests whether a broker would let a user read or write a topic, use a group, or use a transactional ID.
--
-- Arguments: _user  NULL: a client without a login; _permissions  as in set_client(); _address  NULL: unknown;
--            _type, _name, _operation  as in acl_entries; the operation is read or write.
-- Tables:    acl_entries, cluster_settings, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.user_is_allowed(
  _user text, _permissions text[], _address inet, _type text, _name text, _operation text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _needed        CONSTANT text := CASE _type WHEN 'topic' THEN 'topic.' || _operation WHEN 'group' THEN 'group' ELSE 'transaction' END;
  _entries       CONSTANT acl_entries[] := ARRAY(SELECT e FROM matching_acl_entries(_type, _name) e);
  _is_admin      CONSTANT boolean := _user IS NOT NULL AND _permissions && '{admin,*}';
  _is_permitted  CONSTANT boolean := _permissions && ARRAY[_needed, '*'];
  _is_closed     CONSTANT boolean := EXISTS (  -- as struct acl_findings in broker/auth/acls.h
    SELECT FROM unnest(_entries) e
     WHERE _user IS NULL OR e.permission = 'deny' OR e.is_legacy OR e.principal <> 'User:' || _user);
  _entries_allow CONSTANT boolean := entries_allow(
    ARRAY(SELECT e FROM unnest(_entries) e WHERE NOT (_is_admin AND e.is_legacy AND e.permission = 'allow')), _operation,
    _user => coalesce(_user, 'ANONYMOUS'), _address => _address);
  _requires_acls CONSTANT boolean := (SELECT s.requires_acls FROM cluster_settings s);
  _policy_allows CONSTANT boolean := NOT EXISTS (
    SELECT FROM topic_definitions t
     WHERE _type = 'topic' AND t.name = _name
       AND (t.auth_policy = 'deny_' || _operation
            OR t.auth_policy = 'acl' AND NOT ARRAY['*', _user] && CASE _operation WHEN 'read' THEN t.read_acl ELSE t.write_acl END));
BEGIN
  IF _user IS NULL THEN
    RETURN (_entries_allow OR NOT _is_closed) AND _policy_allows;
  END IF;
  RETURN (_is_permitted AND _policy_allows AND (_is_admin OR NOT (_is_closed OR _requires_acls)))
      OR (_entries_allow AND (_is_permitted OR _requires_acls OR _permissions = '{}' OR 'acl' = ANY (_permissions)));
END
$$;

-- client_may_write: tests whether the client of a broker's call is an administrator, or may write to a topic.
--
-- Tables:    as user_is_allowed().
--
-- A broker need not name a client without a login.
CREATE OR REPLACE FUNCTION pgcursus_internal.client_may_write(_topic text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _client      CONSTANT jsonb := current_client();
  _user        CONSTANT text := _client ->> 'user';
  _permissions CONSTANT text[] := string_to_array(_client ->> 'permissions', ',');
BEGIN
  RETURN (_user IS NOT NULL AND 'admin' = ANY (_permissions))
      OR user_is_allowed(_user, _permissions, acl_host_range(_client ->> 'address'), 'topic', _topic, 'write');
END
$$;
