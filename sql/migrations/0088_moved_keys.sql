-- Moving the keys of a compacted topic needs force, which these functions get as an argument.
DROP FUNCTION IF EXISTS
  pgcursus.alter_topic, pgcursus_internal.alter_topic_as, pgcursus_internal.save_topic, pgcursus_internal.add_partitions;
