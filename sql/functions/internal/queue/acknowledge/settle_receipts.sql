-- settle_receipts: implements acknowledge(), release(), postpone(), reject(), retry(), extend() and isolate().
-- Arguments: _ticket  from caller_ticket(); _outcome  as in acknowledge_records(); _duration  the lease or the delay;
--            _error, _max_attempts  as in retry().
-- Returns:   the number of receipts.
-- Errors:    invalid_parameter_value for an invalid duration or _max_attempts; as acknowledge_receipts().
-- Tables:    as acknowledge_receipts().
CREATE OR REPLACE FUNCTION pgcursus_internal.settle_receipts(
  _ticket text, _receipts text[], _outcome text, _duration interval DEFAULT NULL, _error text DEFAULT NULL,
  _max_attempts int DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller      CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _count       CONSTANT int := coalesce(cardinality(_receipts), 0);
  _duration_ms bigint;
BEGIN
  CASE _outcome
    WHEN 'accept' THEN
      _receipts := accept_deliveries(_ticket, _receipts);
    WHEN 'release', 'reject', 'isolate', 'end_isolation' THEN
      NULL;
    WHEN 'extend' THEN
      _duration_ms := lease_ms(_duration);
    WHEN 'retry', 'postpone' THEN
      IF _max_attempts < 1 THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
          MESSAGE = format('invalid max_attempts %s: expected a positive number', _max_attempts);
      ELSIF coalesce(ceil(extract(epoch FROM _duration) * 1000) NOT BETWEEN 0 AND 31536000000, _outcome = 'postpone') THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
          MESSAGE = format('invalid delay "%s": expected 0 to 365 days', coalesce(_duration::text, 'NULL'));
      END IF;
      _duration_ms := ceil(extract(epoch FROM _duration) * 1000)::bigint;
  END CASE;
  IF _receipts IS NOT NULL THEN
    PERFORM acknowledge_receipts(_caller, _receipts, _outcome, _duration_ms, _error, _max_attempts);
  END IF;
  RETURN _count;
END
$$;
