-- register_listening_node: register_node() for a node that calls listen_to_news().
--
-- Arguments: as register_node(); _splits_rows  it knows merged rows (merge_batches()).
-- Returns, errors: as register_node().
-- Tables:    node_registrations (written).
--
-- While a node is registered by register_node() alone, announce() uses the channels of earlier releases
-- too.
CREATE OR REPLACE FUNCTION pgcursus.register_listening_node(_node_id text, _address text, _splits_rows boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT register_node(_node_id, _address) THEN
    RETURN false;
  END IF;
  UPDATE node_registrations n
     SET (knows_channel, splits_rows) = (true, _splits_rows)
   WHERE n.node_id = _node_id AND (n.knows_channel, n.splits_rows) <> (true, _splits_rows);
  RETURN true;
END
$$;
