-- The one row of transaction_cleanup gets a key that rises (0047 says why). To check a constant one, each change of the
-- row walked over all versions that an old snapshot keeps.
DROP INDEX pgcursus.transaction_cleanup_looked_at;
UPDATE pgcursus.transaction_cleanup SET looked_at = '-infinity' WHERE looked_at IS NULL;
ALTER TABLE pgcursus.transaction_cleanup DROP COLUMN id, ADD PRIMARY KEY (looked_at);
