-- lease_returned_jobs: leases released, expired and redriven records to a worker. Arguments and result are those of
-- acquire_records(), and _position is the queue's.
--
-- Errors:    as dead_letter_records().
-- Tables:    queue_deliveries (written), and as visible_offsets(), redriven_offsets() and dead_letter_records().
--
-- Records whose last attempt has failed are dead-lettered instead, a limited number per call, so that they cannot stall
-- the queue. If that attempt was shared with other records, each gets one more on its own. Records that an
-- administrator has deleted are dropped. So are aborted ones, if the queue has been switched to read_committed.
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_returned_jobs(
  _position pgcursus_internal.queue_positions, _holder text, _max_count bigint, _max_bytes bigint, _until timestamptz,
  _policy pgcursus_internal.queue_settings, _taken bigint)
RETURNS TABLE (offsets int8multirange, delivery_count int, is_redriven boolean, byte_count bigint, room bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _group_id           CONSTANT bigint := _position.group_id;
  _log_id             CONSTANT bigint := _position.log_id;
  _partition          CONSTANT int := _position.partition;
  _now                CONSTANT timestamptz := clock_timestamp();
  _dead_letter_budget bigint := 1000::bigint;  -- dead-letter limits per call
  _dead_letter_bytes  bigint := 16777216::bigint;
  _is_exhausted       boolean;
  _can_dead_letter    boolean;
  _limit              bigint;
  _count              bigint;
  _row                queue_deliveries;
  _rest               int8multirange;
  _seen               record;
BEGIN
  FOR _row IN
    SELECT d.*
      FROM unnest(_position.returned_offsets) AS u (r)
     CROSS JOIN LATERAL (
        SELECT o.*
          FROM queue_deliveries o
         WHERE o.log_id + 0 = _log_id AND o.partition + 0 = _partition AND o.group_id + 0 = _group_id
           AND o.leased_until IS NULL AND NOT o.is_blocked AND NOT o.is_prefetched AND o.available_at = '-infinity'
           AND o.first_offset + 0 >= lower(u.r) AND o.first_offset + 0 < upper(u.r)
         ORDER BY o.first_offset + 0
           FOR UPDATE SKIP LOCKED) d
     UNION ALL
    SELECT d.*
      FROM unnest(_position.backoff_ends * multirange(tstzrange(NULL, _now, '(]'))) AS u (r)
     CROSS JOIN LATERAL (
        SELECT o.*
          FROM queue_deliveries o
         WHERE o.log_id + 0 = _log_id AND o.partition + 0 = _partition AND o.group_id + 0 = _group_id
           AND o.leased_until IS NULL AND NOT o.is_blocked AND NOT o.is_prefetched AND o.available_at BETWEEN lower(u.r) AND upper(u.r)
         ORDER BY o.available_at, o.first_offset + 0
           FOR UPDATE SKIP LOCKED) d
  LOOP
    EXIT WHEN _max_count <= 0 OR _max_bytes <= 0;
    IF _position.is_keyed THEN
      CONTINUE WHEN EXISTS (SELECT FROM key_blockers(_position, _row.order_key, _row.first_offset));
    END IF;
    IF _row.is_uncommitted AND NOT _policy.reads_uncommitted THEN
      -- After such a switch, the row waits for the outcome of its transactions.
      IF upper(_row.offsets) > (SELECT u.first_offset FROM first_unstable_offset(_log_id, _partition) u) THEN
        PERFORM remove_delivery(_row);
        _row.available_at := _now + interval '1 second';
        PERFORM insert_delivery(_row);
        CONTINUE;
      END IF;
      _row.is_uncommitted := false;
    END IF;
    _is_exhausted := _row.is_rejected OR (_row.is_isolated AND _row.delivery_count >= _policy.max_attempts);
    IF _is_exhausted THEN
      CONTINUE WHEN _dead_letter_budget <= 0 OR _dead_letter_bytes <= 0;
      _can_dead_letter := coalesce(_can_dead_letter, can_dead_letter(_log_id));
      CONTINUE WHEN NOT _can_dead_letter;
      _count := _dead_letter_budget;
    ELSE
      _limit := redelivery_limit(_row.delivery_count, _row.batch_size, _policy);
      EXIT WHEN _limit <= _taken;  -- the row comes first in a later delivery
      _count := least(_max_count, _limit - _taken);
    END IF;
    _rest := _row.offsets;
    LOOP
      IF _row.is_redriven THEN
        SELECT v.offsets * _rest AS offsets, v.next_offset, v.byte_count INTO _seen
          FROM redriven_offsets(_group_id, _log_id, _partition, lower(_rest), upper(_rest), _count,
                                CASE WHEN _is_exhausted THEN _dead_letter_bytes ELSE _max_bytes END) v;
      ELSE
        SELECT v.offsets * _rest AS offsets, v.next_offset, v.byte_count INTO _seen
          FROM visible_offsets(_log_id, _partition, lower(_rest), upper(_rest), _count,
                               CASE WHEN _is_exhausted THEN _dead_letter_bytes ELSE _max_bytes END, _row.is_uncommitted) v;
      END IF;
      _rest := CASE WHEN _seen.next_offset < upper(_rest) AND _seen.next_offset > lower(_rest)
                    THEN _rest * int8multirange(int8range(_seen.next_offset, NULL)) ELSE '{}' END;
      EXIT WHEN NOT isempty(_seen.offsets) OR isempty(_rest);
    END LOOP;
    IF _row.offsets <> _seen.offsets + _rest THEN
      RAISE WARNING 'dropped % jobs of queue "%" that were aborted or deleted from partition % of topic "%"',
        count_offsets(_row.offsets - _seen.offsets - _rest),
        (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id), _partition, topic_of_log(_log_id);
    END IF;
    PERFORM remove_delivery(_row);
    IF NOT isempty(_rest) THEN
      _row.offsets := _rest;
      _row.first_offset := lower(_rest);
      PERFORM insert_delivery(_row);
    END IF;
    CONTINUE WHEN isempty(_seen.offsets);
    _count := count_offsets(_seen.offsets);
    IF _is_exhausted THEN
      PERFORM dead_letter_records(_row, _seen.offsets, CASE
        WHEN _row.holder IS NULL THEN coalesce(_row.last_error, 'released by the worker')
        WHEN _row.is_rejected THEN 'lease expired'
        ELSE coalesce(_row.last_error, 'lease expired') END);
      IF _row.holder IS NOT NULL THEN  -- no worker has reported this failure, so none has logged it
        RAISE WARNING '% jobs of queue "%" are dead, because their last lease has expired: partition % of topic "%", from offset %',
          _count, (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id), _partition, topic_of_log(_log_id),
          lower(_seen.offsets);
      END IF;
      _dead_letter_budget := _dead_letter_budget - _count;
      _dead_letter_bytes := _dead_letter_bytes - _seen.byte_count;
      CONTINUE;
    END IF;
    offsets := _seen.offsets;
    delivery_count := _row.delivery_count + 1;
    is_redriven := _row.is_redriven;
    byte_count := _seen.byte_count;
    INSERT INTO queue_deliveries (
      log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets, batch_size, is_redriven,
      last_error, is_uncommitted, order_key)
    SELECT _log_id, _partition, _group_id, lower(r.offsets), _row.delivery_count + 1, _until, _holder, r.offsets,
           coalesce(_limit, greatest(_row.batch_size, _count)), _row.is_redriven, _row.last_error,
           _row.is_uncommitted, _row.order_key
      FROM delivery_rows(_seen.offsets, _policy.has_row_per_job) r;
    _max_count := least(_max_count, _limit - _taken) - _count;
    _max_bytes := _max_bytes - byte_count;
    _taken := _taken + _count;
    room := _max_count;
    RETURN NEXT;
  END LOOP;
END
$$;
