"""Moves and deletions of storage tables' rows, far more often than housekeeping would choose them.

The rules for records judge the outcome. This module counts which rows were moved, and which faults met a move.
"""

import contextlib

import combined_workloads as workloads

# The rows that a move of a random table seldom meets.
RARE_MOVES = {
    "compacted rows moved": "t.cleanup_policy = 'compact'",
    "transactional rows moved": "b.transaction_id IS NOT NULL",
}
REQUIRED_COVERAGE = [*RARE_MOVES, "rows deleted"]

# Housekeeping takes the same lock for each step, and commits in the same way.
BEGIN_STEP = """SET LOCAL search_path = pgcursus_internal, pgcursus; SET LOCAL synchronous_commit = off;
                SELECT FROM housekeeping_progress WHERE task = 'storage_tables' FOR UPDATE"""
MOVABLE_TABLES = """
    SELECT DISTINCT s.table_number
      FROM storage_tables s
      JOIN record_batches b ON b.tableoid = storage_table(s.table_number)
      JOIN partition_states p ON p.log_id = b.log_id AND p.partition = b.partition
      JOIN topic_definitions t ON t.log_id = b.log_id
     WHERE s.state = 'closed' AND s.step IS DISTINCT FROM 'delete' AND b.last_offset >= p.earliest_offset AND {}
     ORDER BY s.table_number"""
TABLES_WITH_REMOVED_ROWS = """
    SELECT s.table_number, s.state
      FROM storage_tables s
     WHERE s.state IN ('newest', 'closed') AND s.step IS DISTINCT FROM 'delete'
       AND EXISTS (SELECT FROM storage_table_partitions(jsonb_populate_record(s, '{"log_id": 0}')) p WHERE p.has_removed_rows)
     ORDER BY s.table_number"""
MOVE_STEP = "SELECT move_batches(s, 1048576) FROM storage_tables s WHERE table_number = %s AND state = 'moving'"
HOUSEKEEPING_STEP = "SELECT more FROM pgcursus_internal.run_housekeeping_task('storage_tables')"
# The tables are too small for the allowance. With 200 kB of it, moves stop halfway, and rows are deleted instead.
SPEND_ALLOWANCE = "SELECT borrow_disk_space(greatest(spare_disk_bytes() - 200000, 0))"
DUE_WORK = """
    SELECT 1 FROM pgcursus_internal.storage_tables
     WHERE due_at <= now() AND (state IN ('moving', 'expired', 'released') OR step IN ('retain', 'delete'))"""
MOVED_ROWS = """
    SELECT count(*) FILTER (WHERE t.cleanup_policy = 'compact'), count(*) FILTER (WHERE t.is_tiered), count(b.transaction_id)
      FROM record_batches b JOIN topic_definitions t USING (log_id)
     WHERE b.xmin = pg_current_xact_id()::xid"""
OVERDUE_ROWS = """
    SELECT b.tableoid::regclass::text, t.name, b.partition, count(*)
      FROM unnest(%s::text[], %s::int[], %s::bigint[]) AS r (topic, partition, start)
      JOIN pgcursus_internal.topic_definitions t ON t.name = r.topic
      JOIN pgcursus_internal.record_batches b
        ON b.log_id = t.log_id AND b.partition = r.partition AND b.last_offset < r.start AND b.record_count > 0
     GROUP BY 1, 2, 3"""
SIZES = """
    SELECT (SELECT sum(pgcursus_internal.storage_table_size(table_number))
              FROM pgcursus_internal.storage_tables WHERE state <> 'empty'),
           (SELECT coalesce(sum(pg_column_size(b) + 100), 0)
              FROM pgcursus_internal.record_batches b
              JOIN pgcursus_internal.partition_states p USING (log_id, partition)
             WHERE b.last_offset >= p.earliest_offset)"""


def begin_move(session, random, coverage, pause, steps=1, condition="true"):
    """Takes the first steps of a move, which housekeeping continues after `pause` seconds. Returns the table or None.

    One of the table's retained rows meets `condition`.
    """
    with session.transaction():
        session.execute(BEGIN_STEP)
        tables = session.execute(MOVABLE_TABLES.format(condition)).fetchall()
        if not tables:
            return None
        [number] = random.choice(tables)
        session.execute("SELECT begin_storage_step(%s::int, 'moving')", [number])
        for _ in range(steps):
            session.execute(MOVE_STEP, [number])
        [counts] = session.execute(MOVED_ROWS)
        continue_after(session, number, pause)
    for kind, count in zip(("compacted", "tiered", "transactional"), counts):
        coverage[f"{kind} rows moved"] += count
    return number


