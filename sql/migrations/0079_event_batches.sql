-- SQL can append several events in one call, and save and read snapshots, whose internal functions give up their names.

DROP FUNCTION IF EXISTS pgcursus_internal.append_events, pgcursus_internal.fail_append_stream,
  pgcursus_internal.save_snapshot, pgcursus_internal.read_snapshot, pgcursus_internal.stream_events_dense;
