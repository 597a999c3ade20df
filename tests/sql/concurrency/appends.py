#!/usr/bin/env python3
"""Two connections append to one partition: the second waits and continues at the first one's end offset."""


from sessions import Session, append, create_topic, equal, finish, ok, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 2"))

with Session() as first, Session() as second, Session() as observer:
    first.run("BEGIN")
    equal(first.run(append("t", "a")), "appended|0", "the_first_gets_offset_0")
    second.run("BEGIN")
    second.send(append("t", "b"))
    ok(wait_until_blocked(observer, second), "the_second_waits_for_the_first")
    equal(observer.run("SELECT count(*) FROM records"), "0", "uncommitted_records_are_invisible")
    first.run("COMMIT")
    equal(second.response(), "appended|1", "the_second_follows_the_committed_one")
    second.run("COMMIT")

    first.run("BEGIN")
    equal(first.run(append("t", "lost")), "appended|2", "a_third_is_appended")
    second.send(append("t", "c"))
    wait_until_blocked(observer, second)
    first.run("ROLLBACK")
    equal(second.response(), "appended|2", "the_offset_of_a_rolled_back_append_goes_to_the_next")
    equal(
        observer.run("SELECT string_agg(convert_from(payload, 'UTF8'), '' ORDER BY \"offset\") FROM records"),
        "abc",
        "there_is_no_hole",
    )

    first.run("BEGIN")
    equal(first.run(append("t", "p1", producer="'p'", sequence=1)), "appended|3", "a_producer_s_record_is_appended")
    second.send(append("t", "p1", producer="'p'", sequence=1))
    wait_until_blocked(observer, second)
    first.run("COMMIT")
    equal(second.response(), "duplicate|", "its_retry_elsewhere_waits_and_is_a_duplicate")

    first.run("BEGIN")
    first.run(append("t", "p2", producer="'p'", sequence=2))
    second.send(append("t", "p2", producer="'p'", sequence=2))
    wait_until_blocked(observer, second)
    first.run("ROLLBACK")
    equal(second.response(), "appended|4", "its_retry_after_a_roll_back_is_appended")

    # Appends to another partition are not blocked.
    first.run("BEGIN")
    first.run(append("t", "d"))
    second.run("SET lock_timeout = '5s'")
    equal(second.run("SELECT publish_now('t', NULL, 'e', 1)"), "0", "another_partition_does_not_wait")
    first.run("COMMIT")

    # Advisory lock keys that an application might use, such as order ids. The first was once a partition's lock key.
    log = first.run("SELECT log_id FROM topic_definition('t')")
    first.run(f"BEGIN; SELECT pg_advisory_xact_lock(n) FROM unnest(ARRAY[{log}::bigint << 16, 1]) n")
    equal(second.run("SELECT publish_now('t', NULL, 'e', 0)"), "6", "application_advisory_locks_do_not_block_publish")
    equal(second.run(create_topic("u")), "1", "application_advisory_locks_do_not_block_topic_creation")
    first.run("COMMIT")

    # publish() in a transaction whose snapshot is older than another's append.
    first.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 FROM records LIMIT 1")
    second.run("SELECT publish_now('t', NULL, 'f', 0)")
    response = first.run("SELECT publish_now('t', NULL, 'g', 0)")
    ok("concurrently" in response, "publish_with_an_old_snapshot_must_retry", response)
    first.run("ROLLBACK")
    second.run("BEGIN ISOLATION LEVEL SERIALIZABLE")
    equal(second.run("SELECT publish_now('t', NULL, 'g', 0)"), "8", "publish_works_in_a_serializable_transaction")
    second.run("COMMIT")

    # PostgreSQL 15 has a fast path for a session's first 16 relation locks. Those of one append fit, from a producer's second
    # record on.
    first.run("SET pgcursus.busy_partition = 'none'; SELECT check_log_epoch()")  # as a broker's append connection does
    first.run(append("t", "h", producer="'q'", sequence=1))
    first.run("SELECT 1; BEGIN")
    first.run(append("t", "h" * 5000, producer="'q'", sequence=2))
    locks = int(observer.run(f"SELECT count(*) FROM pg_locks WHERE pid = {first.pid} AND locktype = 'relation'"))
    ok(0 < locks <= 16, "an_append_stays_on_the_fast_lock_path", f"{locks} locks")
    first.run("COMMIT")
finish()
