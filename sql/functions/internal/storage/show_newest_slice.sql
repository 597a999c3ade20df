-- show_newest_slice: makes newest_batches the slice that batch_slices calls the newest.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    batch_slices (read), newest_batches (replaced).
--
-- Called also before a node serves, by raise_sequences(): logical replication copies rows, not views. Where the view
-- shows an empty slice, the copy is a pg_dump that saw the view a moment later than the rows. Appends may go there,
-- and open_slice() writes it down.
CREATE OR REPLACE FUNCTION pgcursus.show_newest_slice()
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _newest int := (SELECT s.slice FROM batch_slices s WHERE s.state = 'newest');
BEGIN
  IF EXISTS (SELECT FROM batch_slices s WHERE s.slice = shown_slice() AND s.state NOT IN ('newest', 'empty')) THEN
    EXECUTE format('CREATE OR REPLACE VIEW newest_batches AS SELECT * FROM record_batches_%s', _newest);
  END IF;
END
$$;
