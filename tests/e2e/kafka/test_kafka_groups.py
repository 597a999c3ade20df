"""The classic rebalance protocol and committed offsets. The members of a group use different brokers."""

import contextlib
import json

import pytest

import kafka_wire
from group_member import age_member
from harness import sql, wait_until
from kafka_requests import Error, Kafka, commit_topics, partition_errors
from kafka_wire import MINUTES


class Member:
    """`protocols` maps the names of assignors to their metadata in hex, the preferred one first."""

    def __init__(self, client, group, protocols=None):
        self.client, self.group, self.protocols = client, group, protocols or {"range": ""}
        self.id, self.generation = "", -1

    def begin_join(self, version=3, **fields):
        request = dict(group_id=self.group, member_id=self.id, protocol_type="test")
        request |= dict(session_timeout_ms=MINUTES, rebalance_timeout_ms=MINUTES)
        request["protocols"] = [{"name": name, "metadata": data} for name, data in self.protocols.items()]
        self.client.begin("join_group", version, request | fields)

    def finish_join(self):
        response = self.client.finish()
        self.id, self.generation = response["member_id"], response["generation_id"]
        return response

    def join(self, **fields):
        self.begin_join(**fields)
        return self.finish_join()

    def identity(self):
        return dict(group_id=self.group, member_id=self.id, generation_id=self.generation)

    def sync(self, assignments=None):
        """`assignments` maps members to bytes in hex. Returns this member's."""
        rows = [{"member_id": member.id, "assignment": data} for member, data in (assignments or {}).items()]
        response = self.client.call("sync_group", 3, assignments=rows, **self.identity())
        assert response["error_code"] == 0
        return response["assignment"]

    def heartbeat(self):
        return self.client.call("heartbeat", 3, **self.identity())["error_code"]

    def wait_for_rebalance(self):
        wait_until(lambda: self.heartbeat() == Error.REBALANCE_IN_PROGRESS, what="a rebalance")

    def leave(self):
        assert self.client.call("leave_group", 2, group_id=self.group, member_id=self.id)["error_code"] == 0


@pytest.fixture
def group(new_name):
    return new_name()


@pytest.fixture
def ann(kafka, group):
    return Member(kafka, group)


@pytest.fixture
def bob(second_kafka, group):
    return Member(second_kafka, group)


def join_both(leader, follower):
    """Returns both JoinGroup responses of the second generation, which has no assignment yet."""
    leader.join()
    leader.sync()
    follower.begin_join()
    leader.wait_for_rebalance()
    return leader.join(), follower.finish_join()


def stabilize(leader, follower):
    join_both(leader, follower)
    assert (leader.sync({leader: "0a", follower: "0b"}), follower.sync()) == ("0a", "0b")


def describe(client, group):
    return client.call("describe_groups", 5, groups=[group])["groups"][0]


# ---- rebalances ----------------------------------------------------------------------------------


def test_a_waiting_member_joins_although_its_broker_has_missed_the_notification(start_broker, database):
    [[definition]] = sql(database, "SELECT to_json(pg_get_functiondef('pgcursus_internal.notify_brokers'::regproc))")
    # The session that listens also holds the lock of the broker's registration.
    end_listeners = """SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_database d ON d.oid = database
                        WHERE classid = 1885823844 AND datname = current_database()"""
    first, second = (Kafka(start_broker(database).listen) for _ in range(2))
    with contextlib.closing(first), contextlib.closing(second):
        ann, bob = Member(first, "g"), Member(second, "g")
        ann.join()
        ann.sync()
        bob.begin_join()
        ann.wait_for_rebalance()
        sql(database, json.loads(definition).replace("pg_notify(", "concat("))
        assert ann.join()["generation_id"] == 2
        sql(database, end_listeners)
        assert bob.finish_join()["generation_id"] == 2


def test_the_group_uses_a_protocol_that_all_members_support(ann, bob):
    ann.protocols, bob.protocols = {"sticky": "", "range": ""}, {"roundrobin": "", "range": ""}
    assert [response["protocol_name"] for response in join_both(ann, bob)] == ["range", "range"]


def test_only_the_leader_receives_the_members_metadata_for_the_chosen_protocol(ann, bob):
    ann.protocols, bob.protocols = {"sticky": "01", "range": "02"}, {"range": "03"}
    to_leader, to_follower = join_both(ann, bob)
    assert {row["member_id"]: row["metadata"] for row in to_leader["members"]} == {ann.id: "02", bob.id: "03"}
    assert (to_follower["leader"], to_follower["members"]) == (ann.id, [])


def test_a_member_that_the_leader_leaves_out_gets_an_empty_assignment(ann, bob):
    join_both(ann, bob)
    assert (ann.sync({ann: "0a"}), bob.sync(), bob.heartbeat()) == ("0a", "", 0)


def test_the_assignment_of_a_generation_cannot_be_replaced(ann, bob):
    stabilize(ann, bob)
    assert (ann.sync({ann: "ff", bob: "ff"}), bob.sync()) == ("0a", "0b")


