"""The same life of a consumer group in every protocol: joining, leaving, a timeout, a broker's failure and fencing."""

import contextlib
import select
import socket
import struct

import pytest

import kafka_wire
import srwv_wire
from crs2client import BrokerError
from group_member import age_member, configure_group, set_generous_timeouts
from harness import SqlSession, metric_of, sql, wait_until
from kafka_wire import MINUTES

pytestmark = pytest.mark.gate

PARTITIONS = {0, 1, 2, 3}


class Member:
    """poll() takes one step towards the current assignment, which it keeps in `owned`. commit() returns whether it may."""

    def __init__(self, broker, group, topic, name):
        self.group, self.topic, self.name = group, topic, name
        self.id, self.epoch, self.owned, self.client = "", 0, set(), self.connect(broker)


class KafkaProtocol(Member):
    REBALANCING = 27

    def connect(self, broker):
        return kafka_wire.Client(broker.listen)

    def commit(self):
        topics = [{"name": self.topic, "partitions": [{"partition_index": min(self.owned), "committed_offset": 0}]}]
        fields = dict(group_id=self.group, member_id=self.id, generation_id_or_member_epoch=self.epoch, topics=topics)
        return self.client.call("offset_commit", 9, **fields)["topics"][0]["partitions"][0]["error_code"] == 0


class SrwvProtocol(Member):
    REBALANCING = 11

    def connect(self, broker):
        return srwv_wire.Client(broker.listen)

    def commit(self):
        fields = dict(group_id=self.group, member_id=self.id, generation_id=self.epoch, topic=self.topic)
        return self.client.error_code("commit_offset", partition=min(self.owned), offset=0, **fields) == 0


class Classic(Member):
    """The leader assigns the partitions. JoinGroup and SyncGroup wait for the other members, so poll() does not."""

    pending = None  # the request whose response is awaited

    def poll(self):
        member = dict(group_id=self.group, member_id=self.id, generation_id=self.epoch)
        if self.pending is None and (not self.id or self.error_code("heartbeat", **member) == self.REBALANCING):
            timeouts = dict(session_timeout_ms=MINUTES, rebalance_timeout_ms=MINUTES)
            self.owned, self.pending = set(), self.begin_join(group_id=self.group, member_id=self.id, **timeouts)
        elif self.pending and (response := self.response()):
            self.pending = None
            if "members" in response:
                self.id, self.epoch, members = response["member_id"], response["generation_id"], response["members"]
                shares = {m["member_id"]: bytes(sorted(PARTITIONS)[n :: len(members)]) for n, m in enumerate(members)}
                self.pending = self.begin_sync(shares, group_id=self.group, member_id=self.id, generation_id=self.epoch)
            else:
                self.owned = self.decode(response["assignment"])

    def response(self):
        return self.finish() if select.select([self.client.socket], [], [], 0)[0] else None

    def leave(self):
        assert self.error_code("leave_group", group_id=self.group, member_id=self.id) == 0


class KafkaClassic(KafkaProtocol, Classic):
    def error_code(self, api, **fields):
        return self.client.call(api, 2, **fields)["error_code"]

    def begin_join(self, **fields):
        protocols = [{"name": "range", "metadata": ""}]
        self.client.begin("join_group", 3, dict(fields, protocol_type="other", protocols=protocols))
        return True

    def begin_sync(self, shares, **fields):
        assignments = [{"member_id": name, "assignment": share.hex()} for name, share in shares.items()]
        self.client.begin("sync_group", 3, dict(fields, assignments=assignments))
        return True

    def finish(self):
        response = self.client.finish()
        assert response["error_code"] in (0, self.REBALANCING), response
        return response

    def decode(self, assignment):
        return set(bytes.fromhex(assignment))


class SrwvClassic(SrwvProtocol, Classic):
    decode = set

    def error_code(self, name, **fields):
        return self.client.error_code(name, **fields)

    def begin_join(self, **fields):
        protocols = [{"name": "range", "metadata": bytes(8)}]
        return self.client.begin("join_group", client_id=self.name, protocols=protocols, **fields)

    def begin_sync(self, shares, **fields):
        assignments = [{"member_id": name, "assignment": share} for name, share in shares.items()]
        return self.client.begin("sync_group", assignments=assignments, **fields)

    def finish(self):
        return self.client.finish(self.pending)


class Incremental(Member):
    """The broker assigns the partitions, and a member reports those that it owns (KIP-848)."""

    assignment = ()

    def poll(self):
        response = self.heartbeat(self.epoch)
        assert response["error_code"] == 0, response
        self.id, self.epoch = response["member_id"] or self.id, response["member_epoch"]
        if response["assignment"] is not None:
            self.assignment = self.topics_of(response["assignment"])
        self.owned = {number for topic in self.assignment for number in topic["partitions"]}

    def heartbeat(self, epoch):
        self.id = self.id or f"{self.group}-{self.name}"
        return self.send(group_id=self.group, member_id=self.id, member_epoch=epoch, rebalance_timeout_ms=MINUTES)

    def leave(self):
        assert self.heartbeat(-1)["error_code"] == 0


