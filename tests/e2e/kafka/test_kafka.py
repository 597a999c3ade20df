"""The Kafka protocol at the wire level, including the scenarios of tests/vectors/kafka.json.

The connections of a scenario alternate between two brokers, which must behave as one cluster. A step with
"until" waits for its response, because a broker answers it from memory until the other broker's notification arrives.
"""

import contextlib
import json
import pathlib
import re
import struct
import time
import uuid
import zlib

import pytest

import crs2client
import kafka_wire
from harness import SqlSession, free_port, sql, wait_until
from kafka_requests import Kafka
from kafka_wire import MINUTES

VECTORS = json.loads((pathlib.Path(__file__).resolve().parents[2] / "vectors/kafka.json").read_text())


def fill(value, names):
    """Substitutes saved values: "$name", "$name+1", or "$name" within a string."""
    if isinstance(value, dict):
        return {key: fill(item, names) for key, item in value.items()}
    if isinstance(value, list):
        return [fill(item, names) for item in value]
    if not isinstance(value, str) or "$" not in value:
        return value
    whole = re.fullmatch(r"\$(\w+)([+-]\d+)?", value)
    if whole:
        return names[whole[1]] + int(whole[2]) if whole[2] else names[whole[1]]
    return re.sub(r"\$(\w+)", lambda found: str(names[found[1]]), value)


def difference(want, got, where=""):
    """Describes the first difference from the expected response. Only the fields in `want` are compared."""
    if want == "*":
        return None
    if isinstance(want, dict) and isinstance(got, dict):
        return next(
            (found for key, item in want.items() if (found := difference(item, got.get(key), f"{where}.{key}"))), None
        )
    if isinstance(want, list) and isinstance(got, list) and len(want) == len(got):
        return next(
            (found for index, pair in enumerate(zip(want, got)) if (found := difference(*pair, f"{where}.{index}"))),
            None,
        )
    return None if want == got else f"{where}: expected {want!r}, got {got!r}"


class Conversation:
    def __init__(self, brokers):
        self.brokers, self.connections, self.parked = brokers, {}, {}
        self.names = {"u": uuid.uuid4().hex[:8]}

    def connection(self, number):
        if number not in self.connections:
            self.connections[number] = kafka_wire.Client(self.brokers[(number - 1) % len(self.brokers)].listen)
        return self.connections[number]

    def response(self, step, connection):
        try:
            return connection.finish()
        except (EOFError, ConnectionError):
            self.connections.pop(step.get("connection", 1))
            return "closed"

    def pass_rebalance_timeout(self, group):
        call = self.connection(1).call
        wait_until(lambda: call("describe_groups", 5, groups=[group])["groups"][0]["group_state"] != "Stable")
        sql(
            self.brokers[0].dsn,
            f"""UPDATE pgcursus_internal.group_definitions SET phase_deadline = now() WHERE name = '{group}';
                SELECT pgcursus_internal.notify_brokers('control', 'group {group}')""",
        )

    def run(self, step):
        if "name" in step:
            self.names[step["name"]] = fill(step["value"], self.names)
        if "sleep" in step:
            time.sleep(step["sleep"] / 1000)
        if "pass_rebalance_timeout" in step:
            self.pass_rebalance_timeout(fill(step["pass_rebalance_timeout"], self.names))
        if step.get("until"):
            connection, request = self.connection(step.get("connection", 1)), fill(step["send"], self.names)
            expected = fill(step["expect"], self.names)
            wait_until(
                lambda: not difference(expected, connection.call(step["api"], step["version"], **request)), what=step
            )
        if "api" in step:
            connection = self.connection(step.get("connection", 1))
            connection.begin(step["api"], step["version"], fill(step.get("send", {}), self.names))
            if "park" in step:
                self.parked[step["park"]] = step
                return
            response = self.response(step, connection)
        elif "collect" in step:
            step = self.parked.pop(step["collect"]) | step
            response = self.response(step, self.connection(step.get("connection", 1)))
        else:
            return
        problem = difference(fill(step.get("expect", {}), self.names), response)
        assert problem is None, f"{step}\n{problem}"
        for name, path in step.get("save", {}).items():
            found = response
            for part in path.split("."):
                found = found[int(part) if isinstance(found, list) else part]
            self.names[name] = found

    def close(self):
        for connection in self.connections.values():
            connection.close()


