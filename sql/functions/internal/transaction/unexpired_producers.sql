-- unexpired_producers: the rows of producers whose transactional ids have not expired.
--
-- Arguments: none.
-- Errors:    none.
-- Tables:    producers (read).
--
-- Expired rows are never deleted, and can be most of the table. The condition on the time selects the index
-- producers_changed_at, which leaves them out. No SET clause, so that PostgreSQL inlines the query.
CREATE OR REPLACE FUNCTION pgcursus_internal.unexpired_producers()
RETURNS SETOF pgcursus_internal.producers
LANGUAGE sql STABLE
AS $$
  SELECT p.* FROM pgcursus_internal.producers p WHERE NOT p.expired AND p.changed_at > '-infinity'
$$;
