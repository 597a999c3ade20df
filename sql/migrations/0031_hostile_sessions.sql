-- Administrative functions identify their caller, and forged dead letters are recognized.

DROP FUNCTION IF EXISTS pgcursus_internal.change_connector_from_sql, pgcursus_internal.selected_dead_letters;
