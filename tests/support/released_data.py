"""Stores data of every kind with an earlier release, and reads it through every public view and protocol.

Unlike populated.py, it uses only public interfaces, so it works with the programs of several releases.
"""

import contextlib
import dataclasses
import json
import pathlib
import random

import kafka_codecs
import srwv_wire
from cli_command import ENVIRONMENT, command_line
from crs2_consumer import Consumer
from crs2_producer import Txn
from group_member import ClassicMember
from harness import SEED, SLOWNESS, Broker, sql, wait_until
from kafka_requests import Kafka, batch, commit_topics, partition_errors
from programs import output_of
from registry_client import Registry
from rest_client import Rest

SETTINGS = dict(
    log_retention_check_interval_ms=500, log_compaction_check_interval_ms=500, transaction_max_timeout_ms=3600000
)
PASSWORD = "a password of the old release"
TRANSACTIONAL = 0x10  # a batch's attribute
CRATE = {"type": "record", "name": "Crate", "fields": [{"name": "grams", "type": "long"}]}
NOTE = {"name": "note", "type": "string", "default": ""}
SCHEMAS = [
    ("crates", json.dumps(CRATE), {}),
    ("crates", json.dumps(CRATE | {"fields": [*CRATE["fields"], NOTE]}), {}),
    ("money", 'syntax = "proto3"; message Money { int64 cents = 1; }', {"schemaType": "PROTOBUF"}),
    (
        "bills",
        'syntax = "proto3"; import "m.proto"; message Bill { Money sum = 1; }',
        {"schemaType": "PROTOBUF", "references": [{"name": "m.proto", "subject": "money", "version": 1}]},
    ),
]


@dataclasses.dataclass
class Site:
    """A broker, and the folder with the programs of its release."""

    broker: Broker
    programs: pathlib.Path

    def sql(self, text):
        """Returns each row as one string."""
        return ["|".join(row) for row in sql(self.broker.dsn, f"SET search_path = public, pgcursus; {text}")]

    def wait_for(self, query, *rows):
        wait_until(lambda: self.sql(query) == list(rows), 10 * SLOWNESS, what=f"{rows} from {query}")

    def cli(self, *arguments, data=""):
        command = command_line(self.broker.listen, *arguments, program=self.programs / "pgcursus")
        return output_of(*command, input=data, env=ENVIRONMENT).splitlines()

    def kafka(self):
        return contextlib.closing(Kafka(self.broker.listen))


@dataclasses.dataclass
class Clients:
    """The state with which the old release's clients continue."""

    idempotent_producer: dict = None
    to_commit: dict = None
    to_abort: dict = None
    crs2_transaction: dict = None
    classic_member: ClassicMember = None
    crs2_member: Consumer = None
    job_ids: dict = dataclasses.field(default_factory=dict)
    receipts: dict = dataclasses.field(default_factory=dict)
    schema_ids: list = None
    upload: str = None


# ---- storing -------------------------------------------------------------------------------------


