"""BROWSE_MESSAGES: pages of committed records, without a group."""

import json

import pytest

from crs2_producer import Txn
from crs2client import Batch, Record
from harness import sql
from rejection import rejected


def browse(client, topic, **fields):
    request = client.send("BROWSE_MESSAGES", dict(topic=topic, partition="0") | {k: str(v) for k, v in fields.items()})
    page = json.loads(client.response(request).payload)
    batch = client.response(request).batch
    assert (page.pop("status"), batch.topic, batch.partition) == ("OK", topic, 0)
    return [r.offset for r in batch.records], page


def page(next_offset, has_more, earliest=0, end=10):
    return dict(next_offset=next_offset, earliest_offset=earliest, readable_end_offset=end, has_more=has_more)


@pytest.fixture
def filled(client, topic):
    for numbers in (range(7), range(7, 10)):
        client.publish_batch(Batch(topic, records=[Record(b"%d" % n * 100) for n in numbers]))
    return topic


def test_pages_are_contiguous_and_obey_their_limits(client, filled):
    assert browse(client, filled) == (list(range(10)), page(10, False))
    assert browse(client, filled, from_offset=0, max_records=4, max_bytes=1024) == ([0, 1, 2, 3], page(4, True))
    assert browse(client, filled, from_offset=4, max_records=6) == ([4, 5, 6, 7, 8, 9], page(10, False))
    assert browse(client, filled, from_offset=10) == ([], page(10, False))
    assert browse(client, filled, from_offset=2, to_offset=3) == ([2, 3], page(4, False))
    assert browse(client, filled, from_offset=2, to_offset=5, max_records=2) == ([2, 3], page(4, True))
    offsets, rest = browse(client, filled, from_offset=5, max_bytes=400)
    assert offsets[0] == 5 and len(offsets) < 4 and rest == page(offsets[-1] + 1, True)
    assert browse(client, filled, from_offset=5, max_bytes=1)[0] == [5], "at least one record is returned"


def test_only_committed_records_are_returned(client, filled, new_name):
    for stable, result in ((10, "abort"), (12, "commit")):
        txn = Txn(client, new_name()).begin()
        txn.publish(filled, result)
        assert browse(client, filled, from_offset=9) == ([9], page(stable, False, end=stable))
        txn.end(result)
    assert browse(client, filled, from_offset=10, max_records=1) == ([12], page(13, True, end=14))
    assert browse(client, filled, from_offset=13) == ([], page(14, False, end=14))


def test_browsing_starts_at_the_log_start_offset(client, filled, shared):
    sql(
        shared.dsn,
        f"""UPDATE pgcursus_internal.partition_states SET earliest_offset = 7
                         WHERE log_id = (SELECT log_id FROM pgcursus_internal.topic_definitions WHERE name = '{filled}')""",
    )
    assert browse(client, filled) == ([7, 8, 9], page(10, False, earliest=7))


@pytest.mark.parametrize(
    "changes, code, want",
    [
        ({"topic": ""}, "missing_topic", {"command": "BROWSE_MESSAGES"}),
        ({"partition": ""}, "missing_partition", {"command": "BROWSE_MESSAGES"}),
        ({"partition": "x"}, "invalid_partition", {"command": "BROWSE_MESSAGES"}),
        ({"from_offset": "-1"}, "invalid_offset", {"command": "BROWSE_MESSAGES"}),
        ({"to_offset": "x"}, "invalid_offset", {"command": "BROWSE_MESSAGES"}),
        ({"max_records": "0"}, "invalid_max_records", {"maximum": "1000"}),
        ({"max_records": "1001"}, "invalid_max_records", {"maximum": "1000"}),
        ({"max_bytes": "4194305"}, "invalid_max_bytes", {"maximum": "4194304"}),
        ({"topic": "nope"}, "topic_not_found", {"topic": "nope"}),
        ({"partition": "1"}, "partition_not_found", {"partition": "1"}),
        (
            {"from_offset": str((1 << 64) - 1)},
            "OFFSET_OUT_OF_RANGE",
            {"requested": str((1 << 64) - 1), "earliest": "0", "latest": "0"},
        ),
    ],
    ids=str,
)
def test_browse_rejects_invalid_requests(client, topic, changes, code, want):
    rejected(client, "BROWSE_MESSAGES", {"topic": topic, "partition": "0"} | changes, code, **want)


def test_browse_obeys_the_topic_policy(client, new_name):
    topic = new_name()
    client.call("CREATE", topic=topic, partitions=1, auth_policy="deny_read")
    rejected(
        client,
        "BROWSE_MESSAGES",
        {"topic": topic, "partition": "0"},
        "NOT_AUTHORIZED_FOR_TOPIC",
        operation="read",
        topic=topic,
    )
