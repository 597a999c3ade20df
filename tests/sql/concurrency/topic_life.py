#!/usr/bin/env python3
"""Topic deletion and truncation race with members, transactions and appends: the second operation sees the result of
the first.
"""


from sessions import Session, append, create_topic, equal, finish, long_timeouts, ok, psql, wait_until_blocked

SERIALIZABLE = "BEGIN ISOLATION LEVEL SERIALIZABLE"
TICK = "SELECT advance_clock('1 us')"  # the time is part of the key of retention_schedule


def join(group, topic):
    return f"SELECT count(*) FROM join_group('{group}', 'm', '{topic}', 600000)"


def log_of(topic):
    return psql(f"SELECT log_id FROM pgcursus_internal.topic_definition('{topic}')")


with Session() as first, Session() as second, Session() as observer, long_timeouts("lock_topic"):
    # A member that joins while the deletion waits for it, in a new group and in a known one.
    for case, group in (("a_new_group", "g1"), ("a_known_group", "g1")):
        if case == "a_new_group":
            psql(create_topic("t", "_partitions => 2"))
        else:
            psql("DELETE FROM pgcursus_internal.group_members")
        first.run(SERIALIZABLE)
        first.run(join(group, "t"))
        second.send("SELECT delete_topic('t', false)")
        ok(wait_until_blocked(observer, second), f"deletion_waits_for_a_member_that_joins_{case}")
        first.run("COMMIT")
        ok("topic_in_use" in second.response(), f"and_is_blocked_by_it_{case}")

    # A member that joins while the topic is being deleted.
    psql("DELETE FROM pgcursus_internal.group_members")
    second.run("BEGIN")
    equal(second.run("SELECT delete_topic('t', false)"), "t", "without_members_the_topic_is_deleted")
    first.send(SERIALIZABLE + ";" + join("g1", "t"))
    ok(wait_until_blocked(observer, first), "a_member_waits_for_the_deletion")
    second.run("COMMIT")
    ok("could not serialize" in first.response(), "the_member_must_repeat_the_lookup")
    first.run("ROLLBACK")
    ok("topic_not_found" in first.run(join("g1", "t")), "to_see_that_the_topic_is_gone")

    # A transaction whose first record comes while the truncation waits for its partition.
    psql(create_topic("t", "_partitions => 2"))
    log = log_of("t")
    first.run("BEGIN")
    first.run(
        f"SELECT pg_advisory_xact_lock(partition_lock_key({log}, 1));"
        "INSERT INTO transaction_states (transactional_id, producer_id, producer_epoch, state, deadline)"
        " VALUES ('tx', 'p', 1, 'open', now() + interval '1 hour');"
        f"INSERT INTO transaction_partitions SELECT transaction_id, {log}, 1, 0, NULL, false FROM transaction_states"
    )
    second.send("SELECT revision FROM truncate_topic('t', 1)")
    ok(wait_until_blocked(observer, second), "truncation_waits_for_a_transaction_that_appends")
    first.run("COMMIT")
    ok("topic_in_use" in second.response(), "and_is_blocked_by_it")
    psql("UPDATE pgcursus_internal.transaction_states SET state = 'aborted'")

    # An append that waits for the truncation, and a second truncation of the same revision.
    second.run("BEGIN")
    equal(second.run("SELECT revision FROM truncate_topic('t', 1)"), "2", "nothing_else_blocks")
    first.send(append("t", "a", log=log))
    ok(wait_until_blocked(observer, first), "an_append_waits_for_the_truncation")
    with Session() as third:
        third.send("SELECT revision FROM truncate_topic('t', 1)")
        ok(wait_until_blocked(observer, third), "a_second_truncation_waits_for_the_first")
        second.run("COMMIT")
        equal(first.response(), "stale_topic|", "the_append_is_stale_then")
        ok("topic_revision_conflict" in third.response(), "the_other_truncation_a_conflict")

with Session() as first, Session() as second, Session() as observer:
    # Truncation times out on a partition that stays locked, so it holds its other locks only briefly.
    log = log_of("t")
    first.run("BEGIN")
    first.run(append("t", "b", log=log))
    ok("lock timeout" in second.run("SELECT delete_topic('t', false)"), "deletion_times_out_waiting_for_a_partition")
    equal(
        observer.run(f"SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = {second.pid}"),
        "0",
        "a_deletion_that_timed_out_holds_no_lock",
    )
    first.run("COMMIT")
    equal(second.run("SELECT delete_topic('t', false)"), "t", "the_next_attempt_succeeds")

    # An SQL transaction whose snapshot predates the log switch, at each isolation level that keeps a snapshot.
    for level in ("REPEATABLE READ", "SERIALIZABLE"):
        for number, change in enumerate(
            (
                "SELECT revision FROM pgcursus_internal.truncate_topic('t', 1)",
                "SELECT pgcursus_internal.delete_topic('t', false)",
            )
        ):
            psql(create_topic("t", "_partitions => 1"))
            first.run(f"BEGIN ISOLATION LEVEL {level}")
            first.run("SELECT count(*) FROM topics")
            psql(change)
            ok(
                "could not serialize" in first.run("SELECT publish_now('t', NULL, 'x', partition => 0)"),
                f"publish_never_goes_to_a_log_that_is_gone_{level}_{number}",
            )
            first.run("ROLLBACK")
            psql("SELECT pgcursus_internal.delete_topic('t', true)")
        psql(create_topic("t", "_partitions => 1"))
        first.run(f"BEGIN ISOLATION LEVEL {level}")
        first.run("SELECT count(*) FROM topics")
        psql(create_topic("t", "_retention_hours => 3"))
        observer.run(TICK)
        equal(
            first.run("SELECT publish_now('t', NULL, 'x', partition => 0)"),
            "0",
            f"an_unrelated_change_causes_no_error_{level}",
        )
        observer.run(TICK)
        psql(create_topic("t", "_retention_hours => 4"))
        first.run("COMMIT")
        psql("SELECT pgcursus_internal.delete_topic('t', false)")
finish()
