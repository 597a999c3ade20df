-- new_member_id: generates an unused member ID, _base plus a hyphen and four digits, for a locked group.
--
-- Errors:    PC001 no_member_id {reason} after 64 collisions.
-- Tables:    group_members (read).
--
-- The digits are derived from the generation, so an ID is not reused within 10,000 generations.
CREATE OR REPLACE FUNCTION pgcursus_internal.new_member_id(_group_id bigint, _generation bigint, _base text)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _id text;
BEGIN
  -- A client that rejoins with its expired ID gets a longer one each time. At the limit of 249 bytes, the suffix is replaced.
  IF octet_length(_base) > 244 THEN
    _base := regexp_replace(_base, '-[0-9]{4}$', '');
  END IF;
  FOR _attempt IN 1..64 LOOP
    -- 3877 is coprime to 10000, so the sequence covers every number.
    _id := _base || '-' || lpad((((_generation + _attempt) % 10000 * 3877 + _group_id % 10000 * 6151) % 10000)::text,
                                4, '0');
    PERFORM FROM group_members m WHERE m.group_id = _group_id AND m.member_id = _id;
    IF NOT FOUND THEN
      RETURN _id;
    END IF;
  END LOOP;
  PERFORM raise_error('no_member_id', jsonb_build_object(
    'reason', format('no free member id for %s', _base)));
  RETURN NULL;
END
$$;
