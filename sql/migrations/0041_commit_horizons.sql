-- Searches that pass no dead rows, however old the oldest snapshot is (docs/internals/schema.md#bounded-searches).

-- The transactions whose rows a statement may not have seen; see current_commit_horizon().
CREATE TYPE pgcursus_internal.commit_horizon AS (
  server_started_at timestamptz,  -- Of the server that ran the statement. Its transaction IDs mean nothing to another.
  next_xid          xid8,         -- No transaction from this one on had ended.
  open_xids         xid8[]        -- The earlier ones that had not, including the statement's own.
);
