-- remote_blocks: the stored blocks at one end of a range of offsets.
--
-- Arguments: _log_id, _partition; _from, _to  the range, excluding _to; _count  the maximum number of blocks;
--            _is_back  whether to start at _to.
-- Returns:   the blocks that overlap the range, from that end, each with its block_location().
-- Errors:    none.
-- Tables:    remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_blocks(
  _log_id bigint, _partition int, _from bigint, _to bigint, _count int, _is_back boolean DEFAULT false)
RETURNS TABLE (block pgcursus_internal.remote_block, location bytea)
LANGUAGE plpgsql STABLE ROWS 8
AS $$
#print_strict_params off
DECLARE
  _object record;
BEGIN
  WHILE _from < _to AND _count > 0 LOOP
    SELECT o.key, o.base_offset, o.end_offset, o.blocks INTO _object
      FROM remote_objects o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored'
       AND o.end_offset > CASE WHEN _is_back THEN _to - 1 ELSE _from END
     ORDER BY o.end_offset
     LIMIT 1;
    EXIT WHEN NOT FOUND;
    FOR _n IN 1 .. cardinality(_object.blocks) LOOP
      block := _object.blocks[CASE WHEN _is_back THEN cardinality(_object.blocks) + 1 - _n ELSE _n END];
      CONTINUE WHEN block.end_offset <= _from OR block.base_offset >= _to;
      location := block_location(_object.key, block);
      RETURN NEXT;
      _count := _count - 1;
      EXIT WHEN _count = 0;
    END LOOP;
    IF _is_back THEN
      _to := least(_object.base_offset, _to - 1);
    ELSE
      _from := _object.end_offset;
    END IF;
  END LOOP;
END
$$;