def store_records(site, clients):
    large = random.Random(SEED).randbytes(300_000)
    odd = [(None, None), (b"", b""), (b"\0\xff", b"\xff\0", [("a", b"1"), ("a", b"\0")]), (b"large", large)]
    packed = {"pgcursus.storage.format": "packed"}
    topics = {"plain": {}, "packed": packed, "packed-lz4": packed | {"compression.type": "lz4"}}
    with site.kafka() as kafka, srwv_wire.Client(site.broker.listen) as srwv, site.broker.client() as crs2:
        for topic, configs in topics.items():
            assert kafka.create_topics(topic, partitions=3, configs=configs) == {topic: 0}
            for codec, name in enumerate(kafka_codecs.NAMES):
                assert kafka.produce(topic, *(f"{name} {n} " * 20 for n in range(100)), codec=codec)[0] == 0
            srwv.call("produce", topic=topic, records=odd)
        clients.idempotent_producer = kafka.init_producer() | dict(partition=1, timestamp=1_700_000_000_000)
        assert kafka.produce("plain", "once", "only", base_sequence=0, **clients.idempotent_producer) == (0, 0)
        crs2.publish("plain", "from CRS2", partition=2, key="k")

        compacted = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"}
        kafka.create_topics("compacted", configs=compacted)
        for turn in range(3):
            records = [(f"k{n}", None if turn == 2 and n < 5 else str(turn)) for n in range(20 - 3 * turn)]
            kafka.produce_batch("compacted", {"records": records})
        kafka.create_topics("trimmed", "truncated")
        kafka.produce("trimmed", *map(str, range(20)))
        kafka.produce("truncated", "gone")
        assert kafka.delete_records("trimmed", 7) == (0, 7)
    site.cli("topic", "truncate", "truncated")
    site.sql(
        """SELECT publish('plain', key => 7, payload => '{"from": "SQL"}', partition => 2, event_type => 'E',
                          metadata => 'm', headers => '{"b": {"base64": "AP8="}}', idempotency_key => 'once');
           SELECT publish_now('truncated', payload => 'new');
           SELECT create_topic('later'); SELECT publish('later', 'a', 'next year', deliver_at => now() + '1 year')"""
    )
    site.wait_for("SELECT count(*) FROM records WHERE topic = 'plain' AND event_type = 'E'", "1")
    site.wait_for("SELECT count(*) FROM records WHERE topic = 'compacted'", "20")


def produce_in_transaction(kafka, producer, value, sequence):
    header = {name: producer[name] for name in ("producer_id", "producer_epoch")}
    records = batch(value, attributes=TRANSACTIONAL, base_sequence=sequence, **header)
    response = kafka.produce_batch("in-transactions", records, transactional_id=producer["transactional_id"])
    assert response["error_code"] == 0


def begin_transaction(kafka, name):
    producer = kafka.init_producer(name, 3600000) | {"transactional_id": name}
    fields = producer | {"topics": [{"name": "in-transactions", "partitions": [0]}]}
    kafka.call("add_partitions_to_txn", 3, **{f"v3_and_below_{name}": value for name, value in fields.items()})
    produce_in_transaction(kafka, producer, name, 0)
    return producer


def store_transactions_and_groups(site, clients):
    site.sql("SELECT create_topic('in-transactions'); SELECT count(*) FROM consume('in-sql', 'trimmed', 4)")
    with site.kafka() as kafka:
        for name in "committed", "aborted":
            producer = begin_transaction(kafka, name)
            assert kafka.call("end_txn", 3, committed=name == "committed", **producer)["error_code"] == 0
        clients.to_commit = begin_transaction(kafka, "to-commit")
        clients.to_abort = begin_transaction(kafka, "to-abort")
        offsets = commit_topics("plain", {0: 42}, committed_metadata="note")
        kafka.call("add_offsets_to_txn", 3, group_id="pending", **clients.to_commit)
        response = kafka.call("txn_offset_commit", 2, group_id="pending", topics=offsets, **clients.to_commit)
        assert partition_errors(response) == [0]
        clients.classic_member = ClassicMember(kafka, "classic", "plain").rejoin([0])
        assert clients.classic_member.commit("plain", 0) == 0
        assert kafka.commit("without-members", "plain", {0: 9}, committed_metadata="note") == [0]
    with site.broker.client() as crs2:
        clients.crs2_member = Consumer(crs2, "of-crs2", "plain")
        clients.crs2_member.commit(0, 5)
        transaction = Txn(crs2, "of-crs2").begin()
        transaction.publish("in-transactions", "of-crs2")
        clients.crs2_transaction = transaction.session


