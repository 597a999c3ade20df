#!/usr/bin/env python3
"""Delayed delivery with concurrent transactions, and its cost with many records and an old snapshot."""

# pytest: gate

from sessions import Session, create_topic, equal, finish, ok, pages, psql, wait_until_blocked

psql(";".join(create_topic(name, "_partitions => 1") for name in ("t", "limited", "many")))
DELIVER = "SELECT record_count FROM deliver_due_records()"
MAKE_DUE = (
    "UPDATE delayed_records SET deliver_at = now() - interval '1 hour' WHERE id = {} "
    "RETURNING count_delayed_records(log_id, 0, deliver_at)"
)


def later(topic="t"):
    return f"SELECT publish('{topic}', payload => 'v', deliver_at => now() + interval '1 day')"


with Session() as one, Session() as two, Session() as relay:
    # Cancellation against delivery.
    record = one.run(later())
    one.run(MAKE_DUE.format(record))
    equal(one.run(f"BEGIN; SELECT cancel_delayed('t', {record})"), "t", "a_due_record_can_be_cancelled")
    equal(relay.run(DELIVER), "0", "delivery_skips_it_without_waiting")
    two.run(MAKE_DUE.format(two.run(later())))
    equal(relay.run(DELIVER), "1", "and_delivers_later_ones")
    one.run("ROLLBACK")
    equal(relay.run(DELIVER), "1", "it_is_delivered_if_the_cancellation_rolls_back")

    record = one.run(later())
    one.run(MAKE_DUE.format(record))
    equal(relay.run("BEGIN; " + DELIVER), "1", "delivery_takes_a_record")
    one.send(f"SELECT cancel_delayed('t', {record})")
    ok(wait_until_blocked(two, one), "a_concurrent_cancellation_waits")
    relay.run("COMMIT")
    equal(one.response(), "f", "and_loses")

    one.run(MAKE_DUE.format(one.run("BEGIN; " + later())))
    equal(relay.run(DELIVER), "0", "an_uncommitted_record_is_not_delivered")
    equal(relay.run("SELECT count(*) FROM relay_outbox_records(); SELECT set_relay_idle(true)")[-1], "f", "nor_missed")
    one.run("COMMIT")
    equal(relay.run(DELIVER), "1", "a_record_that_commits_after_its_time_is_delivered")

    known = relay.run("SELECT count_delay_changes(0)")
    WATCH = f"SELECT count_delay_changes({known})"
    one.run("SELECT publish('t', payload => 'now')")
    equal(relay.run(WATCH), known, "an_immediate_record_does_not_cause_a_step_of_delivery")
    one.run("BEGIN; " + later())
    equal(relay.run(WATCH), "0", "an_open_transaction_keeps_the_relay_checking")
    one.run("COMMIT")
    ok(int(relay.run(WATCH)) > int(known), "a_delayed_record_causes_a_step")

    for session in one, two:
        session.run("BEGIN ISOLATION LEVEL SERIALIZABLE; " + later())
    equal(
        [session.run(later() + "; COMMIT").isdigit() for session in (one, two)],
        [True] * 2,
        "publishers_do_not_conflict",
    )

    # The limit.
    one.run("UPDATE broker_limits SET max_delayed_records_per_topic = 3")
    FULL = 'topic "limited" has reached the limit of 3 delayed records'
    ok(FULL in one.run(later("limited") + " FROM generate_series(1, 4)"), "one_transaction_cannot_exceed_the_limit")
    records = [one.run(later("limited")) for _ in range(3)]
    ok(FULL in one.run(later("limited")), "the_limit_holds_before_the_relay_has_counted")
    relay.run(DELIVER)
    ok(FULL in one.run(later("limited")), "and_afterwards")
    ok(one.run("SELECT publish('limited', payload => 'now')").isdigit(), "immediate_records_are_not_limited")
    one.run(f"SELECT cancel_delayed('limited', {records[0]}); " + MAKE_DUE.format(records[1]))
    relay.run(DELIVER)
    equal([one.run(later("limited")).isdigit() for _ in range(3)], [True, True, False], "removed_records_make_room")
    one.run("UPDATE broker_limits SET max_delayed_records_per_topic = DEFAULT")

    # Cost. A B-tree has the same depth for this many records as for a million.
    def costs():
        relay.run("CALL drain_outbox()")
        return {
            "publish": pages(one, "SELECT publish('many', payload => 'v')"),
            "delayed publish": pages(one, later("many")),
            "idle step": pages(relay, DELIVER),
        }

    before = costs()
    one.run(
        """INSERT INTO delayed_records (deliver_at, log_id, partition, byte_count, topic, payload)
           SELECT now() + interval '1 day' + n * interval '1 s', t.log_id, 0, 1, t.name, 'v'
             FROM topic_definitions t, generate_series(1, 120000) n WHERE t.name = 'many'"""
    )
    after = costs()
    for name in before:
        ok(after[name] <= before[name] + 10, f"pending_records_add_no_cost: {name}", before, after)

    # A burst under an old snapshot.
    two.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM topic_definitions")
    one.run(
        """INSERT INTO delayed_records (deliver_at, log_id, partition, byte_count, topic, payload)
           SELECT now(), t.log_id, 0, 1, t.name, 'burst' FROM topic_definitions t, generate_series(1, 10000)
            WHERE t.name = 'many'"""
    )
    relay.run("SELECT advance_clock('1 ms'); SELECT count(*) FROM relay_outbox_records()")
    equal(relay.run("SELECT * FROM deliver_due_records()"), "1000|0", "a_step_is_bounded")
    one.run("SELECT publish('t', payload => 'meanwhile')")
    equal(
        relay.run("SELECT topic, record_count FROM relay_outbox_records() ORDER BY 1"),
        "many|1000\nt|1",
        "a_burst_leaves_room_for_other_records",
    )
    relay.run("CALL drain_outbox()")
    equal(one.run("SELECT count(*) FROM records WHERE payload = 'burst'"), "10000", "drain_outbox_delivers_the_rest")
    cost = pages(relay, DELIVER)
    ok(cost <= after["idle step"] + 10, "an_old_snapshot_adds_no_cost", cost, after)
    two.run("COMMIT")
finish()
