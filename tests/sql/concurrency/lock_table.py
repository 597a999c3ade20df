#!/usr/bin/env python3
"""Wide topics leave room in PostgreSQL's lock table, which the application needs too."""

# pytest: gate

from sessions import Session, equal, finish, long_timeouts, ok, wait_until_blocked

LOCKS = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"

with Session() as first, Session() as second, Session() as observer, long_timeouts("lock_topic"):
    observer.run("SELECT create_topic('wide_' || n, 500) FROM generate_series(1, 3) n")

    observer.run("SELECT publish_now('wide_3', 'k', 'v', n) FROM generate_series(0, 499) n")
    first.run("BEGIN")
    equal(
        first.run("SELECT count(*) FROM take('q', 'wide_3', 1000)"),
        "64",
        "take_leases_from_a_limited_number_of_partitions",
    )
    first.run("COMMIT; BEGIN; SELECT count(*) FROM take('q', 'wide_3', 1000)")
    ok(int(observer.run(LOCKS)) <= 130, "and_so_holds_few_locks", observer.run(LOCKS))
    first.run("COMMIT")
    counts = [int(first.run("SELECT count(*) FROM take('q', 'wide_3', 1000)")) for _ in range(6)]
    equal(sum(counts), 500 - 2 * 64, "further_calls_get_the_other_jobs")

    observer.run("SELECT publish_now('wide_2', 'k', 'v', 499)")
    counts = {first.run(f"SELECT count(*) FROM take('new_{n}', 'wide_2')") for n in range(3)}
    equal(counts, {"1"}, "empty_partitions_do_not_hide_a_job")

    first.run("BEGIN; SELECT drop_topic('wide_1')")
    second.send("SELECT drop_topic('wide_2')")
    wait_until_blocked(observer, second)
    ok(int(observer.run(LOCKS)) < 510, "a_second_deletion_waits_before_it_locks_its_partitions", observer.run(LOCKS))
    first.run("COMMIT")
    equal(second.response(), "t", "and_then_succeeds")

    half = int(
        observer.run(
            "SELECT current_setting('max_locks_per_transaction')::int * current_setting('max_connections')::int / 2"
        )
    )
    observer.run(f"SELECT create_topic('many_' || n, 1024) FROM generate_series(0, {half // 1024}) n")
    response = first.run("SELECT drop_topic(name) FROM topic_definitions WHERE name ^@ 'many_'")
    ok(f"would lock more than {half} partitions" in response, "one_transaction_cannot_take_half_of_the_table", response)

    # Since PostgreSQL 19, the table cannot grow beyond its nominal size.
    first.run(f"BEGIN; SELECT drop_topic('many_' || n) FROM generate_series(1, {half // 1024}) n")
    equal(observer.run(LOCKS.replace("count(*)", f"count(*) > {half - 1024}")), "t", "a_deletion_can_reach_that_limit")
    equal(
        second.run(f"SELECT count(pg_advisory_xact_lock(1, n)) FROM generate_series(1, {half}) n"),
        str(half),
        "and_leaves_the_other_half_to_the_application",
    )
    first.run("ROLLBACK")
finish()