def store_jobs(site, clients):
    site.sql(
        """SELECT create_topic('jobs'), create_topic('ordered');
           SELECT configure_queue('workers', 3, '2 hours', '2 hours', '3 hours', '6 days', 'jobs');
           SELECT configure_queue('in-order', topic => 'ordered', ordered => true, lease => '2 hours');
           SELECT configure_queue('paused', topic => 'ordered', paused => true);
           SELECT publish_now('ordered', key => 'k', payload => p) FROM unnest('{first,second}'::text[]) p;
           SELECT schedule('yearly', 'later', '0 3 29 2 *', 'Europe/Berlin', 'leap', 'k', '{"h": "v"}', 'T')"""
    )
    [clients.receipts["ordered"]] = site.sql("SELECT receipt FROM take('in-order', 'ordered')")
    outcomes = {
        "completed": "acknowledge(receipt)",
        "running": "receipt",
        "retrying": "retry(receipt, error => 'once')",
        "postponed": "postpone(receipt, '2 hours')",
        **dict.fromkeys(["dead", "discarded", "redriven"], "reject(receipt, 'bad')"),
        **dict.fromkeys(["cancelled", "waiting"]),
    }
    ids = clients.job_ids
    for name, outcome in outcomes.items():
        [ids[name]] = site.sql(f"SELECT publish('jobs', payload => '{name}', event_type => 'task')")
        site.wait_for(f"SELECT state FROM publish_status('jobs', {ids[name]})", "appended")
        if outcome:
            [clients.receipts[name]] = site.sql(f"SELECT {outcome} FROM take('workers', 'jobs')")
    [ids["scheduled"]] = site.sql("SELECT publish('jobs', payload => 'scheduled', deliver_at => now() + '1 day')")
    site.wait_for("SELECT count(*) FROM records WHERE topic = 'jobs.dlq'", "3")
    site.sql(
        f"""SELECT cancel_job('workers', 'jobs', {ids['cancelled']});
            SELECT discard('workers', 'jobs', '{{{ids['discarded']}}}');
            SELECT redrive('workers', 'jobs', '{{{ids['redriven']}}}')"""
    )


def register_schemas(site):
    """Returns the IDs of SCHEMAS."""
    return [Registry(site.broker).register(subject, text, **more)[1]["id"] for subject, text, more in SCHEMAS]


def store_streams_and_schemas(site, clients):
    site.cli("topic", "create", "events", "-p", "2", "--event-sourcing")
    site.cli("topic", "create", "proved", "--event-sourcing", "--idempotent", "--aggregate-replay")
    site.sql(
        """SELECT append_stream('events', 'order-1', n, 'E', n::text) FROM generate_series(1, 4) n;
           SELECT append_stream('proved', 'm', n, 'E', n::text, event_id => 'e' || n, producer_id => 'p', sequence => n)
             FROM generate_series(1, 2) n"""
    )
    site.cli("stream", "snapshot", "events", "order-1", '{"total": 3}', "--version", "2")
    clients.schema_ids = register_schemas(site)
    registry = Registry(site.broker)
    registry.register("dropped", '{"type": "object"}', schemaType="JSON")
    assert registry.request("DELETE", "/subjects/dropped")[0] == 200
    site.cli("schema", "compatibility", "crates", "full")
    site.cli("topic", "create", "crates")
    site.cli("produce", "crates", "--schema", "crates", data='{"grams": 250, "note": "x"}\n')
    assert Rest(site.broker).produce("crates", {"value": {"from": "REST"}}).status == 200


def store_access_rules(site, _):
    site.cli("user", "add", "ops", "--permissions", "*", "--password-file", "-", data=PASSWORD)
    site.cli("user", "add", "billing", "--password-file", "-", data=PASSWORD)
    site.sql(
        """CREATE ROLE analyst IN ROLE pgcursus_reader; CREATE ROLE migrator IN ROLE pgcursus_writer;
           GRANT EXECUTE ON FUNCTION create_topic TO migrator;
           SELECT create_topic('salaries'), create_topic('salaries.dlq');
           SELECT publish_now('salaries', payload => 'secret'), publish_now('salaries.dlq', payload => 'a copy');
           CREATE VIEW own_view AS SELECT payload_text FROM records WHERE topic = 'trimmed';
           SELECT add_acl_entry('topic', 'salaries', 'User:billing', 'read'),
                  add_acl_entry('topic', 'salaries', 'User:role:analyst', 'read', 'deny'),
                  add_acl_entry('group', 'bill', 'User:billing', 'read', 'allow', 'prefixed', '127.0.0.0/8');
           SELECT set_client_quota('billing', '', '{"producer_byte_rate": 1000000, "max_groups": 5}')"""
    )


