-- bytes_to_show: a key or a payload for people to look at, as JSON.
--
-- Arguments: _bytes; _most  characters that are wanted.
-- Returns:   a text when it is one, else {"base64": "..."}; NULL for NULL. Cut off behind _most.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.bytes_to_show(_bytes bytea, _most int)
RETURNS json
LANGUAGE sql IMMUTABLE STRICT
AS $$
  SELECT CASE WHEN t.text IS NOT NULL THEN to_json(left(t.text, _most))
              ELSE json_build_object('base64', translate(encode(substr(_bytes, 1, _most), 'base64'), E'\n', ''))
         END
    FROM pgcursus.text_of(_bytes) AS t (text)
$$;
