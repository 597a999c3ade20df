#!/usr/bin/env python3
"""Commits of SRWV cross-topic transactions race with each other, with a retry and with a late write."""


from sessions import Session, create_topic, equal, finish, ok, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 2"))


def write(session, name, partition):
    return session.run(
        f"""SELECT w.state, w.writes FROM topic_definition('t') d,
                           add_srwv_transaction_write('{name}', d.log_id, {partition}, NULL, 'x', 100, 100) w"""
    )


def commit_of(name):
    return f"SELECT state, records FROM commit_srwv_transaction('{name}', NULL, 1)"


with Session() as first, Session() as second, Session() as observer:
    one, other = (first.run("SELECT begin_srwv_transaction(NULL, 60000)") for _ in range(2))
    for partition in (0, 1):
        write(first, one, partition)
        write(first, other, 1 - partition)

    first.run("BEGIN")
    equal(first.run(commit_of(one)), "committed|2", "a_commit_writes")
    second.send(commit_of(other))
    ok(wait_until_blocked(observer, second), "another_one_waits_for_the_partitions")
    equal(observer.run("SELECT count(*) FROM records"), "0", "a_partial_transaction_is_invisible")
    first.run("COMMIT")
    equal(second.response(), "committed|2", "regardless_of_write_order")

    one = first.run("SELECT begin_srwv_transaction(NULL, 60000)")
    write(first, one, 0)
    first.run("BEGIN")
    first.run(commit_of(one))
    second.send(commit_of(one))
    ok(wait_until_blocked(observer, second), "the_same_again_waits")
    first.run("COMMIT")
    equal(second.response(), "committed|1", "the_repeated_request_gets_the_same_result")
    equal(observer.run("SELECT count(*) FROM records"), "5", "nothing_is_written_twice")

    one = first.run("SELECT begin_srwv_transaction(NULL, 60000)")
    first.run("BEGIN")
    first.run(commit_of(one))
    second.send(f"SELECT state FROM add_srwv_transaction_write('{one}', 1, 0, NULL, 'x', 100, 100)")
    ok(wait_until_blocked(observer, second), "a_late_write_waits")
    first.run("COMMIT")
    equal(second.response(), "committed", "a_late_write_is_rejected_rather_than_lost")

    one = first.run("SELECT begin_srwv_transaction(NULL, 60000)")
    write(first, one, 0)
    observer.run("BEGIN; SELECT publish_now('t', NULL::text, 'x', 0)")
    first.send(commit_of(one))
    ok(wait_until_blocked(second, first), "a_commit_waits_for_a_partition")
    second.run(f"UPDATE srwv_transactions SET deadline = now() - interval '1 hour' WHERE transaction_id = '{one}'")
    second.run("SELECT expire_srwv_transactions()")
    observer.run("ROLLBACK")
    equal(first.response(), "committed|1", "cleanup_leaves_its_writes_when_the_clock_steps_forward_meanwhile")
finish()
