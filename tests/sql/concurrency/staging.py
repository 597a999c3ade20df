#!/usr/bin/env python3
"""publish() beside other transactions: it waits for nobody, and what commits gets into the log once and in order."""

import os
import sys

from sessions import Session, create_topic, equal, finish, ok, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 2") + ";" + create_topic("u", "_partitions => 1"))
DRAIN = "SELECT partition, record_count, is_held FROM relay_outbox_records() ORDER BY 1"
LOG = (
    "SELECT string_agg(convert_from(payload, 'UTF8'), ' ' ORDER BY \"offset\") FROM records"
    " WHERE topic = '{}' AND partition = 0"
)


def publish(payload, topic="t", partition=0):
    return f"SELECT count(pgcursus.publish('{topic}', 'k', '{payload}', {partition}))"


with Session() as one, Session() as two, Session() as drainer:
    # Nobody waits, whatever is open; a long transaction delays its own records only.
    one.run("BEGIN; " + publish("a1"))
    two.run("SET lock_timeout = '5s'; BEGIN ISOLATION LEVEL SERIALIZABLE; " + publish("b1") + ";" + publish("b", "u"))
    one.run(publish("a", "u"))
    equal(drainer.run(DRAIN), "", "nothing_is_moved_before_the_commit")
    two.run(publish("b2") + "; COMMIT")
    equal(drainer.run(DRAIN), "0|2|f\n0|1|f", "what_has_committed_is_moved_at_once")
    equal(drainer.run(DRAIN), "", "and_only_once")
    one.run(publish("a2") + "; COMMIT")
    one.run("BEGIN; " + publish("never") + "; ROLLBACK")
    equal(drainer.run(DRAIN), "0|2|f\n0|1|f", "the_longer_transaction_follows_when_it_commits")
    equal(drainer.run(LOG.format("t")), "b1 b2 a1 a2", "in_the_order_of_the_calls")

    # The younger transaction commits first, and the older one publishes after that.
    one.run("BEGIN; SELECT count(pg_current_xact_id())")
    two.run(publish("first"))
    one.run(publish("second") + "; COMMIT")
    drainer.run(DRAIN)
    ok(drainer.run(LOG.format("t")).endswith("a2 first second"), "who_could_have_seen_a_record_comes_after_it")

    # Much has piled up, in one transaction and many, and an older one commits while it is moved.
    one.run("BEGIN; " + publish("late", "u"))
    two.run("SELECT count(publish('u', NULL, n)) FROM generate_series(1, 5000) n")
    equal(drainer.run("SELECT record_count, more FROM relay_outbox_records()"), "2000|t", "a_step_is_bounded")
    one.run("COMMIT")
    equal(drainer.run("SELECT record_count, more FROM relay_outbox_records()"), "2000|t", "the_next_goes_on")
    two.run(publish("last", "u"))
    equal(drainer.run("SELECT record_count, more FROM relay_outbox_records()"), "1002|f", "until_nothing_is_left")
    equal(
        drainer.run(LOG.format("u")).split()[2:],
        [str(n) for n in range(1, 2001)] + ["late"] + [str(n) for n in range(2001, 5001)] + ["last"],
        "everything_is_in_the_log_once_and_in_order",
    )
    equal(drainer.run("SELECT count(*) FROM outbox_progress"), "1", "one_row_says_how_far_it_came")

    # Somebody has a partition, and does not let go.
    one.run("BEGIN; SELECT publish_now('t', 'k', 'held', 0)")
    two.run(publish("x1") + ";" + publish("y", partition=1))
    equal(drainer.run(DRAIN), "0|0|t\n1|1|f", "a_busy_partition_holds_up_no_other")
    held = "SELECT partition, record_count, is_held FROM relay_held_records(0, 0)"
    equal(drainer.run(held), "0|0|t", "whoever_waits_for_it_gives_up_soon")
    two.run(publish("x2"))
    one.run("COMMIT")
    equal(drainer.run(DRAIN), "0|0|t", "later_records_do_not_overtake_those_that_are_held")
    equal(drainer.run(held), "0|2|f", "a_partition_that_is_free_again_gets_them")
    equal(drainer.run(held), "", "and_none_is_held_any_more")
    ok(drainer.run(LOG.format("t")).endswith("second held x1 x2"), "in_order")

    # Large enough for several rows, all of which stay behind.
    psql(create_topic("full", "_partitions => 1"))
    one.run("BEGIN; SELECT publish_now('full', 'k', 'held')")
    psql(
        """SELECT pgcursus.publish('full', n, repeat('x', 200000), NULL, 'e', 'm', 'epoch', '{"h": "v"}', (n % 3)::text)
              FROM generate_series(1, 4) n"""
    )
    drainer.run(DRAIN)
    one.run("ROLLBACK")
    drainer.run(held)
    equal(
        drainer.run(
            "SELECT text_of(key), length(payload), event_type, metadata, timestamp = 'epoch', headers FROM read('full', 0)"
        ),
        "\n".join(f'{n}|200000|e|m|t|{{"h": "v"}}' for n in (1, 2, 3)),
        "held_records_keep_all_they_have_and_come_once",
    )

    # At once, in the order of everybody.
    one.run("BEGIN; SELECT * FROM publish_batch_now('t', ARRAY['order-123', 'b'], ARRAY['n1', 'n2'])")
    two.send("SELECT count(*) FROM publish_batch_now('t', ARRAY['b', 'order-123'], ARRAY['n3', 'n4'])")
    ok(wait_until_blocked(drainer, two), "who_publishes_now_waits")
    equal(
        one.run("SELECT count(*) FROM publish_batch_now('t', ARRAY['b', 'order-123'], ARRAY['n5', 'n6'])"),
        "2",
        "and_holds_nothing_that_the_other_one_wants",
    )
    one.run("COMMIT")
    equal(two.answer(), "2", "and_then_goes_on")

    # One drainer at a time, and only with fresh eyes.
    two.run(publish("z"))
    one.run("BEGIN; " + DRAIN)
    equal(drainer.run(DRAIN), "", "a_second_drainer_does_nothing")
    one.run("ROLLBACK")
    drainer.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
    ok("requires isolation level READ COMMITTED" in drainer.run(DRAIN), "an_old_snapshot_is_refused")
    drainer.run("ROLLBACK")
    equal(drainer.run(DRAIN), "0|1|f", "what_a_drainer_did_not_commit_the_next_one_does")

    # Without a node.
    one.run("BEGIN; SELECT publish_now('t', 'k', 'held', 0)")
    two.run(publish("o1") + ";" + publish("o2", partition=1) + "; CALL drain_outbox()")
    equal(two.run("SELECT count(*) FROM outbox_records"), "1", "by_hand_all_is_moved_but_what_somebody_holds")
    one.run("COMMIT; CALL drain_outbox()")
    equal(two.run("SELECT count(*) FROM outbox_records"), "0", "and_that_the_next_time")

    # A snapshot that shows a log which has been removed.
    truncate = "SELECT count(*) FROM truncate_topic('gone', NULL)"
    delete = "SELECT delete_topic('gone', false)"
    changes = {
        "truncation": truncate,
        "deletion": delete,
        "re_creation": delete + ";" + create_topic("gone"),
        "change_and_truncation": create_topic("gone", "_retention_hours => 7") + ";" + truncate,
    }
    for level, call in (
        ("REPEATABLE READ", publish("x", "gone")),
        ("SERIALIZABLE", "SELECT publish_batch('gone', ARRAY[1], ARRAY[1])"),
    ):
        for name, change in changes.items():
            two.run(create_topic("gone", "_retention_hours => 1"))
            one.run(f"BEGIN ISOLATION LEVEL {level}; SELECT 1")
            two.run(change)
            said = one.run(call + "; ROLLBACK")
            ok('could not publish to topic "gone"' in said, f"publishing_fails_after_a_{name}_at_{level}", said)
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    two.run("SELECT delete_topic('full', false)")
    equal(one.run(publish("x", "gone")), "1", "the_deletion_of_another_topic_does_not_matter")
    equal(two.run(truncate), "1", "a_transaction_that_has_published_does_not_block_a_truncation")
    one.run("COMMIT")
    ok(
        'dropped 1 published records: topic "gone"' in two.run("CALL drain_outbox()"),
        "drain_outbox_reports_dropped_records",
    )

    # The drainer rests, and is told. Not while somebody who was not asked to tell has something to commit.
    one.run("BEGIN; " + publish("r1"))
    equal(drainer.run("SELECT set_relay_idle(true)"), "f", "a_drainer_does_not_rest_beside_an_open_transaction")
    one.run("COMMIT")
    equal(drainer.run("SELECT set_relay_idle(true)"), "f", "nor_while_there_is_something_to_move")
    drainer.run(DRAIN)
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    equal(drainer.run("SELECT listen_for_notifications(); SELECT set_relay_idle(true)").strip(), "t", "else_it_may")
    one.run(publish("r2") + "; " + publish("r3") + "; COMMIT")
    equal(drainer.run("SELECT 1").count('"staged"'), 1, "then_a_transaction_tells_it_once")
    equal(drainer.run("SELECT set_relay_idle(false)"), "f", "until_it_looks_by_itself_again")
    one.run(publish("r4"))
    equal(drainer.run("SELECT 1"), "1", "and_nobody_tells")
finish()
