"""An installation that grows old quickly: PostgreSQL's clock is moved, and housekeeping runs until it has no work."""

import hashlib
import json
import os
import subprocess

import psycopg

from harness import wait_until

HOUR, DAY = 3600, 86400
MIB = 1 << 20
TASKS = "removed_logs", "retention", "compaction", "storage_tables"
STEP = """
    SELECT r.more, s.*
      FROM run_housekeeping_task(%s) r,
           (SELECT sum(storage_table_size(table_number))::bigint, sum(deleted_bytes) FILTER (WHERE step = 'delete') FROM storage_tables) s"""
IS_SETTLED = """
    SELECT NOT EXISTS (SELECT FROM removed_logs)
       AND NOT EXISTS (SELECT FROM retention_schedule WHERE due_at > '-infinity' AND due_at < now() - interval '1 minute')
       AND NOT EXISTS (SELECT FROM storage_tables
                        WHERE due_at < now() - interval '1 minute' OR step IS NOT NULL OR state IN ('moving', 'expired', 'released'))"""
IS_BROKER_IDLE = """
    SELECT NOT EXISTS (SELECT FROM pg_stat_activity
                        WHERE datname = current_database() AND state = 'active' AND backend_type = 'client backend'
                          AND pid <> pg_backend_pid())"""

# Autovacuum's formula, for a table or its TOAST table.
DUE_FOR_VACUUM = """
    SELECT DISTINCT t.oid::regclass::text
      FROM storage_tables s
      JOIN pg_class t ON t.oid = storage_table(s.table_number)
      JOIN pg_class c ON c.oid IN (t.oid, t.reltoastrelid)
     WHERE pg_stat_get_dead_tuples(c.oid) > CASE WHEN c.reloptions @> '{autovacuum_vacuum_threshold=0}' THEN 0
                                                 ELSE 50 + 0.2 * c.reltuples END"""


def use_small_wal_segments(cluster):
    """Segments of 1 MB, so that housekeeping's least allowance is in proportion to small tables."""
    cluster.stop()
    programs = subprocess.check_output([cluster.tool, "programs", cluster.directory], text=True).strip()
    command = cluster.tool, "exec", f"{programs}/pg_resetwal", "--wal-segsize=1", cluster.directory / "data"
    subprocess.run(command, check=True, capture_output=True)
    cluster.start()


