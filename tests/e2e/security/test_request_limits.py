"""The memory and the work of one request are bounded, and a request that exceeds a bound fails alone."""

import contextlib
import gzip
import json
import os
import pathlib
import signal
import socket
import struct
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

import crs2client as crs2
import kafka_codecs
import kafka_wire
import srwv_wire
from api_client import Api
from fleet import Fleet
from harness import COST, SEED, SqlSession, metric_of, sql, wait_until
from kafka_wire import MINUTES
from peak_memory import growth_below
from registry_client import Registry
from request_generator import CaseGenerator, Generator, headers_batch, payload_batch, zeros_batch
from rights_clients import send_http

pytestmark = pytest.mark.gate

CEILING, BUDGET = 4 << 20, 8 << 20
OVER_CEILING = 'pgcursus_request_memory_failures_total{limit="request"}'
OVER_BUDGET = 'pgcursus_request_memory_failures_total{limit="budget"}'
MESSAGE = "more memory than max_request_memory_bytes"
CLOSED = (EOFError, ConnectionError)
USERS = [
    {"principal": "root", "token": "root-token", "permissions": ["*"]},
    {"principal": "txn", "token": "txn-token", "permissions": ["transaction"]},
]


def kafka(broker, user=None):
    client = kafka_wire.Client(broker.listen)
    if user:
        client.call("sasl_handshake", 1, mechanism="PLAIN")
        login = f"\0{user}\0{user}-token".encode().hex()
        assert client.call("sasl_authenticate", 2, auth_bytes=login)["error_code"] == 0
    return contextlib.closing(client)


def fill(broker, name):
    """Creates a topic, a group and a transaction with this name. Each has a large description."""
    with kafka(broker) as client:
        topic = {"name": name, "num_partitions": 100, "replication_factor": 1}
        assert client.call("create_topics", 5, topics=[topic], timeout_ms=MINUTES)["topics"][0]["error_code"] == 0
        rows = [{"partition_index": n, "committed_offset": 0, "committed_metadata": "m" * 4096} for n in range(100)]
        offsets = [{"name": name, "partitions": rows}]
        client.call("offset_commit", 2, group_id=name, generation_id_or_member_epoch=-1, topics=offsets)
        protocols = [{"name": "range", "metadata": "6d" * 500000}]
        timeouts = {"session_timeout_ms": MINUTES, "rebalance_timeout_ms": MINUTES}
        joined = client.call("join_group", 3, group_id=name, protocol_type="other", protocols=protocols, **timeouts)
        member = {"generation_id": joined["generation_id"], "member_id": joined["member_id"]}
        assert client.call("sync_group", 2, group_id=name, **member)["error_code"] == 0
        producer = client.call("init_producer_id", 1, transactional_id=name, transaction_timeout_ms=MINUTES)
        client.call(
            "add_partitions_to_txn",
            1,
            v3_and_below_transactional_id=name,
            v3_and_below_producer_id=producer["producer_id"],
            v3_and_below_producer_epoch=producer["producer_epoch"],
            v3_and_below_topics=[{"name": name, "partitions": list(range(100))}],
        )
        batch = {"records": [(None, "x")], "attributes": 0x10, "base_sequence": 0}  # transactional
        batch |= {"producer_id": producer["producer_id"], "producer_epoch": producer["producer_epoch"]}
        data = [{"name": name, "partition_data": [{"index": n, "records": batch} for n in range(1, 100)]}]
        client.call("produce", 9, transactional_id=name, acks=-1, timeout_ms=MINUTES, topic_data=data)
    with broker.client() as client:
        client.publish(name, b"r" * 500000, partition=0)


@pytest.fixture(scope="module")
def brokers(cluster, scratch, tmp_path_factory):
    users = tmp_path_factory.mktemp("users") / "users.yaml"
    users.write_text(json.dumps(USERS))
    fleet = Fleet(scratch)
    limits = {"max_request_memory_bytes": CEILING, "request_memory_bytes": BUDGET}
    small = fleet.start(cluster.create_database(), group_initial_rebalance_delay_ms=0, **limits)
    fill(small, "big")
    # At the level debug, the broker does not suppress a line that repeats that of another test.
    yield small, fleet.start(cluster.create_database(), enable_sasl=True, sasl_users=users, log_level="debug")
    fleet.stop()


@pytest.fixture
def small(brokers):
    """A broker with small memory limits. It must release all memory that a test made it charge."""
    yield brokers[0]
    brokers[0].check()
    wait_until(lambda: brokers[0].metric("pgcursus_request_memory_bytes") < 1 << 20, what="released memory")


