-- Connectors without DDL in their steps, with an ordering column, and with retries that depend on the error.

-- The index predicate of the slots. The file in sql/functions replaces this body.
CREATE FUNCTION pgcursus_internal.connector_slot_predicate(_only_row boolean) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN false; END';

-- A step analyzes a slot to start a security-restricted operation; see run_in_gateway(). ANALYZE locks its table, so
-- each concurrent step needs its own. With a statistics target of 0, it writes nothing to pg_statistic.
DO $$
BEGIN
  FOR _number IN 1 .. 16 LOOP
    EXECUTE format($ddl$
      CREATE TABLE pgcursus_internal.connector_slot_%1$s (only_row boolean PRIMARY KEY CHECK (only_row));
      ALTER TABLE pgcursus_internal.connector_slot_%1$s ALTER only_row SET STATISTICS 0;
      CREATE INDEX connector_slot_%1$s_predicate ON pgcursus_internal.connector_slot_%1$s (only_row)
       WHERE pgcursus_internal.connector_slot_predicate(only_row);
      COMMENT ON TABLE pgcursus_internal.connector_slot_%1$s IS 'Runs the step of a connector; see run_in_gateway().';
      COMMENT ON COLUMN pgcursus_internal.connector_slot_%1$s.only_row IS 'True. The first step inserts the row.'
    $ddl$, _number);
  END LOOP;
END
$$;

ALTER TABLE pgcursus_internal.connector_definitions
  ADD permanent_failure_count int NOT NULL DEFAULT 0,
  ADD batch_limit int;
COMMENT ON COLUMN pgcursus_internal.connector_definitions.permanent_failure_count IS
  'The part of failure_count that counts toward stopping the connector.';
COMMENT ON COLUMN pgcursus_internal.connector_definitions.batch_limit IS
  'Maximum records of the next batch, while failures have reduced it below batch.size.';

ALTER TABLE pgcursus_internal.connector_steps
  ADD gateway oid NOT NULL,
  ADD slot text NOT NULL,
  ADD records bigint,
  ADD bytes bigint;
COMMENT ON COLUMN pgcursus_internal.connector_steps.gateway IS 'The gateway function of the table or function.';
COMMENT ON COLUMN pgcursus_internal.connector_steps.slot IS 'The table connector_slot_N that the step analyzes.';
COMMENT ON COLUMN pgcursus_internal.connector_steps.records IS 'Records moved; NULL until the gateway has returned.';
COMMENT ON COLUMN pgcursus_internal.connector_steps.bytes IS 'Size of a source''s keys and payloads.';

ALTER TYPE pgcursus_internal.connector_settings ADD ATTRIBUTE order_column text;

DROP FUNCTION IF EXISTS pgcursus_internal.move_connector_records, pgcursus_internal.run_in_gateway;
