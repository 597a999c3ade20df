"""Consumer groups whose assignment the broker computes (KIP-848)."""

import itertools

import pytest

from comparison import boundary_values, scenario
from steps import MINUTES_MS, assign_immediately, commit, committed, filled_topic

pytestmark = [pytest.mark.slow, pytest.mark.alone]


class Consumer:
    """A member of the case's group, which subscribes to the topic of filled_topic()."""

    def __init__(self, s, name="a", instance=None):
        self.s, self.topic, self.assignment = s, s.fixture(filled_topic), []
        self.ids = {"group_id": s.name, "member_id": name * 21 + "Q", "member_epoch": 0, "instance_id": instance}
        assign_immediately(s, "consumer")

    def join_request(self):
        subscription = {"subscribed_topic_names": [self.topic.name], "topic_partitions": []}
        return self.ids | subscription | {"member_epoch": 0, "rebalance_timeout_ms": MINUTES_MS}

    def request(self):
        return self.ids | {"subscribed_topic_names": None, "topic_partitions": self.assignment}

    def _send(self, request):
        response = self.s.call("consumer_group_heartbeat", **request)
        if response["error_code"] == 0:
            self.ids["member_epoch"] = response["member_epoch"]
        if response["assignment"]:
            self.assignment = response["assignment"]["topic_partitions"]
        return self

    def join(self, **fields):
        return self._send(self.join_request() | fields)

    def heartbeat(self, **fields):
        return self._send(self.request() | fields)

    def commit(self, version=None, age=0):
        epoch = self.ids["member_epoch"] - age
        commit(
            self.s, self.topic, version=version, member_id=self.ids["member_id"], generation_id_or_member_epoch=epoch
        )


def describe(s):
    s.call("consumer_group_describe", group_ids=[s.name])


# Kafka resolves regular expressions asynchronously.
REGEX = r"subscribed_topic_regex=(?!null).*"


@boundary_values("consumer_group_heartbeat", skip=REGEX)
def test_consumer_group_join(s):
    s.vary("consumer_group_heartbeat", **Consumer(s).join_request())
    describe(s)


# A member with a rebalance timeout of 0 may be removed before the next request.
@boundary_values("consumer_group_heartbeat", skip=REGEX + "|rebalance_timeout_ms=(-2|0|next)")
def test_consumer_group_heartbeat(s):
    s.vary("consumer_group_heartbeat", **Consumer(s).join().request())
    describe(s)


@boundary_values("consumer_group_describe")
def test_consumer_group_describe(s):
    Consumer(s).join()
    s.vary("consumer_group_describe", group_ids=[s.name])


@scenario
def test_reconciliation(s):
    first = Consumer(s).join(server_assignor="range")
    second = Consumer(s, "b").join(server_assignor="range")
    for consumer in (second, first, second, first, second, second):
        consumer.heartbeat()
        describe(s)
    first.heartbeat(member_epoch=-1)
    second.heartbeat()
    describe(s)


ACTIONS = {
    "commit": Consumer.commit,
    "old commit": lambda consumer: consumer.commit(age=1),
    "future commit": lambda consumer: consumer.commit(age=-1),
    "commit v8": lambda consumer: consumer.commit(version=8),
    "commit without member": lambda consumer: commit(consumer.s, consumer.topic),
    "join again": Consumer.join,
    "join with the same instance": lambda consumer: Consumer(consumer.s, "b", "instance").join(),
    "describe as classic": lambda consumer: consumer.s.call("describe_groups", groups=[consumer.s.name]),
    "delete": lambda consumer: consumer.s.call("delete_groups", groups_names=[consumer.s.name]),
}


@scenario
def test_consumer_group_states(s):
    for (state, epoch), action in itertools.product({"stable": None, "left": -1, "away": -2}.items(), ACTIONS):
        s.case(f"{state}, then {action}")
        consumer = Consumer(s, instance="instance").join()
        if epoch:
            s.call("consumer_group_heartbeat", **consumer.request() | {"member_epoch": epoch})
        ACTIONS[action](consumer)
        s.call("list_groups")
        committed(s)


@scenario
def test_consumer_group_membership(s):
    topic = s.fixture(filled_topic)
    for version in 0, 1:
        s.case(f"version {version}")
        ids = {"group_id": s.name, "member_id": s.name, "instance_id": "host"}
        join = {"rebalance_timeout_ms": MINUTES_MS, "subscribed_topic_names": [topic.name], "topic_partitions": []}
        for fields in {"member_epoch": 1}, {"server_assignor": "none"}, {"topic_partitions": None}, {"rack_id": ""}:
            s.call("consumer_group_heartbeat", version, **ids | join | fields)
        epoch = s.call("consumer_group_heartbeat", version, **ids, **join)["member_epoch"]
        s.call("consumer_group_describe", version, group_ids=[s.name])
        s.call("describe_groups", groups=[s.name])
        for fields in (
            {"member_epoch": epoch},
            {"member_epoch": epoch} | join,
            {"member_epoch": epoch + 1},
            {"member_epoch": epoch, "member_id": "other"},
            {"member_epoch": epoch, "instance_id": "other"},
            {"member_id": "other"} | join,
            {"member_epoch": -2},
            {"member_epoch": -1},
            {"member_epoch": -1},
        ):
            s.call("consumer_group_heartbeat", version, **ids | fields)
