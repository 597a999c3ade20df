"""An installation with as many topics and partitions as max_topics and max_partitions allow by default."""

import contextlib

import pytest

import cli_command
import kafka_wire
import many_topics
import srwv_wire
from api_client import Api
from crs2client import BrokerError
from harness import SLOWNESS, sql, wait_until

TOPICS, PARTITIONS = 10000, 10
WITHIN = 120 * SLOWNESS


def value(database, query):
    return int(sql(database, f"SET search_path = pgcursus_internal, pgcursus; {query}")[0][0])


@pytest.mark.slow
def test_everything_works_at_max_topics_and_max_partitions(database, start_broker):
    sql(database, many_topics.create(TOPICS - 1, PARTITIONS))
    sql(database, many_topics.append_first_records("record_batches"))
    sql(
        database,
        f"""INSERT INTO pgcursus_internal.acl_entries
            SELECT 'topic', 't' || n, 'literal', 'User:*', '*', 'all', 'allow' FROM generate_series(1, {TOPICS}) n;
            DELETE FROM pgcursus_internal.log_epoch_marker;  -- as a failover does
            ANALYZE pgcursus_internal.topic_definitions, pgcursus_internal.partition_states""",
    )
    records = (TOPICS - 1) * PARTITIONS
    broker = start_broker(database, log_retention_check_interval_ms=1000)
    assert value(database, "SELECT count(*) FROM log_epoch_ends") == records

    with broker.client() as client:
        client.call("CREATE", topic="last", partitions=PARTITIONS)
        with pytest.raises(BrokerError, match="max_partitions"):
            client.call("CREATE", topic="surplus", partitions=1)
        assert client.call("LIST").text.startswith(f"OK count={TOPICS} ")
    with srwv_wire.Client(broker.listen) as client:
        assert len(client.call("list_topics")["topics"]) == TOPICS
    with contextlib.closing(kafka_wire.Client(broker.listen, timeout=WITHIN)) as client:
        topics = client.call("metadata", 12, topics=None)["topics"]
        assert sum(len(topic["partitions"]) for topic in topics if not topic["is_internal"]) == TOPICS * PARTITIONS
        subscription = dict(subscribed_topic_names=[], subscribed_topic_regex="t9.9.", topic_partitions=[])
        joined = client.call(
            "consumer_group_heartbeat", 1, group_id="g", member_id="m", rebalance_timeout_ms=60000, **subscription
        )
        assert len(joined["assignment"]["topic_partitions"]) == 100
    assert len(cli_command.run(broker, "topic", "list")[1].splitlines()) == TOPICS

    assert "checked broker" in cli_command.run(broker, "doctor")[2]  # it waits for new statistics
    assert broker.metric("pgcursus_metrics_omitted_series") == TOPICS - 1000
    assert Api(broker).get("/topics")["total"] == TOPICS
    assert Api(broker).get("/topics/t1")["partitions"] == PARTITIONS
    assert Api(broker).get("/overview")["largest"]

    reader = "SET SESSION AUTHORIZATION pgcursus_reader; "
    assert value(database, reader + "SELECT sum(bytes) FROM topics") == records
    assert value(database, reader + "SELECT sum(high_watermark) FROM partitions") == records
    assert value(database, reader + "SELECT sum(lag) FROM group_lag") == 100 * PARTITIONS

    measured = "SELECT coalesce(sum(active_bytes), 0) FROM cleaner_states"
    wait_until(lambda: value(database, measured) == records, WITHIN, every=1, what="the retention pass")
