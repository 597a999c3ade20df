-- move_staged_records() has its rows ready before it takes their partitions, and drops repetitions on the way.

DROP FUNCTION IF EXISTS pgcursus.move_staged_records(bigint[]);
DROP FUNCTION IF EXISTS pgcursus.drop_repetitions(bigint[]);
