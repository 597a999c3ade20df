"""Replicas, leaders and the metadata quorum."""

import pytest

from comparison import boundary_values, scenario
from steps import MINUTES_MS, SHORT_TIMEOUTS, TOPIC, create_topic, filled_topic

pytestmark = [pytest.mark.slow, pytest.mark.alone]


@boundary_values("describe_topic_partitions", skip="topics=none")  # that lists the topics of all other tests
def test_describe_topic_partitions(s):
    s.vary("describe_topic_partitions", topics=[{"name": s.fixture(filled_topic).name}], cursor=None)


@scenario
def test_pages_of_topic_partitions(s):
    topics = [{"name": create_topic(s, s.name + suffix, partitions=2).name} for suffix in "ba"]
    for limit in (1, 2, 3):
        cursor = None
        for _ in range(3):
            found = s.call("describe_topic_partitions", topics=topics, response_partition_limit=limit, cursor=cursor)
            cursor = found["next_cursor"]


@boundary_values("elect_leaders", skip=SHORT_TIMEOUTS + "|topic_partitions=null")  # that lists all topics
def test_elect_leaders(s):
    partitions = [{"topic": s.fixture(filled_topic).name, "partitions": [0]}]
    s.vary("elect_leaders", topic_partitions=partitions, timeout_ms=MINUTES_MS)


@boundary_values("alter_partition_reassignments", skip=SHORT_TIMEOUTS)
def test_alter_partition_reassignments(s):
    topics = [{"name": s.fixture(filled_topic).name, "partitions": [{"replicas": [1]}]}]
    s.vary("alter_partition_reassignments", topics=topics, timeout_ms=MINUTES_MS)


@boundary_values("list_partition_reassignments", skip=SHORT_TIMEOUTS)
def test_list_partition_reassignments(s):
    topics = [{"name": s.fixture(filled_topic).name, "partition_indexes": [0]}]
    s.vary("list_partition_reassignments", topics=topics, timeout_ms=MINUTES_MS)


@boundary_values("alter_replica_log_dirs")
def test_alter_replica_log_dirs(s):
    topics = [{"name": s.fixture(filled_topic).name, "partitions": [0]}]
    path = s.peek("describe_log_dirs", topics=[])["results"][0]["log_dir"]
    s.vary("alter_replica_log_dirs", dirs=[{"path": path, "topics": topics}])


@boundary_values("describe_quorum")
def test_describe_quorum(s):
    s.vary("describe_quorum", topics=[{"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}])


@boundary_values("list_config_resources")
def test_list_config_resources(s):
    s.fixture(filled_topic)
    s.vary("list_config_resources", resource_types=[TOPIC])
