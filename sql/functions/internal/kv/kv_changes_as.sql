-- kv_changes_as: implements kv_changes() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_changes_as(
  _ticket text, bucket text, after bigint, max_changes bigint)
RETURNS TABLE (revision bigint, key text, operation text, value bytea, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_for_role(verified_caller(_ticket), 'read_bucket', kv_changes_as.bucket);
  _last  CONSTANT bigint := coalesce((SELECT t.revision FROM kv_tail(_found.bucket_id) t), 0);
BEGIN
  IF kv_changes_as.after > _last THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('revision %s is beyond the last revision of bucket "%s" (%s)', kv_changes_as.after, _found.name, _last),
      HINT = 'If the bucket was created again or restored, read it from revision 0.';
  END IF;
  RETURN QUERY
  SELECT e.revision, convert_from(coalesce(e.whole_key, e.key), 'UTF8'),
         CASE e.operation WHEN kv_operation('put') THEN 'put' ELSE 'delete' END, e.value, e.created_at
    FROM kv_entries e
   WHERE e.bucket_id = _found.bucket_id AND e.revision > kv_changes_as.after
   ORDER BY e.revision
   LIMIT kv_changes_as.max_changes;
END
$$;
