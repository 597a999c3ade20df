-- enqueue_record_batch: the implementation of publish_batch() for bytea keys and payloads.
--
-- Arguments: as publish_batch(), but without defaults.
-- Returns:   as publish_batch().
-- Errors:    as publish_batch().
-- Tables:    as enqueue_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_record_batch(
  _ticket text, _topic text, _keys bytea[], _payloads bytea[], _partition int DEFAULT NULL, _event_types text[] DEFAULT NULL,
  _metadata text[] DEFAULT NULL, _created_at timestamptz[] DEFAULT NULL, _headers jsonb[] DEFAULT NULL,
  _idempotency_keys text[] DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _ids bigint[] := enqueue_records(publishable_topic(verified_caller(_ticket), _topic, _partition), _keys, _payloads, _partition,
                                   _event_types, _metadata, _created_at, _headers, _idempotency_keys);
BEGIN
  PERFORM notify_relay();
  RETURN coalesce(cardinality(_ids), 0)::bigint;
END
$$;
