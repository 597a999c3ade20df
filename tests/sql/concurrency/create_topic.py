#!/usr/bin/env python3
"""Concurrent creation of one topic: patches of disjoint fields both apply, and all callers get the same definition."""


from sessions import Session, create_topic, equal, finish, ok, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 2"))

with Session() as first, Session() as second, Session() as observer:
    first.run("BEGIN")
    equal(first.run(create_topic("t", "_retention_hours => 7")), "2", "the_first_patch_makes_revision_2")
    second.send(create_topic("t", "_auth_policy => 'deny_write'"))
    ok(wait_until_blocked(observer, second), "the_second_patch_waits")
    first.run("COMMIT")
    equal(second.response(), "3", "the_second_patch_makes_revision_3")
    equal(
        observer.run("SELECT retention_hours, auth_policy, revision FROM topic_definition('t')"),
        "7|deny_write|3",
        "patches_of_disjoint_fields_both_survive",
    )

    first.run("BEGIN")
    first.run(create_topic("new", "_partitions => 3"))
    second.send(create_topic("new"))
    wait_until_blocked(observer, second)
    first.run("COMMIT")
    equal(second.response(), "1", "a_concurrent_creator_finds_the_topic")
    equal(
        observer.run("SELECT partition_count, revision FROM topic_definition('new')"),
        "3|1",
        "concurrent_creators_agree",
    )

    # Called as the broker does: the second caller's snapshot predates its lock wait.
    for statement, what in (("_partitions => 3", "a_creator"), ("_retention_hours => 9", "a_patch")):
        first.run("BEGIN ISOLATION LEVEL SERIALIZABLE")
        second.run("\\set VERBOSITY sqlstate\nBEGIN ISOLATION LEVEL SERIALIZABLE")
        first.run(create_topic("serial", statement))
        second.send(create_topic("serial", statement.replace("3", "4").replace("9", "8")))
        wait_until_blocked(observer, second)
        first.run("COMMIT")
        response = second.response()
        ok("40001" in response, f"{what}_with_an_old_snapshot_gets_a_serialization_failure", response)
        second.run("ROLLBACK")
    equal(
        observer.run("SELECT partition_count, retention_hours, revision FROM topic_definition('serial')"),
        "3|9|2",
        "the_patch_applies_to_the_topic_that_was_created_first",
    )

    second.run("SELECT listen_for_notifications()")
    second.run("\\set VERBOSITY terse")
    first.run(create_topic("serial", "_retention_hours => 10"))
    response = second.run("SELECT 1")
    ok('_control" with payload "topic serial"' in response, "a_change_is_notified", response)
    first.run(create_topic("serial", "_retention_hours => 10"))
    equal(second.run("SELECT 1"), "1", "no_change_is_not_notified")
finish()
