#!/usr/bin/env python3
"""A direct append from SQL never overtakes a record that publish() has accepted, and does not stop the relay."""

from sessions import Session, create_topic, equal, finish, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 1; _event_sourcing => true") + ";" + create_topic("u", "_partitions => 1"))
RELAY = "SELECT coalesce(sum(record_count), 0), bool_or(is_held) FROM relay_outbox_records()"
HELD = "SELECT record_count, is_held FROM relay_held_records(0, 0)"


def publish(payload, topic="t", more=""):
    return f"SELECT count(publish('{topic}', 'k', '{payload}'{more}))"


def now(payload):
    return f"SELECT count(publish_now('t', 'k', '{payload}'))"


def appended():
    """The payloads that were appended since the last call."""
    return psql("SELECT string_agg(convert_from(payload, 'UTF8'), ' ') FROM pgcursus.consume('g', 't')")


with Session() as one, Session() as two, Session() as relay:
    one.run(
        ";".join([publish(1), now(2), publish(3), "SELECT publish_batch_now('t', '{k,k}'::text[], '{4,5}'::text[])"])
    )
    one.run(publish(6) + "; SELECT append_stream('t', 'k', 1, 'Paid', '7')")
    equal(appended(), "1 2 3 4 5 6 7", "each_direct_append_follows_the_committed_records")
    one.run(f"BEGIN; {publish(1)}; {now(2)}; {publish(3)}; COMMIT")
    relay.run(RELAY)
    equal(appended(), "1 2 3", "and_those_of_its_own_transaction")
    once = publish(1, more=", idempotency_key => 'once'")
    one.run(";".join([once, once, now(2), once]))
    relay.run(RELAY)
    equal(appended(), "1 2", "idempotency_keys_apply")

    for ending, expected in ("COMMIT", "1 2 3"), ("ROLLBACK", "1 3"):
        name = f"_before_a_{ending.lower()}"
        two.run(publish(1))
        one.run("BEGIN; " + now(2))
        two.run(publish("other", "u"))
        equal(relay.run(RELAY), "1|t", "the_relay_passes_a_flushed_record" + name)
        equal(relay.run("SELECT was_missed FROM check_outbox_delay()"), "f", "it_does_not_count_as_missed" + name)
        equal(relay.run(HELD), "0|t", "the_relay_waits_for_its_partition" + name)
        one.run(ending)
        two.run(publish(3))
        equal(relay.run(RELAY), "0|t", "a_later_record_is_held_behind_it" + name)
        relay.run(HELD)
        equal(appended(), expected, "the_records_are_appended_once_and_in_order" + name)
        equal(relay.run(HELD), "", "nothing_remains_held" + name)

    # The relay has taken the record, and has found the partition locked.
    one.run("BEGIN; " + now(1))
    two.run(publish(2))
    relay.run("BEGIN; " + RELAY)
    one.send(now(3))
    wait_until_blocked(two, one)
    relay.run("COMMIT")
    one.response()
    one.run("COMMIT")
    equal(appended(), "1 2 3", "a_record_that_the_relay_puts_back_is_not_overtaken")

finish()
