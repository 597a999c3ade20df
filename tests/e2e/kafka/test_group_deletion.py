"""No interface deletes a group whose users are not members: the workers of a queue, or a sink connector."""

import contextlib
import hashlib

import psycopg
import pytest

import cli_command
import kafka_wire
import srwv_wire
from connectors import Application
from harness import sql, wait_until

NON_EMPTY_GROUP, SRWV_GROUP_NOT_EMPTY = 68, 18


@pytest.fixture
def kafka(broker):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        yield client


@pytest.fixture
def srwv(broker):
    with contextlib.closing(srwv_wire.Client(broker.listen)) as client:
        yield client


def delete(kafka, group):
    [row] = kafka.call("delete_groups", 3, groups_names=[group])["results"]
    return row["error_code"], row["error_message"]


def take_a_job(broker, topic):
    """The queue has the topic's name. Returns the receipt."""
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{topic}', topic => '{topic}', lease => '1 hour')")
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', payload => n) FROM generate_series(1, 6) n")
    return wait_until(lambda: sql(broker.dsn, f"SELECT receipt FROM pgcursus.take('{topic}', '{topic}')"))[0][0]


def test_a_queue_is_not_deleted_while_a_job_runs(broker, kafka, srwv, topic):
    receipt = take_a_job(broker, topic)
    assert delete(kafka, topic) == (NON_EMPTY_GROUP, f'Group "{topic}" has running jobs')
    assert srwv.error_code("delete_group", group_id=topic) == SRWV_GROUP_NOT_EMPTY
    removal = kafka.call("delete_share_group_offsets", 0, group_id=topic, topics=[{"topic_name": topic}])
    assert removal["error_code"] == NON_EMPTY_GROUP
    sql(broker.dsn, f"SELECT pgcursus.acknowledge('{receipt}')")
    assert delete(kafka, topic) == (0, None), "waiting jobs are a backlog, as in Kafka"


def test_a_queue_is_not_deleted_while_an_idle_python_worker_serves_it(broker, kafka, topic):
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{topic}', topic => '{topic}')")
    with psycopg.connect(broker.dsn, autocommit=True) as worker:
        key = int.from_bytes(hashlib.sha256(f"{topic} {topic}".encode()).digest()[:4]) & 0x7FFFFFFF  # presence_lock()
        worker.execute("SELECT pg_advisory_lock_shared(pgcursus_internal.lock_class('python_worker')::int, %s)", [key])
        assert delete(kafka, topic) == (NON_EMPTY_GROUP, f'Group "{topic}" has workers')
        worker.execute("SELECT pg_advisory_unlock_all()")
    assert delete(kafka, topic) == (0, None)


def test_force_deletes_a_queue_while_a_job_runs(broker, topic):
    take_a_job(broker, topic)
    assert cli_command.run(broker, "group", "delete", topic)[0] == 1
    assert cli_command.run(broker, "group", "delete", topic, "--force")[0] == 0


def test_the_group_of_a_running_sink_is_not_deleted(broker, kafka, srwv, topic):
    with Application(broker) as application:
        application.sink(srwv, topic)
        group = f"connect-{application.name}"
        sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', payload => 'a')")
        wait_until(lambda: application.run("SELECT payload FROM received"), what="the sink's first step")
        reason = f'has the running sink connector "{application.name}"'

        assert delete(kafka, group) == (NON_EMPTY_GROUP, f'Group "{group}" {reason}')
        offsets = [{"name": topic, "partitions": [{"partition_index": 0}]}]
        assert kafka.call("offset_delete", 0, group_id=group, topics=offsets)["error_code"] == NON_EMPTY_GROUP
        assert srwv.error_code("delete_group", group_id=group) == SRWV_GROUP_NOT_EMPTY
        for options in (), ("--force",), ("--dry-run",):
            status, _, error = cli_command.run(broker, "group", "delete", group, *options)
            assert status == 1 and reason in error, error

        sql(broker.dsn, f"SELECT pgcursus.pause_connector('{application.name}')")
        assert delete(kafka, group) == (0, None)
