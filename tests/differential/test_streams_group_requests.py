"""Streams groups (KIP-1071)."""

import pytest

from comparison import boundary_values
from steps import MINUTES_MS, assign_immediately, filled_topic

pytestmark = [pytest.mark.slow, pytest.mark.alone]

TASKS = ("active_tasks", "standby_tasks", "warmup_tasks")
# Kafka creates internal topics asynchronously.
INTERNAL_TOPICS = r"topology\.subtopologies\.(state_changelog|repartition_source)_topics\..*"


def ids(s):
    return {"group_id": s.name, "member_id": "a" * 21 + "Q"}


def join_request(s):
    assign_immediately(s, "streams")
    topology = {"subtopologies": [{"subtopology_id": "0", "source_topics": [s.fixture(filled_topic).name]}]}
    member = {"rebalance_timeout_ms": MINUTES_MS, "process_id": "process", "client_tags": []}
    return ids(s) | member | dict.fromkeys(TASKS, []) | {"topology": topology}


def join(s):
    return s.call("streams_group_heartbeat", **join_request(s))


def describe(s):
    s.call("streams_group_describe", group_ids=[s.name])


@boundary_values("streams_group_heartbeat", skip=INTERNAL_TOPICS + r"|(\w+_tasks|task_\w+)\..*")
def test_streams_group_join(s):
    s.vary("streams_group_heartbeat", **join_request(s))
    describe(s)


@boundary_values("streams_group_heartbeat", skip=r"topology\.subtopologies.*")
def test_streams_group_heartbeat(s):
    joined = join(s)
    tasks = {name: joined[name] or [] for name in TASKS}
    s.vary("streams_group_heartbeat", member_epoch=joined["member_epoch"], **ids(s), **tasks)
    describe(s)


@boundary_values("streams_group_describe")
def test_streams_group_describe(s):
    join(s)
    s.vary("streams_group_describe", group_ids=[s.name])


@boundary_values("streams_group_topology_description_update")
def test_streams_group_topology_description_update(s):
    s.vary("streams_group_topology_description_update", **ids(s))
