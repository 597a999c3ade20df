"""min.insync.replicas counts the primary's storage and the standbys, and holds for every interface."""

import json
import subprocess

import pytest

import cli_command
import populated
from harness import BROKER, SLOWNESS, sql
from record_senders import Record, Rejected, Senders, unique_name

REMEDIES = "synchronous standby", "storage_copies", "min.insync.replicas"
WRITERS = """kafka_plain kafka_transactional rest srwv_produce srwv_cross_topic crs2_txn_publish crs2_append_stream
             sql_publish sql_publish_now sql_publish_batch sql_publish_batch_now sql_schedule sql_append_stream""".split()
SHORTAGE = 'not enough in-sync replicas for topic "{}": 1 in sync, 2 required'


def create_topic(database, name, **settings):
    sql(database, f"SELECT pgcursus.create_topic('{name}', 1, '{json.dumps(settings)}')")


def rejections(broker, settings):
    """The error of each writer for a new topic, or None."""
    found = dict.fromkeys(WRITERS)
    with Senders(broker) as senders:
        for writer in WRITERS:
            topic = unique_name()
            create_topic(broker.dsn, topic, event_sourcing="stream" in writer, replication_factor=1, **settings)
            try:
                getattr(senders, writer)(topic, [Record()])
            except Rejected as rejection:
                found[writer] = str(rejection)
    return found


@pytest.mark.slow
@pytest.mark.parametrize("is_inherited", [False, True], ids=["of_the_topic", "of_the_broker"])
def test_every_interface_rejects_a_write_with_too_few_copies(start_broker, database, is_inherited):
    broker = start_broker(database, min_insync_replicas=1 + is_inherited)
    for writer, error in rejections(broker, {} if is_inherited else {"min.insync.replicas": 2}).items():
        assert error and all(remedy in error for remedy in REMEDIES), (writer, error)
    assert sql(database, "SELECT count(*) FROM pgcursus.raw_records WHERE NOT is_control") == [["0"]]
    assert all(remedy in broker.log_text() for remedy in REMEDIES)


@pytest.mark.slow
def test_the_copies_of_the_storage_count_whatever_the_replication_factor(start_broker, database):
    broker = start_broker(database, storage_copies=2)
    assert rejections(broker, {"min.insync.replicas": 2}) == dict.fromkeys(WRITERS)
    assert all(rejections(broker, {"min.insync.replicas": 3}).values())


def test_the_command_warns_of_a_minimum_that_is_not_met(start_broker, database):
    broker = start_broker(database)
    for command in ("create", "a", "min.insync.replicas=2"), ("alter", "a", "--min-in-sync-replicas", 2):
        status, _, error = cli_command.run(broker, "topic", *command)
        assert status == 0 and SHORTAGE.format("a") in error
    status, _, error = cli_command.run(broker, "produce", "a", "--retry-ms", 0, data=b"x\n")
    assert status == 1 and all(remedy in error for remedy in REMEDIES), error
    assert cli_command.run(broker, "produce", "a", "--acks", 1, data=b"x\n")[0] == 0
    report = " ".join(cli_command.run(broker, "doctor")[1].split())
    assert "too_few_replicas" in report and SHORTAGE.format("a") in report and "storage_copies" in report
    assert cli_command.run(broker, "topic", "alter", "a", "min.insync.replicas=1")[2].count("warning") == 0


@pytest.mark.slow
def test_only_the_standbys_count_for_which_a_commit_waits(pair, start_broker):
    database = pair.primary.create_database()
    for minimum in 2, 3:
        create_topic(database, f"t{minimum}", **{"min.insync.replicas": minimum})
    sql(database, "SELECT pgcursus.publish('t2', payload => 'x')")
    with pytest.raises(RuntimeError, match="2 in sync, 3 required"):
        sql(database, "SELECT pgcursus.publish('t3', payload => 'x')")


def migrate(database, way, copies):
    """Returns the error, or None."""
    command = [BROKER, "migrate", "--database", database, "--storage-copies", str(copies)]
    if way == "script":
        script = subprocess.run([BROKER, "migrate", "--print"], capture_output=True, text=True, check=True).stdout
        try:
            sql(database, f"SET pgcursus.storage_copies = {copies};\n{script}" if copies > 1 else script)
            return None
        except RuntimeError as error:
            return str(error)
    done = subprocess.run(command, capture_output=True, text=True, timeout=30 * SLOWNESS)
    return done.stderr.replace('\\"', '"') if done.returncode else None


@pytest.mark.slow
@pytest.mark.parametrize(
    "dump, way", list(zip(populated.RELEASE_DUMPS, ["migrator", "script"])), ids=["migrator", "script"]
)
@pytest.mark.parametrize("remedy", ["declare", "lower"])
def test_an_upgrade_stops_before_a_topic_would_reject_writes(cluster, dump, way, remedy):
    database = cluster.create_database(template=None)
    sql(database, populated.read_dump(dump))
    create_topic(database, "lenient", **{"min.insync.replicas": 2})
    create_topic(database, "strict", min_in_sync_replicas=2)
    version = sql(database, "SELECT max(version) FROM pgcursus_internal.schema_migrations")
    error = migrate(database, way, 1)
    assert all(words in error for words in (*REMEDIES, '"lenient" (2), "strict" (2)')), error
    assert sql(database, "SELECT max(version) FROM pgcursus_internal.schema_migrations") == version
    if remedy == "lower":
        sql(database, error[error.index("SELECT pgcursus.alter_topic") : error.index(" The topics are")])
    assert migrate(database, way, 2 if remedy == "declare" else 1) is None
    sql(database, "SELECT pgcursus.publish(name, payload => 'x') FROM unnest('{lenient,strict}'::text[]) name")
    assert (
        "strict"
        not in sql(database, "SELECT configs FROM pgcursus_internal.topic_definitions WHERE name = 'strict'")[0][0]
    )
