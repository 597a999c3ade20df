-- Storing, reading and trimming committed offsets.
--
-- Problem
--   Consumers commit offsets many times a second. With one row per partition that is updated in place, every lookup
--   would visit all versions of the row while any session holds an old snapshot.
--
-- Design
--   The offset is the last column of the key of offset_commits. store_offsets() inserts a row for each commit, and
--   readers such as committed_offset() take the greatest offset with a backward scan. A commit that moves backward
--   deletes the greater rows. The housekeeping step trim_offset_commits() deletes the superseded rows, and those of
--   deleted groups and logs. See "Rising keys" in docs/internals/schema.md.
--
--   record_lost_offsets() saves deleted offsets in lost_offsets, so that consume() can report the loss
--   (group/sql_consumers.sql).
--
-- Invariants
--   * Only store_offsets() inserts into offset_commits. The greatest offset of a partition is the committed one.
--   * A negative offset of partition N is stored under the partition number -1 - N, and only fetch_group_offsets()
--     returns it.
--   * store_offsets() share-locks the row of offset_trim_progress before it deletes rows, and trim_offset_commits()
--     skips its turn unless it can lock that row. The two therefore cannot deadlock.

-- store_offsets: the only function that commits offsets. The caller holds the group's advisory lock.
--
-- Arguments: _group_id; _log_ids, _partitions, _offsets, _leader_epochs, _metadata  parallel arrays;
--            _may_rewind  false: an offset at or below the committed one has no effect, and the partitions must exist.
--              true: the last entry of a partition counts, NULL deletes its offset, and unknown partitions are skipped.
-- Tables:    offset_commits (written), assignable_topics, housekeeping_settings (read), offset_trim_progress (locked), and as
--            record_lost_offsets().
--
-- The highest stored offset is the committed one, so rewinding deletes higher rows. The lock on offset_trim_progress keeps
-- trim_offset_commits() from deleting the same rows in another order, which could deadlock. An unchanged offset is
-- rewritten after offset_refresh_interval(), so that expire_groups() sees the group as active. Until then it is left out,
-- because ON CONFLICT would lock its row, which writes WAL.
--
-- Kafka reads back a negative offset, which to every other reader must mean that there is none. It is therefore stored
-- under the partition number -1 - N, where only fetch_group_offsets() looks. It replaces the partition's earlier rows, and
-- any later offset is greater.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_offsets(
  _group_id bigint, _log_ids bigint[], _partitions int[], _offsets bigint[], _may_rewind boolean DEFAULT false,
  _leader_epochs int[] DEFAULT NULL, _metadata text[] DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _rewinds boolean;
BEGIN
  IF NOT _may_rewind THEN
    INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
    SELECT _group_id, unnest(_log_ids), unnest(_partitions), unnest(_offsets)
        ON CONFLICT DO NOTHING;
    RETURN;
  END IF;

  IF (0 <= ALL (_offsets)) IS NOT TRUE THEN
    PERFORM FROM offset_trim_progress FOR SHARE;
    PERFORM record_lost_offsets(_group_id, array_agg(p.log_id), array_agg(p.partition))
       FROM unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
      WHERE coalesce(p.next_offset, -1) < 0;
    DELETE FROM offset_commits o
     USING unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
     WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition IN (p.partition, -1 - p.partition)
       AND p.partition >= 0 AND coalesce(p.next_offset < 0, true);
  END IF;
  PERFORM
     FROM unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
    WHERE p.next_offset < (SELECT o.next_offset
                             FROM offset_commits o
                            WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
                              AND o.next_offset > p.next_offset
                            ORDER BY o.next_offset
                            LIMIT 1)
    LIMIT 1;
  _rewinds := FOUND;
  IF _rewinds THEN
    PERFORM FROM offset_trim_progress FOR SHARE;
    DELETE FROM offset_commits o
     USING unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
     WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
       AND o.next_offset > p.next_offset;
  END IF;
  INSERT INTO offset_commits AS o (group_id, log_id, partition, next_offset, leader_epoch, metadata)
  SELECT _group_id, p.log_id, CASE WHEN p.next_offset < 0 THEN -1 - p.partition ELSE p.partition END, p.next_offset,
         p.leader_epoch, p.metadata
    FROM (SELECT DISTINCT ON (u.log_id, u.partition) u.*
            FROM unnest(_log_ids, _partitions, _offsets, _leader_epochs, _metadata) WITH ORDINALITY
                   AS u (log_id, partition, next_offset, leader_epoch, metadata, ordinal)
           ORDER BY u.log_id, u.partition, u.ordinal DESC) p
    JOIN assignable_topics t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1
   WHERE p.next_offset IS NOT NULL
     AND (_rewinds  -- offsets_version() must change, although an older row may have the offset already
          OR NOT EXISTS (SELECT
                           FROM offset_commits s
                          WHERE (s.group_id, s.log_id, s.partition, s.next_offset) = (_group_id, p.log_id, p.partition, p.next_offset)
                            AND (s.leader_epoch, s.metadata) IS NOT DISTINCT FROM (p.leader_epoch, p.metadata)
                            AND s.committed_at > (SELECT now() - offset_refresh_interval(h.offset_retention_ms)
                                                    FROM housekeeping_settings h)))
   ORDER BY p.log_id, p.partition
      ON CONFLICT (group_id, log_id, partition, next_offset)
      DO UPDATE SET leader_epoch = excluded.leader_epoch, metadata = excluded.metadata,
                    committed_at = excluded.committed_at;
END
$$;

-- offsets_version: a number that changes with everything on which the outcome of a member's commit depends.
--
-- Arguments: _group, _member; _log_ids, _partitions  parallel arrays; _topic  of all partitions, if _log_ids is NULL.
-- Returns:   a hash; NULL unless the group has an offset for each partition.
-- Errors:    none.
-- Tables:    group_definitions, group_members, topic_definitions, offset_commits, log_epochs (read).
--
-- broker/group/repeated_commits.h explains its use. Each change of a row changes its xmin. The log epoch changes whenever
-- commits may have been lost, and the standbys decide what is durable.
CREATE OR REPLACE FUNCTION pgcursus_internal.offsets_version(
  _group text, _member text, _log_ids bigint[], _partitions int[], _topic text)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN (
    SELECT hashtextextended(concat_ws(
             ' ', g.xmin, c.versions, current_setting('synchronous_standby_names'),
             (SELECT e.began_at FROM log_epochs e ORDER BY e.epoch DESC LIMIT 1),
             coalesce((SELECT m.xmin::text FROM group_members m WHERE m.group_id = g.group_id AND m.member_id = _member),
                      (EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id))::text)), 0)
      FROM group_definitions g
     CROSS JOIN LATERAL (
           SELECT array_agg(n.xmin) AS versions
             FROM unnest(_log_ids, _partitions) AS p (log_id, partition)
            CROSS JOIN LATERAL (
                  SELECT o.xmin
                    FROM offset_commits o
                   WHERE o.group_id = g.group_id AND o.partition = p.partition
                     AND o.log_id = coalesce(p.log_id, (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic))
                   ORDER BY o.next_offset DESC
                   LIMIT 1) n) c
     WHERE g.name = _group AND g.registered AND cardinality(c.versions) = cardinality(_partitions));
