"""Classic groups and committed offsets."""

import itertools

import pytest

import kafka_wire
from comparison import boundary_values, scenario
from steps import MINUTES_MS, commit, committed, create_topic, filled_topic, offsets

pytestmark = [pytest.mark.slow, pytest.mark.alone]


def subscription(*topics):
    layout = kafka_wire.MESSAGES["data", "consumer_protocol_subscription"][3]
    return "0000" + kafka_wire.encode_fields(layout, 0, False, {"topics": list(topics)}).hex()


def join_request(s, topics=(), **fields):
    protocols = [{"name": "range", "metadata": subscription(*topics)}]
    timeouts = {"session_timeout_ms": MINUTES_MS, "rebalance_timeout_ms": MINUTES_MS}
    return {"group_id": s.name, "protocol_type": "consumer", "protocols": protocols} | timeouts | fields


def identity(s, joined, **fields):
    return {"group_id": s.name, "generation_id": joined["generation_id"], "member_id": joined["member_id"]} | fields


def join(s, instance=None, **fields):
    """Joins the case's empty group. Returns the fields that identify the member in Heartbeat and SyncGroup."""
    joined = s.call("join_group", 9 if instance else 3, **join_request(s, group_instance_id=instance, **fields))
    return identity(s, joined, group_instance_id=instance)


def assignments(*members):
    return [{"member_id": member["member_id"], "assignment": f"0{index}"} for index, member in enumerate(members)]


def stable_member(s, instance=None, **fields):
    member = join(s, instance, **fields)
    s.call("sync_group", 4, assignments=assignments(member), **member)
    return member


def as_committer(member):
    return {name.replace("generation_id", "generation_id_or_member_epoch"): value for name, value in member.items()}


def leave(s, member):
    members = [{name: member.get(name) for name in ("member_id", "group_instance_id")}]
    s.call("leave_group", group_id=s.name, members=members)


def describe(s):
    s.call("describe_groups", groups=[s.name])


def delete_unnamed_group(s):
    """The empty group id is the only one that cases share."""
    s.peek("delete_groups", groups_names=[""])


def wait_for_rebalance(s):
    s.until(lambda found: found["groups"][0]["group_state"] == "PreparingRebalance", "describe_groups", groups=[s.name])


# A member with a rebalance timeout that short may be removed before the next request. Kafka never responds to a
# member that repeats a protocol.
@boundary_values("join_group", skip=r"rebalance_timeout_ms=(-2|-1|0)|protocols=duplicate")
def test_join_group(s):
    response = s.vary("join_group", **join_request(s))
    if response.get("error_code") == 79 and s.sent["group_id"]:  # MEMBER_ID_REQUIRED (KIP-394)
        s.call("join_group", s.version, **s.sent | {"member_id": response["member_id"]})
    describe(s)


@boundary_values("sync_group")
def test_sync_group(s):
    member = join(s)
    s.vary("sync_group", protocol_type="consumer", protocol_name="range", assignments=assignments(member), **member)
    describe(s)


@boundary_values("heartbeat")
def test_heartbeat(s):
    s.vary("heartbeat", **stable_member(s))


@boundary_values("leave_group")
def test_leave_group(s):
    member_id = stable_member(s)["member_id"]
    s.vary("leave_group", group_id=s.name, member_id=member_id, members=[{"member_id": member_id}])
    describe(s)


@boundary_values("describe_groups")
def test_describe_groups(s):
    delete_unnamed_group(s)
    stable_member(s)
    s.vary("describe_groups", groups=[s.name])


@boundary_values("list_groups")
def test_list_groups(s):
    stable_member(s)
    s.vary("list_groups", states_filter=["stable"], types_filter=["CLASSIC"])


@boundary_values("delete_groups")
def test_delete_groups(s):
    delete_unnamed_group(s)
    commit(s, s.fixture(filled_topic))
    s.vary("delete_groups", groups_names=[s.name])
    committed(s)


@boundary_values("find_coordinator")
def test_find_coordinator(s):
    s.vary("find_coordinator", key=s.name, coordinator_keys=[s.name])


@boundary_values("offset_commit")
def test_offset_commit(s):
    s.vary("offset_commit", group_id=s.name, topics=offsets(s.fixture(filled_topic)))
    committed(s)


@boundary_values("offset_commit", skip=r"(topics|retention).*")
def test_offset_commit_of_member(s):
    s.vary("offset_commit", topics=offsets(s.fixture(filled_topic)), **as_committer(stable_member(s)))
    committed(s)


@boundary_values("offset_fetch")
def test_offset_fetch(s):
    topic = s.fixture(filled_topic)
    commit(s, topic)
    groups = [{"group_id": s.name, "topics": [topic.named() | {"partition_indexes": [0, 1]}]}]
    s.vary("offset_fetch", group_id=s.name, topics=[{"name": topic.name, "partition_indexes": [0, 1]}], groups=groups)


def offset_delete_request(s, topic):
    return {"group_id": s.name, "topics": [{"name": topic.name, "partitions": [{"partition_index": 0}]}]}


@boundary_values("offset_delete")
def test_offset_delete(s):
    topic = s.fixture(filled_topic)
    commit(s, topic)
    s.vary("offset_delete", **offset_delete_request(s, topic))
    committed(s)


def absent(s, _):
    return {"group_id": s.name, "generation_id": 1, "member_id": "absent"}


