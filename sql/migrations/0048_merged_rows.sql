-- Small rows that outlive their slice are merged as they move out of it (merge_batches()).
--
-- append_delays says for each record of such a row how many microseconds after the row's appended_at it was appended.
-- NULL: all were appended together. So no record's time changes, and nodes cut the row into the batches that it was.

-- In the order in which appends come to them.
LOCK TABLE pgcursus.newest_batches, pgcursus.record_batches IN ACCESS EXCLUSIVE MODE;

ALTER TABLE pgcursus.record_batches ADD COLUMN append_delays bigint[] COMPRESSION lz4;
DO $$
BEGIN
  EXECUTE (SELECT DISTINCT format('CREATE OR REPLACE VIEW pgcursus.newest_batches AS SELECT * FROM %s', d.refobjid::regclass)
             FROM pg_rewrite r
             JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid
            WHERE r.ev_class = 'pgcursus.newest_batches'::regclass AND d.refclassid = 'pg_class'::regclass
              AND d.refobjid <> r.ev_class);
END
$$;

-- It gets a column, which older nodes do not ask for.
DROP FUNCTION IF EXISTS pgcursus.fetch_batches(bigint, int, bigint, bigint, bigint, bigint, boolean);

-- They would give all records of a merged row one time, so nothing is merged while one of them serves.
ALTER TABLE pgcursus.node_registrations ADD COLUMN splits_rows boolean NOT NULL DEFAULT false;
DROP FUNCTION IF EXISTS pgcursus.register_listening_node(text, text);
