-- Events have an identity, and the records of a CRS2 transaction share rows.

-- The constant avoids a rewrite. It is as good as any ID for the existing events, because no later one has it.
ALTER TABLE pgcursus_internal.stream_versions ADD COLUMN append_id bigint NOT NULL DEFAULT 1;
ALTER TABLE pgcursus_internal.stream_versions
  ALTER COLUMN append_id SET DEFAULT (date_part('epoch', clock_timestamp()) * 1000000)::bigint;
COMMENT ON COLUMN pgcursus_internal.stream_versions.append_id IS
  'Tells the event from any other with its version, also in a history that was lost. The writer''s random number, or the time.';

ALTER TABLE pgcursus_internal.transaction_requests
  ADD COLUMN request_count int NOT NULL DEFAULT 1,
  ADD COLUMN client_sequences bigint[];
COMMENT ON COLUMN pgcursus_internal.transaction_requests.request_count IS
  'The number of requests that the row stands for. Their records are adjacent, and the other columns describe the last.';
COMMENT ON COLUMN pgcursus_internal.transaction_requests.client_sequences IS
  'The ascending sequence numbers of those requests; NULL if there is only one.';

ALTER TYPE pgcursus_internal.append_status ADD VALUE 'history_lost';
ALTER TYPE pgcursus_internal.stream_events ADD ATTRIBUTE timestamps bigint[];

DROP FUNCTION IF EXISTS pgcursus_internal.append_events, pgcursus_internal.append_transactional,
  pgcursus_internal.is_same_record, pgcursus_internal.read_stream_page, pgcursus_internal.save_snapshot;
