#!/usr/bin/env -S PATH=${PWD}/build/python/bin:${PATH} python3
"""Fills every table through real clients, and checks that those clients can resume. Used by upgrade and backup
tests.

As a program, it dumps such a database from the current build for test_upgrade.py:

    tests/support/populated.py tests/vectors/schema-VERSION.sql.xz
"""

import contextlib
import lzma
import pathlib
import re
import subprocess
import sys
import tempfile

import kafka_wire
import srwv_wire
import streams_member
from crs2client import Batch, BrokerError, Record
from harness import CLI, ROOT, Broker, Cluster, dsn_with, sql, wait_until

# Nothing expires, however old the dump is. Only size-based retention removes records.
FOREVER = 9_000_000_000_000
NO_EXPIRY = dict(
    transaction_timeout_ms=FOREVER,
    consumer_session_timeout_ms=FOREVER,
    producer_state_ttl_ms=FOREVER,
    transactional_id_expiration_ms=FOREVER,
    broker_expiration_ms=FOREVER,
    log_retention_hours=2_400_000,
)
SETTINGS = NO_EXPIRY | dict(
    log_segment_bytes=300,
    log_retention_check_interval_ms=50,
    log_compaction_check_interval_ms=50,
    transaction_cleanup_interval_ms=FOREVER,
)
PASSWORD = "of billing, for years"
PAYLOAD = "x" * 100  # three fill a segment


# ---- populating ----------------------------------------------------------------------------------


def run_streams_group(broker):
    """Leaves two members with active and standby tasks."""
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        configs = dict(initial_rebalance_delay_ms=0, assignment_interval_ms=0, session_timeout_ms=3600000)
        assert streams_member.configure(client, "counters", num_standby_replicas=1, **configs) == 0
        topology = streams_member.counting_topology("plain", "counters")
        streams_member.settle(*(streams_member.Member(client, "counters", topology) for _ in range(2)))


def membership_of(dsn, group):
    """Returns the request fields that identify the only member of a group."""
    member, generation = sql(
        dsn,
        f"""SELECT DISTINCT l.member, g.generation FROM pgcursus.group_lag l
                                        JOIN pgcursus.groups g USING ("group") WHERE "group" = '{group}'""",
    )[0]
    return dict(group=group, member=member, generation=generation, topic="plain")


def session_of(dsn, name):
    producer, epoch = sql(
        dsn, "SELECT producer_id, producer_epoch FROM pgcursus.transactions" f" WHERE transactional_id = '{name}'"
    )[0]
    return dict(transactional_id=name, producerId=producer, epoch=epoch)


def run_transaction(broker, client, name, topic="plain", result=None):
    """Writes a record, an event and an offset in a transaction, which stays open if `result` is None."""
    response = client.call("INIT_PRODUCER_ID", transactional_id=name).ok_fields
    session = dict(transactional_id=name, producerId=response["producerId"], epoch=response["epoch"])
    client.call("BEGIN_TXN", **session)
    client.call("TXN_PUBLISH", topic=topic, partition=0, message=f"{name} {PAYLOAD}", seqNum=1, **session)
    client.call("TXN_APPEND_STREAM", topic="events", key=name, expected_version=1, message="e", seqNum=1, **session)
    client.call("SEND_OFFSETS_TO_TXN", offsets="P1:1", **session, **membership_of(broker.dsn, "readers"))
    if result:
        client.call("END_TXN", result=result, **session)


def create_topics(client):
    client.call("CREATE", topic="plain", partitions=2)
    client.call("CREATE", topic="numbered", partitions=1, idempotent=True, retention_bytes=300)
    client.call("CREATE", topic="latest", partitions=1, cleanup_policy="compact")
    client.call("CREATE", topic="events", partitions=1, event_sourcing=True)
    client.call("CREATE", topic="matches", partitions=1, event_sourcing=True, aggregate_replay=True, idempotent=True)
    client.call(
        "CREATE",
        topic="guarded",
        partitions=1,
        auth_policy="acl",
        read_acl="billing",
        write_acl="*",
        min_in_sync_replicas=1,
    )
    client.call("CREATE", topic="gone", partitions=1)


