"""Share groups (KIP-932)."""

import base64
import hashlib
import itertools

import pytest

import harness
from comparison import boundary_values, scenario
from session import batch
from steps import GROUP, MINUTES_MS, filled_topic, produce, set_config

pytestmark = [pytest.mark.slow, pytest.mark.alone]

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)


class Member:
    """A member of the case's share group, which subscribes to the topic of filled_topic()."""

    def __init__(self, s):
        self.s, self.topic, self.epoch, self.session_epoch = s, s.fixture(filled_topic), 0, 0
        member_id = base64.urlsafe_b64encode(hashlib.sha256(s.name.encode()).digest()[:16]).decode().rstrip("=")
        self.ids = {"group_id": s.name, "member_id": member_id}
        s.close()  # ends the share sessions of earlier cases

    def join(self):
        """Kafka assigns partitions in a later heartbeat, once it has initialized their state."""

        def is_assigned():
            topics = [self.topic.name]
            response = self.s.peek(
                "share_group_heartbeat", member_epoch=self.epoch, subscribed_topic_names=topics, **self.ids
            )
            self.epoch = response["member_epoch"]
            return (response["assignment"] or {}).get("topic_partitions")

        harness.wait_until(is_assigned, every=0.002, what="an assignment")
        return self

    def leave(self):
        self.s.call("share_group_heartbeat", member_epoch=-1, subscribed_topic_names=None, **self.ids)
        return self

    def request(self, *acknowledgements):
        """The next request of the share session. An acknowledgement is (first offset, last offset, types)."""
        batches = [dict(zip(("first_offset", "last_offset", "acknowledge_types"), item)) for item in acknowledgements]
        topics = [{"topic_id": self.topic.id, "partitions": [{"acknowledgement_batches": batches}]}]
        self.session_epoch += 1
        return self.ids | {"share_session_epoch": self.session_epoch - 1, "topics": topics}

    def fetch_request(self, *acknowledgements, max_wait_ms=MINUTES_MS):
        limits = {"max_wait_ms": max_wait_ms, "min_bytes": 1, "max_bytes": 1 << 20, "max_records": 10, "batch_size": 10}
        return self.request(*acknowledgements) | limits

    def fetch(self, *acknowledgements, **limits):
        self.s.call("share_fetch", **self.fetch_request(*acknowledgements, **limits))
        return self


def reader(s):
    set_config(s, GROUP, s.name, "share.auto.offset.reset", "earliest")
    return Member(s).join()


def describe_offsets(s):
    topics = [{"topic_name": s.fixture(filled_topic).name, "partitions": [0]}]
    s.call("describe_share_group_offsets", 0, groups=[{"group_id": s.name, "topics": topics}])


@boundary_values("share_group_heartbeat")
def test_share_group_join(s):
    s.vary("share_group_heartbeat", subscribed_topic_names=[s.name], **Member(s).ids)


@boundary_values("share_group_heartbeat")
def test_share_group_heartbeat(s):
    member = Member(s).join()
    s.vary("share_group_heartbeat", member_epoch=member.epoch, subscribed_topic_names=None, **member.ids)


@boundary_values("share_group_describe")
def test_share_group_describe(s):
    Member(s).join()
    s.vary("share_group_describe", group_ids=[s.name])


@boundary_values("share_fetch", skip="max_wait_ms=max")
def test_share_fetch(s):
    """A new group starts at the end of the log, so there are no records."""
    s.vary("share_fetch", **Member(s).join().fetch_request(max_wait_ms=0) | {"min_bytes": 0})


@scenario
def test_share_fetch_limits(s):
    for label, limits in {
        "none": {},
        "batch optimized": {"max_records": 2},
        "record limit": {"max_records": 2, "share_acquire_mode": 1},
        "max bytes": {"max_bytes": 1},
    }.items():
        s.case(label)
        s.call("share_fetch", **reader(s).fetch_request() | limits)


@scenario
def test_share_fetch_batch_size(s):
    topic = s.fixture(filled_topic)
    for values in ("d", "ef", "g"):
        produce(s, topic, batch(*values))
    for size, mode in itertools.product((1, 3, 4, 7), (0, 1)):
        s.case(f"{size} in mode {mode}")
        s.call("share_fetch", **reader(s).fetch_request() | {"batch_size": size, "share_acquire_mode": mode})


# Kafka visits every offset of a range.
@boundary_values("share_acknowledge", skip=".*last_offset=max")
def test_share_acknowledge(s):
    s.vary("share_acknowledge", **reader(s).fetch().request((0, 1, [ACCEPT])))


@scenario
def test_acknowledgements(s):
    for first, second in itertools.product((GAP, ACCEPT, RELEASE, REJECT), (ACCEPT, RELEASE)):
        s.case(f"{first}, then {second}")
        member = reader(s).fetch()
        s.call("share_acknowledge", **member.request((0, 1, [first, RELEASE])))
        s.call("share_acknowledge", **member.request((0, 0, [second])))
        member.fetch((2, 2, [ACCEPT]))
    s.case("renew")
    s.call("share_acknowledge", is_renew_ack=True, **reader(s).fetch().request((0, 2, [RENEW])))


# Kafka does not respond for the largest partition number.
@boundary_values("describe_share_group_offsets", skip=".*partitions=max")
def test_describe_share_group_offsets(s):
    topics = [{"topic_name": emptied(s).topic.name, "partitions": [0]}]
    alter_offsets(s)
    s.vary("describe_share_group_offsets", groups=[{"group_id": s.name, "topics": topics}])


def emptied(s):
    return Member(s).join().leave()


def alter_request(s):
    return {
        "group_id": s.name,
        "topics": [{"topic_name": s.fixture(filled_topic).name, "partitions": [{"start_offset": 1}]}],
    }


def alter_offsets(s):
    s.call("alter_share_group_offsets", **alter_request(s))


@boundary_values("alter_share_group_offsets")
def test_alter_share_group_offsets(s):
    emptied(s)
    s.vary("alter_share_group_offsets", **alter_request(s))
    describe_offsets(s)


@boundary_values("delete_share_group_offsets")
def test_delete_share_group_offsets(s):
    topic = emptied(s).topic
    alter_offsets(s)
    s.vary("delete_share_group_offsets", group_id=s.name, topics=[{"topic_name": topic.name}])
    describe_offsets(s)


@scenario
def test_start_offset_of_an_empty_partition(s):
    member = reader(s)
    request = member.fetch_request(max_wait_ms=1000)
    request["topics"][0]["partitions"][0]["partition_index"] = 1
    s.call("share_fetch", **request)
    topics = [{"topic_name": member.topic.name, "partitions": [1]}]
    s.call("describe_share_group_offsets", 0, groups=[{"group_id": s.name, "topics": topics}])