class Installation:
    """`clock` is the ServerClock of the database's cluster. It remembers what was published, to check what is retained."""

    def __init__(self, dsn, clock, table_bytes=MIB):
        self.dsn, self.clock, self.table_bytes = dsn, clock, table_bytes
        self.session = psycopg.connect(dsn, autocommit=True, prepare_threshold=None)
        self.run_housekeeping = self.run_tasks
        self.published = {}  # topic: [(the clock's offset, key, MD5 of the payload)], by offset
        self.copies = {}  # offset: how often count_copies() has seen that row rewritten
        self.row_versions = {}  # offset: the xmin of that row
        self.greatest_file_bytes = self.deleted_bytes_seen = 0  # at any step of run_tasks()
        self.run("SET search_path = pgcursus, pgcursus_internal")
        self.run("UPDATE housekeeping_settings SET storage_table_bytes = %s", table_bytes)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.session.close()

    def run(self, text, *parameters):
        return self.session.execute(text, parameters or None)

    def value(self, text, *parameters):
        return self.run(text, *parameters).fetchone()[0]

    def server_log(self):
        return self.value("SELECT pg_read_file('server.log')")

    def create_topic(self, topic, configs):
        self.run("SELECT create_topic(%s, 1, %s::jsonb)", topic, json.dumps(configs))
        self.published[topic] = []

    def publish(self, topic, count, size=65536, keys=None):
        """Records that do not compress, each in a row of its own."""
        keys = keys or [None] * count
        payloads = [os.urandom(size) for _ in keys]
        self.run(
            "SELECT count(publish_now(%s, key, payload)) FROM unnest(%s::text[], %b::bytea[]) AS r (key, payload)",
            topic,
            keys,
            payloads,
        )
        for key, payload in zip(keys, payloads):
            self.published[topic].append((self.clock.offset, key, hashlib.md5(payload).hexdigest()))

    def append_small_rows(self, topic, count, size=100, first_offset=0):
        """What a producer leaves that sends one record at a time. The topic has no other records."""
        self.session.execute(
            """INSERT INTO newest_batches (log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count,
                                           kind, idempotent, keys, payloads, max_timestamp, peak_timestamp, end_position)
               SELECT log_id, 0, n, n, clock_timestamp() + n * interval '1 us', 1, %(size)s::int, 0, false, ARRAY[int4send(n)],
                      ARRAY[repeat('x', %(size)s::int - 4)::bytea], 1, 1, (n + 1) * %(size)s::int
                 FROM topic_definitions, generate_series(%(first)s::int, %(last)s::int) n
                WHERE name = %(topic)s""",
            dict(topic=topic, size=size, first=first_offset, last=first_offset + count - 1),
        )

    def append_from_many_producers(self, topic, count):
        """Small rows that cannot be merged, and whose producer IDs make the index larger than the table."""
        self.run(
            """INSERT INTO newest_batches (log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count,
                                           kind, idempotent, producer_id, producer_epoch, first_sequence, last_sequence,
                                           payloads, max_timestamp, peak_timestamp, end_position)
               SELECT log_id, 0, n, n, clock_timestamp(), 1, 1, 0, true, rpad((n %% 20)::text, 240, md5((n %% 20)::text)), 0,
                      n / 20, n / 20, '{x}', 1, 1, n + 1
                 FROM topic_definitions, generate_series(0, %s::int - 1) n
                WHERE name = %s""",
            count,
            topic,
        )

    # ---- time

    def use_broker(self, start_broker):
        intervals = "removal_check_interval_ms", "log_retention_check_interval_ms", "log_compaction_check_interval_ms"
        start_broker(self.dsn, storage_table_bytes=self.table_bytes, **dict.fromkeys(intervals, 30))
        self.run_housekeeping = self.wait_for_broker

    def use_stand_in(self):
        self.run_housekeeping = self.call_maintain

    def let_pass(self, seconds):
        """Housekeeping sees the new records, and runs again after that time."""
        self.run_housekeeping()
        self.clock.advance(seconds)
        self.run_housekeeping()

    def run_tasks(self):
        """The steps of TASKS, as a broker calls them."""
        for task in TASKS:
            more = True
            while more:
                more, files, deleted = self.run(STEP, task).fetchone()
                self.greatest_file_bytes = max(self.greatest_file_bytes, files)
                self.deleted_bytes_seen += deleted or 0

    def run_tasks_and_vacuums(self):
        """For a server without autovacuum, whose workers would time out while the clock runs fast."""
        while True:
            self.run_tasks()
            self.run("SELECT pg_stat_force_next_flush()")
            tables = self.run(DUE_FOR_VACUUM).fetchall()
            if not tables:
                return
            for [table] in tables:
                self.run(f"VACUUM {table}")

    def call_maintain(self):
        """Skips the pauses between the calls, until each of TASKS has run out of work."""
        remaining = set(TASKS)
        finished = "SELECT name FROM stand_in_tasks WHERE due_at > clock_timestamp() + interval '1 s'"
        while remaining:
            wait, warning = self.run("SELECT wait, warning FROM maintain('test')").fetchone()
            assert warning is None
            remaining -= {name for [name] in self.run(finished)}
            self.clock.advance(wait.total_seconds())

    def wait_for_broker(self):
        """It may return early, just before the broker begins more work."""

        def is_settled():
            # This shortens the waits for the broker's own snapshots. During a step, it would lengthen the next pause.
            if self.value(IS_BROKER_IDLE):
                self.clock.advance(1)
            return self.value(IS_SETTLED)

        wait_until(is_settled, every=0.03, what="the end of housekeeping")

    # ---- observations

    def file_bytes(self):
        return self.value("SELECT sum(storage_table_size(table_number))::bigint FROM storage_tables")

    def retained_bytes(self):
        return self.value("SELECT coalesce(sum(bytes), 0)::bigint FROM topic_size_stats()")

    def oldest_row_age(self, topic):
        """In seconds, whether or not its records are retained."""
        return self.value(
            """SELECT coalesce(extract(epoch FROM now() - min(b.appended_at)), 0)::float8
                 FROM record_batches b JOIN topic_definitions t USING (log_id)
                WHERE t.name = %s AND b.record_count > 0""",
            topic,
        )

    def count_rows_of_removed_logs(self):
        return self.value(
            "SELECT count(*) FROM record_batches WHERE log_id NOT IN (SELECT log_id FROM topic_definitions)"
        )

    def count_copies(self, topic):
        """Updates `copies`. Call it for one topic only."""
        rows = "SELECT b.base_offset, b.xmin::text FROM record_batches b JOIN topic_definitions t USING (log_id) WHERE t.name = %s"
        for offset, version in self.run(rows, topic):
            has_changed = self.row_versions.setdefault(offset, version) != version
            self.row_versions[offset] = version
            self.copies[offset] = self.copies.get(offset, 0) + int(has_changed)

    def assert_retained_records_are_present(self, topic, retention=None):
        stored = dict(self.run('SELECT "offset", md5(payload) FROM records WHERE topic = %s', topic))
        start = self.value("SELECT earliest_offset FROM partitions WHERE topic = %s", topic)
        first = len(self.published[topic]) - len(stored)  # of those that publish() has sent
        assert list(sorted(stored)) == list(range(start, start + len(stored)))
        assert [stored[offset] for offset in sorted(stored)] == [md5 for _, _, md5 in self.published[topic][first:]]
        for time, _, _ in self.published[topic][:first]:
            assert retention is not None and time + retention <= self.clock.offset + HOUR, "removed too early"

    def latest_values(self, topic):
        return dict(self.run('SELECT key_text, md5(payload) FROM records WHERE topic = %s ORDER BY "offset"', topic))

    def latest_published(self, topic):
        return {key: md5 for _, key, md5 in self.published[topic]}
