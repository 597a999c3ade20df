-- A broker appends the batches of one commit with one call; see append_many().

-- The arguments of append() for one batch. broker/log/append/append_call.c encodes the attributes in this order.
CREATE TYPE pgcursus_internal.append_request AS (
  log_id             bigint,
  revision           bigint,
  partition          int,
  record_count       int,
  byte_count         int,
  idempotent         boolean,
  require_isr        boolean,
  min_insync         int,
  is_strict          boolean,
  producer_id        text,
  producer_epoch     bigint,
  first_sequence     bigint,
  last_sequence      bigint,
  payloads           bytea[],
  keys               bytea[],
  timestamps         bigint[],
  sequences          bigint[],
  producer_ids       text[],
  producer_epochs    bigint[],
  event_types        text[],
  schema_versions    bigint[],
  aggregate_versions bigint[],
  metadata           text[],
  event_ids          text[],
  payload_digests    text[],
  headers            bytea[],
  max_timestamp      bigint,
  is_kafka_batch     boolean,
  compression        int,
  follows_failure    boolean,
  deliver_times      bigint[],
  packed             bytea,
  packed_timestamp   bigint,
  timestamp_starts   int[],
  transactional_id   text,     -- For append_in_transactions(). NULL: the batch is not transactional.
  may_begin          boolean,  -- Likewise: begin a transaction if none is open (KIP-890).
  transaction_id     bigint    -- Set by that function.
);

DROP FUNCTION IF EXISTS pgcursus_internal.append_in_transaction;
