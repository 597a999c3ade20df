#!/usr/bin/env python3
"""Concurrent writes to key-value buckets: revisions follow commit order, and a locked bucket blocks no other."""


from sessions import Session, equal, finish, ok, psql, wait_until_blocked

psql("SELECT pgcursus.create_bucket('a', 9), pgcursus.create_bucket('b')")
BROKER = "SELECT status, first_revision FROM pgcursus_internal.change_bucket('{}', '{{k}}', '{{broker}}', '{{0}}', 20)"

with Session() as one, Session() as two, Session() as broker:
    one.run("BEGIN; SELECT pgcursus.kv_put('a', 'k', 'one')")
    equal(broker.run(BROKER.format("a")), "busy|", "a_broker_does_not_wait_for_an_application")
    equal(broker.run(BROKER.format("b")), "applied|1", "other_buckets_are_not_blocked")
    two.send("SELECT pgcursus.kv_put('a', 'k', 'two')")
    wait_until_blocked(broker, two)
    shown = broker.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pgcursus.kv")
    equal(shown, "1", "uncommitted_entries_are_invisible")
    one.run("COMMIT")
    equal(two.response(), "2", "the_waiter_gets_the_next_revision")
    ok("concurrently" in broker.run("SELECT pgcursus.kv_put('a', 'k', 'old')"), "an_old_snapshot_assigns_no_revision")
    broker.run("ROLLBACK")

    one.run("BEGIN; SELECT pgcursus.kv_put('b', 'lock', 'one', expected_revision => 0)")
    two.send("SELECT pgcursus.kv_put('b', 'lock', 'two', expected_revision => 0) IS NULL")
    wait_until_blocked(broker, two)
    one.run("COMMIT")
    equal(two.response(), "t", "only_one_of_two_writers_gets_the_free_key")

    # An old snapshot must not reuse a revision that housekeeping has since removed.
    broker.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pgcursus.kv")
    one.run("SELECT pgcursus.kv_put('a', 'l', ''), pgcursus.kv_purge('a', 'l'), pgcursus.kv_put('a', 'k', 'three')")
    one.run(
        "UPDATE pgcursus_internal.kv_entries SET created_at = created_at - interval '2 minutes'; SELECT pgcursus_internal.trim_buckets()"
    )
    equal(
        one.run(
            "SELECT string_agg(revision::text, ' ' ORDER BY revision) FROM pgcursus_internal.kv_entries"
            " WHERE bucket_id = (SELECT bucket_id FROM pgcursus_internal.kv_buckets WHERE name = 'a')"
        ),
        "1 2 5",
        "a_purge_entry_is_removed",
    )
    ok("concurrent update" in broker.run("SELECT pgcursus.kv_put('a', 'k', 'old')"), "its_revision_is_not_reused")
finish()
