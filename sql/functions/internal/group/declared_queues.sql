-- declared_queues: returns the items of pgcursus.declared.queues in a topic's configs; NULL if any queue may use it.
CREATE OR REPLACE FUNCTION pgcursus_internal.declared_queues(_configs jsonb)
RETURNS text[]
LANGUAGE sql IMMUTABLE
AS $$
  SELECT string_to_array(translate(_configs ->> 'pgcursus.declared.queues', E' \t\n\x0b\f\r', ''), ',')
$$;
