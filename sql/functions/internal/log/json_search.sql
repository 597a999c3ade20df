-- Searching JSON payloads without parsing each of them.
--
-- Problem
--   Parsing a payload costs twenty times as much as looking for some bytes in it. But JSON has many spellings of one
--   value: any character of a string may be an escape, and a number may have an exponent or further zeros.
--
-- Design
--   A payload that contains a value has each of its strings, numbers, literals and member names. json_patterns_of()
--   takes a few of these, and describes their spellings as LIKE patterns. json_contains() parses a payload only if it
--   has all of them in their usual spelling, or something that may be another spelling of one. Each pattern
--   costs a pass over the payload, so it first looks only for signs of the rarest part.
--
-- Invariants
--   * json_contains() is true exactly if json_of(payload) @> value is. The patterns decide only what is parsed.
--   * The number and the length of the patterns are limited, whatever the size of the value.

-- json_contains: tests whether a payload is JSON that contains a value.
--
-- Arguments: _patterns  json_patterns_of(_value).
-- Returns:   true if it does; otherwise false or NULL.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.json_contains(_payload bytea, _value jsonb, _patterns pgcursus_internal.json_patterns)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _payload LIKE ANY (_patterns.signs) AND (_payload LIKE ALL (_patterns.usual) OR _payload LIKE ANY (_patterns.unusual))
              THEN pgcursus.json_of(_payload) @> _value END
$$;

-- json_patterns_of: returns the patterns with which json_contains() searches for a value.
--
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.json_patterns_of(_value jsonb)
RETURNS pgcursus_internal.json_patterns
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
DECLARE
  _max_parts      CONSTANT int := 8;
  _max_characters CONSTANT int := 32;
  _max_digits     CONSTANT int := 4;  -- each further digit needs a pattern that most payloads are tested against
  _part           pg_catalog.jsonb;
  _text           text;
  _signs          text[];
  _usual          text[];
  _unusual        text[];
BEGIN
  -- Values are rarer than member names, and long ones rarer than short ones.
  FOR _part IN
    SELECT p.part
      FROM (SELECT v, false FROM jsonb_path_query(_value, 'strict $.**') v WHERE jsonb_typeof(v) NOT IN ('object', 'array')
             UNION
            SELECT to_jsonb(jsonb_object_keys(o)), true FROM jsonb_path_query(_value, 'strict $.** ? (@.type() == "object")') o)
           AS p (part, is_name)
     ORDER BY p.is_name, length(p.part::text) DESC
     LIMIT _max_parts
  LOOP
    CASE jsonb_typeof(_part)
    WHEN 'string' THEN
      -- Without the opening quote, at whose many occurrences LIKE would start to compare.
      _text := right(_part #>> '{}', _max_characters);
      _usual := _usual || (_text || '"');
      _unusual := _unusual || ARRAY(SELECT escape_start(c) FROM string_to_table(_text, NULL) c);
    WHEN 'number' THEN
      -- Every spelling has the significant digits, with at most a point among them.
      _text := right(btrim(translate(_part::text, '-.', ''), '0'), _max_digits);
      _usual := _usual || _text;
      _unusual := _unusual || ARRAY(SELECT left(_text, n) || '.' || substr(_text, n + 1) FROM generate_series(1, length(_text) - 1) n);
    ELSE
      _usual := _usual || _part::text;
    END CASE;
    _signs := coalesce(_signs, _usual || CASE WHEN jsonb_typeof(_part) = 'string' THEN ARRAY[E'\\'] ELSE _unusual END);
  END LOOP;
  RETURN (substring_patterns(coalesce(_signs, ARRAY[''])), substring_patterns(_usual), substring_patterns(_unusual));
END
$$;

-- escape_start (private): returns the text with which every JSON escape of a character begins.
--
-- It ends before the first hexadecimal letter, which may have either case. It omits the last digit, so that the letters
-- of a word share few results.
CREATE OR REPLACE FUNCTION pgcursus_internal.escape_start(_character text)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN ascii(_character) < 32 OR _character IN ('"', '/', E'\\') THEN E'\\'  -- these have short escapes too
              WHEN ascii(_character) > 65535 THEN E'\\u'
              ELSE E'\\u' || substring(lpad(to_hex(ascii(_character)), 4, '0') FROM '^[0-9]{0,3}') END
$$;

-- substring_patterns (private): returns LIKE patterns for the bytes that have each of some texts, in the order of the texts.
CREATE OR REPLACE FUNCTION pgcursus_internal.substring_patterns(_texts text[])
RETURNS bytea[]
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  RETURN ARRAY(SELECT convert_to('%' || regexp_replace(t.text, E'[\\\\%_]', E'\\\\\\&', 'g') || '%', 'UTF8')
                 FROM unnest(_texts) WITH ORDINALITY t (text, n)
                GROUP BY t.text
                ORDER BY min(t.n));
END
$$;
