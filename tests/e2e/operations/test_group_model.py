"""The management API, the CLI, the SQL views and the metrics agree on every kind of group."""

import contextlib
import dataclasses
import json
import struct

import psycopg
import pytest
from psycopg.rows import dict_row

import group_member
import kafka_wire
import share_consumer
import srwv_wire
import streams_member
from api_client import Api
from cli_command import run
from crs2_consumer import Consumer
from group_member import MINUTES
from harness import sql, wait_until

HOST = "127.0.0.1"
RECORDS = 5  # in partition 0 of a topic with three partitions
ALL = [0, 1, 2]
TIMEOUTS = dict(session_timeout_ms=MINUTES, rebalance_timeout_ms=MINUTES)


@dataclasses.dataclass
class Expected:
    type: str
    state: str
    members: list = ()  # of (instance ID, partitions), sorted
    lag: int = RECORDS
    protocol_type: str = None
    partitions: int = len(ALL)


class Scene(contextlib.ExitStack):
    """After add_topic(), each other public method creates a group that consumes the topic of the same name, and says how it must look."""

    def __init__(self, broker):
        super().__init__()
        self._broker = broker
        self._crs2 = self.enter_context(broker.client())
        self._kafka = self.enter_context(contextlib.closing(kafka_wire.Client(broker.listen)))

    def add_topic(self, name):
        self._crs2.call("CREATE", topic=name, partitions=len(ALL))
        for number in range(RECORDS):
            self._crs2.publish(name, str(number), 0)

    def _librdkafka(self, name, **config):
        from confluent_kafka import Consumer

        config |= {"bootstrap.servers": self._broker.listen, "group.id": name, "enable.auto.commit": False}
        consumer = Consumer(config | {"max.poll.interval.ms": MINUTES})
        self.callback(consumer.close)
        return consumer

    def _commit(self, consumer, topic, offset):
        from confluent_kafka import TopicPartition

        consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)

    def _consume(self, name, **config):
        consumer = self._librdkafka(name, **config)
        consumer.subscribe([name])
        wait_until(lambda: consumer.poll(0.05) or consumer.assignment(), what="an assignment")
        self._commit(consumer, name, 2)

    def _join(self, name, protocol_type, metadata=b""):
        protocols = [{"name": "p", "metadata": metadata.hex()}]
        joined = self._kafka.call(
            "join_group", 3, group_id=name, protocol_type=protocol_type, protocols=protocols, **TIMEOUTS
        )
        return dict(group_id=name, member_id=joined["member_id"], generation_id=joined["generation_id"])

    def _sync(self, member, assignment):
        assignments = [{"member_id": member["member_id"], "assignment": assignment.hex()}]
        assert self._kafka.call("sync_group", 3, **member, assignments=assignments)["error_code"] == 0

    def classic(self, name):
        self._consume(name, **{"session.timeout.ms": 300000})
        return Expected("classic", "Stable", [(None, ALL)], 3, "consumer")

    def static(self, name):
        self._consume(name, **{"session.timeout.ms": 300000, "group.instance.id": "pod-0"})
        return Expected("classic", "Stable", [("pod-0", ALL)], 3, "consumer")

    def rebalancing(self, name):
        self._join(name, "consumer", struct.pack(">hi", 0, 1) + sized(name) + b"\xff" * 4)
        return Expected("classic", "CompletingRebalance", [(None, [])], protocol_type="consumer")

    def malformed(self, name):
        member = self._join(name, "consumer", struct.pack(">hi", 0, 1) + sized(name) + b"\xff" * 4)
        self._sync(member, b"\0\0\x7f\xff\xff\xff\xff\xfe")
        return Expected("classic", "Stable", [(None, [])], protocol_type="consumer")

    def late_topic(self, name):
        self._crs2.call("DELETE", topic=name)
        member = group_member.ClassicMember(self._kafka, name, name).rejoin()
        self.add_topic(name)
        member.rejoin(assigns=[0, 2, 2, 7])
        return Expected("classic", "Stable", [(None, [0, 2])], protocol_type="consumer")

    def connect(self, name):
        looks_like_partitions = struct.pack(">hi", 0, 1) + sized(name) + struct.pack(">iii", 1, 0, -1)
        self._sync(self._join(name, "connect"), looks_like_partitions)
        return Expected("classic", "Stable", [(None, [])], 0, "connect", partitions=0)

    def offsets_only(self, name):
        self._commit(self._librdkafka(name), name, 4)
        return Expected("classic", "Empty", lag=1)

    def consumer(self, name):
        group_member.configure_group(self._broker, name, session_timeout_ms=MINUTES)
        self._consume(name, **{"group.protocol": "consumer"})
        return Expected("consumer", "Stable", [(None, ALL)], 3)

    def reconciling(self, name):
        group_member.configure_group(self._broker, name, session_timeout_ms=MINUTES)
        group_member.Member(self._kafka, name, "ann", [name]).heartbeat().step()
        bob = group_member.Member(self._kafka, name, "bob", [name])
        state = f"""SELECT 1 FROM pgcursus.groups WHERE "group" = '{name}' AND state = 'Reconciling'"""
        wait_until(lambda: bob.heartbeat() and sql(self._broker.dsn, state))
        return Expected("consumer", "Reconciling", [(None, []), (None, ALL)])

    def streams(self, name):
        immediate = dict(initial_rebalance_delay_ms=0, assignment_interval_ms=0)
        streams_member.configure(self._kafka, name, session_timeout_ms=MINUTES, **immediate)
        topology = [dict(subtopology_id="0", source_topics=[name])]
        streams_member.settle(streams_member.Member(self._kafka, name, topology))
        return Expected("streams", "Stable", [(None, ALL)])

    def share(self, name):
        share_consumer.set_start(self._kafka, name, "earliest")
        for config in ("share.session.timeout.ms", "share.record.lock.duration.ms"):
            assert share_consumer.set_config(self._kafka, name, config, str(MINUTES)) == 0
        member = share_consumer.Member(self._broker, name, name).heartbeat()
        self.callback(member.connection.close)
        assert len(wait_until(member.fetch)) == RECORDS
        assert not any(member.acknowledge((0, 1, 3, [share_consumer.ACCEPT])))
        return Expected("share", "Stable", [(None, ALL)], lag=2)

    def sql_queue(self, name):
        sql(self._broker.dsn, f"SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('{name}', '{name}', 1)")
        return Expected("share", "Empty", lag=4)

    def sql_consumer(self, name):
        sql(self._broker.dsn, f"SELECT count(*) FROM pgcursus.consume('{name}', '{name}', 3)")
        return Expected("sql", "Empty", lag=2)

    def crs2(self, name):
        sql(self._broker.dsn, f"SELECT pgcursus.commit_offset('{name}', '{name}', 0, 1)")
        Consumer(self._crs2, name, name, "a")
        Consumer(self._crs2, name, name, "b")
        return Expected("crs2", "Stable", [(None, [0, 1]), (None, [2])], lag=4)

    def srwv(self, name):
        client = self.enter_context(srwv_wire.Client(self._broker.listen))
        topic = struct.pack(">hh", 0, 1) + sized(name)
        protocols = [{"name": "range", "metadata": topic + bytes(4)}]
        joined = client.call("join_group", group_id=name, client_id="c", protocols=protocols, **TIMEOUTS)
        member = dict(member_id=joined["member_id"])
        assignments = [member | {"assignment": topic + struct.pack(">iiii", 2, 0, 1, 0)}]
        client.call(
            "sync_group", group_id=name, **member, generation_id=joined["generation_id"], assignments=assignments
        )
        return Expected("classic", "Stable", [(None, [0, 1])], protocol_type="consumer")


