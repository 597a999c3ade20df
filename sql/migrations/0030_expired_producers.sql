-- Finds the expired transactional ID of a producer ID; see expire_producers().

CREATE INDEX producers_expired ON pgcursus_internal.producers (producer_id) WHERE expired;