def test_a_follower_becomes_the_leader_when_the_leader_leaves(ann, bob):
    stabilize(ann, bob)
    ann.leave()
    bob.wait_for_rebalance()
    response = bob.join()
    assert (response["generation_id"], response["leader"], len(response["members"])) == (3, bob.id, 1)


def test_a_join_of_the_leader_starts_a_rebalance(ann, bob):
    """This is how the leader reacts to new partitions, which do not change its metadata."""
    stabilize(ann, bob)
    ann.begin_join()
    bob.wait_for_rebalance()
    assert bob.join()["generation_id"] == ann.finish_join()["generation_id"] == 3


def test_a_join_of_a_follower_with_new_metadata_starts_a_rebalance(ann, bob):
    stabilize(ann, bob)
    bob.protocols = {"range": "01"}
    bob.begin_join()
    ann.wait_for_rebalance()
    assert {row["member_id"]: row["metadata"] for row in ann.join()["members"]} == {ann.id: "", bob.id: "01"}
    assert bob.finish_join()["generation_id"] == 3


def test_a_rebalance_stops_waiting_for_a_member_that_leaves(ann, bob):
    stabilize(ann, bob)
    ann.begin_join()
    bob.wait_for_rebalance()
    bob.leave()
    assert [row["member_id"] for row in ann.finish_join()["members"]] == [ann.id]


def test_a_follower_stops_waiting_for_the_assignment_when_the_leader_leaves(ann, bob):
    join_both(ann, bob)
    bob.client.begin("sync_group", 3, bob.identity())
    ann.leave()
    assert bob.client.finish()["error_code"] == Error.REBALANCE_IN_PROGRESS