@pytest.mark.parametrize("scenario", VECTORS["scenarios"], ids=lambda s: s["name"])
def test_responses_match_the_recorded_kafka_scenario(broker, second_broker, scenario):
    conversation = Conversation([broker, second_broker])
    for step in scenario["steps"]:
        conversation.run(step)
    conversation.close()


def test_a_transactional_id_has_one_producer_in_all_protocols(broker, topic):
    """InitProducerId fences the previous producer and aborts its transaction."""
    kafka = kafka_wire.Client(broker.listen)
    session = kafka.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=MINUTES)

    def produce():
        batch = dict(
            records=[[None, "kafka"]],
            producer_id=session["producer_id"],
            producer_epoch=session["producer_epoch"],
            base_sequence=0,
            attributes=16,
        )
        response = kafka.produce_batch(topic, batch, version=12, transactional_id=topic)
        messages.append(response["error_message"])
        return response["error_code"]

    messages = []
    assert produce() == 0
    with broker.client() as client:
        own = client.call("INIT_PRODUCER_ID", transactional_id=topic).ok_fields
        assert produce() == 47
        assert messages[-1].startswith("producer fenced: epoch 0 is older than the current epoch ")
        client.call("BEGIN_TXN", **own)
        client.call("TXN_PUBLISH", topic=topic, partition=0, seqNum=1, message="own", **own)
        session.update(kafka.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=MINUTES))
        with pytest.raises(crs2client.BrokerError, match="producer_fenced"):
            client.call("END_TXN", result="commit", **own)
        assert produce() == 0
        ended = kafka.call(
            "end_txn",
            5,
            transactional_id=topic,
            producer_id=session["producer_id"],
            producer_epoch=session["producer_epoch"],
            committed=True,
        )
        assert (ended["error_code"], ended["producer_epoch"]) == (0, session["producer_epoch"] + 1)
        seen = client.call("CONSUME", topic=topic, partition=0, offset=0, member="m").batch.records
        assert [(r.payload, r.transactional_id) for r in seen] == [(b"kafka", topic.encode())]
    kafka.close()


def test_transaction_v2_continues_after_epoch_exhaustion(broker, topic):
    client = kafka_wire.Client(broker.listen)
    first = client.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=MINUTES)["producer_id"]
    sql(broker.dsn, f"UPDATE pgcursus_internal.producers SET session_epoch = 32765 WHERE transactional_id = '{topic}'")

    def produce(value, producer_id, producer_epoch):
        batch = dict(
            records=[[None, value]],
            base_sequence=0,
            attributes=16,
            producer_id=producer_id,
            producer_epoch=producer_epoch,
        )
        return client.produce_batch(topic, batch, version=12, transactional_id=topic)["error_code"]

    sessions = [(first, 32765)]
    for commit in (True, False, True, False):
        producer_id, epoch = sessions[-1]
        assert produce(str(commit), producer_id, epoch) == 0
        response, retry = (
            client.call(
                "end_txn", 5, transactional_id=topic, producer_id=producer_id, producer_epoch=epoch, committed=commit
            )
            for _ in range(2)
        )
        assert response["error_code"] == 0 and retry == response
        sessions.append((response["producer_id"], response["producer_epoch"]))
    second = sessions[-1][0]
    assert second != first and sessions[1:] == [(first, 32766), (second, 0), (second, 1), (second, 2)]
    assert produce("zombie", first, 2) == 49  # INVALID_PRODUCER_ID_MAPPING
    assert (
        client.call(
            "init_producer_id",
            4,
            transactional_id=topic,
            transaction_timeout_ms=MINUTES,
            producer_id=first,
            producer_epoch=2,
        )["error_code"]
        == 90
    )  # PRODUCER_FENCED
    client.close()