END
$$;

-- offset_refresh_interval: how old an unchanged offset's committed_at is before a commit writes it again.
--
-- Brokers also skip repeated commits for this long, so committed_at can be twice as much before the last commit.
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_refresh_interval(_retention_ms bigint)
RETURNS interval
LANGUAGE sql IMMUTABLE
RETURN pgcursus_internal.bounded_interval(_retention_ms) / 100;

-- committed_offset: returns a group's committed offset for a partition, or NULL.
--
-- Tables:    offset_commits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.committed_offset(_group_id bigint, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (
    SELECT o.next_offset
      FROM pgcursus_internal.offset_commits o
     WHERE o.group_id = _group_id AND o.log_id = _log_id AND o.partition = _partition
     ORDER BY o.next_offset DESC
     LIMIT 1);
END
$$;

-- committed_offsets: looks up a batch of committed offsets, of any groups, in one snapshot.
--
-- Returns:   one row per array element, in order:
--            next_offset       NULL if there is no offset. For a queue, queue_start();
--            log_start_offset  that of the partition; NULL if it does not exist.
-- Tables:    group_definitions, offset_commits, partition_states (read), and as queue_start().
--
-- It inlines committed_offset(), which would run one query per element.
CREATE OR REPLACE FUNCTION pgcursus_internal.committed_offsets(
  _groups text[], _log_ids bigint[], _partitions int[])
RETURNS TABLE (next_offset bigint, log_start_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT CASE g.selector
           WHEN 'queue' THEN queue_start(g.group_id, w.log_id, w.partition)
           ELSE (SELECT o.next_offset
                   FROM offset_commits o
                  WHERE o.group_id = g.group_id AND o.log_id = w.log_id AND o.partition = w.partition
                  ORDER BY o.next_offset DESC
                  LIMIT 1)
         END,
         (SELECT p.log_start_offset FROM partition_states p WHERE p.log_id = w.log_id AND p.partition = w.partition)
    FROM unnest(_groups, _log_ids, _partitions) WITH ORDINALITY
           AS w (group_name, log_id, partition, ordinal)
    LEFT JOIN group_definitions g ON g.name = w.group_name AND g.registered
   ORDER BY w.ordinal;
END
$$;

-- fetch_offset: returns a group's committed offset for a partition, and its registration epoch.
--
-- Returns:   next_offset is NULL if there is none or the partition does not exist. For a queue, queue_start().
--            salted_log_id, leader_epoch, log_epoch  the history to which that offset belongs.
--            is_added  the group gained the partition because the topic grew, or matched its pattern later.
-- Errors:    PC001 group_not_found {group}, topic_not_assigned_to_group.
-- Tables:    group_definitions, topic_definitions, partition_states, offset_commits, log_epochs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_offset(
  _group text, _topic text, _partition int, OUT next_offset bigint, OUT registration_epoch bigint,
  OUT salted_log_id bigint, OUT leader_epoch int, OUT log_epoch int, OUT is_added boolean)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current pgcursus_internal.group_definitions;
  _name    pg_catalog.text;
BEGIN
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group AND g.registered;
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  _name := group_topic(_current.topics, _topic);
  PERFORM require_group_topic(_current, _name);
  registration_epoch := _current.registration_epoch;
  log_epoch := log_epoch()::int;
  SELECT CASE _current.selector WHEN 'queue' THEN queue_start(_current.group_id, t.log_id, _partition)
                                ELSE committed_offset(_current.group_id, t.log_id, _partition) END,
         CASE WHEN p.log_id IS NOT NULL THEN salted_log_id(t.log_id) END, (fetch_offset.log_epoch + p.leader_epoch)::int,
         _partition >= (_current.added_partitions ->> t.log_id::text)::int
    INTO next_offset, salted_log_id, leader_epoch, is_added
    FROM topic_definitions t
    LEFT JOIN partition_states p ON p.log_id = t.log_id AND p.partition = _partition
   WHERE t.name = _name;
END
$$;

-- fetch_group_offsets: returns a group's committed offsets with leader epoch and metadata, for OffsetFetch.
--
-- Arguments: _log_ids, _partitions  parallel arrays; NULL: all partitions.
-- Returns:   one row per partition with a committed or pending offset. is_staged: an open transaction has an offset
--            pending (KIP-447). The offset may be negative; see store_offsets().
-- Tables:    group_definitions, offset_commits, assignable_topics, transaction_offsets, transaction_states,
--            transaction_cleanup (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_group_offsets(_group text, _log_ids bigint[], _partitions int[])
RETURNS TABLE (
  topic text, log_id bigint, partition int, next_offset bigint, leader_epoch int, metadata text, is_staged boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH RECURSIVE the_group AS MATERIALIZED (
    SELECT g.group_id FROM group_definitions g WHERE g.name = _group AND g.registered
  ), staged AS MATERIALIZED (
    SELECT DISTINCT o.log_id, o.partition
      FROM transaction_states x
     CROSS JOIN LATERAL (  -- OFFSET 0: only the offsets of open transactions are read, whatever the statistics
           SELECT f.* FROM transaction_offsets f WHERE f.transaction_id = x.transaction_id OFFSET 0) o
      JOIN the_group g ON g.group_id = o.group_id
     WHERE x.state = 'open' AND x.transaction_id > (SELECT c.finished_up_to FROM latest_cleanup() c)
  ), committed (log_id, partition) AS (  -- one probe for each partition, which passes none of its superseded offsets
    SELECT 9223372036854775807, 0 WHERE _log_ids IS NULL
     UNION ALL
    SELECT n.log_id, n.partition
      FROM committed c
     CROSS JOIN LATERAL (
           SELECT o.log_id, o.partition
             FROM offset_commits o
            WHERE o.group_id = (SELECT g.group_id FROM the_group g) AND (o.log_id, o.partition) < (c.log_id, c.partition)
            ORDER BY o.log_id DESC, o.partition DESC
            LIMIT 1) n
  ), wanted AS MATERIALIZED (
    SELECT * FROM unnest(_log_ids, _partitions) AS w (log_id, partition) WHERE w.partition >= 0
     UNION
    SELECT c.log_id, greatest(c.partition, -1 - c.partition) FROM committed c
     UNION
    SELECT s.log_id, s.partition FROM staged s WHERE _log_ids IS NULL
  )
  SELECT t.name, w.log_id, w.partition, c.next_offset, c.leader_epoch, c.metadata, s.log_id IS NOT NULL
    FROM wanted w
    JOIN assignable_topics t USING (log_id)
   CROSS JOIN the_group g
    LEFT JOIN LATERAL (
           SELECT newest.*
             FROM (VALUES (w.partition), (-1 - w.partition)) AS stored (partition),
                  LATERAL (SELECT o.next_offset, o.leader_epoch, o.metadata
                             FROM offset_commits o
                            WHERE o.group_id = g.group_id AND o.log_id = w.log_id AND o.partition = stored.partition
                            ORDER BY o.next_offset DESC
                            LIMIT 1) newest
            ORDER BY newest.next_offset DESC
            LIMIT 1) c ON true
    LEFT JOIN staged s USING (log_id, partition)
   WHERE c.next_offset IS NOT NULL OR s.log_id IS NOT NULL
   ORDER BY t.name, w.partition
$$;

-- offset_fetch_error: validates the member ID and epoch of an OffsetFetch (KIP-848). Other group types ignore them.
--
-- Returns:   as member_epoch_error().
-- Tables:    group_definitions (read), and as member_epoch_error().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_fetch_error(_group text, _member text, _epoch bigint)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT member_epoch_error(g, _member, _epoch, NULL, NULL)
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.group_type IS NOT NULL
$$;

-- record_lost_offsets: saves committed offsets that are about to be deleted, so that consume() can report their loss.
--
-- Arguments: _group_id  a group whose advisory lock the caller holds;
--            _log_ids, _partitions  parallel arrays; NULL: all partitions.
-- Tables:    group_definitions, topic_definitions, offset_commits (read), lost_offsets (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.record_lost_offsets(_group_id bigint, _log_ids bigint[], _partitions int[])
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  INSERT INTO lost_offsets (log_id, partition, group_name, next_offset)
  SELECT o.log_id, o.partition, g.name, max(o.next_offset)
    FROM group_definitions g
    JOIN offset_commits o USING (group_id)
    JOIN topic_definitions t USING (log_id)
   WHERE g.group_id = _group_id AND o.partition >= 0
     AND (_log_ids IS NULL OR (o.log_id, o.partition) IN (SELECT * FROM unnest(_log_ids, _partitions)))
   GROUP BY o.log_id, o.partition, g.name
      ON CONFLICT (log_id, partition, group_name)
      DO UPDATE SET (next_offset, end_offset, lost_at) = (excluded.next_offset, NULL, excluded.lost_at)
$$;

-- trim_offset_commits: housekeeping step that deletes superseded offsets, and those of deleted groups and logs.
--
-- Returns:   done  the number of rows deleted; more  whether the pass continues.
-- Tables:    offset_commits, offset_trim_progress (written), group_definitions, assignable_topics (read).
--
-- Each step scans a fixed number of rows in key order and saves its position. The last row is scanned again, because
-- the next row may supersede it.
--
-- No new pass starts while a snapshot can still see the rows that the last one deleted: it would rescan them and free
-- nothing. The session remembers the last transaction that deleted rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_offset_commits()
RETURNS TABLE (done bigint, more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _limit CONSTANT int := 4000;
  _from  pgcursus_internal.offset_trim_progress;
  _last  pg_catalog.record;
  _ended pg_catalog.xid := nullif(current_setting('pgcursus.offsets_trimmed_by', true), '')::xid;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- even the row lock would wait for a missing standby
  SELECT p.* INTO _from FROM offset_trim_progress p FOR UPDATE SKIP LOCKED;
  IF NOT FOUND OR _from.group_id = 0 AND age(_ended) >= 0 AND EXISTS (
       SELECT
         FROM pg_stat_get_activity(NULL) a
        WHERE age(a.backend_xmin) >= age(_ended) AND a.pid <> pg_backend_pid() AND a.usesysid IS NOT NULL
          AND a.datid = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())) THEN
    done := 0;
    more := false;
    RETURN NEXT;
    RETURN;
  END IF;
  WITH scanned AS MATERIALIZED (
    SELECT c.group_id, c.log_id, c.partition, c.next_offset
      FROM offset_commits c
     WHERE (c.group_id, c.log_id, c.partition, c.next_offset) >=
           (_from.group_id, _from.log_id, _from.partition, _from.next_offset)
     ORDER BY c.group_id, c.log_id, c.partition, c.next_offset
     LIMIT _limit
  ), classified AS (
    SELECT l.*,
           lead(l.next_offset) OVER (PARTITION BY l.group_id, l.log_id, l.partition
                                     ORDER BY l.next_offset) IS NOT NULL
             OR NOT EXISTS (SELECT FROM group_definitions g
                             WHERE g.group_id = l.group_id AND g.registered)
             OR NOT EXISTS (SELECT FROM assignable_topics t WHERE t.log_id = l.log_id) AS is_dead
      FROM scanned l
  ), removed AS (
    DELETE FROM offset_commits d
     USING classified j
     WHERE j.is_dead AND d.group_id = j.group_id AND d.log_id = j.log_id
       AND d.partition = j.partition AND d.next_offset = j.next_offset
    RETURNING 1
  )
  SELECT (SELECT count(*) FROM scanned) AS scanned_count, (SELECT count(*) FROM removed) AS removed_count,
         l.group_id, l.log_id, l.partition, l.next_offset
    INTO _last
    FROM (SELECT) one
    LEFT JOIN (SELECT k.* FROM scanned k
                ORDER BY k.group_id DESC, k.log_id DESC, k.partition DESC, k.next_offset DESC
                LIMIT 1) l ON true;
  done := _last.removed_count;
  IF done > 0 THEN
    PERFORM set_config('pgcursus.offsets_trimmed_by', xid(pg_current_xact_id())::text, false);
  END IF;
  more := _last.scanned_count = _limit;
  IF more THEN
    UPDATE offset_trim_progress
       SET (group_id, log_id, partition, next_offset) =
           (_last.group_id, _last.log_id, _last.partition, _last.next_offset);
  ELSIF _from.group_id > 0 THEN
    UPDATE offset_trim_progress SET (group_id, log_id, partition, next_offset) = (0, 0, 0, 0);
  END IF;
  RETURN NEXT;
END
$$;
