#!/usr/bin/env python3
"""The end of a transaction races with its appends, producer initialization, offset commits and rebalances."""


from sessions import Session, append, create_topic, equal, finish, ok, psql, wait_until_blocked

PRODUCER = "(SELECT producer_id FROM producers WHERE transactional_id = '{0}')"


def init(name):
    return f"SELECT producer_epoch FROM init_producer_id('{name}', 100000, 200)"


def begin(name, epoch):
    return f"SELECT state FROM begin_transaction('{name}', '{producer(name)}', {epoch}, 60000)"


def end(name, epoch, commit=True):
    return f"SELECT coalesce(error_code, state) FROM end_transaction('{name}', '{producer(name)}', {epoch}, {commit}, NULL, 200)"


def add(name, epoch, number, partition=0, requested=None):
    return (
        f"SELECT status, base_offset FROM append_transactional({LOG}, NULL, {partition}, 1, '{name}', '{producer(name)}',"
        f" {epoch}, {partition if requested is None else requested}, ARRAY[{number}], ARRAY['x'::bytea], NULL, NULL, NULL, NULL,"
        " NULL)"
    )


def producer(name):
    return psql(f"SELECT producer_id FROM pgcursus_internal.producers WHERE transactional_id = '{name}'")


def start(session, name):
    epoch = session.run(init(name))
    session.run(begin(name, epoch))
    return epoch


psql(create_topic("t", "_partitions => 3"))
LOG = psql("SELECT log_id FROM pgcursus_internal.topic_definition('t')")

