-- is_group_name: tests whether the SQL API accepts a name for a consumer group.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_group_name(_group text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _group COLLATE "C" ~ '^[^[:space:][:cntrl:]]+$' AND octet_length(_group) <= 249
$$;
