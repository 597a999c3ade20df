-- format_receipt: returns the receipt for one record of a delivery; receipt_batches() parses it.
CREATE OR REPLACE FUNCTION pgcursus_internal.format_receipt(
  _group_id bigint, _log_id bigint, _partition int, _offset bigint, _holder text)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT concat_ws('-', _group_id, _log_id, _partition, _offset, _holder)
$$;
