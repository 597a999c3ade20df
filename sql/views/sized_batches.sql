-- sized_batches: record_batches, with the size by which a reader must limit what it loads.
--
-- Internal. full_size is byte_count, plus the columns that earlier releases did not count. Slicing an array decompresses
-- it, so pg_column_size() gives its full size.
CREATE OR REPLACE VIEW pgcursus_internal.sized_batches AS
SELECT CASE WHEN b.counts_all_columns THEN b.byte_count
            ELSE b.byte_count::bigint + coalesce(pg_column_size(b.headers[:]), 0) + coalesce(pg_column_size(b.metadata[:]), 0)
                 + coalesce(pg_column_size(b.event_types[:]), 0) + coalesce(pg_column_size(b.event_ids[:]), 0)
                 + coalesce(pg_column_size(b.payload_digests[:]), 0) + coalesce(pg_column_size(b.producer_ids[:]), 0)
                 + coalesce(octet_length(b.producer_id)::bigint * b.record_count, 0)
       END AS full_size,
       b.*  -- last, so that a migration can add a column
  FROM pgcursus_internal.record_batches b;