with Session() as first, Session() as second, Session() as third, Session() as observer:
    # An append in flight, then the end: the end waits, and its marker follows the record.
    epoch = start(first, "a")
    first.run("BEGIN")
    equal(first.run(add("a", epoch, 1)), "appended|0", "a_record_is_appended")
    second.send(end("a", epoch))
    ok(wait_until_blocked(observer, second), "the_end_waits_for_the_append")
    first.run("COMMIT")
    equal(second.response(), "committed", "the_end_commits_the_append_it_waited_for")
    equal(
        psql("SELECT string_agg(kind::text, ' ' ORDER BY base_offset) FROM pgcursus_internal.record_batches"),
        "0 1",
        "the_marker_is_last",
    )

    # The end in flight, then an append: the append is rejected.
    epoch = start(first, "a")
    first.run("BEGIN")
    equal(first.run(end("a", epoch, False)), "aborted", "an_end_is_in_progress")
    second.send(add("a", epoch, 1))
    ok(wait_until_blocked(observer, second), "an_append_waits_for_it")
    first.run("COMMIT")
    equal(second.response(), "not_open|", "the_waiting_append_finds_the_transaction_ended")

    # A new producer epoch races with the old epoch's commit: the first one wins, and there is one outcome.
    epoch = start(first, "a")
    first.run(add("a", epoch, 1))
    first.run("BEGIN")
    equal(first.run(end("a", epoch)), "committed", "a_commit_is_in_progress")
    second.send(init("a"))
    ok(wait_until_blocked(observer, second), "a_new_epoch_waits_for_it")
    first.run("COMMIT")
    equal(second.response(), str(int(epoch) + 1), "the_new_epoch_leaves_the_transaction_committed")
    epoch = second.run("SELECT producer_epoch FROM producers WHERE transactional_id = 'a'")
    second.run(begin("a", epoch))
    second.run(add("a", epoch, 1))
    first.run("BEGIN")
    first.run(init("a"))
    second.send(end("a", epoch))
    ok(wait_until_blocked(observer, second), "a_commit_waits_for_a_new_epoch")
    first.run("COMMIT")
    ok("producer_fenced" in second.response(), "the_old_producer_is_fenced")
    equal(
        psql(
            f"SELECT state FROM pgcursus_internal.transaction_states WHERE transactional_id = 'a' AND producer_epoch = {epoch}"
        ),
        "aborted",
        "the_new_epoch_has_aborted_it",
    )

    # Two concurrent initializations of a new transactional id.
    first.run("BEGIN")
    equal(first.run(init("new")), "0", "a_first_initialization")
    second.send(init("new"))
    ok(wait_until_blocked(observer, second), "another_one_waits")
    first.run("COMMIT")
    equal(second.response(), "1", "the_waiting_request_is_served_next")

    # Lock order: an append batch for partitions 0 and 2 locks the transaction first.
    epoch = start(first, "b")
    first.run(add("b", epoch, 1, 2))
    first.run("BEGIN")
    first.run("SELECT pg_advisory_xact_lock_shared(transaction_lock_key('b'))")
    first.run(append("t", "plain"))
    second.send(end("b", epoch))
    ok(wait_until_blocked(observer, second), "the_end_waits_before_it_locks_any_partition")
    equal(first.run(add("b", epoch, 2, 2)).split("|")[0], "appended", "the_append_batch_continues_while_the_end_waits")
    first.run("COMMIT")
    equal(second.response(), "committed", "the_end_completes_after_the_append_batch")

    # A commit batch takes all locks, in the standard order, before its first change.
    epochs = {name: start(first, name) for name in "de"}
    first.run(add("d", epochs["d"], 1, 2))
    first.run(add("e", epochs["e"], 1, 0))
    first.run("BEGIN")
    equal(first.run("SELECT lock_changes('{e,d}', '{d,e}', '{}')"), "", "two_ends_share_a_commit_batch")
    second.send("SELECT pg_advisory_xact_lock_shared(transaction_lock_key('e'))")
    ok(wait_until_blocked(observer, second), "an_append_waits_for_an_ending_transaction")
    third.send(append("t", "plain"))
    ok(wait_until_blocked(observer, third), "a_plain_append_to_its_partition_waits_too")
    equal(first.run(end("d", epochs["d"])), "committed", "one_ends")
    equal(first.run(end("e", epochs["e"])), "committed", "the_other_ends_although_its_partition_comes_earlier")
    first.run("COMMIT")
    second.response()
    third.response()
    first.run("BEGIN")
    first.run("SELECT lock_changes('{d,e}', '{}', '{}')")
    second.run("SET lock_timeout = '20s'")
    equal(
        second.run(append("t", "plain")).split("|")[0],
        "appended",
        "a_change_that_ends_no_transaction_locks_no_partition",
    )
    second.run("RESET lock_timeout")
    first.run("COMMIT")

    # The same request in two partitions at once: only one is appended.
    epoch = start(first, "c")
    first.run("BEGIN")
    equal(first.run(add("c", epoch, 1, 0, -1)).split("|")[0], "appended", "a_request_is_served")
    second.send(add("c", epoch, 1, 1, -1))
    ok(wait_until_blocked(observer, second), "the_same_one_elsewhere_waits")
    first.run("COMMIT")
    ok("concurrently appended" in second.response(), "the_waiting_request_must_retry")
    equal(second.run(add("c", epoch, 1, 1, -1)).split("|")[0], "duplicate", "the_retry_sees_the_outcome")

    # An offset commit during a rebalance.
    psql("SELECT FROM pgcursus_internal.join_group('g', 'm', 't', 600000)")
    member = psql("SELECT member_id FROM pgcursus_internal.group_members")
    second.run(
        f"SELECT error_code FROM add_crs2_transaction_offsets('c', '{producer('c')}', {epoch}, 'g', 't', '{member}', 1, '{{0}}', '{{5}}',"
        " 10000, 200)"
    )
    first.run("BEGIN")
    equal(first.run(end("c", epoch)), "committed", "a_commit_with_offsets_is_in_progress")
    second.send("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM join_group('g', 'n', 't', 600000); COMMIT")
    ok(wait_until_blocked(observer, second), "a_rebalance_waits_for_it")
    equal(
        third.run(f"SELECT status FROM commit_offsets('g', 't', '{member}', 1, NULL, '{{0}}', '{{6}}')"),
        "busy",
        "ordinary_commits_do_not_wait",
    )
    first.run("COMMIT")
    second.response()
    equal(psql("SELECT max(next_offset) >= 5 FROM pgcursus_internal.offset_commits"), "t", "the_offset_is_committed")

    # Two transactions have timed out, and another connection has locked a partition of the first.
    for partition, name in enumerate(("held", "free")):
        third.run(add(name, start(third, name), 1, partition))
        psql(
            f"UPDATE pgcursus_internal.transaction_states SET deadline = now() - interval '{2 - partition} s'"
            f" WHERE transactional_id = '{name}'"
        )
    states = (
        "SELECT string_agg(state, ' ' ORDER BY transaction_id) FROM pgcursus_internal.transaction_states"
        " WHERE transactional_id IN ('held', 'free')"
    )
    overdue = "SELECT done, more FROM abort_overdue_transactions(200)"
    first.run("BEGIN")
    first.run("SELECT publish_now('t', NULL, 'x', 0)")
    equal([second.run(overdue) for _ in range(3)], ["0|t", "1|t", "0|f"], "a_locked_timed_out_transaction_is_skipped")
    equal(psql(states), "open aborted", "a_locked_transaction_does_not_block_another")
    first.run("COMMIT")
    equal(second.run(overdue), "1|t", "the_next_pass_ends_it")
    equal(psql(states), "aborted aborted", "the_transaction_ends_once_it_is_unlocked")
finish()
