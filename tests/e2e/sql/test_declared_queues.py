"""Every interface rejects a queue that its topic has not declared (docs/guides/queues.md#declaring-queues)."""

import contextlib

import pytest

import kafka_wire
import srwv_wire
from harness import sql
from rest_client import Rest

INVALID_REQUEST, SRWV_INVALID_REQUEST = 42, 2


def test_only_a_declared_queue_can_subscribe(broker, new_name):
    topic, declared, other = new_name(), new_name(), new_name()
    sql(broker.dsn, f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"pgcursus.declared.queues": "{declared}"}}')""")
    reason = f'queue "{other}" is not declared for topic "{topic}", which allows only "{declared}"'

    with contextlib.closing(kafka_wire.Client(broker.listen)) as kafka:
        accepted, rejected = (
            kafka.call("share_group_heartbeat", 1, group_id=group, member_id="m" * 22, subscribed_topic_names=[topic])
            for group in (declared, other)
        )
    assert accepted["error_code"] == 0
    assert (rejected["error_code"], rejected["error_message"]) == (INVALID_REQUEST, reason)

    with srwv_wire.Client(broker.listen) as srwv:
        srwv.call("share_group_heartbeat", group_id=declared, topics=[topic])
        with pytest.raises(srwv_wire.Rejected, match=f"^{SRWV_INVALID_REQUEST} "):
            srwv.call("share_group_heartbeat", group_id=other, topics=[topic])

    assert Rest(broker).take(topic, declared).status == 200
    response = Rest(broker).take(topic, other)
    assert response.status == 400 and reason in str(response.body)
    assert sql(broker.dsn, f"""SELECT FROM pgcursus.groups WHERE "group" = '{other}'""") == []
