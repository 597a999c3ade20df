-- charge_principal: checks that the client may create one more object. Call it just before setting its created_by.
--
-- Arguments: _limit  max_groups, max_transactional_ids, max_subjects, or max_topics, which includes buckets and object
--              stores;
--            _object  the new object, for the message.
-- Returns:   the value for the object's column created_by: the user of current_client().
-- Errors:    PC001 limit_exceeded {limit, maximum, reason}; serialization_failure.
-- Tables:    limit_locks (written), group_definitions, srwv_transactions, subject_settings,
--            topic_definitions, kv_buckets, object_stores (read), and as principal_limit() and transactional_id_count().
--
-- Deleting or expiring an object releases it.
CREATE OR REPLACE FUNCTION pgcursus_internal.charge_principal(_limit text, _object text)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _principal CONSTANT text := current_client() ->> 'user';
  _maximum   CONSTANT bigint := CASE WHEN _principal IS NOT NULL THEN principal_limit(_principal, _limit) END;
  _used      bigint;
BEGIN
  IF _maximum IS NULL THEN
    RETURN _principal;
  END IF;
  -- An update, unlike a lock, also makes a transaction fail whose snapshot lacks the previous holder's object.
  UPDATE limit_locks l SET slot = l.slot WHERE l.slot = hashtext(_limit || _principal) & 255;
  CASE _limit
    WHEN 'max_groups' THEN
      _used := (SELECT count(*) FROM group_definitions g WHERE g.created_by = _principal AND g.registered);
    WHEN 'max_transactional_ids' THEN
      _used := transactional_id_count(_principal)
               + (SELECT count(*)
                    FROM srwv_transactions t
                   WHERE t.created_by = _principal AND t.state = 'open' AND t.deadline > clock_timestamp());
    WHEN 'max_subjects' THEN
      _used := (SELECT count(*) FROM subject_settings s WHERE s.created_by = _principal);
    WHEN 'max_topics' THEN
      _used := (SELECT count(*) FROM topic_definitions t WHERE t.created_by = _principal)
               + (SELECT count(*) FROM kv_buckets b WHERE b.created_by = _principal)
               + (SELECT count(*) FROM object_stores s WHERE s.created_by = _principal);
  END CASE;
  IF _used >= _maximum THEN
    PERFORM raise_error('limit_exceeded', jsonb_build_object(
      'limit', _limit, 'maximum', _maximum,
      'reason', format('cannot create %s: principal "%s" has reached its quota %s (%s); raise that quota, or its default, the '
                       'broker setting %s_per_principal', _object, _principal, _limit, _maximum, _limit)));
  END IF;
  RETURN _principal;
END
$$;
