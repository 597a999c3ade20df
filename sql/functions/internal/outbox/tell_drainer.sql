-- tell_drainer: tells the node that moves published records of the calling transaction.
--
-- Arguments: none.
-- Returns:   nothing. The node hears it when the transaction has committed. Once a transaction will do.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.tell_drainer()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF coalesce(current_setting('pgcursus.drainer_is_told', true), '') = '' THEN
    PERFORM announce('control', 'staged');
    PERFORM set_config('pgcursus.drainer_is_told', 'yes', true);
  END IF;
END
$$;
