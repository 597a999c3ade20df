-- outboxes: the tables that outbox() publishes to the topics that the role may describe.
--
-- Columns:
--   source   the table
--   topic    topic name
--   events   the operations that are published
--   key      the columns of the record key; NULL if the records have none
--   payload  the column that is the payload; NULL for a JSON object
--   headers  the column with the headers
--   columns  the members of the JSON object; NULL for all columns
--   problem  why writes fail or changes are not published, and the remedy; NULL for a sound outbox
CREATE OR REPLACE VIEW pgcursus.outboxes WITH (security_barrier) AS
SELECT o.source,
       o.topic,
       o.events,
       o.key,
       o.payload,
       o.headers,
       o.columns,
       CASE WHEN o.fails_writes THEN 'Writes fail because ' ELSE 'Changes can be missed because ' END || o.problem || '. ' || o.remedy AS problem
  FROM pgcursus_internal.outbox_states() o
 WHERE pgcursus_internal.is_authorized(current_user, 'describe_topic', 'topic', o.topic);
