-- The number of transactional IDs is stored, so that a new one need not count the others.

-- The number of unexpired rows of producers; see transactional_id_count(). A change replaces the row with one of a
-- higher version, so a backward scan does not meet the dead rows that an old snapshot keeps.
CREATE TABLE pgcursus_internal.transactional_id_counts (
  principal text   COLLATE "C" NOT NULL,  -- See producers.created_by. Empty: the whole cluster.
  version   bigint NOT NULL,              -- Increases with each change.
  id_count  bigint NOT NULL,              -- Number of transactional IDs.
  PRIMARY KEY (principal, version)
);

-- It also returns the log start offset.
DROP FUNCTION IF EXISTS pgcursus_internal.committed_offsets;
