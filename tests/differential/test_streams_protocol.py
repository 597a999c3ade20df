"""Streams groups (KIP-1071)."""

import pytest

from comparison import scenario
from session import versions_of
from steps import GROUP, MINUTES_MS, filled_topic, set_config

pytestmark = [pytest.mark.slow, pytest.mark.alone]

NO_TASKS = {"active_tasks": [], "standby_tasks": [], "warmup_tasks": []}


def join(s, subtopologies, version=None):
    for name in "streams.initial.rebalance.delay.ms", "streams.assignment.interval.ms":
        set_config(s, GROUP, s.name, name, "0")
    fields = {"group_id": s.name, "member_id": "m", "process_id": "p", "rebalance_timeout_ms": MINUTES_MS}
    return s.call("streams_group_heartbeat", version, topology={"subtopologies": subtopologies}, **fields, **NO_TASKS)


def reading(topic, **fields):
    return [{"subtopology_id": "0", "source_topics": [topic], **fields}]


@scenario
def test_streams_group_membership(s):
    for version in versions_of("streams_group_heartbeat"):
        s.case(f"version {version}")
        epoch = join(s, reading(s.fixture(filled_topic).name), version)["member_epoch"]
        s.call("streams_group_describe", version, group_ids=[s.name], include_topology_description=True)
        for member_id, member_epoch in ("m", epoch), ("m", epoch + 1), ("other", epoch), ("m", -2), ("m", -1):
            s.call("streams_group_heartbeat", version, group_id=s.name, member_id=member_id, member_epoch=member_epoch)
        s.call("streams_group_describe", version, group_ids=[s.name, s.name + "missing"])
        s.call("streams_group_topology_description_update", group_id=s.name, member_id="m")


@scenario
def test_streams_topologies(s):
    topic = s.fixture(filled_topic).name
    for label, subtopologies in {
        "missing source": reading(topic + "missing"),
        "invalid name": reading("a b"),
        "regular expression": reading(topic, source_topic_regex=["a.*"]),
        "changelog with partitions": reading(topic, state_changelog_topics=[{"name": "log", "partitions": 1}]),
        "unwritten repartition topic": reading(topic, repartition_source_topics=[{"name": "unwritten"}]),
    }.items():
        s.case(label)
        join(s, subtopologies)
