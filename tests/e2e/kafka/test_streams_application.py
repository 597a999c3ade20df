"""A real Kafka Streams application with group.protocol=streams, and Kafka's tool for streams groups."""

import contextlib

import pytest

import harness
import java_programs
import kafka_wire
import streams_application as application
import streams_member
from harness import sql

pytestmark = pytest.mark.slow


def wait_until(condition, what):
    harness.wait_until(condition, within=30 * harness.SLOWNESS, every=0.3, what=what)


def run_tool(broker, *arguments):
    tool = "org.apache.kafka.tools.streams.StreamsGroupCommand"
    done = java_programs.run(tool, "--bootstrap-server", broker.listen, *arguments)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_counts_are_exact_after_brokers_and_an_instance_are_killed(start_broker, database, tmp_path, request):
    brokers = [start_broker(database, broker_id=f"broker-{number}") for number in range(2)]
    for topic in application.WORDS, application.COUNTS:
        sql(database, f"SELECT pgcursus.create_topic('{topic}', {application.PARTITIONS})")
    with contextlib.closing(kafka_wire.Client(brokers[0].listen)) as client:
        configs = dict(heartbeat_interval_ms=300, session_timeout_ms=6000, num_standby_replicas=1)
        assert streams_member.configure(client, application.NAME, initial_rebalance_delay_ms=0, **configs) == 0
    addresses = ",".join(broker.listen for broker in brokers)
    instances = [application.Instance(addresses, tmp_path / str(number)) for number in range(2)]
    for instance in instances:
        request.addfinalizer(instance.kill)

    def counted():
        return sum(int(counts) for _, _, counts, _ in sql(database, application.TOTALS))

    def publish_until_counted(number):
        goal = counted() + number
        wait_until(lambda: sql(database, application.PUBLISH) and counted() >= goal, "new counts")

    owners = "SELECT count(DISTINCT member) FROM pgcursus.group_lag"
    wait_until(lambda: sql(database, owners) == [["2"]], "tasks for both instances")
    for number, broker in enumerate(brokers):
        publish_until_counted(100)
        sql(database, application.PUBLISH)
        broker.kill()
        brokers[number] = start_broker(database, broker_id=f"broker-{number}", listen=broker.listen)
    publish_until_counted(100)
    assert "STANDBY" in run_tool(brokers[0], "--describe", "--members", "--group", application.NAME)
    sql(database, application.PUBLISH)
    instances[0].kill()
    publish_until_counted(100)

    published = "SELECT count(*) FROM pgcursus_internal.outbox_records"
    wait_until(lambda: sql(database, published) == [["0"]], "the relay of all words")
    words = sum(int(occurrences) for _, occurrences, _, _ in sql(database, application.TOTALS))
    wait_until(lambda: counted() >= words, "all counts")
    assert application.WORDS in run_tool(brokers[0], "--describe", "--offsets", "--group", application.NAME)
    instances[1].stop()
    for word, occurrences, counts, greatest in sql(database, application.TOTALS):
        assert occurrences == counts == greatest, word

    wait_until(lambda: sql(database, "SELECT type, state FROM pgcursus.groups") == [["streams", "Empty"]], "the leave")
    run_tool(brokers[0], "--delete", "--delete-all-internal-topics", "--group", application.NAME)
    assert sql(database, "SELECT count(*) FROM pgcursus.groups") == [["0"]]
    assert sql(database, "SELECT topic FROM pgcursus.topics ORDER BY 1") == [[application.COUNTS], [application.WORDS]]