def test_an_open_transaction_is_listed_and_described(broker, topic):
    client = kafka_wire.Client(broker.listen)
    session = client.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=700000)
    numbers = {name: session[name] for name in ("producer_id", "producer_epoch")}
    batch = dict(records=[[None, "a"], [None, "b"]], base_sequence=0, attributes=16, **numbers)
    client.produce_batch(topic, batch, version=12, transactional_id=topic)
    filters = dict(state_filters=["Ongoing", "Odd"], duration_filter=0, transactional_id_pattern=topic)
    assert client.call("list_transactions", 2, **filters)["unknown_state_filters"] == ["Odd"]
    assert kafka_wire.collect(broker.listen, "list_transactions", 2, "transaction_states", **filters) == [
        {"transactional_id": topic, "producer_id": numbers["producer_id"], "transaction_state": "Ongoing"}
    ]
    assert client.call("list_transactions", 2, transactional_id_pattern="(")["error_code"] == 128
    known, unknown = client.call("describe_transactions", 0, transactional_ids=[topic, "unknown_id"])[
        "transaction_states"
    ]
    assert unknown["error_code"] == 105
    assert (known["transaction_state"], known["transaction_timeout_ms"]) == ("Ongoing", 700000)
    assert known["topics"] == [{"topic": topic, "partitions": [0]}]
    response = client.call("describe_producers", 0, topics=[{"name": topic, "partition_indexes": [0, 99]}])
    existing, missing = response["topics"][0]["partitions"]
    assert missing["error_code"] == 3
    producer = existing["active_producers"][0]
    assert {
        name: producer[name] for name in ("producer_id", "producer_epoch", "last_sequence", "current_txn_start_offset")
    } == dict(numbers, last_sequence=1, current_txn_start_offset=0)
    client.call("end_txn", 5, transactional_id=topic, committed=False, **numbers)
    client.close()


def test_a_starting_broker_does_not_request_a_rebootstrap(start_broker, database):
    """A rebootstrap (KIP-1102) would discard the client's metadata, possibly within a transaction."""
    start_broker(database)
    address = f"127.0.0.1:{free_port()}"

    def connect():
        try:
            return kafka_wire.Client(address)
        except ConnectionError:
            return None

    with SqlSession(database) as session:
        session.run("BEGIN")
        session.run("LOCK TABLE pgcursus_internal.broker_numbers")
        start_broker(database, wait=False, listen=address)
        client = wait_until(connect, what="a connection")
        response = client.call(
            "api_versions", 5, client_software_name="test", client_software_version="1", cluster_id="c", node_id=1
        )
        assert response["error_code"] == 0
        session.run("ROLLBACK")
    client.close()


def gzip(data):
    packer = zlib.compressobj(wbits=31)
    return packer.compress(data) + packer.flush()


@pytest.mark.slow
def test_decompression_of_a_produce_request_is_bounded(broker, topic):
    """Batches of a few KiB expand to 60 MiB, or to more than the limit."""
    batches = [
        {"records": [], "record_count": 1, "last_offset_delta": 0, "attributes": 1, "body": gzip(bytes(size << 20))}
        for size in (60, 70)
    ]
    client, before = kafka_wire.Client(broker.listen), broker.resident_bytes()
    response = client.call(
        "produce",
        9,
        acks=1,
        timeout_ms=MINUTES,
        topic_data=[{"name": topic, "partition_data": [{"index": 0, "records": batch} for batch in batches * 4]}],
    )
    errors = [row["error_code"] for row in response["responses"][0]["partition_responses"]]
    assert errors.count(87) <= 1 and set(errors) <= {10, 87}
    client.close()
    assert broker.resident_bytes() - before < 200 << 20


