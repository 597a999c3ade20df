-- after_clock_step: returns a queue's position without the times that it had planned before the clock was set back.
--
-- Such a position has a moved_at in the future. A lease that was locked or uncommitted at the last check would otherwise
-- wait for the clock to catch up, and a window would stay open for as long.
CREATE OR REPLACE FUNCTION pgcursus_internal.after_clock_step(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  _position.next_expiry := '-infinity';
  _position.tighten_at := '-infinity';
  _position.window_until := NULL;
  RETURN _position;
END
$$;