def sized(text):
    return struct.pack(">h", len(text)) + text.encode()


KINDS = [name for name in vars(Scene) if not name.startswith(("_", "add_topic"))]


def check(name, expected, group, members, partitions):
    """`partitions` have a partition number, a member and a lag."""
    assert (group["type"], group["state"]) == (expected.type, expected.state), name
    assert group["protocol_type"] == expected.protocol_type, name
    found = [(member["instance_id"], member["assignment"].get(name, [])) for member in members]
    assert sorted(found, key=lambda member: member[1]) == list(expected.members), name
    assert all(member["host"] == HOST for member in members), name
    assert (len(partitions), sum(row["lag"] for row in partitions)) == (expected.partitions, expected.lag), name
    owners = {number: member["member"] for member in members for number in member["assignment"].get(name, [])}
    shown = {row["partition"]: row["member"] for row in partitions if row["member"]}
    assert shown == ({} if expected.type == "share" else owners), name


def check_list(groups, rows):
    found = {row["group"]: (row["type"], row["state"], int(row["members"]), int(row["lag"])) for row in rows}
    assert found == {name: (each.type, each.state, len(each.members), each.lag) for name, each in groups.items()}


def check_sql(broker, groups):
    with psycopg.connect(broker.dsn, row_factory=dict_row) as connection:
        connection.execute("SET ROLE pgcursus_reader")
        for name, expected in groups.items():
            [group], members, partitions = (
                connection.execute(f'SELECT * FROM pgcursus.{view} WHERE "group" = %s', [name]).fetchall()
                for view in ("groups", "members", "group_lag")
            )
            check(name, expected, group, members, partitions)
            assert group["members"] == len(expected.members), name


