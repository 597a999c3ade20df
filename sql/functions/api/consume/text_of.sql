-- text_of: converts bytes to text if they are valid UTF-8.
--
-- Arguments: _bytes.
-- Returns:   the text; NULL if it is not UTF-8 or contains NUL, which PostgreSQL cannot store.
-- Example:   SELECT pgcursus.text_of(payload) FROM pgcursus.consume('billing', 'orders');
-- Errors:    none, unlike convert_from(), which fails the query on invalid input.
-- Tables:    none.
--
-- It cannot catch the error of convert_from(), because PostgreSQL 15 and 16 allow no subtransaction in a parallel plan.
CREATE OR REPLACE FUNCTION pgcursus.text_of(_bytes bytea)
RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _start int := 0;
  _end   int;
BEGIN
  -- The tests below need eight times the size of their input, so a large value is tested in pieces of whole characters.
  IF length(_bytes) > 1048576 THEN
    _bytes := _bytes || bytea '';  -- decompresses a stored value once
    WHILE _start < length(_bytes) LOOP
      _end := least(_start + 65536, length(_bytes));
      WHILE _end < least(_start + 65539, length(_bytes)) AND get_byte(_bytes, least(_end, length(_bytes) - 1)) >> 6 = 2 LOOP
        _end := _end + 1;
      END LOOP;
      IF pgcursus.text_of(substr(_bytes, _start + 1, _end - _start)) IS NULL THEN
        RETURN NULL;
      END IF;
      _start := _end;
    END LOOP;
    RETURN convert_from(_bytes, 'UTF8');
  END IF;
  -- The first test recognizes ASCII quickly: the escape format doubles a backslash, and has a single one only for NUL
  -- and bytes above 127.
  RETURN CASE WHEN strpos(replace(encode(_bytes, 'escape'), E'\\\\', ''), E'\\') = 0
                OR encode(_bytes, 'hex') ~ ('^(?:0[1-9a-f]|[1-7].|(?:c[2-9a-f]|d.)[89ab].'
                                            '|(?:e0[ab].|e[1-9abcef][89ab].|ed[89].)[89ab].'
                                            '|(?:f0[9ab].|f[123][89ab].|f48.)(?:[89ab].){2})*$')
              THEN convert_from(_bytes, 'UTF8') END;
END
$$;