def store_buckets_and_connectors(site, clients):
    site.sql(
        """SELECT create_bucket('settings', 9); SELECT kv_put('settings', 'k' || n % 3, n) FROM generate_series(1, 12) n;
           SELECT kv_delete('settings', 'k1'); SELECT create_object_store('files');
           SELECT object_put('files', 'a/b', string_agg(sha512(n::text::bytea), ''), 'x/y') FROM generate_series(1, 9000) n;
           CREATE TABLE tariffs (country text PRIMARY KEY, price int); SELECT create_topic('tariffs');
           SELECT outbox('tariffs', 'tariffs', events => '{insert,update,delete}');
           INSERT INTO tariffs VALUES ('de', 1), ('fr', 2);
           CREATE TABLE readings (id bigserial PRIMARY KEY, v text);
           SELECT grant_connector_source('readings'), create_topic('readings');
           SELECT create_connector(
             'in', '{"connector.class": "pgcursus.OutboxSource", "table": "public.readings", "topic": "readings"}');
           INSERT INTO readings (v) VALUES ('a')"""
    )
    [clients.upload] = site.sql("SELECT object_begin('files', 'unfinished')")
    site.sql(f"SELECT object_append({clients.upload}, 'half')")
    site.wait_for("SELECT count(*) FROM records WHERE topic IN ('tariffs', 'readings')", "3")
    site.wait_for("SELECT records FROM connectors", "1")


def store_tiered_records(site, _):
    site.cli("topic", "create", "tiered", "remote.storage.enable=true", "local.retention.ms=1000", "segment.ms=500")
    site.cli("produce", "tiered", data="".join(f"{n}\n" for n in range(500)))
    site.wait_for("SELECT local_start_offset FROM partitions WHERE topic = 'tiered'", "500")


def store_everything(site):
    """Returns Clients. The broker needs SETTINGS and a bucket."""
    clients = Clients()
    store_records(site, clients)
    store_transactions_and_groups(site, clients)
    store_jobs(site, clients)
    store_streams_and_schemas(site, clients)
    store_buckets_and_connectors(site, clients)
    store_tiered_records(site, clients)
    store_access_rules(site, clients)
    return clients


# ---- reading -------------------------------------------------------------------------------------

# These describe the moment, the brokers or the code. A migration extends leases, and a restore begins a leader epoch.
VOLATILE_VIEWS = {"brokers", "help", "partition_holders"}
VOLATILE_COLUMNS = {
    "connectors": {"broker", "last_step_at"},
    "group_lag": {"oldest_unread_age"},
    "jobs": {"until"},
    "members": {"last_heartbeat"},
    "partitions": {"leader_epoch"},
    "queues": {"next_lease_expiry"},
    "transactions": {"age", "deadline"},
}
# SQL cannot decompress every codec of the first, and the view `records` cannot read the second.
READABLE_IN_SQL = "topic NOT IN ('packed', 'tiered')"


def view_queries(site):
    """Returns a query for each public view. It names this release's columns, because a later one may add some."""
    views = """SELECT c.relname, string_agg(a.attname, ',') FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
                WHERE c.relnamespace = 'pgcursus'::regnamespace AND c.relkind = 'v' GROUP BY 1"""
    queries = {}
    for view, columns in sql(site.broker.dsn, views):
        if view not in VOLATILE_VIEWS:
            names = ", ".join(f'"{name}"' for name in columns.split(",") if name not in VOLATILE_COLUMNS.get(view, ()))
            condition = READABLE_IN_SQL if view in ("records", "raw_records") else "true"
            queries[view] = f"SELECT to_jsonb(v) FROM (SELECT {names} FROM pgcursus.{view} WHERE {condition}) v"
    return queries


