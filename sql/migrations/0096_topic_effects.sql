-- The preview of a shorter retention shares retention's selection.

DROP FUNCTION IF EXISTS pgcursus_internal.expired_segments_end;
