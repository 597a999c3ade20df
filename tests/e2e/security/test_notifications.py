"""The brokers' notification channel stays secret, and a forged notification changes nothing."""

import subprocess

import pytest

from crs2_stream import Stream
from harness import sql

CHANNEL = "SELECT channel FROM pgcursus_internal.cluster_settings"


def test_debug_settings_do_not_reveal_the_channel(shared, topic):
    script = f"""
        BEGIN;
        SET LOCAL client_min_messages = debug5; SET LOCAL trace_notify = on;
        SET LOCAL debug_print_parse = on; SET LOCAL debug_print_plan = on;
        SELECT pg_notify('visible_channel', '');
        SELECT pgcursus.create_topic('{topic}-traced');  -- always notifies the brokers
        SELECT pgcursus.publish('{topic}', key => 'k', payload => 'v'), pgcursus.listen('{topic}');
        COMMIT"""
    done = subprocess.run(["psql", "-Xd", shared.dsn, "-c", script], capture_output=True, text=True, check=True)
    assert "Async_Notify(visible_channel)" in done.stderr
    assert sql(shared.dsn, CHANNEL)[0][0] not in done.stdout + done.stderr


def test_forged_notifications_neither_close_a_stream_nor_hide_records(shared, broker, second_broker, client, topic):
    client.publish(topic, "a")
    log = sql(shared.dsn, f"SELECT log_id FROM pgcursus_internal.topic_definitions WHERE name = '{topic}'")[0][0]
    forged = [
        ("control", f"stream 999999999 0 {topic} g"),
        ("control", f"stream ffff 1 0 {topic} g"),
        ("control", "epoch 2000000000"),
        ("control", f"trimmed {log} 0 1000"),
        ("control", f"log {log}"),
        ("control", f"topic {topic}"),
        ("control", f"unreplicated {log} 7"),
        ("control", "group g"),
        ("append", f"ffff {log}:0=1000000"),
    ]
    with Stream(broker, topic, group="g") as stream:
        assert stream.payloads(1) == [b"a"]
        sql(shared.dsn, "".join(f"SELECT pgcursus_internal.notify_brokers('{k}', '{p}');" for k, p in forged))
        for message in "bcd":
            with second_broker.client() as other:  # its notification follows the forged ones
                other.publish(topic, message)
            assert stream.payloads(1) == [message.encode()]
    assert [record.payload for record in client.consume(topic).records] == [b"a", b"b", b"c", b"d"]


@pytest.mark.slow
def test_only_a_later_claim_closes_the_stream_of_a_lone_broker(start_broker, database):
    broker, claim = start_broker(database), "SELECT pgcursus_internal.claim_push('t', 0, 'g')"
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "a")
        [[stale]] = sql(database, claim)
        with Stream(broker, "t", group="g") as stream:
            assert stream.payloads(1) == [b"a"]
            sql(database, f"SELECT pgcursus_internal.notify_brokers('control', 'stream {int(stale) + 1} 0 t g')")
            for message in "bcd":
                sql(database, f"SELECT pgcursus.publish('t', 'k', '{message}')")
                assert stream.payloads(1) == [message.encode()]
            sql(database, claim)  # as a broker that has just started would
            assert stream.end()["reason"] == "removed"