def begin_row_deletion(session, random, coverage, pause):
    """Like begin_move()."""
    with session.transaction():
        session.execute(BEGIN_STEP)
        tables = session.execute(TABLES_WITH_REMOVED_ROWS).fetchall()
        if not tables:
            return None
        number, state = random.choice(tables)
        session.execute("SELECT begin_storage_step(%s::int, %s, 'delete')", [number, state])
        [[count]] = session.execute(
            "SELECT e.done FROM storage_tables s, delete_removed_batches(s) e WHERE table_number = %s", [number]
        )
        continue_after(session, number, pause)
    coverage["rows deleted"] += count
    return number


def continue_after(session, number, seconds):
    """The work does not wait for old snapshots, so that it meets them too. Nor has it waited for expired tables."""
    session.execute(
        """UPDATE pgcursus_internal.storage_tables
              SET (due_at, move_until, step_order) = (now() + %s * interval '1 s', now() + interval '1 hour', 0)
            WHERE table_number = %s AND (state = 'moving' OR step = 'delete')""",
        [seconds, number],
    )


@contextlib.contextmanager
def unfinished_move(cluster, random, coverage, event):
    """A table's rows are partly moved throughout the block, if a closed table has any."""
    with cluster.connect() as session:
        number = begin_move(session, random, coverage, pause=600)
        session.execute("SELECT pgcursus_internal.force_synchronous_commit()")
    standby_reads = cluster.count_standby_reads()
    yield
    with cluster.connect() as session:
        query = "SELECT FROM pgcursus_internal.storage_tables WHERE table_number = %s AND state = 'moving'"
        if session.execute(query, [number]).rowcount:
            coverage[f"{event} during a move"] += 1
            coverage["standby reads during a move"] += cluster.count_standby_reads() - standby_reads
        continue_after(session, number, 0)


class Mover(workloads.Sql):
    """Begins moves and row deletions, and helps to finish them.

    On a busy machine, the broker takes less than one step per second for the storage tables. Left to it, the work would pile
    up, and no table would be truncated.
    """

    pause, role, is_steady = 1, None, False
    has_backlog = lacks_space = False

    def rest(self, seconds):
        hurries = self.has_backlog or not all(self.round.coverage[name] for name in REQUIRED_COVERAGE)
        return super().rest(0.2 if hurries else seconds)

    def step(self):
        operation = self.begin("MOVE")
        for name, condition in RARE_MOVES.items():
            if not self.round.coverage[name]:
                begin_move(self.connection, self.random, self.round.coverage, pause=0, steps=50, condition=condition)
        if not self.has_backlog or not self.round.coverage["rows deleted"]:
            self.begin_work()
        lacked_space, self.lacks_space = self.lacks_space, self.random.random() < 0.2
        if lacked_space or self.lacks_space:
            with self.connection.transaction():
                self.connection.execute(BEGIN_STEP)
                self.connection.execute(
                    SPEND_ALLOWANCE if self.lacks_space else "SELECT repay_disk_space(disk_allowance())"
                )
        for _ in range(30):
            [[more]] = self.execute(HOUSEKEEPING_STEP)
            if not more:
                break
        self.has_backlog = bool(self.execute(DUE_WORK))
        self.record(operation)

    def begin_work(self):
        pause = self.random.uniform(0, 0.5)
        if self.round.coverage["rows deleted"] and self.random.random() < 0.5:
            begin_move(self.connection, self.random, self.round.coverage, pause, steps=self.random.choice([1, 5, 20]))
        else:
            begin_row_deletion(self.connection, self.random, self.round.coverage, pause)


def find_overdue_rows(cluster, logs):
    """The rows that are still stored, although they were below the log start offset in `logs` of an earlier audit."""
    topics, numbers = zip(*logs)
    return cluster.query(OVERDUE_ROWS, [list(topics), list(numbers), [log.start for log in logs.values()]])


def find_excess_space(cluster, table_bytes):
    """The files may have twice the size of the retained rows, and two tables more."""
    [[file_bytes, retained_bytes]] = cluster.query(SIZES)
    if file_bytes > 2 * retained_bytes + 2 * table_bytes:
        return f"{file_bytes} bytes of files for {retained_bytes} bytes of rows"
    return None


def producers(round):
    return [Mover(round, "mover")]


def consumers(round):
    return []