def populate(broker):
    """Uses every feature on a broker started with SETTINGS, then kills it so that its registration stays."""
    with broker.client() as client:
        create_topics(client)
        for partition in range(2):
            client.publish_batch(
                Batch(
                    "plain",
                    partition,
                    records=[
                        Record(
                            b"all of it",
                            key=b"k",
                            timestamp=1700000000000,
                            producer_id=b"p",
                            seq_num=7,
                            epoch=2,
                            event_type=b"made",
                            schema_version=3,
                            aggregate_version=4,
                            metadata=b"m",
                        ),
                        Record(b"", key=b"k"),
                        Record(b"\0\xff"),
                    ],
                )
            )
        sql(
            broker.dsn,
            """SELECT pgcursus.publish('plain', 'k', 'by SQL', 0, headers => '{"trace": "4f1"}',
                                                 idempotency_key => 'once')""",
        )
        sql(broker.dsn, "SELECT pgcursus.publish('plain', payload => 'delayed', deliver_at => '3000-01-01')")
        sql(
            broker.dsn,
            """SELECT pgcursus.schedule('leap', 'plain', '0 0 29 feb *', 'Europe/Berlin', 'v', 'k', '{"trace": "4f1"}');
               UPDATE pgcursus_internal.schedule_definitions SET next_run_at = '3000-01-01', due_at = '3000-01-01'""",
        )
        sql(
            broker.dsn,
            """SELECT pgcursus_internal.check_remote_store(
                 'b', 's3://bucket/prefix', 'https://store/bucket/prefix', NULL, NULL, 0, 10000, 604800000);
               SELECT pgcursus_internal.finish_upload(NULL, 'abandoned.parquet', NULL, 0, NULL, NULL)""",
        )
        for number in range(1, 10):
            client.publish("numbered", PAYLOAD, acks="all", isIdempotent=True, seqNum=number)
            client.publish("latest", PAYLOAD, key=f"k{number % 2}")
        for version in range(1, 4):
            client.call("APPEND_STREAM", topic="events", key="order", version=version, message=f"v{version}")
            client.call(
                "APPEND_STREAM",
                topic="matches",
                key="match",
                version=version,
                message=f"v{version}",
                event_id=f"e{version}",
                producerId="p",
                seqNum=version,
            )
        client.call("SAVE_SNAPSHOT", topic="events", key="order", version=2, message="state")
        sql(
            broker.dsn,
            """
            SELECT pgcursus_internal.save_topic('plain', 'alter', _configs => '{"color": "red"}', _keeps_unknown => true),
                   pgcursus_internal.assign_replicas('plain', '{"0": [1]}'),
                   pgcursus.add_acl_entry('topic', 'plain', 'User:*', 'all'),
                   pgcursus.set_client_quota('billing', '', '{"producer_byte_rate": 1000000}'),
                   pgcursus_internal.broker_number('broker:9000'),
                   pgcursus_internal.register_schema('plain-key', 0, 'AVRO', '"int"', 'int', '{}', '{}', '{}'),
                   pgcursus_internal.register_schema('plain-value', 0, 'AVRO', '"key"', 'key', '{key}', '{plain-key}', '{1}')""",
        )
        sql(
            broker.dsn,
            "SELECT pgcursus.create_bucket('settings'); SELECT pgcursus.kv_put('settings', 'colour', 'red');"
            " SELECT pgcursus.create_object_store('backups'); SELECT pgcursus.object_put('backups', 'notes', 'milk')",
        )
        sql(
            broker.dsn,
            """SET search_path = pgcursus_internal;
               SELECT import_topic('imported', 'source', 1, 1, '{}');
               SELECT import_group_offsets('moved', '[{"topic": "imported", "partition": 0, "next_offset": 0}]')""",
        )
        client.call("CREATE", topic="jobs", partitions=1, retention_bytes=300)
        sql(broker.dsn, "SELECT pgcursus.configure_queue('workers', max_hold => '3650 days', topic => 'jobs')")
        for _ in range(8):  # the queue holds back retention
            client.publish("jobs", PAYLOAD)
        sql(broker.dsn, "SELECT pgcursus.reject(receipt) FROM pgcursus.take('workers', 'jobs', 2, '1 h') LIMIT 1")
        wait_until(lambda: sql(broker.dsn, "SELECT pgcursus.redrive('workers', 'jobs')") == [["1"]], what="the redrive")
        client.call("JOIN_GROUP", topic="plain", group="readers", member="m")
        client.call("COMMIT_OFFSET", partition=0, offset=2, **membership_of(broker.dsn, "readers"))
        run_streams_group(broker)
        for name, topic, result in (
            ("done", "plain", "commit"),
            ("undone", "plain", "abort"),
            ("removed", "numbered", "commit"),
            ("open", "plain", None),
        ):
            run_transaction(broker, client, name, topic, result)
        sql(
            broker.dsn,
            """SET search_path = pgcursus_internal, pgcursus;
                         SELECT store_heartbeat(group_id, member_id) FROM group_members;
                         SELECT raise_stable_floor(log_id, 0) FROM topic_definition('plain')""",
        )
        with srwv_wire.Client(broker.listen) as waiting:
            transaction = waiting.call("cross_topic_txn_begin", timeout_seconds=900)["transaction_id"]
            waiting.call("cross_topic_txn_add_write", transaction_id=transaction, topic="plain", value=b"waits")
            waiting.call("consumer_group_heartbeat", group_id="assigned", subscribed_topics=["plain"])
            waiting.call("nack", topic="plain", partition=0, offset=0)
        for number in range(10, 16):  # retention now removes the transaction `removed`
            client.publish("numbered", PAYLOAD, acks="all", isIdempotent=True, seqNum=number)
    subprocess.run(
        [CLI, "user", "add", "billing", "--permissions", "*", "--password-file", "-", "--database", broker.dsn],
        input=PASSWORD,
        text=True,
        check=True,
        capture_output=True,
    )
    sql(
        broker.dsn,
        "SELECT pgcursus_internal.create_delegation_token('token-' || gen_random_uuid(), sha256('t'),"
        " scram_sha256, scram_sha512, principal, principal, NULL, '{}', 0) FROM pgcursus_internal.users;"
        "SELECT pgcursus_internal.set_metrics_subscription('none', '*', NULL, 'client_id=none');"
        """SELECT pgcursus_internal.set_broker_configs('1', '{"leader.replication.throttled.rate": 1}', false);"""
        "SELECT pgcursus_internal.begin_console_session(sha256('s'), 'billing', 3600)",
    )
    sql(
        broker.dsn,
        """CREATE TABLE public.mails (id serial PRIMARY KEY, body text);
           SELECT pgcursus.grant_connector_source('public.mails');
           SELECT pgcursus.create_connector(
             'mails', '{"connector.class": "pgcursus.OutboxSource", "table": "mails", "topic": "plain"}'),
             pgcursus.pause_connector('mails')""",
    )
    sql(
        broker.dsn,
        "SELECT pgcursus.commit_offset('deleted', 'plain', 0, 1); SELECT pgcursus_internal.remove_group('deleted')",
    )
    sql(
        broker.dsn,
        "SELECT pgcursus.cancel_delayed('plain', pgcursus.publish('plain', payload => 'x', deliver_at => '3000-01-01'))",
    )
    transient = {
        "push_claims",
        "deferred_notifications",
        "removed_logs",
        "outbox_records",
        "staged_changes",
        "unfetched_batches",
        "deferred_extensions",
        "delayed_count_changes",
        "skipped_outbox_records",
        "job_state_cleanups",
        "compaction_queue",
        "queue_changes",
        "recent_figures",
        "unnotified_writes",
    }
    after_replication_events = {"high_watermarks", "log_epoch_ends"}
    without_a_broker = {"stand_in_leases", "stand_in_tasks"}
    may_be_empty = transient | after_replication_events | without_a_broker | {"schema_gate"}
    try:
        wait_until(lambda: empty_tables(broker.dsn) <= may_be_empty, what="rows in every table")
    except AssertionError as error:
        raise AssertionError(f"these tables are empty: {empty_tables(broker.dsn) - may_be_empty}") from error
    broker.kill()
    sql(
        broker.dsn,
        "SELECT pgcursus_internal.delete_topic('gone', false); SELECT pgcursus.publish('plain', 'k', 'staged', 1)",
    )
    sql(broker.dsn, "SELECT pgcursus.publish('plain', payload => 'uncounted', deliver_at => '3000-01-01')")


