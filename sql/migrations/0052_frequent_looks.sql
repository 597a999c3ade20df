-- Two looks that housekeeping takes all the time cost no more in a large database, or under an old snapshot.

-- The table has one row. Backwards in this index its newest version comes first (latest_cleanup(); 0047 says why).
CREATE INDEX transaction_cleanup_looked_at ON pgcursus.transaction_cleanup (looked_at NULLS FIRST);

-- Who listens holds a lock with the hash of the name (wake_listeners()).
CREATE INDEX topic_definitions_listened ON pgcursus.topic_definitions (hashtext(name));