class KafkaIncremental(KafkaProtocol, Incremental):
    def send(self, **fields):
        fields.update(subscribed_topic_names=[self.topic], topic_partitions=list(self.assignment))
        return self.client.call("consumer_group_heartbeat", 1, **fields)

    def topics_of(self, assignment):
        return assignment["topic_partitions"]


class SrwvIncremental(SrwvProtocol, Incremental):
    topics_of = list

    def send(self, **fields):
        fields.update(subscribed_topics=[self.topic], owned_partitions=list(self.assignment))
        return self.client.call("consumer_group_heartbeat", **fields)


class Crs2(Member):
    def connect(self, broker):
        return broker.client()

    def call(self, command, **fields):
        member = dict(group=self.group, topic=self.topic, member=self.id, generation=self.epoch)
        return self.client.call(command, **member, **fields).ok_fields

    def poll(self):
        if not self.id:
            joined = self.client.call("JOIN_GROUP", group=self.group, topic=self.topic, member=self.name).ok_fields
            self.id, self.epoch = joined["member"], joined["generation"]
        try:
            self.owned = set(map(int, self.call("SYNC_GROUP")["assignments"].strip("[]").split()))
        except BrokerError as error:
            assert error.code == "GEN_MISMATCH"
            self.epoch, self.owned = error.fields["current"], set()

    def commit(self):
        try:
            self.call("COMMIT_OFFSET", partition=min(self.owned), offset=0)
        except BrokerError:
            return False
        return True

    def leave(self):
        self.call("LEAVE_GROUP")


def settle(*members):
    """Waits until the members own equal shares of the partitions, and may commit."""

    def is_settled():
        for member in members:
            member.poll()
        owned = sorted(number for member in members for number in member.owned)
        is_even = all(len(member.owned) == len(PARTITIONS) // len(members) for member in members)
        return owned == sorted(PARTITIONS) and is_even and all(member.commit() for member in members)

    wait_until(is_settled, what="a stable assignment")


@pytest.fixture(
    params=[KafkaClassic, KafkaIncremental, SrwvClassic, SrwvIncremental, Crs2], ids=lambda kind: kind.__name__
)
def join(request, broker, make_topic, new_name):
    """join(broker, other members...) returns a new member once the group is stable."""
    group, topic, members = new_name(), make_topic(len(PARTITIONS)), []
    with contextlib.closing(kafka_wire.Client(broker.listen)) as admin:
        set_generous_timeouts(admin, group)
    assert configure_group(broker, group, assignment_interval_ms=0) == 0

    def join(through, *others):
        members.append(request.param(through, group, topic, f"m{len(members)}"))
        settle(*others, members[-1])
        return members[-1]

    yield join
    for member in members:
        member.client.close()


def test_the_remaining_member_takes_over_from_one_that_leaves(join, broker, second_broker):
    first = join(broker)
    second = join(second_broker, first)
    first.leave()
    settle(second)
    assert not first.commit()


def test_a_member_that_times_out_is_replaced_and_fenced(join, broker, second_broker):
    first = join(broker)
    second = join(second_broker, first)
    age_member(broker.dsn, first.id, 100 * MINUTES)
    settle(second)
    assert not first.commit()
    join(broker, second)


@pytest.mark.parametrize("is_reset", [False, True], ids=["closed", "reset"])
@pytest.mark.parametrize("join", [KafkaClassic, SrwvClassic], indirect=True)
def test_a_follower_disconnects_during_the_query_that_tells_it_to_wait(join, broker, second_broker, is_reset):
    """A use of the cancelled request after its response shows only under AddressSanitizer."""
    leader = join(broker)
    follower = type(leader)(second_broker, leader.group, leader.topic, "follower")
    follower.poll()
    wait_until(lambda: leader.poll() or leader.pending, what="the leader's JoinGroup")
    joined = follower.finish()
    follower.id, follower.epoch, follower.pending = joined["member_id"], joined["generation_id"], None

    def begin_sync():
        return follower.begin_sync({}, group_id=follower.group, member_id=follower.id, generation_id=follower.epoch)

    queries = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND query ~ 'classic_group_sync'"
    with SqlSession(broker.dsn) as blocker:
        blocker.run(f"BEGIN; SELECT pgcursus_internal.lock_group('{leader.group}')")
        begin_sync()
        wait_until(lambda: sql(broker.dsn, f"{queries} AND wait_event_type = 'Lock'"), what="the follower's query")
        follower.client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", is_reset, 0))
        follower.client.close()
        metric_of(second_broker, "pgcursus_connections")  # the broker sees the disconnect before this request

    with contextlib.closing(follower.connect(second_broker)) as follower.client:
        follower.pending = begin_sync()
        settle(leader, follower)


@pytest.mark.slow
def test_a_member_keeps_its_partitions_when_its_broker_fails(join, broker, start_broker):
    doomed = start_broker(broker.dsn)
    first = join(doomed)
    second = join(broker, first)
    before = first.id, first.epoch, first.owned
    doomed.kill()
    first.client.close()
    first.client = first.connect(broker)
    settle(first, second)
    assert (first.id, first.epoch, first.owned) == before
