"""A group of libpgcursus whose topics or partitions change."""

import contextlib

import pytest

from harness import wait_until
from library_driver import RESET_LATEST, Failure, Library

pytestmark = pytest.mark.slow


@pytest.fixture
def member(broker, new_name):
    """member(topics) returns a consumer. All of them have the same group."""
    group = new_name()
    with contextlib.ExitStack() as libraries:

        def open_one(topics, **options):
            library = libraries.enter_context(contextlib.closing(Library()))
            library.call("open_session", brokers=broker.listen)
            library.call("open_consumer", group=group, topics=topics, heartbeat_interval_ms=100, **options)
            return library

        yield open_one


def read(*libraries):
    return [record.payload for record in wait_until(lambda: sum((each.poll() for each in libraries), []), every=0)]


def test_a_pattern_gains_new_topics_and_reads_them_from_their_start(member, client, new_name):
    stem = new_name()
    client.call("CREATE", topic=f"{stem}.a", partitions=1)
    client.publish(f"{stem}.a", b"old", 0)
    first = member(f"{stem}.*", auto_offset_reset=RESET_LATEST)
    assert first.poll() == []
    client.call("CREATE", topic=f"{stem}.b", partitions=1)
    client.publish(f"{stem}.b", b"new", 0)
    second = member(f"{stem}.*", auto_offset_reset=RESET_LATEST)
    assert read(second, first) == [b"new"]
    wait_until(lambda: not first.poll() and len(first.assignment) == 1, what="the rebalance")
    assert first.assignment | second.assignment == {(f"{stem}.a", 0), (f"{stem}.b", 0)}


@pytest.mark.parametrize("is_running", [True, False])
def test_a_group_at_latest_reads_an_added_partition_from_its_start(member, client, make_topic, is_running):
    topic = make_topic(1)
    client.publish(topic, b"old", 0)
    library = member(topic, auto_offset_reset=RESET_LATEST)
    assert library.poll() == []
    if not is_running:
        library.call("close_consumer")
        library = member(topic, auto_offset_reset=RESET_LATEST)
    for count in 2, 3:
        client.call("CREATE", topic=topic, partitions=count)
    client.publish(topic, b"new", 1)
    assert read(library) == [b"new"]


def test_only_an_empty_group_accepts_other_topics_and_it_keeps_its_offsets(member, client, make_topic):
    sales, refunds = make_topic(1), make_topic(1)
    client.publish(sales, b"sale", 0)
    client.publish(refunds, b"refund", 0)
    first, second = member(sales), member(f"{sales},{refunds}")
    assert read(first) == [b"sale"]
    first.call("commit")
    with pytest.raises(Failure, match="stop its members"):
        second.poll()
    first.call("close_consumer")
    assert read(second) == [b"refund"]
    second.call("commit")
    second.call("close_consumer")
    client.publish(sales, b"later", 0)
    assert read(member(f"{sales}*")) == [b"later"]
