-- What changes again and again costs no more while somebody holds an old snapshot.
--
-- PostgreSQL keeps every version of a row that such a snapshot might see, and who looks the row up walks over all of
-- them. Unless the key ends with something that rises: then the newest version is the last in the index, and who reads
-- backwards stops there.

-- In the order of 0020.
LOCK TABLE pgcursus.transaction_cleanup, pgcursus.producers, pgcursus.group_members IN ACCESS EXCLUSIVE MODE;

-- Still one row a transactional id, which current_producer() finds. Who inserts one has the id's advisory lock.
ALTER TABLE pgcursus.producers
  DROP CONSTRAINT producers_pkey,
  ADD PRIMARY KEY (transactional_id, producer_epoch);
-- The second condition keeps PostgreSQL from taking this index for queries that do not ask about the time.
CREATE INDEX producers_changed_at ON pgcursus.producers (changed_at) WHERE NOT expired AND changed_at IS NOT NULL;

-- An init_producer_id() from before this migration may be waiting for it, with an ON CONFLICT that names the old key.
-- Nodes take that error for a mistake. On a table with a rule it gets another one, which they take for an upgrade. The
-- rule itself does nothing.
CREATE RULE refuse_old_upsert AS ON INSERT TO pgcursus.producers DO ALSO DELETE FROM pgcursus.producers WHERE false;

-- A member's latest heartbeat, apart from the row that every commit of offsets reads. group_members.last_heartbeat is
-- from now on when it last took part in a rebalance; last_heard() is the later of the two.
CREATE TABLE pgcursus.member_beats (
  group_id  bigint      NOT NULL,
  member_id text        COLLATE "C" NOT NULL,
  beat_at   timestamptz NOT NULL,
  PRIMARY KEY (group_id, member_id, beat_at),
  FOREIGN KEY (group_id, member_id) REFERENCES pgcursus.group_members ON UPDATE CASCADE ON DELETE CASCADE
);

-- Finished transactions stay in the indexes of unfinished ones, too. The next two say where to begin looking in these.

-- A stable offset that a partition has had: no undecided transaction begins below it. One row a partition, or none.
CREATE TABLE pgcursus.stable_floors (
  log_id        bigint NOT NULL,
  partition     int    NOT NULL,
  stable_offset bigint NOT NULL,
  PRIMARY KEY (log_id, partition, stable_offset)
);

-- No unfinished transaction has a deadline before deadline_floor. The others are raise_deadline_floor()'s notes.
ALTER TABLE pgcursus.transaction_cleanup
  ADD COLUMN deadline_floor timestamptz NOT NULL DEFAULT '-infinity',
  ADD COLUMN looked_at      timestamptz,
  ADD COLUMN looked_by      int,
  ADD COLUMN writers        text[]      NOT NULL DEFAULT '{}';
