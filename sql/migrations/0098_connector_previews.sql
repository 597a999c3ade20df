-- The functions of connectors and buckets whose arguments or results change.

DROP FUNCTION IF EXISTS pgcursus_internal.change_connector, pgcursus_internal.change_key_at_revision,
  pgcursus_internal.show_key_history;
