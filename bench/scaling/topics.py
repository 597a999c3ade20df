"""Requests and background work that cover 10,000 topics."""

import many_topics

TOPICS = 10000
LOOKUPS = "SELECT count((SELECT value FROM plain WHERE id = n)) FROM generate_series(1, 10000) n"
STATISTICS = (
    "group_lag_stats(1000)",
    "topic_size_stats()",
    "postgresql_stats()",
    "group_stats(1000)",
    "remote_storage_stats()",
    "schedule_stats()",
)


def collect_statistics(rig):
    """As broker/cluster/stats.c does, which pauses between collections."""
    for function in STATISTICS:
        rig.session.execute(f"SELECT * FROM pgcursus_internal.{function}", binary=True)


def retain(rig):
    step = "SELECT more FROM pgcursus_internal.run_housekeeping_task('retention')"
    while rig.session.execute(step).fetchone()[0]:
        pass


def retain_first_records(rig):
    tables = ("record_batches", "cleaner_states", "retention_schedule")
    rig.session.execute("TRUNCATE " + ", ".join(f"pgcursus_internal.{table}" for table in tables))
    rig.session.execute(many_topics.append_first_records())
    return rig.cost(lambda: retain(rig))()


def measure(rig):
    rig.session.execute("CREATE TABLE plain (id int PRIMARY KEY, value int)")
    rig.session.execute("INSERT INTO plain SELECT n, n FROM generate_series(1, 10000) n")
    reference = ("10,000 index lookups in one statement", rig.cost(lambda: rig.session.execute(LOOKUPS), 5))
    retain(rig)  # the daily review
    rig.session.execute(many_topics.create(TOPICS, 1))
    rig.session.execute(many_topics.append_first_records("record_batches"))
    rig.session.execute("ANALYZE plain, pgcursus_internal.topic_definitions, pgcursus_internal.partition_states")
    rig.compare(
        ("the statistics of 10,000 quiet topics for /metrics", rig.cost(lambda: collect_statistics(rig))),
        reference,
        target=16,
    )
    rig.compare(
        ("a retention pass after a record to each of 10,000 topics", lambda: retain_first_records(rig)),
        reference,
        target=34,
    )
    rig.session.execute("TRUNCATE pgcursus_internal.record_batches, pgcursus_internal.retention_schedule")
    client = rig.connect(rig.start_broker())
    rig.compare(
        ("Metadata of 10,000 topics", rig.cost(lambda: client.call("metadata", 12, topics=None))), reference, target=10
    )