def test_a_member_is_removed_only_after_its_own_session_timeout(broker, ann, bob):
    stabilize(ann, bob)
    age_member(broker.dsn, bob.id, MINUTES // 2)
    assert len(describe(ann.client, ann.group)["members"]) == 2
    age_member(broker.dsn, bob.id, MINUTES)
    ann.wait_for_rebalance()
    wait_until(lambda: bob.heartbeat() == Error.UNKNOWN_MEMBER_ID, what="the removal")


def test_a_session_timeout_above_30_minutes_is_rejected(ann):
    """The default of group.max.session.timeout.ms."""
    errors = [ann.join(session_timeout_ms=timeout)["error_code"] for timeout in (1800001, 1800000)]
    assert errors == [Error.INVALID_SESSION_TIMEOUT, 0]


def test_a_member_that_has_only_received_its_id_starts_no_rebalance(ann, bob):
    """KIP-394"""
    ann.join()
    ann.sync()
    assert bob.join(version=4)["error_code"] == Error.MEMBER_ID_REQUIRED
    assert (describe(bob.client, bob.group)["group_state"], ann.heartbeat()) == ("Stable", 0)


def test_an_empty_group_accepts_another_protocol_type_and_continues_its_generations(ann, bob):
    ann.join()
    ann.leave()
    response = bob.join(protocol_type="other")
    assert (response["error_code"], response["generation_id"]) == (0, 3), "the empty group was generation 2"


def test_leave_group_checks_each_static_member_by_itself(ann, group):
    """KIP-345"""
    ann.join(version=5, group_instance_id="host")

    def remove(*members):
        return [
            row["error_code"] for row in ann.client.call("leave_group", 4, group_id=group, members=members)["members"]
        ]

    assert remove({"group_instance_id": "host", "member_id": "former"}) == [Error.FENCED_INSTANCE_ID]
    assert remove({"group_instance_id": "other"}, {"group_instance_id": "host"}) == [Error.UNKNOWN_MEMBER_ID, 0]
    assert describe(ann.client, group)["group_state"] == "Empty"


# ---- administration ------------------------------------------------------------------------------


def test_a_stable_group_is_described_with_its_metadata_and_assignments(ann, bob):
    ann.protocols, bob.protocols = {"range": "01"}, {"range": "02"}
    stabilize(ann, bob)
    fields = "client_id", "client_host", "member_metadata", "member_assignment"
    members = {row["member_id"]: [row[name] for name in fields] for row in describe(bob.client, bob.group)["members"]}
    assert members == {ann.id: ["test", "/127.0.0.1", "01", "0a"], bob.id: ["test", "/127.0.0.1", "02", "0b"]}


def test_list_groups_filters_by_the_current_state(broker, ann, group):
    """KIP-518"""

    def states(*wanted):
        rows = kafka_wire.collect(broker.listen, "list_groups", 4, "groups", states_filter=wanted)
        return {row["group_state"] for row in rows if row["group_id"] == group}

    def wait_for(state, other):
        wait_until(lambda: states(state) == {state}, what=state)  # the brokers may not know each other yet
        assert states(other) == set()

    ann.join()
    wait_for("CompletingRebalance", "Stable")
    ann.sync()
    wait_for("Stable", "Empty")
    ann.leave()
    wait_for("Empty", "Stable")


def test_a_deleted_group_starts_again_without_offsets_or_generations(kafka, ann, bob, group, topic):
    """KIP-229"""
    kafka.commit(group, topic, {0: 1})
    ann.join()
    ann.leave()
    assert kafka.call("delete_groups", 2, groups_names=[group])["results"][0]["error_code"] == 0
    assert (bob.join()["generation_id"], bob.client.committed(group)) == (1, {})


# ---- committed offsets ---------------------------------------------------------------------------


def test_one_offset_fetch_returns_the_offsets_of_each_group(kafka, second_kafka, topic, new_name):
    """KIP-709"""
    expected = {new_name(): 1, new_name(): 2}
    for name, offset in expected.items():
        kafka.commit(name, topic, {0: offset})
    expected[new_name()] = -1
    groups = [{"group_id": name, "topics": [{"name": topic, "partition_indexes": [0]}]} for name in expected]
    rows = second_kafka.call("offset_fetch", 8, groups=groups)["groups"]
    assert {row["group_id"]: row["topics"][0]["partitions"][0]["committed_offset"] for row in rows} == expected


def test_the_latest_commit_wins_with_its_leader_epoch_and_metadata(kafka, second_kafka, group, topic):
    """KIP-320. The offset may stay the same, go back, or lie beyond the end of the log."""
    for epoch, offset in enumerate([9, 9, 3]):
        fields = {"committed_leader_epoch": epoch, "committed_metadata": f"commit {epoch}"}
        assert (kafka, second_kafka)[epoch % 2].commit(group, topic, {0: offset}, **fields) == [0]
        [row] = kafka.call("offset_fetch", 7, group_id=group, topics=None)["topics"][0]["partitions"]
        assert (row["committed_offset"], row["committed_leader_epoch"], row["metadata"]) == (offset, *fields.values())


def test_a_rejected_partition_does_not_fail_the_others_of_its_commit(kafka, group, create_topic):
    topic = create_topic(2)
    topics = commit_topics(topic, {0: 5, 1: 6, 2: 7})
    topics[0]["partitions"][0]["committed_metadata"] = "x" * 4097
    errors = partition_errors(kafka.call("offset_commit", 8, group_id=group, topics=topics))
    assert errors == [Error.OFFSET_METADATA_TOO_LARGE, 0, Error.UNKNOWN_TOPIC_OR_PARTITION]
    assert kafka.committed(group) == {(topic, 1): 6}


def test_a_member_that_has_left_cannot_overwrite_its_successors_offset(ann, bob, group, topic):
    def commit(member, offset):
        fields = dict(group_id=group, member_id=member.id, generation_id_or_member_epoch=member.generation)
        return partition_errors(
            member.client.call("offset_commit", 8, topics=commit_topics(topic, {0: offset}), **fields)
        )

    stabilize(ann, bob)
    assert commit(bob, 1) == [0]
    assert ann.client.call("leave_group", 2, group_id=group, member_id=bob.id)["error_code"] == 0
    ann.join()
    ann.sync()
    assert (commit(ann, 2), commit(bob, 3)) == ([0], [Error.UNKNOWN_MEMBER_ID])
    assert bob.client.committed(group) == {(topic, 0): 2}


def test_offset_commit_v10_identifies_topics_by_id(kafka, group, topic):
    """KIP-848"""
    ids = kafka.metadata(topic)["topic_id"], "77" * 16
    topics = [{"topic_id": topic_id, "partitions": [{"committed_offset": 4}]} for topic_id in ids]
    response = kafka.call("offset_commit", 10, group_id=group, topics=topics)
    errors = {row["topic_id"]: row["partitions"][0]["error_code"] for row in response["topics"]}
    assert errors == {ids[0]: 0, ids[1]: Error.UNKNOWN_TOPIC_ID}
    assert kafka.committed(group) == {(topic, 0): 4}


def test_deleting_a_topic_deletes_only_its_committed_offsets(kafka, group, create_topic):
    deleted, kept = create_topic(), create_topic()
    for topic in deleted, kept:
        kafka.commit(group, topic, {0: 1})
    kafka.delete_topic(deleted)
    kafka.create_topics(deleted)
    assert kafka.committed(group) == {(kept, 0): 1}


def delete_offset(client, group, topic, partition):
    topics = [{"name": topic, "partitions": [{"partition_index": partition}]}]
    return client.call("offset_delete", 0, group_id=group, topics=topics)


def test_offset_delete_removes_only_the_named_partition_of_its_group(kafka, group, create_topic, new_name):
    """KIP-496"""
    topic, other = create_topic(2), new_name()
    for name in group, other:
        kafka.commit(name, topic, {0: 1, 1: 2})
    assert partition_errors(delete_offset(kafka, group, topic, 1)) == [0]
    assert (kafka.committed(group), len(kafka.committed(other))) == ({(topic, 0): 1}, 2)


def test_offset_delete_rejects_a_group_whose_members_are_not_consumers(kafka, ann, group, topic):
    """KIP-496: the broker cannot tell which topics they use."""
    kafka.commit(group, topic, {0: 1})
    ann.join()
    assert delete_offset(kafka, group, topic, 0)["error_code"] == Error.NON_EMPTY_GROUP
    assert kafka.committed(group) == {(topic, 0): 1}
