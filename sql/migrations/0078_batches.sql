-- enqueue_records() takes due times, and enqueue_row_change() returns an id.
DROP FUNCTION IF EXISTS pgcursus_internal.enqueue_records, pgcursus_internal.enqueue_row_change;
