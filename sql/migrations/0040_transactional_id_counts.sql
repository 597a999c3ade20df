-- The number of transactional IDs is stored, so that a new one need not count the others.

-- The number of unexpired rows of producers; see transactional_id_count(). A change replaces the row with one of a
-- higher version, so a backward scan does not meet the dead rows that an old snapshot keeps.
CREATE TABLE pgcursus_internal.transactional_id_counts (
  principal text   COLLATE "C" NOT NULL,  -- See producers.created_by. Empty: the whole cluster.
  slot      int    NOT NULL,              -- From 0 to 7. Concurrent transactions change different slots.
  version   bigint NOT NULL,              -- Increases with each change.
  id_count  bigint NOT NULL,              -- This slot's part of the sum, which may be negative.
  PRIMARY KEY (principal, slot, version)
);
INSERT INTO pgcursus_internal.transactional_id_counts
SELECT c.principal, 0, 1, count(*)
  FROM pgcursus_internal.producers p, unnest(ARRAY['', p.created_by]) AS c (principal)
 WHERE NOT p.expired AND p.changed_at IS NOT NULL AND c.principal IS NOT NULL
 GROUP BY c.principal;

-- It also returns the log start offset.
DROP FUNCTION IF EXISTS pgcursus_internal.committed_offsets;