def empty_tables(dsn):
    # A parent table accounts for the rows of its storage tables.
    names = [
        row[0]
        for row in sql(
            dsn,
            "SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = 'pgcursus_internal'::regnamespace"
            " AND oid NOT IN (SELECT inhrelid FROM pg_inherits)",
        )
    ]
    rows = sql(dsn, "\n".join(f"SELECT '{name}', EXISTS (SELECT FROM pgcursus_internal.{name});" for name in names))
    # These only serve a connector's step in progress.
    return {
        name
        for name, has_rows in rows
        if has_rows == "f" and not name.startswith(("connector_steps", "connector_slot_"))
    }


# ---- comparing -----------------------------------------------------------------------------------


def public_columns(dsn):
    """Returns the public views with their columns, except those that change without a write or describe the code."""
    return dict(
        sql(
            dsn,
            """
        SELECT c.relname, string_agg(format('%I', a.attname), ', ' ORDER BY a.attnum)
          FROM pg_class c
          JOIN pg_attribute a ON a.attrelid = c.oid
         WHERE c.relnamespace = 'pgcursus'::regnamespace AND c.relkind = 'v'
           AND a.attname NOT IN ('age', 'oldest_unread_age')
           AND c.relname NOT IN ('brokers', 'help', 'partition_holders')
         GROUP BY c.relname""",
        )
    )


