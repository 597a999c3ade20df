-- Its successor has a further argument and a further column.
DROP FUNCTION IF EXISTS pgcursus.last_beat(bigint, text);