def only_offsets(s, topic):
    commit(s, topic)
    return absent(s, topic)


def emptied(s, _):
    member = stable_member(s)
    leave(s, member)
    return member


def replaced(s, _):
    member = stable_member(s, "instance")
    join(s, "instance")
    return member


def preparing(s, _):
    member = stable_member(s)
    s.begin("join_group", 3, connection=s.name, **join_request(s))
    wait_for_rebalance(s)
    return member


# Each brings the case's group into a state, and returns a member.
STATES = {
    "absent": absent,
    "only offsets": only_offsets,
    "emptied": emptied,
    "completing": lambda s, _: join(s),
    "stable": lambda s, topic: stable_member(s, topics=[topic.name]),
    "not consumers": lambda s, _: stable_member(s, protocol_type="connect"),
    "static": lambda s, _: stable_member(s, "instance"),
    "replaced": replaced,
    "preparing": preparing,
}


def rejoin(s, member, **fields):
    s.call("join_group", **join_request(s, **fields) | {k: v for k, v in member.items() if k != "generation_id"})


ACTIONS = {
    "heartbeat": lambda s, member, _: s.call("heartbeat", **member),
    "old heartbeat": lambda s, member, _: s.call("heartbeat", **member | {"generation_id": 0}),
    "sync": lambda s, member, _: s.call("sync_group", 4, **member),
    "rejoin": lambda s, member, _: rejoin(s, member),
    "rejoin with another type": lambda s, member, _: rejoin(s, member, protocol_type="other"),
    "rejoin with another protocol": lambda s, member, _: rejoin(s, member, protocols=[{"name": "other"}]),
    "leave": lambda s, member, _: leave(s, member),
    "remove instance": lambda s, *_: leave(s, {"member_id": "", "group_instance_id": "instance"}),
    "commit": lambda s, member, topic: commit(s, topic, **as_committer(member)),
    "old commit": lambda s, member, topic: commit(s, topic, **as_committer(member | {"generation_id": 0})),
    "commit without member": lambda s, _, topic: commit(s, topic),
    "commit without generation": lambda s, member, topic: commit(
        s, topic, **as_committer(member | {"generation_id": -1})
    ),
    "delete offsets": lambda s, _, topic: s.call("offset_delete", **offset_delete_request(s, topic)),
    "delete": lambda s, *_: s.call("delete_groups", groups_names=[s.name]),
    "describe": lambda s, *_: s.call("describe_groups", 5, groups=[s.name]),
    "list": lambda s, *_: s.call("list_groups"),
}


@scenario
def test_group_states(s):
    """Every request in every state of a group."""
    topic = s.fixture(filled_topic)
    for state, action in itertools.product(STATES, ACTIONS):
        s.case(state)
        member = STATES[state](s, topic)
        s.label = f"{state}, then {action}"
        ACTIONS[action](s, member, topic)
        describe(s)
        committed(s)
        s.close()


@scenario
def test_pending_member(s):
    s.call("join_group", **join_request(s))
    describe(s)
    s.call("delete_groups", groups_names=[s.name])


@scenario
def test_negative_offsets(s):
    for offset in 1, -1, -2, 0, -2:
        commit(s, s.fixture(filled_topic), offset)
        committed(s)
    s.call("offset_delete", group_id=s.name, topics=[{"name": s.shared_name, "partitions": [{"partition_index": 0}]}])
    committed(s)


@scenario
def test_rebalance(s):
    protocols = [{"name": "sticky", "metadata": subscription("b")}, {"name": "range", "metadata": subscription("a")}]
    first = stable_member(s)
    second = {"member_id": s.call("join_group", **join_request(s, protocols=protocols))["member_id"]}
    finish_join = s.begin("join_group", connection="second", **join_request(s, protocols=protocols, **second))
    wait_for_rebalance(s)
    describe(s)
    first = identity(s, s.call("join_group", **join_request(s, member_id=first["member_id"])))
    second = identity(s, finish_join())
    describe(s)
    finish_sync = s.begin("sync_group", 4, connection="second", **second)
    s.call("sync_group", 4, assignments=assignments(first, second), **first)
    finish_sync()
    describe(s)
    s.label = "follower joins again"
    s.call("join_group", **join_request(s, protocols=protocols, member_id=second["member_id"]))
    s.label = "leader leaves"
    leave(s, first)
    s.call("heartbeat", **second)
    s.label = "late sync"
    s.call("sync_group", 4, **second)
    s.label = "follower becomes the leader"
    s.call("join_group", **join_request(s, protocols=protocols, member_id=second["member_id"]))
    describe(s)


@scenario
def test_offsets_of_deleted_topic(s):
    topic = create_topic(s)
    commit(s, topic)
    s.call("delete_topics", topics=[{"name": topic.name}], timeout_ms=MINUTES_MS)
    s.call_until(
        lambda found: not found["groups"][0]["topics"], "offset_fetch", 9, groups=[{"group_id": s.name, "topics": None}]
    )
    commit(s, topic)
    commit(s, topic, version=9)
    create_topic(s)
    committed(s)


@scenario
def test_offset_metadata_limit(s):
    for character, count in itertools.product("xé", (4096, 4097)):
        s.case(f"{count} times {character}")
        s.call("offset_commit", group_id=s.name, topics=offsets(s.fixture(filled_topic), metadata=character * count))
        committed(s)