def read_partition(fetch, offset, end):
    """`fetch(offset)` returns records with their offsets."""
    records = []
    while offset < end and (more := fetch(offset)):
        records += more
        offset = more[-1]["offset"] + 1
    return records


def common_fields(line):
    """Releases up to 0.5.0 print no is_event, and omit some timestamps. The other protocols show those.

    Up to 0.6.0, a stream's envelope has no boundary.
    """
    return json.loads(line) | dict.fromkeys(["timestamp", "is_event", "stream_version", "replay_identity"])


def read_records(site):
    """Returns the records of every partition without ACL entries, as each protocol delivers them."""
    shown = {}
    partitions = """SELECT topic, partition, earliest_offset, end_offset FROM partitions
                     WHERE topic !~ '^(_|load|salaries)'"""
    with site.kafka() as kafka, srwv_wire.Client(site.broker.listen) as srwv:

        def by_kafka(offset):
            response = kafka.fetch(topic, offset, partition)
            assert response["error_code"] == 0, topic
            return [record for found in response["records"] or [] for record in found["records"]]

        def by_srwv(offset):
            return srwv.fetch(topic, offset, partition=partition, max_bytes=1 << 20)["records"]

        for row in site.sql(partitions):
            topic, *numbers = row.split("|")
            partition, start, end = map(int, numbers)
            shown[f"{topic}-{partition} by Kafka"] = read_partition(by_kafka, start, end)
            if topic != "in-transactions":  # the others would wait for the open transactions
                shown[f"{topic}-{partition} by SRWV"] = read_partition(by_srwv, start, end)
                lines = site.cli("consume", topic, "-p", partition, "-e", "--json")
                shown[f"{topic}-{partition} by CRS2"] = [common_fields(line) for line in lines]
        shown["offsets"] = [kafka.committed(group) for group in ("classic", "without-members", "of-crs2")]
    return shown


def read_views(site, queries):
    """Returns the rows of each view as dictionaries."""
    texts = {view: sorted(site.sql(query)) for view, query in queries.items()}
    return {view: [json.loads(row) for row in rows if '"load' not in row] for view, rows in texts.items()}


def read_everything(site, clients, queries):
    """Returns lists by name, which leave out the topics, groups and queues whose names begin with "load"."""
    shown = read_views(site, queries) | read_records(site)
    for source in (
        "list_users()",
        "list_acl_entries()",
        "kv_changes('settings')",
        "read_stream('events', 'order-1')",
        "md5(object_get('files', 'a/b'))",
        "(SELECT decode_payload(payload) FROM records('crates') LIMIT 1)",
        "own_view",
    ):
        shown[source] = sorted(site.sql(f"SELECT to_jsonb(r) FROM {source} r"))
    shown["topics that a role may read"] = site.sql(
        f"SET ROLE analyst; SELECT DISTINCT topic FROM records WHERE {READABLE_IN_SQL} AND topic !~ '^load' ORDER BY 1"
    )
    shown["states of jobs"] = [
        site.sql(f"SELECT '{name}', state, attempts, error FROM job_status('workers', 'jobs', {job})")
        for name, job in clients.job_ids.items()
    ]
    shown["events"] = [common_fields(line) for line in site.cli("stream", "read", "events", "order-1", "--json")]
    for command in "quota list", "stream prove proved m":
        shown[command] = site.cli(*command.split(), "--json")
    paths = ["/subjects?deleted=true", "/config/crates", *(f"/schemas/ids/{n}" for n in clients.schema_ids)]
    shown["registry"] = [Registry(site.broker).get(path) for path in paths]
    return shown
