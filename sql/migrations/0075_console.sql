-- The functions of the management API whose arguments or results change.

DROP FUNCTION IF EXISTS pgcursus_internal.show_blockers, pgcursus_internal.show_job, pgcursus_internal.show_keys,
  pgcursus_internal.show_records, pgcursus_internal.choose_page_rows, pgcursus_internal.page_starts,
  pgcursus_internal.show_groups, pgcursus_internal.show_queues, pgcursus_internal.page_of_groups, pgcursus_internal.measure_groups;
