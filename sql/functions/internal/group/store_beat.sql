-- store_beat: records a heartbeat. The caller holds the member's row lock, at READ COMMITTED.
--
-- Tables:    member_beats (written).
CREATE OR REPLACE FUNCTION pgcursus.store_beat(_group_id bigint, _member text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE member_beats b SET beat_at = clock_timestamp()
   WHERE b.ctid = (SELECT l.place FROM last_beat(_group_id, _member, _if_recent => true) l);
  IF NOT FOUND THEN
    UPDATE member_beats b SET beat_at = clock_timestamp()
     WHERE b.ctid = (SELECT l.place FROM last_beat(_group_id, _member) l);
  END IF;
  IF NOT FOUND THEN
    INSERT INTO member_beats (group_id, member_id, beat_at) VALUES (_group_id, _member, clock_timestamp());
  END IF;
END
$$;
