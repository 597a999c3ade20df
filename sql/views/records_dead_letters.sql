-- dead_letters: the failed jobs of all work queues that have not been redriven or discarded.
--
-- It reads the dead-letter topics that the role may read. A condition on dead_letter_topic avoids scanning the others.
-- Records that a client has written to such a topic are omitted, unless they are exact copies of its dead letters.
--
-- Columns:
--   group               queue in which the job failed
--   topic               source topic
--   partition           source partition
--   offset              source offset
--   attempts            number of deliveries; 0 if no worker received the job before retention removed it
--   error               the last error that a worker reported, or else the reason for dead-lettering
--   failed_at           time when the dead letter was appended; until then, when the job failed
--   key                 record key
--   payload             record value
--   timestamp           record timestamp
--   event_type          event type
--   metadata            metadata set by the producer
--   headers             the record's own headers
--   dead_letter_topic   topic that stores the dead letter
--   dead_letter_offset  offset in that topic; NULL while the dead letter is in the outbox
--   id                  job ID, as in take()
--   key_text            the key as text; NULL if it is not UTF-8 text
--   payload_text        the payload as text; NULL if it is not UTF-8 text
--
-- Views are created in the order of their file names, and this one must follow record_rows.
CREATE OR REPLACE VIEW pgcursus.dead_letters WITH (security_barrier) AS
SELECT r.headers ->> '__dlq.errors.group' AS "group",
       r.headers ->> '__dlq.errors.topic' AS topic,
       substring(r.headers ->> '__dlq.errors.partition' FROM '^[0-9]{1,9}$')::int AS partition,
       substring(r.headers ->> '__dlq.errors.offset' FROM '^[0-9]{1,18}$')::bigint AS "offset",
       substring(r.headers ->> '__dlq.errors.delivery.count' FROM '^[0-9]{1,9}$')::int AS attempts,
       r.headers ->> '__dlq.errors.message' AS error,
       r.appended_at AS failed_at,
       r.key,
       r.payload,
       r."timestamp",
       r.event_type,
       r.metadata,
       nullif(r.headers - ARRAY['__dlq.errors.group', '__dlq.errors.topic', '__dlq.errors.partition', '__dlq.errors.offset',
                                '__dlq.errors.delivery.count', '__dlq.errors.message', '__dlq.job.id', '__dlq.signature'],
              '{}') AS headers,
       t.name AS dead_letter_topic,
       r."offset" AS dead_letter_offset,
       pgcursus_internal.dead_letter_id(r.headers) AS id,
       pgcursus.text_of(r.key) AS key_text,
       pgcursus.text_of(r.payload) AS payload_text
  FROM pgcursus_internal.topic_definitions t
  JOIN pgcursus_internal.partition_states p ON p.log_id = t.log_id AND p.partition = 0
 -- OFFSET 0 keeps the caller's conditions from being applied before the access check.
 CROSS JOIN LATERAL (
    SELECT x."offset", x.appended_at, x.key, x.payload, x."timestamp", x.event_type, x.metadata, x.headers, x.header_block,
           x.stored_schema_version, x.aggregate_version, x.event_id, x.payload_digest
      FROM pgcursus_internal.record_rows x
     WHERE x.log_id = t.log_id AND x.partition = 0 AND x.base_offset >= p.earliest_offset
       AND x.log_id BETWEEN t.log_id AND t.log_id AND x.partition BETWEEN p.partition AND p.partition  -- see permitted_records
       AND x.is_committed
       AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name)
     UNION ALL
    SELECT NULL, o.* FROM pgcursus_internal.visible_unrelayed_letters((SELECT pgcursus_internal.caller_ticket()), t.name) o
    OFFSET 0) r
 WHERE t.dead_letters_of IS NOT NULL AND right(t.name, 4) = '.dlq' AND r.headers ? '__dlq.errors.group'
   AND pgcursus_internal.is_dead_letter(
         t.name, r.headers ->> '__dlq.errors.topic', r.key, r.payload, r.event_type, r.metadata, r.header_block,
         r.stored_schema_version, r.aggregate_version, r.event_id, r.payload_digest)
   AND NOT EXISTS (SELECT
                     FROM pgcursus_internal.redrive_progress d
                    WHERE d.log_id = t.log_id AND d.group_name = r.headers ->> '__dlq.errors.group' AND d.offsets @> r."offset")
   AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
