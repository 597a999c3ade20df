-- consumer_group_upgrade: converts a locked classic group with members to a consumer group (KIP-848, online upgrade).
--
-- Returns:   the group's row; NULL if its members are not Kafka consumers, or a custom assignor passes data to them.
-- Tables:    group_definitions, group_members, group_assignments (written).
--
-- A member owns its assignment. Until it rejoins, a cooperative member may also still own the partitions that it
-- reported when it last joined.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_upgrade(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF (_g.selector = 'members' AND _g.member_format = 'classic' AND _g.protocol_type = 'consumer') IS NOT TRUE
     OR EXISTS (SELECT
                  FROM group_members m,
                       decode_classic_partitions(m.assignment, false) a,
                       decode_classic_partitions(m.protocol_metadata[1], true) o
                 WHERE m.group_id = _g.group_id AND m.protocols IS NOT NULL
                   AND (m.topics IS NULL OR a.log_ids IS NULL OR o.log_ids IS NULL
                        OR (a.has_user_data AND _g.protocol NOT IN ('range', 'roundrobin', 'sticky', 'cooperative-sticky')))) THEN
    RETURN NULL;
  END IF;
  -- A member that only has its ID so far can still join with it.
  DELETE FROM group_members m WHERE m.group_id = _g.group_id AND m.protocols IS NULL;
  INSERT INTO group_assignments (group_id, source_id, partition, target, owner, owner_epoch)
  SELECT _g.group_id, p.log_id, p.partition, m.member_id, m.member_id, _g.generation
    FROM group_members m
   CROSS JOIN LATERAL (VALUES (m.assignment, false), (m.protocol_metadata[1], true)) AS s (bytes, is_subscription)
   CROSS JOIN LATERAL decode_classic_partitions(s.bytes, s.is_subscription) d
   CROSS JOIN LATERAL unnest(d.log_ids, d.partitions) AS p (log_id, partition)
    JOIN assignable_topics t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1
   WHERE m.group_id = _g.group_id
   ORDER BY s.is_subscription
      ON CONFLICT DO NOTHING;
  UPDATE group_members m SET (member_epoch, assignment) = (coalesce(m.member_epoch, _g.generation), NULL)
   WHERE m.group_id = _g.group_id;
  UPDATE group_definitions g
     SET (group_type, assignment_epoch, member_format, protocol, leader_id, phase, phase_deadline, metadata_hash) =
         ('consumer', g.generation, NULL, NULL, NULL, NULL, NULL, NULL)
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  RETURN bump_group_epoch(_g);
END
$$;
