-- isolate() has a new argument.
DROP FUNCTION IF EXISTS pgcursus.isolate(text);
