-- The preview of a shorter retention shares retention's selection, and a page of records tells what an open transaction hides.

DROP FUNCTION IF EXISTS pgcursus_internal.expired_segments_end, pgcursus_internal.show_records, pgcursus_internal.choose_page_rows,
  pgcursus_internal.page_starts;
