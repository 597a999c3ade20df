-- check_commit: whether an open transaction may be committed.
--
-- Arguments: _transaction; _principal  the client's principal, or NULL if unauthenticated.
-- Returns:   NULL, or the reason, which starts with an error code.
-- Errors:    none.
-- Tables:    transaction_partitions, transaction_offsets, topic_definitions, acl_entries (read), and as
--            check_pending_offsets().
--
-- Only topic policies are rechecked. The broker checked the ACL entries when it accepted the records and offsets.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_commit(
  _transaction pgcursus_internal.transaction_states, _principal text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _failure text;
BEGIN
  SELECT CASE WHEN t.log_id IS NULL THEN 'topic_not_found: a topic of the transaction was deleted or truncated'
              WHEN p.partition >= t.partition_count THEN format('partition_not_found partition=%s', p.partition)
              ELSE format('topic_access_denied operation=write topic=%s', t.name)
         END
    INTO _failure
    FROM transaction_partitions p
    LEFT JOIN topic_definitions t USING (log_id)
   WHERE p.transaction_id = _transaction.transaction_id
     AND (t.log_id IS NULL OR p.partition >= t.partition_count
          OR ((t.auth_policy = 'deny_write'
               OR (t.auth_policy = 'acl' AND (_principal IS NULL OR NOT t.write_acl && ARRAY[_principal, '*'])))
              AND NOT has_acl_entries(t.name)))
   LIMIT 1;
  -- Without authentication the read policy does not apply to groups.
  IF _failure IS NULL AND _principal IS NOT NULL THEN
    SELECT format('topic_access_denied operation=read topic=%s', t.name)
      INTO _failure
      FROM transaction_offsets o
      JOIN topic_definitions t USING (log_id)
     WHERE o.transaction_id = _transaction.transaction_id
       AND (t.auth_policy = 'deny_read'
            OR (t.auth_policy = 'acl' AND NOT t.read_acl && ARRAY[_principal, '*']))
       AND NOT has_acl_entries(t.name)
     LIMIT 1;
  END IF;
  IF _failure IS NULL AND _transaction.group_id IS NOT NULL THEN
    _failure := check_pending_offsets(_transaction);
  END IF;
  RETURN _failure;
END
$$;