def shown(dsn, columns):
    """Returns the rows of these views, and the users' credentials."""
    queries = {view: f"SELECT {names} FROM pgcursus.{view}" for view, names in columns.items()}
    queries["users"] = "SELECT principal, permissions, scram_sha256, scram_sha512 FROM pgcursus_internal.users"
    return {name: sorted(sql(dsn, query)) for name, query in queries.items()}


# ---- resuming ------------------------------------------------------------------------------------


def result_or_code(call, *arguments, **fields):
    try:
        return call(*arguments, **fields)
    except BrokerError as error:
        return error.code


def resume_clients(broker):
    """Checks that every client of populate() can resume where it stopped."""
    dsn = broker.dsn
    membership = membership_of(dsn, "readers")
    with broker.client() as client:

        def publish(number):
            return client.publish("numbered", PAYLOAD, acks="all", isIdempotent=True, seqNum=number)["last_offset"]

        latest = publish(15)
        assert latest == publish(15) and publish(16) == latest + 1, "the producer state was lost"
        client.call("COMMIT_OFFSET", partition=0, offset=3, **membership)
        assert (
            result_or_code(client.call, "COMMIT_OFFSET", partition=0, offset=2, **membership) != "OK"
        ), "a committed offset decreased"

        before = client.consume_all("plain")
        session = session_of(dsn, "open")
        client.call("TXN_PUBLISH", topic="plain", partition=0, message="later", seqNum=2, **session)
        client.call("END_TXN", result="commit", **session)
        assert [r.payload for r in client.consume_all("plain")[len(before) :]] == [f"open {PAYLOAD}".encode(), b"later"]
        assert client.call("FETCH_OFFSET", topic="plain", partition=1, group="readers").ok_fields["offset"] == "1"

        def staged():
            return [record.payload for record in client.consume_all("plain", 1)].count(b"staged")

        wait_until(staged, what="the relay of the outbox record")
        assert staged() == 1

        assert client.call("STREAM_VERSION", topic="events", key="open").text.endswith("version=1")
        client.call("APPEND_STREAM", topic="events", key="order", version=4, message="v4")
        assert client.call("READ_SNAPSHOT", topic="events", key="order").text.startswith("OK")
        repeat = dict(topic="matches", key="match", version=3, message="v3", event_id="e3", producerId="p", seqNum=3)
        assert client.call("APPEND_STREAM", **repeat).text == "OK version=3 offset=2 partition=0"
        client.call("CREATE", topic="new", partitions=1)
        assert client.publish("new", "x")["last_offset"] == 0
        assert client.consume_all("new")[0].payload == b"x", "a new topic reuses an old log"


# ---- the dump ------------------------------------------------------------------------------------

RELEASE_DUMPS = sorted(ROOT.glob("tests/vectors/schema-*.sql.xz"))
# The newest dump that needs an upgrade.
PREVIOUS_DUMP = [dump for dump in RELEASE_DUMPS if (ROOT / "VERSION").read_text().strip() not in dump.name][-1]


def read_dump(path=RELEASE_DUMPS[0]):
    """Returns a release's dump, by default the first, as a script for psql that also runs on a server without lz4."""
    optional = r"DO $$ BEGIN \g<0> EXCEPTION WHEN feature_not_supported THEN NULL; END $$;"
    return re.sub(r"(?m)^ALTER TABLE .* SET COMPRESSION lz4;$", optional, lzma.decompress(path.read_bytes()).decode())


def write_dump(path):
    with tempfile.TemporaryDirectory(prefix="populated-") as folder:
        folder = pathlib.Path(folder)
        folder.chmod(0o755)
        cluster = Cluster(folder / "postgres")
        try:
            dsn = dsn_with(cluster.create_database())
            populate(Broker(dsn, folder / "broker.log", **SETTINGS))
            sql(dsn, "SELECT pgcursus_internal.begin_log_epoch()")  # as after a failover
            text = subprocess.run(["pg_dump", "--no-comments", dsn], check=True, stdout=subprocess.PIPE).stdout
        finally:
            cluster.crash()
    path.write_bytes(lzma.compress(text, preset=9 | lzma.PRESET_EXTREME))


if __name__ == "__main__":
    write_dump(pathlib.Path(sys.argv[1]))