@pytest.mark.slow
def test_an_offset_commit_on_a_locked_group_times_out_as_retriable(start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    with contextlib.closing(Kafka(start_broker(database, client_request_timeout_ms=500).listen)) as client:
        wait_until(lambda: client.commit("g", "t", {0: 0}) == [0], what="a commit within the timeout")
        with SqlSession(database) as session:
            session.run("BEGIN; SELECT FROM pgcursus_internal.lock_group('g')")
            assert client.commit("g", "t", {0: 1}) == [15]  # COORDINATOR_NOT_AVAILABLE
        wait_until(lambda: client.commit("g", "t", {0: 1}) == [0], what="a commit within the timeout")


def test_an_unused_group_expires(start_broker, database):
    """Otherwise each run of a console consumer would leave a group behind."""
    broker = start_broker(database, offset_retention_ms=1, log_retention_check_interval_ms=100)
    client = kafka_wire.Client(broker.listen)
    joined = client.call(
        "join_group",
        3,
        group_id="g",
        session_timeout_ms=MINUTES,
        rebalance_timeout_ms=MINUTES,
        protocol_type="consumer",
        protocols=[{"name": "range", "metadata": ""}],
    )
    assert client.call("leave_group", 2, group_id="g", member_id=joined["member_id"])["error_code"] == 0
    client.close()
    wait_until(lambda: sql(database, "SELECT count(*) FROM pgcursus.groups") == [["0"]], every=0.1, what="no group")


def test_a_commit_can_request_a_longer_retention(start_broker, database):
    broker = start_broker(database, offset_retention_ms=60000, log_retention_check_interval_ms=100)
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        for group, retention_ms in {"default": -1, "long": 86400000, "longest": 2**63 - 1}.items():
            topics = [{"name": "t", "partitions": [{"committed_offset": 0}]}]
            response = client.call("offset_commit", 2, group_id=group, retention_time_ms=retention_ms, topics=topics)
            assert response["topics"][0]["partitions"][0]["error_code"] == 0
    sql(
        database,
        """UPDATE pgcursus_internal.offset_commits SET committed_at = now() - interval '1 hour';
           UPDATE pgcursus_internal.group_definitions SET emptied_at = now() - interval '1 hour';
           SELECT pgcursus_internal.expire_groups(60000)""",
    )
    wait_until(lambda: sql(database, 'SELECT "group" FROM pgcursus.groups ORDER BY 1') == [["long"], ["longest"]])


def test_the_reasons_for_joining_and_leaving_are_logged(broker, new_name):
    group, protocols = new_name(), [{"name": "range", "metadata": ""}]
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        ids = {"group_id": group, "group_instance_id": "one"}
        timeouts = {"session_timeout_ms": MINUTES, "rebalance_timeout_ms": MINUTES}
        client.call("join_group", 8, protocol_type="x", protocols=protocols, reason="started", **ids, **timeouts)
        client.call("leave_group", 5, group_id=group, members=[{"group_instance_id": "one", "reason": "stopped"}])
    assert [event["client_reason"] for event in broker.events() if event.get("group") == group] == [
        "started",
        "stopped",
    ]


@pytest.mark.parametrize("key, version, api", [(1, 99, "Fetch (key 1) v99"), (999, 2, "unknown (key 999) v2")])
def test_a_rejected_api_is_logged_with_its_name_and_version(broker, key, version, api):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client, pytest.raises((EOFError, ConnectionError)):
        client.call("api_versions", 0)
        client.socket.sendall(struct.pack(">ihhih", 10, key, version, 2, -1))
        client.receive(1)
    assert api in [event.get("api") for event in broker.events()]


def test_offset_fetch_v10_returns_topic_ids(broker, topic):
    # From version 10, a request for all offsets identifies topics by id.
    conversation = Conversation([broker])
    partition = {"partition_index": 0, "committed_offset": 0}
    for step in (
        {"api": "metadata", "version": 12, "send": {"topics": [{"name": topic}]}, "save": {"id": "topics.0.topic_id"}},
        {
            "api": "offset_commit",
            "version": 9,
            "send": {
                "group_id": topic,
                "generation_id_or_member_epoch": -1,
                "topics": [{"name": topic, "partitions": [partition]}],
            },
        },
        {
            "api": "offset_fetch",
            "version": 10,
            "send": {"groups": [{"group_id": topic, "topics": None}]},
            "expect": {"groups": [{"topics": [{"topic_id": "$id", "partitions": [partition]}]}]},
        },
    ):
        conversation.run(step)
    conversation.close()


def test_groups_and_their_offsets_can_be_deleted(broker, second_broker, make_topic):
    """While the group has members, only offsets of topics that they do not subscribe to can be deleted."""
    read, other = make_topic(), make_topic()
    client, admin = kafka_wire.Client(broker.listen), kafka_wire.Client(second_broker.listen)
    subscription = (b"\0\0\0\0\0\1" + len(read).to_bytes(2, "big") + read.encode() + b"\xff\xff\xff\xff").hex()

    def delete(*topics):
        response = admin.call(
            "offset_delete",
            0,
            group_id=read,
            topics=[{"name": topic, "partitions": [{"partition_index": 0}]} for topic in topics],
        )
        return response["error_code"], [topic["partitions"][0]["error_code"] for topic in response["topics"]]

    assert delete(read) == (69, [])
    joined = client.call(
        "join_group",
        3,
        group_id=read,
        session_timeout_ms=MINUTES,
        rebalance_timeout_ms=MINUTES,
        protocol_type="consumer",
        protocols=[{"name": "range", "metadata": subscription}],
    )
    client.call(
        "sync_group",
        3,
        group_id=read,
        generation_id=1,
        member_id=joined["member_id"],
        assignments=[{"member_id": joined["member_id"], "assignment": ""}],
    )
    client.call(
        "offset_commit",
        7,
        group_id=read,
        generation_id_or_member_epoch=1,
        member_id=joined["member_id"],
        topics=[
            {"name": topic, "partitions": [{"partition_index": 0, "committed_offset": 0}]} for topic in (read, other)
        ],
    )
    assert delete(read, other, "no-such") == (0, [86, 0, 3])
    assert admin.call("delete_groups", 2, groups_names=[read, "no-such"])["results"] == [
        {"group_id": read, "error_code": 68},
        {"group_id": "no-such", "error_code": 69},
    ]
    fetched = admin.call("offset_fetch", 8, groups=[{"group_id": read, "topics": None}])["groups"][0]["topics"]
    assert [topic["name"] for topic in fetched] == [read]
    client.call("leave_group", 3, group_id=read, members=[{"member_id": joined["member_id"]}])
    assert delete(read) == (0, [0])
    assert admin.call("delete_groups", 2, groups_names=[read])["results"][0]["error_code"] == 0
    client.close()
    admin.close()


def test_log_append_time_and_timestamp_limits_are_applied(broker, second_broker, new_name):
    client, name = kafka_wire.Client(broker.listen), new_name()
    configs = [
        {"name": "message.timestamp.type", "value": "LogAppendTime"},
        {"name": "delete.retention.ms", "value": "5"},
    ]
    client.call(
        "create_topics",
        7,
        timeout_ms=MINUTES,
        topics=[{"name": name, "num_partitions": 1, "replication_factor": 1, "configs": configs}],
    )

    def send(**batch):
        return client.produce_batch(name, {"records": [["k", "v"]], **batch}, acks=1)

    before = int(time.time() * 1000)
    stamped = send(base_timestamp=1000)["log_append_time_ms"]
    assert before <= stamped <= time.time() * 1000 + 1
    fetched = client.call(
        "fetch",
        11,
        min_bytes=1,
        max_wait_ms=MINUTES,
        max_bytes=1 << 20,
        topics=[
            {
                "topic": name,
                "partitions": [
                    {"fetch_offset": 9, "partition_max_bytes": 1 << 20},
                    {"fetch_offset": 0, "partition_max_bytes": 1 << 20},
                ],
            }
        ],
    )
    partitions = fetched["responses"][0]["partitions"]
    assert [p["partition_index"] for p in partitions] == [0], "a partition that is named twice is returned once"
    assert partitions[0]["records"][0]["records"][0]["timestamp"] == stamped

    client.call(
        "incremental_alter_configs",
        1,
        resources=[
            {
                "resource_type": 2,
                "resource_name": name,
                "configs": [
                    {"name": "message.timestamp.type", "config_operation": 1, "value": None},
                    {"name": "message.timestamp.after.max.ms", "value": "5000"},
                ],
            }
        ],
    )
    wait_until(lambda: send(base_timestamp=int(time.time() * 1000) + MINUTES)["error_code"] == 32, what="the limit")
    assert send()["error_code"] == 0
    client.close()


def test_no_mechanism_is_offered_when_sasl_is_disabled(kafka):
    assert kafka.call("sasl_handshake", 1, mechanism="PLAIN") == {"error_code": 34, "mechanisms": []}


def test_tokens_need_authentication(kafka):
    response = kafka.call("create_delegation_token", 3, owner_principal_type="User", owner_principal_name="")
    assert response["error_code"] == 64  # DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
