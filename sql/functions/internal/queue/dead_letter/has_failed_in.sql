-- has_failed_in: tests whether the headers of a dead letter name a queue. It does not check the signature.
--
-- Decoding headers is slow, so the encoded header is searched for instead, unless the record has failed before and so has
-- it twice. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_failed_in(_headers bytea, _group text)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN position(pgcursus_internal.encoded_header('__dlq.errors.group', convert_to(_group, 'UTF8')) IN _headers) = 0 THEN false
              WHEN position(bytea '__dlq.errors.group' IN substr(_headers, position(bytea '__dlq.errors.group' IN _headers) + 1)) = 0 THEN true
              ELSE pgcursus_internal.headers_of(_headers) ->> '__dlq.errors.group' = _group END
$$;
