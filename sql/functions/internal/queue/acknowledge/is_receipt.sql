-- is_receipt: tests whether a text has the form GROUP_ID-LOG_ID-PARTITION-OFFSET-HOLDER, with numbers that fit their types.
--
-- Bounds such as {1,18} would make the regular expression several times slower.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_receipt(_text text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _text ~ '^[0-9]+-[0-9]+-[0-9]+-[0-9]+-[0-9a-f]+$'
     AND octet_length(split_part(_text, '-', 1)) <= 18 AND octet_length(split_part(_text, '-', 2)) <= 18
     AND octet_length(split_part(_text, '-', 3)) <= 9 AND octet_length(split_part(_text, '-', 4)) <= 18
$$;
