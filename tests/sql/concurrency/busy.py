#!/usr/bin/env python3
"""A broker's append connection skips partitions that another transaction has locked; another connection waits for
them.
"""


from sessions import Session, append, create_topic, equal, finish, long_timeouts, ok, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 4; _event_sourcing => true"))
log_id = psql("SELECT log_id FROM pgcursus_internal.topic_definition('t')")


def add(partition, payload="x"):
    return append("t", payload).replace(" NULL, 0, 1,", f" NULL, {partition}, 1,")


def add_event():
    return (
        f"SELECT status FROM append_events({log_id}, NULL, 0, false, 1, '{{k}}', '{{1}}', '{{x}}',"
        " NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)"
    )


def add_transactional(epoch, sequence, partition):
    return (
        f"SELECT status FROM append_transactional({log_id}, NULL, {partition}, 1, 'tx', '{producer}', {epoch},"
        f" {partition}, '{{{sequence}}}', '{{x}}', NULL, NULL, NULL, NULL, NULL)"
    )


with Session() as holder, Session() as broker, Session() as waiter, Session() as observer:
    broker.run("SET pgcursus.busy_partition = 'none'")
    waiter.run("SET pgcursus.busy_partition = 'none'")
    holder.run("BEGIN; SELECT publish_now('t', NULL, 'held', 1)")
    broker.run("BEGIN")
    equal(broker.run(add(0)), "appended|0", "an_append_to_another_partition_is_stored")
    equal(broker.run(add(1)), "partition_locked|", "a_locked_partition_is_skipped")
    holder.run("COMMIT")
    equal(broker.run(add(1)), "partition_locked|", "later_appends_are_skipped_too_although_the_partition_is_free_now")
    equal(broker.run(add(2)), "appended|0", "the_following_appends_proceed")
    broker.run("COMMIT")
    equal(broker.run(add(1)), "appended|1", "the_next_transaction_gets_it")

    holder.run("BEGIN; SELECT publish_now('t', NULL, 'held', 0)")
    equal(broker.run(add_event()), "partition_locked", "an_event_for_a_locked_partition_is_skipped")
    holder.run("ROLLBACK")

    # A transaction whose state is locked.
    epoch = psql("SELECT producer_epoch FROM pgcursus_internal.init_producer_id('tx', 100000, 200)")
    producer = psql("SELECT producer_id FROM pgcursus_internal.producers")
    psql(f"SELECT * FROM pgcursus_internal.begin_transaction('tx', '{producer}', {epoch}, 60000)")
    holder.run("BEGIN; SELECT lock_changes('{tx}', '{}', '{}')")
    broker.run("BEGIN")
    equal(
        broker.run(add_transactional(epoch, 1, 3)),
        "transaction_locked",
        "a_transaction_that_is_being_changed_is_not_waited_for",
    )
    equal(broker.run(add(3)), "partition_locked|", "the_partition_keeps_its_order")
    broker.run("COMMIT")
    holder.run("ROLLBACK")
    equal(broker.run(add_transactional(epoch, 1, 3)), "appended", "it_continues_afterwards")

    # Waiting on another connection.
    holder.run("BEGIN; SELECT publish_now('t', NULL, 'held', 2)")
    equal(
        broker.run(f"SELECT * FROM free_partitions('{{{log_id},{log_id}}}', '{{2,3}}')"),
        "2",
        "a_poll_finds_the_free_partitions",
    )
    with long_timeouts("await_partition"):
        waiter.send(f"SELECT await_partition({log_id}, 2)")
        ok(wait_until_blocked(observer, waiter), "a_session_waits_for_one_partition")
        holder.run("COMMIT")
        equal(waiter.response(), "f", "the_session_gets_the_partition_when_it_is_free")
        equal(broker.run(add(2)), "partition_locked|", "it_is_locked_between_transactions")
        waiter.run("BEGIN")
        waiter.run(f"SELECT adopt_partition_lock({log_id}, 2, true)")
        equal(waiter.run("SHOW synchronous_commit"), "on", "the_transaction_has_the_requested_durability")
        equal(waiter.run(add(2)), "appended|2", "the_received_records_are_stored")
        equal(broker.run(add(2)), "partition_locked|", "the_partition_stays_locked_until_the_commit")
        waiter.run("COMMIT")
        equal(broker.run(add(2)), "appended|3", "other_connections_see_it_as_locked")
        equal(waiter.run(f"SELECT await_partition({log_id}, 2)"), "t", "a_free_partition_is_not_waited_for")
        waiter.run(f"BEGIN; SELECT adopt_partition_lock({log_id}, 2, false); ROLLBACK")
        equal(broker.run(add(2)), "appended|4", "a_roll_back_releases_it_too")
    waiter.run(f"SELECT await_partition({log_id}, 2)")
    broker.run("SET pgcursus.busy_partition = ''")
    equal(broker.run(add(2)), "appended|5", "a_frozen_connection_loses_its_partition_lock")
finish()
