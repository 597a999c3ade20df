#!/usr/bin/env python3
"""Storage tables are rotated and truncated while SQL transactions overlap continuously and brokers append."""

# pytest: gate


from sessions import Session, append, create_topic, equal, finish, long_timeouts, ok, psql, wait_until_blocked

# {} is the number of the worker, which is also its partition.
WORK = {
    "consume": "SELECT count(*) FROM consume('consumers', 'jobs', 1)",
    "take": "SELECT count(*) FROM take('takers', 'jobs', 1)",
    "read": "SELECT count(*) FROM read('jobs', 0)",
    "read_stream": "SELECT count(*) FROM read_stream('events', 'k')",
    "publish_now": "SELECT publish_now('jobs', 'k', 'x', {})",
    "publish_batch_now": "SELECT count(*) FROM publish_batch_now('jobs', '{{k}}'::text[], '{{x}}'::text[], {})",
    "view_records": "SELECT count(*) FROM records",
    "view_partitions": "SELECT max(end_offset) FROM partitions",
    "view_group_lag": "SELECT max(lag) FROM group_lag",
}
ROTATE = "SET lock_timeout = '100ms'; SELECT rotate_storage_table(0, true)"
TRUNCATE = (
    "SELECT FROM storage_tables s, truncate_storage_table(s) WHERE s.table_number = 8;"
    " SELECT state = 'empty' FROM storage_tables WHERE table_number = 8"
)
RELEASE = (
    "UPDATE storage_tables SET (state, released_xid, released_at) = ('released', 0, '-infinity') WHERE table_number = 8"
)

psql(create_topic("jobs", "_partitions => 2"))
psql(create_topic("events", "_partitions => 1; _event_sourcing => true"))
psql(create_topic("other", "_partitions => 1"))
psql("SELECT FROM pgcursus.consume('consumers', 'jobs', 0); SELECT FROM pgcursus.take('takers', 'jobs', 1)")


def succeeds_beside_workers(step, work, name):
    """One of the two workers is in a transaction at all times."""
    first.run("BEGIN; " + work.format(0))
    first_attempt = cleaner.run(step)
    second.run("BEGIN; " + work.format(1))
    first.run("COMMIT")
    with long_timeouts("lock_storage_guard", only="8s"):  # that of the second attempt
        cleaner.send(step)
        wait_until_blocked(broker, cleaner)
        first.send("BEGIN; " + work.format(0))
        wait_until_blocked(broker, first)
        appended = broker.run(append("other", "x"))
        second.run("COMMIT")
        outcome = (first_attempt, appended.split("|")[0], cleaner.response(), first.response().isdigit())
    equal(outcome, ("f", "appended", "t", True), name)
    first.run("COMMIT")


with Session() as first, Session() as second, Session() as cleaner, Session() as broker:
    for kind, work in WORK.items():
        cleaner.run(RELEASE)
        succeeds_beside_workers(TRUNCATE, work, f"a_storage_table_is_truncated_during_{kind}")
    for kind in "consume", "read", "publish_now":
        succeeds_beside_workers(ROTATE, WORK[kind], f"the_newest_storage_table_is_closed_during_{kind}")
    cleaner.run(
        RELEASE + "; UPDATE storage_tables SET (byte_count, due_at) = (0, 'infinity');"
        " UPDATE storage_tables SET (state, released_xid, released_at) = ('released', 0, 'infinity') WHERE table_number = 7"
    )
    succeeds_beside_workers(
        "SELECT FROM maintain_storage_tables(0, 0, 168, -1, 1000, 1000000);"
        " SELECT array_agg(state ORDER BY table_number) = '{released,empty}' FROM storage_tables WHERE table_number IN (7, 8)",
        WORK["read"],
        "rotation_also_truncates_only_an_overdue_table",
    )

    first.run("BEGIN; " + WORK["read"])
    cleaner.run(RELEASE)
    equal([cleaner.run(TRUNCATE) for _ in range(3)], ["f"] * 3, "a_long_transaction_keeps_the_storage_table")
    equal(
        cleaner.run("SELECT count(guard_timed_out_at) FROM housekeeping_progress"),
        "0",
        "no_worker_is_queued_behind_a_long_transaction",
    )
    first.run("COMMIT")

    first.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    # As after a restore from a server that had run more transactions, and whose clock was ahead.
    cleaner.run("UPDATE storage_tables SET (released_xid, released_at) = (1e12, 'infinity') WHERE table_number = 8")
    second.run("BEGIN; SELECT pg_current_xact_id()")  # this becomes the xmin of later snapshots
    equal(cleaner.run(TRUNCATE), "f", "an_old_snapshot_keeps_the_storage_table")
    first.run("COMMIT; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    equal(cleaner.run(TRUNCATE), "t", "neither_a_restored_transaction_id_nor_a_later_snapshot_keeps_it")
    ok(first.run(WORK["read"]).isdigit(), "the_later_snapshot_is_not_too_old")
finish()
