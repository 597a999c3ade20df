#!/usr/bin/env python3
"""publish() with concurrent transactions: it never blocks, and committed records reach the log exactly once and in
order.
"""


from sessions import Session, create_topic, equal, finish, ok, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 2") + ";" + create_topic("u", "_partitions => 1"))
RELAY = "SELECT partition, record_count, is_held FROM relay_outbox_records() ORDER BY 1, log_id"
LOG = (
    "SELECT string_agg(convert_from(payload, 'UTF8'), ' ' ORDER BY \"offset\") FROM records"
    " WHERE topic = '{}' AND partition = 0"
)


def publish(payload, topic="t", partition=0):
    return f"SELECT count(pgcursus.publish('{topic}', 'k', '{payload}', {partition}))"


with Session() as one, Session() as two, Session() as relay:
    # Open transactions block nothing; a long transaction delays only its own records.
    one.run("BEGIN; " + publish("a1"))
    two.run(
        "BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL lock_timeout = '5s'; " + publish("b1") + ";" + publish("b", "u")
    )
    one.run(publish("a", "u"))
    equal(relay.run(RELAY), "", "nothing_is_moved_before_the_commit")
    two.run(publish("b2") + "; COMMIT")
    equal(relay.run(RELAY), "0|2|f\n0|1|f", "committed_records_are_relayed_immediately")
    equal(relay.run(RELAY), "", "records_are_relayed_only_once")
    one.run(publish("a2") + "; COMMIT")
    one.run("BEGIN; " + publish("never") + "; ROLLBACK")
    equal(relay.run(RELAY), "0|2|f\n0|1|f", "the_longer_transaction_follows_when_it_commits")
    equal(relay.run(LOG.format("t")), "b1 b2 a1 a2", "in_the_order_of_the_calls")

    # The younger transaction commits first, and the older one publishes after that.
    one.run("BEGIN; SELECT count(pg_current_xact_id())")
    two.run(publish("first"))
    one.run(publish("second") + "; COMMIT")
    relay.run(RELAY)
    ok(
        relay.run(LOG.format("t")).endswith("a2 first second"),
        "a_transaction_that_could_see_a_record_is_ordered_after_it",
    )

    # A large backlog from one big and many small transactions. An older transaction commits while it is relayed.
    one.run("BEGIN; " + publish("late", "u"))
    two.run("SELECT count(publish('u', NULL, n)) FROM generate_series(1, 5000) n")
    equal(relay.run("SELECT record_count, more FROM relay_outbox_records()"), "2000|t", "a_step_is_bounded")
    one.run("COMMIT")
    equal(relay.run("SELECT record_count, more FROM relay_outbox_records()"), "2000|t", "the_next_continues")
    two.run(publish("last", "u"))
    equal(
        relay.run("SELECT record_count, more FROM relay_outbox_records()"),
        "1002|f",
        "the_relay_continues_until_the_outbox_is_empty",
    )
    equal(
        relay.run(LOG.format("u")).split()[2:],
        [str(n) for n in range(1, 2001)] + ["late"] + [str(n) for n in range(2001, 5001)] + ["last"],
        "everything_is_in_the_log_once_and_in_order",
    )
    equal(relay.run("SELECT count(*) FROM outbox_progress"), "1", "one_row_stores_the_relay_progress")

    # A long transaction has locked a partition.
    one.run("BEGIN; SELECT publish_now('t', 'k', 'held', 0)")
    two.run(publish("x1") + ";" + publish("y", partition=1))
    equal(relay.run(RELAY), "0|0|t\n1|1|f", "a_locked_partition_blocks_no_other")
    held = "SELECT partition, record_count, is_held FROM relay_held_records(0, 0)"
    equal(relay.run(held), "0|0|t", "waiting_for_it_times_out_quickly")
    two.run(publish("x2"))
    one.run("COMMIT")
    equal(relay.run(RELAY), "0|0|t", "later_records_do_not_overtake_those_that_are_held")
    equal(relay.run(held), "0|2|f", "a_partition_that_is_free_again_gets_them")
    equal(relay.run(held), "", "no_partition_is_held_any_more")
    ok(relay.run(LOG.format("t")).endswith("second held x1 x2"), "in_order")

    # A backlog that fills several batches, none of which can be appended.
    psql(create_topic("full", "_partitions => 1"))
    one.run("BEGIN; SELECT publish_now('full', 'k', 'held')")
    psql(
        """SELECT pgcursus.publish('full', n, repeat('x', 200000), NULL, 'e', 'm', 'epoch', '{"h": "v"}', (n % 3)::text)
              FROM generate_series(1, 4) n"""
    )
    relay.run(RELAY)
    one.run("ROLLBACK")
    relay.run(held)
    equal(
        relay.run(
            "SELECT text_of(key), length(payload), event_type, metadata, timestamp = 'epoch', headers FROM read('full', 0)"
        ),
        "\n".join(f'{n}|200000|e|m|t|{{"h": "v"}}' for n in (1, 2, 3)),
        "held_records_keep_all_they_have_and_come_once",
    )

    # publish_batch_now() locks partitions in the standard order.
    one.run("BEGIN; SELECT * FROM publish_batch_now('t', ARRAY['order-123', 'b'], ARRAY['n1', 'n2'])")
    two.send("SELECT count(*) FROM publish_batch_now('t', ARRAY['b', 'order-123'], ARRAY['n3', 'n4'])")
    ok(wait_until_blocked(relay, two), "publish_now_waits")
    equal(
        one.run("SELECT count(*) FROM publish_batch_now('t', ARRAY['b', 'order-123'], ARRAY['n5', 'n6'])"),
        "2",
        "publish_now_holds_no_lock_that_the_other_session_needs",
    )
    one.run("COMMIT")
    equal(two.response(), "2", "publish_now_continues_after_the_wait")

    # Only one relay runs at a time, and it needs a fresh snapshot.
    two.run(publish("z"))
    one.run("BEGIN; " + RELAY)
    equal(relay.run(RELAY), "", "a_second_relay_does_nothing")
    one.run("ROLLBACK")
    relay.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
    ok("requires isolation level READ COMMITTED" in relay.run(RELAY), "an_old_snapshot_is_rejected")
    relay.run("ROLLBACK")
    equal(relay.run(RELAY), "0|1|f", "the_next_relay_repeats_an_uncommitted_step")

    # Without a broker.
    one.run("BEGIN; SELECT publish_now('t', 'k', 'held', 0)")
    two.run(publish("o1") + ";" + publish("o2", partition=1) + "; CALL drain_outbox()")
    equal(two.run("SELECT count(*) FROM outbox_records"), "1", "a_manual_relay_moves_all_but_locked_partitions")
    one.run("COMMIT; CALL drain_outbox()")
    equal(two.run("SELECT count(*) FROM outbox_records"), "0", "the_next_relay_moves_the_locked_partition")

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

    # An idle relay is woken by a notification. It cannot go idle while an open transaction has published without
    # notifying.
    one.run("BEGIN; " + publish("r1"))
    equal(relay.run("SELECT set_relay_idle(true)"), "f", "the_relay_does_not_go_idle_during_an_open_transaction")
    one.run("COMMIT")
    equal(relay.run("SELECT set_relay_idle(true)"), "f", "the_relay_does_not_go_idle_while_the_outbox_has_records")
    relay.run(RELAY)
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    equal(
        relay.run("SELECT listen_for_notifications(); SELECT set_relay_idle(true)").strip(),
        "t",
        "otherwise_it_goes_idle",
    )
    one.run(publish("r2") + "; " + publish("r3") + "; COMMIT")
    equal(relay.run("SELECT 1").count('"staged"'), 1, "a_transaction_notifies_an_idle_relay_once")
    equal(relay.run("SELECT set_relay_idle(false)"), "f", "the_relay_resumes_polling")
    one.run(publish("r4"))
    equal(relay.run("SELECT 1"), "1", "a_polling_relay_is_not_notified")
finish()