@pytest.fixture
def guarded(brokers):
    """A broker with the default limits that requires authentication."""
    yield brokers[1]
    brokers[1].check()


def metric(broker, series):
    return metric_of(broker, series) or 0


@contextlib.contextmanager
def loop_time_below(broker, seconds, what=""):
    """Asserts that the event loop uses less than this CPU time, which should be ten times the usual."""

    def used():
        fields = pathlib.Path(f"/proc/{broker.pid}/task/{broker.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    before = used()
    yield
    assert used() - before < seconds * COST, f"{what} held the event loop for {used() - before:.1f} s"


# ---- memory --------------------------------------------------------------------------------------

PRODUCTS = {
    "describe_groups": (0, {"groups": ["big"] * 2000}),
    "offset_fetch": (1, {"group_id": "big", "topics": [{"name": "big", "partition_indexes": [0] * 30000}]}),
    "describe_transactions": (0, {"transactional_ids": ["big"] * 20000}),
    "describe_configs": (
        1,
        {"resources": [{"resource_type": 2, "resource_name": "big", "configuration_keys": None}] * 20000},
    ),
}


@pytest.mark.parametrize(
    "api", [api if api == "describe_groups" else pytest.param(api, marks=pytest.mark.slow) for api in PRODUCTS]
)
def test_a_kafka_request_above_the_ceiling_fails_alone(small, api):
    version, fields = PRODUCTS[api]
    failures = metric(small, OVER_CEILING)
    with kafka(small) as client, kafka(small) as other:
        with growth_below(small, 8 * CEILING), pytest.raises(CLOSED):
            client.call(api, version, **fields)
        assert len(other.call("describe_groups", 0, groups=["big"] * 2)["groups"][1]["members"]) == 1
    assert metric(small, OVER_CEILING) == failures + 1
    assert MESSAGE in small.log_text()


def test_the_results_of_all_queries_of_a_request_count(small):
    with kafka(small) as client, growth_below(small, 8 * CEILING), pytest.raises(CLOSED):
        client.call("offset_fetch", 8, groups=[{"group_id": "big", "topics": None}] * 2000)


@pytest.mark.slow
def test_a_large_result_is_discarded_as_it_arrives_and_each_protocol_reports_it(start_broker, database):
    broker = start_broker(database, max_request_memory_bytes=1 << 20)
    with broker.client() as client:
        client.call("CREATE", topic="t0", partitions=1)
    with kafka(broker) as client:
        topics = [{"name": f"t{n}", "num_partitions": 1, "replication_factor": 1} for n in range(1, 3)]
        for topic in topics:
            client.call("create_topics", 5, topics=[topic], timeout_ms=MINUTES)
    sql(database, "UPDATE pgcursus_internal.topic_definitions SET write_acl = ARRAY[repeat('x', 400000)]")
    with srwv_wire.Client(broker.listen) as client:
        with pytest.raises(srwv_wire.Rejected, match=MESSAGE):
            client.call("list_topics")
        client.call("ping")
    with broker.client() as client:
        with pytest.raises(crs2.BrokerError, match=MESSAGE):
            client.call("LIST")
        client.call("DELETE", topic="t0")
        client.call("LIST")


def test_a_srwv_response_above_the_ceiling_is_an_error_frame(small):
    with srwv_wire.Client(small.listen) as client:
        with pytest.raises(srwv_wire.Rejected, match=MESSAGE):
            client.call("describe_transactions", transactional_ids=["big"] * 99000)
        assert len(client.call("describe_transactions", transactional_ids=["big"])["transactions"]) == 1


@pytest.mark.slow
def test_records_do_not_count_against_the_ceiling(small):
    data = b"o" * (3 * CEILING)
    with small.client() as client:
        client.call("CREATE", topic="records", partitions=1)
        client.publish("records", data)
    with srwv_wire.Client(small.listen) as client:
        assert len(client.fetch("records")["records"][0]["value"]) == len(data)
        client.call("obj_create_store", store="store")
        client.call("obj_put_object", store="store", name="o", data=data)
        assert client.call("obj_get_object", store="store", name="o")["data"] == data


@pytest.mark.slow
def test_a_stored_value_above_the_ceiling_can_be_read(small):
    data = b"v" * (CEILING * 5 // 4)
    with srwv_wire.Client(small.listen) as client:
        client.call("kv_create_bucket", name="bucket", max_history=1, max_value_bytes=len(data))
        client.call("kv_put", bucket="bucket", key="k", value=data)
        assert len(client.call("kv_get", bucket="bucket", key="k")["value"]) == len(data)
        assert len(client.call("kv_history", bucket="bucket", key="k")["entries"][0]["value"]) == len(data)


@pytest.mark.slow
def test_the_default_limits_allow_the_largest_value(guarded):
    data = b"v" * 104_791_600
    with srwv_wire.Client(guarded.listen) as client:
        client.call("authenticate", principal="root", token="root-token")
        client.call("kv_create_bucket", name="bucket", max_history=1, max_value_bytes=len(data))
        client.call("kv_put", bucket="bucket", key="k", value=data)
        assert len(client.call("kv_get", bucket="bucket", key="k")["value"]) == len(data)


@pytest.mark.slow
def test_many_requests_below_the_ceiling_share_the_budget(small):
    failures = metric(small, OVER_BUDGET)
    with contextlib.ExitStack() as stack, growth_below(small, 6 * BUDGET):
        clients = [stack.enter_context(kafka(small)) for _ in range(60)]
        for client in clients:  # none reads its response
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            client.begin("describe_groups", 0, {"groups": ["big"] * 6})
            client.begin("describe_groups", 0, {"groups": ["big"] * 6})
        wait_until(lambda: metric(small, OVER_BUDGET) > failures, what="a request over the budget")
        with kafka(small) as other:
            assert other.call("metadata", 9, topics=[{"name": "big"}])["topics"][0]["error_code"] == 0


@pytest.mark.slow
def test_the_invalid_records_of_a_request_are_reported_up_to_a_limit(guarded):
    with kafka(guarded, "root") as client:
        configs = [{"name": "cleanup.policy", "value": "compact"}]
        topic = {"name": "keyed", "num_partitions": 1, "replication_factor": 1, "configs": configs}
        client.call("create_topics", 5, topics=[topic], timeout_ms=MINUTES)
        response = client.produce_batch("keyed", {"records": [(None, "")] * 100005})
        assert [error["batch_index"] for error in response["record_errors"]] == list(range(100000))


def test_a_fetch_that_repeats_a_topic_needs_no_memory_for_its_partitions(guarded):
    with kafka(guarded, "root") as client:
        topic = {"name": "wide", "num_partitions": 1024, "replication_factor": 1}
        client.call("create_topics", 5, topics=[topic], timeout_ms=MINUTES)
        topics = [{"topic": "wide", "partitions": [{}]}] + [{"topic": "wide", "partitions": []}] * 20000
        with growth_below(guarded, 40 << 20):
            response = client.call("fetch", 11, session_epoch=-1, topics=topics)
    assert response["responses"][0]["partitions"][0]["error_code"] == 0


def test_a_fetch_reads_a_partition_once_however_often_it_names_its_topic(small):
    topics = [{"topic": "big", "partitions": [{"partition": 0, "partition_max_bytes": 1 << 20}]}] * 3
    with kafka(small) as client:
        response = client.call("fetch", 11, session_epoch=-1, max_bytes=1 << 24, topics=topics)
    assert [len(topic["partitions"]) for topic in response["responses"]] == [0, 0, 1]


@pytest.mark.slow
def test_the_json_escapes_of_a_record_count_against_the_ceiling(small):
    with small.client() as client:
        client.call("CREATE", topic="escaped", partitions=1)
        client.publish("escaped", b"\1" * CEILING)
    status, response, _ = Api(small).request("GET", "/api/v1/topics/escaped/partitions/0/records")
    assert status == 500 and MESSAGE in response["message"], response
    assert len(Api(small).get("/topics/escaped/partitions/0/records", format="base64")["records"]) == 1


@pytest.mark.slow
def test_headers_are_converted_to_json_in_proportion_to_their_size(small):
    sql(  # only an import can store so many
        small.dsn,
        """SELECT pgcursus.create_topic('headers', 1); SET search_path = pgcursus_internal;
           SELECT append((SELECT log_id FROM topic_definition('headers')), NULL, 0, 1, NULL, _payloads => '{v}',
                         _headers => ARRAY[header_block(jsonb_object_agg(to_hex(n), ''))])
             FROM generate_series(0, 399999) n""",
    )
    with growth_below(small, 50 << 20):
        [record] = Api(small).get("/topics/headers/partitions/0/records")["records"]
    assert list(record["headers"]) == [f"{n:x}" for n in range(400000)]


def read_by_kafka(broker):
    with kafka(broker) as client:
        client.begin("fetch", 11, {"session_epoch": -1, "topics": [{"topic": "large", "partitions": [{}]}]})
        [size] = struct.unpack(">i", client.receive(4))
        time.sleep(0.5)  # unread responses accumulate in the broker
        return size


def read_by_crs2(broker):
    with broker.client() as client:
        return len(client.consume("large", standalone="true").records[0].payload)


def read_by_queue(broker):
    group = uuid.uuid4().hex
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{group}', topic => 'large')")
    records = Api(broker).post(f"/topics/large/queues/{group}/take", {"format": "text"})[1].get("records")
    return len(records[0]["value_text"]) if records else 0


def read_by_console(broker):
    status, page, _ = Api(broker).request("GET", "/api/v1/topics/large/records?contains=r&characters=1")
    return page["records"][0]["payload_bytes"] if status == 200 else 0


@pytest.mark.slow
@pytest.mark.parametrize(
    "read, is_packed", [(read_by_kafka, False), (read_by_queue, False), (read_by_crs2, True), (read_by_console, True)]
)
def test_concurrent_reads_of_a_large_record_share_the_budget(start_broker, database, read, is_packed):
    size = 7 << 20
    configs = {"pgcursus.storage.format": "packed", "compression.type": "lz4"} if is_packed else {}
    sql(database, f"SELECT pgcursus.create_topic('large', 1, settings => '{json.dumps(configs)}')")
    broker = start_broker(database, max_request_memory_bytes=CEILING, request_memory_bytes=BUDGET, tail_cache_bytes=0)
    with broker.client() as client:
        client.publish("large", b"r" * size)

    def attempt(_):
        with contextlib.suppress(*CLOSED, crs2.BrokerError, crs2.Closed, crs2.CodecError):
            read(broker)

    with growth_below(broker, 14 * size), ThreadPoolExecutor(40) as pool:
        list(pool.map(attempt, range(40)))
    wait_until(lambda: broker.metric("pgcursus_request_memory_bytes") == 0, what="released memory")
    assert read(broker) >= size


# ---- compression ---------------------------------------------------------------------------------


def produce_errors(broker, topic, batches, **configs):
    with kafka(broker, "root") as client:
        configs = [{"name": name, "value": value} for name, value in configs.items()]
        wanted = {"name": topic, "num_partitions": 1, "replication_factor": 1, "configs": configs}
        client.call("create_topics", 5, topics=[wanted], timeout_ms=MINUTES)
        distinct = {id(batch): {"records": batch} for batch in batches}
        data = [{"name": topic, "partition_data": [distinct[id(batch)] for batch in batches]}]
        response = client.call("produce", 9, acks=1, timeout_ms=MINUTES, topic_data=data)
    return [row["error_code"] for row in response["responses"][0]["partition_responses"]]


@pytest.mark.slow
def test_a_batch_is_rejected_before_its_headers_outgrow_the_limit(guarded):
    with growth_below(guarded, 150 << 20):
        assert produce_errors(guarded, "headers", [headers_batch(63 << 20)]) == [10]  # MESSAGE_TOO_LARGE


@pytest.mark.slow
def test_the_rows_of_all_batches_of_a_request_share_a_limit(guarded):
    tail = b"\1\1" + kafka_wire.varint(1024) + bytes(2048)  # no key, no value, and the most headers
    records = [b"\0\0" + kafka_wire.varint(offset) + tail for offset in range(512)]
    body = gzip.compress(b"".join(kafka_wire.varint(len(record)) + record for record in records))
    batch = kafka_wire.encode_batch(
        [], record_count=512, last_offset_delta=511, attributes=kafka_codecs.GZIP, body=body
    )
    errors = produce_errors(guarded, "many-headers", [batch] * 60)
    assert set(errors) == {0, 10} and errors.count(0) <= 24  # each takes 4 MiB


@pytest.mark.slow
def test_a_large_compressible_batch_is_stored(guarded):
    assert produce_errors(guarded, "compressible", [payload_batch(60 << 20)]) == [0]


@pytest.mark.slow
def test_concurrent_compressible_batches_share_the_budget(guarded):
    batch = payload_batch(60 << 20)
    with growth_below(guarded, 900 << 20), ThreadPoolExecutor(12) as pool:
        errors = list(pool.map(lambda number: produce_errors(guarded, f"concurrent-{number}", [batch]), range(12)))
    assert [0] in errors


@pytest.mark.slow
def test_concurrent_batches_of_empty_records_stay_within_the_budget(start_broker, database):
    broker, count = start_broker(database), 3900000
    body = gzip.compress(b"\x0c\0\0\0\1\1\0" * count)
    batch = kafka_wire.encode_batch(
        [], record_count=count, last_offset_delta=count - 1, attributes=kafka_codecs.GZIP, body=body
    )

    def produce(number):
        with kafka(broker) as client:
            topic = {"name": f"t{number}", "num_partitions": 1, "replication_factor": 1}
            client.call("create_topics", 5, topics=[topic], timeout_ms=MINUTES)
            data = [{"name": topic["name"], "partition_data": [{"records": batch}]}]
            response = client.call("produce", 9, acks=1, timeout_ms=MINUTES, topic_data=data)
        return response["responses"][0]["partition_responses"][0]["error_code"]

    with growth_below(broker, 320 << 20), ThreadPoolExecutor(4) as pool:
        assert set(pool.map(produce, range(4))) <= {0, 56}  # KAFKA_STORAGE_ERROR is retriable
    assert produce(4) == 0


@contextlib.contextmanager
def stopped(broker):
    """The requests that are sent meanwhile arrive together."""
    broker.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        broker.process.send_signal(signal.SIGCONT)


@pytest.mark.slow
def test_concurrent_crs2_batches_of_empty_records_wait_for_the_budget(start_broker, database):
    broker = start_broker(database, request_memory_bytes=BUDGET)
    payload = crs2.encode_batch(crs2.Batch(topic="t", partition=0, acks="1", records=[crs2.Record(b"")] * 20000))
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(broker.client(compressions=(1,))) for _ in range(12)]
        clients[0].call("CREATE", topic="t", partitions=1)
        with growth_below(broker, 40 << 20):
            with stopped(broker):
                requests = [client.send_payload("PUBLISH", payload) for client in clients]
            for client, request in zip(clients, requests):
                client.response(request, "PUBLISH")


@pytest.mark.slow
def test_concurrent_srwv_batches_of_empty_records_wait_for_the_budget(start_broker, database):
    def lz4_length(rest):
        return b"\xff" * (rest // 255) + bytes([rest % 255])

    broker, count = start_broker(database, request_memory_bytes=4 * BUDGET, tail_cache_bytes=0), 200000
    record = srwv_wire.encode_records([(b"", b"")])
    opcode, layout = srwv_wire.MESSAGES["request", "produce"]
    head = srwv_wire.encode(layout, {"topic": "t", "record_count": count, "records": record})
    repeated = len(record) * (count - 2)
    # An LZ4 block: the literals of `head`, one match that repeats its record, and the last record.
    body = struct.pack(">i", len(head) + repeated + len(record)) + b"\xff" + lz4_length(len(head) - 15) + head
    body += struct.pack("<H", len(record)) + lz4_length(repeated - 19) + bytes([len(record) << 4]) + record
    with contextlib.ExitStack() as stack:
        stack.enter_context(broker.client()).call("CREATE", topic="t", partitions=1)
        clients = [stack.enter_context(srwv_wire.Client(broker.listen)) for _ in range(32)]
        with growth_below(broker, 44 << 20):
            with stopped(broker):
                for client in clients:
                    client.sent[1] = "produce"
                    client.socket.sendall(struct.pack(">BBIHi", 1, 0, 1, int(opcode, 16), len(body)) + body)
            assert [client.finish(1)["count"] for client in clients] == [count] * len(clients)


@pytest.mark.slow
def test_failed_decompression_does_not_hold_the_event_loop(guarded):
    with loop_time_below(guarded, 2):
        assert set(produce_errors(guarded, "inflated", [zeros_batch(2 << 20)] * 10000)) == {10, 87}


@pytest.mark.slow
def test_a_crs2_frame_that_decompresses_to_nothing_is_not_decompressed_on_the_event_loop(small):
    body = kafka_codecs.compress(kafka_codecs.GZIP, b"") * 3000000
    fields = dict(flags=1 | 1 << 1, decoded_length=1)
    with small.client(compressions=[1]) as client, loop_time_below(small, 0.5):
        client.send_raw(crs2.encode_frame(3, 13, 0, 7, body, **fields))
        assert client.is_closed()


# ---- every request with an array -----------------------------------------------------------------


def array_paths(fields, is_array):
    for field in fields:
        if is_array(field):
            yield (field.name,)
        for rest in array_paths(field.members, is_array):
            yield (field.name, *rest)


def repeating(fields, is_array, path, count, name, is_repeated=False):
    """Values in which the array at `path` has `count` elements and every other array has one. Strings are `name`."""
    values = {}
    for field in fields:
        rest = path[1:] if path[:1] == (field.name,) else None
        inside = is_repeated or rest == ()
        if field.kind == "struct":
            value = repeating(field.members, is_array, rest or (), count, name, inside)
        elif "string" in field.kind:
            value = "big" if inside else name
        elif is_array(field):
            value = "00" * 16 if field.kind == "uuid" else b"" if field.kind == "bytes" else 0
        elif field.kind == "uuid":
            value = "00" * 16
        elif field.kind == "records":
            value = b""
        elif field.name.endswith("max_bytes"):
            value = 1 << 30
        elif field.name == "resource_type":
            value = 2
        else:
            continue
        values[field.name] = [value] * (count if rest == () else 1) if is_array(field) else value
    return values


def products(messages, is_array):
    for (kind, api), (*_, fields) in messages.items():
        for path in array_paths(fields, is_array) if kind == "request" else ():
            for name in ("big", "n" * 1000, "n" * 30000) if len(path) > 1 else ("big",):
                yield api, f"{api} {path} {len(name)}", repeating(fields, is_array, path, 30000, name)


class Target:
    """A broker with large topics, a group and a transaction. `faults` lists the requests that cost it too much."""

    def __init__(self, start_broker, database):
        filled = start_broker(database)
        fill(filled, "big")
        sql(database, "SELECT pgcursus.create_topic('wide', 1024)")
        with kafka(filled) as client:
            self.topic_ids = [topic["topic_id"] for topic in client.call("metadata", 12, topics=None)["topics"]]
        filled.stop()
        # The timeout ends the requests that wait, such as JoinGroup.
        limits = dict(max_request_memory_bytes=16 << 20, client_request_timeout_ms=2000)
        self.broker, self.faults = start_broker(database, group_initial_rebalance_delay_ms=0, **limits), []

    def send(self, what, api, version, fields, memory=80 << 20):
        """`version` is Kafka's, None for SRWV, "crs2" or "http"."""
        try:
            with growth_below(self.broker, memory, what), loop_time_below(self.broker, 3, what):
                with contextlib.suppress(*CLOSED, srwv_wire.Rejected, crs2.Closed):
                    self._exchange(api, version, fields)
        except AssertionError as error:
            self.faults.append(str(error).splitlines()[0])

    def _exchange(self, api, version, fields):
        if version == "http":
            send_http(self.broker, None, api, fields)
        elif version == "crs2":
            with self.broker.client(compressions=[kafka_codecs.GZIP]) as client:
                client.send_payload(api, fields)
                client.recv()
        elif version is None:
            with srwv_wire.Client(self.broker.listen) as client:
                client.begin(api, **fields)
                client.frame()
        else:
            with kafka(self.broker) as client:
                client.begin(api, version, fields)
                client.receive(4)


def is_destructive(api):
    return api.lower().startswith("delete") or "truncate" in api.lower() or api in ("leave_group", "offset_delete")


@pytest.mark.slow
def test_no_request_multiplies_an_array_by_a_name_or_by_stored_data(start_broker, database):
    target = Target(start_broker, database)
    cases = [
        (what, api, kafka_wire.MESSAGES["request", api][1][-1], fields)
        for api, what, fields in products(kafka_wire.MESSAGES, lambda field: field.is_array)
    ]
    cases += [(what, api, None, fields) for api, what, fields in products(srwv_wire.MESSAGES, lambda f: f.count)]
    for case in sorted(cases, key=lambda case: is_destructive(case[1])):
        target.send(*case)
    assert target.faults == [], "\n".join(target.faults)


# Records do not count against the ceiling. A generated record has up to 63 MiB, and a read holds it three times: in
# libpq's buffer, in the query's result and in a batch.
RECORD_MEMORY = {"produce": 500 << 20, "PUBLISH": 500 << 20, "fetch": 210 << 20, "share_fetch": 210 << 20}


@pytest.mark.slow
def test_no_field_of_a_crs2_command_is_split_into_millions_of_items(start_broker, database):
    target = Target(start_broker, database)
    CaseGenerator.create_objects(target.broker)
    for command, field, payload in CaseGenerator(SEED, ["big"]).long_lists():
        target.send(f"{command} {field}", command, "crs2", payload, RECORD_MEMORY.get(command, 120 << 20))
    assert target.faults == [], "\n".join(target.faults)


@pytest.mark.slow
def test_a_long_list_of_an_earlier_release_is_described_in_proportion_to_its_size(start_broker, database):
    broker = start_broker(database)
    count = 1 << 20
    names = f"array_fill('a'::text, ARRAY[{count}])"
    with broker.client() as client:
        client.call("CREATE", topic="old", partitions=1)
        sql(broker.dsn, f"UPDATE pgcursus_internal.topic_definitions SET read_acl = {names}, revision = revision + 1")
        with growth_below(broker, 40 << 20, "DESCRIBE"):
            described = json.loads(client.call("DESCRIBE", topic="old").payload)
    assert described["definition"]["policy"]["read_acl"] == ["a"] * count


@pytest.mark.slow
@pytest.mark.parametrize("protocols", ["kafka_and_srwv", "crs2_and_http"])
def test_no_generated_request_exhausts_memory_or_holds_the_event_loop(start_broker, database, protocols):
    """`make fuzz` runs this for FUZZ_SECONDS, with a random seed."""
    target = Target(start_broker, database)
    if protocols == "kafka_and_srwv":
        generator, count = Generator(SEED, ["big", "wide"], target.topic_ids), 40
    else:
        generator, count = CaseGenerator(SEED, ["big", "wide"]), 150
        CaseGenerator.create_objects(target.broker)
    number, until = 0, time.monotonic() + int(os.environ.get("FUZZ_SECONDS", 0)) / 2
    while (number := number + 1) <= count or time.monotonic() < until:
        api, version, fields = generator.request()
        if is_destructive(api) or "quota" in api or "/users" in api:  # they would spoil later requests
            continue
        memory = RECORD_MEMORY.get(api, 120 << 20)
        target.send(f"request {number} of seed {SEED}, {api} {version},", api, version, fields, memory)
    assert target.faults == [], "\n".join(target.faults)


# ---- schemas -------------------------------------------------------------------------------------

FIELDS = [{"name": f"f{n}", "type": "r"} for n in range(20000)]
SCHEMAS = {
    "avro_namespace": (
        "AVRO",
        {"type": "fixed", "name": "f", "size": 1, "namespace": "n" * 100000, "aliases": ["a"] * 15000},
        "longer than 1000",
    ),
    "avro_aliases": (
        "AVRO",
        {"type": "fixed", "name": "f", "size": 1, "namespace": "n" * 990, "aliases": ["a"] * 150000},
        "bytes of memory",
    ),
    "avro_normal_form": (
        "AVRO",
        {"type": "record", "name": "r", "namespace": "n" * 990, "fields": FIELDS},
        "normalized schema",
    ),
    "json_anchors": ("JSON", {"$id": "u" * 100000, "x": [{"$anchor": "a"}] * 15000}, "bytes of memory"),
    "json_references": (
        "JSON",
        {"$id": "u" * 100000, "$anchor": "a", "anyOf": [{"$ref": "#a"}] * 15000},
        "bytes of memory",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("case", SCHEMAS)
def test_a_schema_that_repeats_a_long_prefix_is_rejected(guarded, case):
    kind, schema, reason = SCHEMAS[case]
    text = json.dumps(schema, separators=(",", ":"))
    with growth_below(guarded, 100 << 20):
        status, response = Registry(guarded, "root:root-token").register("s", text, schemaType=kind)
    assert status == 422 and reason in response["message"], response


@pytest.mark.slow
def test_an_http_response_counts_against_the_ceiling(small):
    registry = Registry(small)
    for number in range(6):  # JSON escapes each control character in six bytes
        text = f"message M{number} {{}} // " + "\1" * 150000
        assert registry.register(f"escaped-{number}", text, schemaType="PROTOBUF")[0] == 200
    status, response = registry.request("GET", "/schemas")
    assert status == 500 and MESSAGE in response["message"], response


def test_a_parsed_schema_counts_against_the_ceiling(small):
    status, response = Registry(small).register("s", json.dumps({"x": [{}] * 20000}), schemaType="JSON")
    assert status == 500 and MESSAGE in response["message"], response


def test_patterns_are_charged_for_the_length_of_the_names_they_match(small):
    registry = Registry(small)
    first = {"type": "object", "properties": {("a" * 10 + "!") * 30000: {}}}
    assert registry.register("slow", json.dumps(first), schemaType="JSON")[0] == 200
    second = {"type": "object", "patternProperties": {f"(a+)+[^a!]{{1,{n + 1}}}": {} for n in range(500)}}
    status, response = registry.register("slow", json.dumps(second), schemaType="JSON")
    assert status == 409 and "too large to be compared" in response["message"]


# ---- PostgreSQL ----------------------------------------------------------------------------------


def test_list_transactions_matches_patterns_with_bounded_work(small):
    long_id = "a" * 300 + "b"
    with kafka(small) as client:
        client.call("init_producer_id", 1, transactional_id=long_id, transaction_timeout_ms=MINUTES)

        def listed(pattern):
            response = client.call("list_transactions", 2, transactional_id_pattern=pattern)
            return response["error_code"] or [row["transactional_id"] for row in response["transaction_states"]]

        assert (listed("bi|big"), listed("bi"), listed("ig"), listed(".*b")) == (["big"], [], [], [long_id])
        for pattern in (r"(a*)(a*)\1\2b", "(a|aa)*(a|aa)*[^ab]", "((a{255}){255}){255}", "a)|(b"):
            assert listed(pattern) == 128, pattern  # INVALID_REGULAR_EXPRESSION


@pytest.mark.slow
def test_a_request_with_a_query_for_each_element_stops_at_its_deadline(start_broker, database):
    broker = start_broker(database, client_request_timeout_ms=MINUTES, movable_clock=True)
    sql(
        database,
        """CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_group_offsets(_group text, _log_ids bigint[], _partitions int[])
           RETURNS TABLE (topic text, log_id bigint, partition int, next_offset bigint, leader_epoch int, metadata text,
                          is_staged boolean)
           LANGUAGE plpgsql AS $$ BEGIN IF _group = 'blocked' THEN PERFORM pg_advisory_xact_lock(7); END IF; END $$""",
    )
    wanted = [{"group_id": name, "topics": None} for name in ["g", "blocked"] + ["g"] * 1100]
    waiting = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND objid = 7 AND NOT granted"
    with kafka(broker) as client:
        with SqlSession(database) as session:
            session.run("SELECT pg_advisory_lock(7)")
            client.begin("offset_fetch", 8, {"groups": wanted})
            wait_until(lambda: session.run(waiting), what="the second query")
            broker.advance_clock(MINUTES / 1000)
        groups = client.finish()["groups"]
    assert (groups[0]["error_code"], groups[-1]["error_code"]) == (0, 14)  # COORDINATOR_LOAD_IN_PROGRESS


def test_metadata_looks_up_many_unknown_topics_in_one_query(guarded):
    names = [{"name": f"unknown-{n}"} for n in range(5000)]
    statements = "pgcursus_database_statements_total"
    with kafka(guarded, "root") as client:
        client.call("create_topics", 5, topics=[{"name": "known", "num_partitions": 1, "replication_factor": 1}])
        before = guarded.metric(statements)
        topics = client.call("metadata", 9, topics=[*names, {"name": "known"}], allow_auto_topic_creation=False)
        assert [topic["error_code"] for topic in topics["topics"]] == [3] * 5000 + [0]
        assert guarded.metric(statements) - before < 500  # background tasks also send statements


def test_metadata_needs_no_query_for_topics_that_the_principal_may_not_see(guarded):
    with kafka(guarded, "txn") as client, SqlSession(guarded.dsn) as session:
        session.run("BEGIN; LOCK pgcursus_internal.topic_definitions")
        topics = client.call("metadata", 9, topics=[{"name": "hidden"}])["topics"]
        assert topics[0]["error_code"] == 29  # TOPIC_AUTHORIZATION_FAILED


# ---- before authentication -----------------------------------------------------------------------


def assert_closed_as_too_large(broker, connection, request):
    reason = "too large for an unauthenticated connection"
    before = broker.log_text().count(reason)
    with contextlib.suppress(ConnectionError):
        connection.sendall(request)
        assert connection.recv(1) == b""
    wait_until(lambda: broker.log_text().count(reason) > before, what="the logged reason")


def lz4_zeros(size):
    """An LZ4 block: one literal, one match that repeats it, and five literals."""
    more = size - 25
    return struct.pack(">i", size) + b"\x1f\0\1\0" + b"\xff" * (more // 255) + bytes([more % 255]) + b"\x50" + bytes(5)


@pytest.mark.parametrize("flags, payload", [(0, bytes(70000)), (1, lz4_zeros(70000))], ids=["plain", "compressed"])
def test_srwv_frames_are_small_before_authentication(guarded, flags, payload):
    ping = int(srwv_wire.MESSAGES["request", "ping"][0], 16)
    frame = struct.pack(">BBIHi", flags, 0, 9, ping, len(payload)) + payload
    with srwv_wire.Client(guarded.listen) as client:
        assert_closed_as_too_large(guarded, client.socket, frame)
    with srwv_wire.Client(guarded.listen) as client:  # the frame may follow the login without waiting
        client.begin("authenticate", principal="root", token="root-token")
        client.socket.sendall(frame)
        assert [client.frame()[4] for _ in range(2)] == [0, 0]


def test_kafka_requests_are_small_before_authentication(guarded):
    with kafka(guarded) as client:
        assert_closed_as_too_large(guarded, client.socket, struct.pack(">ihh", 70000, 18, 0))


@pytest.mark.parametrize("compression", [0, 1])
def test_crs2_frames_are_small_before_authentication(guarded, compression):
    with guarded.client(compressions=[compression]) as client:
        assert_closed_as_too_large(guarded, client.sock, crs2.encode_frame(3, 13, 0, 7, bytes(70000), compression))
