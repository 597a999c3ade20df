-- drop_bucket_as: implements drop_bucket() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_bucket_as(_ticket text, bucket text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _bucket_id bigint;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.drop_bucket');
  SELECT b.bucket_id INTO _bucket_id FROM kv_buckets b WHERE b.name = drop_bucket_as.bucket;
  IF FOUND THEN
    PERFORM lock_bucket(_bucket_id, NULL);
    DELETE FROM kv_buckets b WHERE b.bucket_id = _bucket_id;
  END IF;
  IF NOT FOUND THEN
    PERFORM raise_error('bucket_not_found', jsonb_build_object('bucket', drop_bucket_as.bucket));
  END IF;
  PERFORM audit('delete_bucket', 'bucket', drop_bucket_as.bucket);
  PERFORM notify_brokers('control', 'log ' || _bucket_id);
END
$$;
