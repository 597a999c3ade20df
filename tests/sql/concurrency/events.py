#!/usr/bin/env python3
"""Two connections append to one stream: one waits and then gets a version conflict, even in another partition."""


from sessions import Session, create_topic, equal, finish, ok, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 2; _event_sourcing => true"))


def append(key, version, partition=0):
    return (
        "SELECT status, event_statuses, event_values, base_offset FROM append_events((SELECT log_id FROM"
        f" topic_definition('t')), NULL, {partition}, false, 1, ARRAY['{key}'::bytea], ARRAY[{version}::bigint],"
        " ARRAY['x'::bytea], NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)"
    )


with Session() as first, Session() as second, Session() as observer:
    first.run("BEGIN")
    equal(first.run(append("a", 1)), "appended|||0", "the_first_appends")
    second.send(append("a", 1))
    ok(wait_until_blocked(observer, second), "the_second_waits_for_its_end")
    first.run("COMMIT")
    equal(second.response(), "appended|{version_conflict}|{1}|", "the_second_append_conflicts")

    first.run("BEGIN")
    first.run(append("a", 2))
    second.send(append("a", 2))
    ok(wait_until_blocked(observer, second), "again_the_second_waits")
    first.run("ROLLBACK")
    equal(second.response(), "appended|||1", "the_second_appends_when_the_first_did_not")

    # Two brokers choose different partitions, as can happen just after partitions are added.
    first.run("BEGIN")
    equal(first.run(append("b", 1, 0)), "appended|||2", "a_new_stream_begins_in_one_partition")
    second.send(append("b", 1, 1))
    ok(wait_until_blocked(observer, second), "the_other_partition_waits_at_the_unique_key")
    first.run("COMMIT")
    ok(
        "the same event was appended to another partition" in second.response(),
        "the_append_to_the_other_partition_must_retry",
    )
    equal(second.run(append("b", 1, 1)), "appended|{other_partition}|{0}|", "the_retry_returns_the_streams_partition")
    equal(observer.run("SELECT count(*) FROM records WHERE topic = 't' AND key = 'b'"), "1", "there_is_one_event")

    # Two transfers between four aggregates, which append to the two partitions in opposite orders.
    keys = "SELECT array_agg(n::text) FROM generate_series(1, 20) n, topic_definitions t WHERE stream_partition(t, n::text::bytea) = {}"
    (a, d, *_), (b, c, *_) = (observer.run(keys.format(number)).strip("{}").split(",") for number in (0, 1))
    event = "SELECT append_stream('t', '{}'::text, 1, 'Moved', 'x'::text) >= 0"
    first.run(f"BEGIN; SELECT lock_streams('t', ARRAY['{a}', '{b}']); {event.format(a)}")
    second.send(f"BEGIN; SELECT lock_streams('t', ARRAY['{c}', '{d}']); {event.format(c)}; {event.format(d)}; COMMIT")
    wait_until_blocked(observer, second)
    equal(first.run(f"{event.format(b)}; COMMIT"), "t", "lock_streams_prevents_a_deadlock")
    equal(second.response().split(), ["t", "t"], "the_second_transfer_follows")
finish()
