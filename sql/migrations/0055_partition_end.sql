-- partition_tail() becomes the only function that computes the end of a partition, and returns more columns.
DROP FUNCTION IF EXISTS pgcursus.partition_tail(bigint, int);
DROP FUNCTION IF EXISTS pgcursus.older_tail(bigint, int);