def check_api(broker, groups):
    api = Api(broker)
    check_list(groups, api.get("/groups")["groups"])
    for name, expected in groups.items():
        group = api.get(f"/groups/{name}")
        check(name, expected, group, group["member_list"], group["partition_details"])
        on_topic = [(row["group"], row["members"], row["lag"]) for row in api.get(f"/topics/{name}")["groups"]]
        assert on_topic == ([(name, len(expected.members), expected.lag)] if expected.partitions else [])


def check_cli(broker, groups):
    def lines(*arguments):
        status, out, errors = run(broker, *arguments)
        assert status == 0, errors
        return out.splitlines()

    titles, *rows = map(str.split, lines("group", "list", "-l"))
    check_list(groups, [dict(zip(map(str.lower, titles), row)) for row in rows])
    assert lines("group", "list", "--type", "share") == ["share", "sql_queue"]
    for name, expected in groups.items():
        [group] = map(json.loads, lines("group", "describe", name, "--json"))
        check(name, expected, group, group["member_list"], list(map(json.loads, lines("group", "offsets", name, "-j"))))
    assert lines("group", "describe", "static")[-1].split()[1:] == ["pod-0", "rdkafka", HOST, "static:0,1,2"]
    [top] = map(json.loads, lines("top", "--once", "--json"))
    assert {row["group"]: (row["state"], row["lag"]) for row in top["groups"]} == {
        name: (each.state, each.lag) for name, each in groups.items()
    }


def check_metrics(broker, groups):
    wanted = set()
    for name, expected in groups.items():
        label, assigned = f'group="{name}"', sum(len(partitions) for _, partitions in expected.members)
        wanted.add(f'pgcursus_group_info{{{label},type="{expected.type}",state="{expected.state}"}} 1')
        wanted.add(f"pgcursus_group_members{{{label}}} {len(expected.members)}")
        wanted.add(f"pgcursus_group_assigned_partitions{{{label}}} {assigned}")
        if expected.partitions:
            wanted.add(f'pgcursus_group_lag_records{{{label},topic="{name}",partition="0"}} {expected.lag}')

    def missing():
        return wanted - set(Api(broker).request("GET", "/metrics")[1].decode().splitlines())

    with contextlib.suppress(AssertionError):  # the metrics are cached
        wait_until(lambda: not missing(), within=120, every=0.2)
    assert missing() == set()


def check_protocols(broker, groups):
    with broker.client() as client:
        [member] = client.call("GROUP_STATUS", group="classic").json["members"]
    assert [row["partition"] for row in member["topic_assignments"]] == ALL
    listed = kafka_wire.collect(broker.listen, "list_groups", 5, "groups")
    assert {row["group_id"]: row["group_state"] for row in listed} == {n: each.state for n, each in groups.items()}


@pytest.mark.slow
def test_every_kind_of_group_looks_the_same_everywhere(start_broker, database):
    broker = start_broker(database, group_initial_rebalance_delay_ms=0)
    with Scene(broker) as scene:
        groups = {}
        for name in KINDS:
            scene.add_topic(name)
            groups[name] = getattr(scene, name)(name)
        for check_source in (check_sql, check_api, check_cli, check_protocols, check_metrics):
            check_source(broker, groups)
