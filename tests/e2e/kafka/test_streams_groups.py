"""Streams groups (KIP-1071) on two brokers, through the wire protocols of Kafka and SRWV."""

import contextlib
import json
import random
import uuid

import psycopg
import pytest

import kafka_wire
from group_member import age_member
from harness import sql, wait_until
from kafka_wire import MINUTES
from streams_member import Member, configure, counting_topology, encode_tasks, settle

pytestmark = pytest.mark.gate

UNKNOWN_MEMBER, INVALID_REQUEST, GROUP_NOT_FOUND, SUBSCRIBED = 25, 42, 69, 86
ILLEGAL_GENERATION, FENCED_EPOCH, UNRELEASED_INSTANCE, STALE_EPOCH, INVALID_TOPOLOGY = 22, 110, 111, 113, 130
STALE_TOPOLOGY, MISSING_SOURCE, INCORRECTLY_PARTITIONED, MISSING_INTERNAL, SHUTDOWN, DELAYED, MISSING_TAGS = range(7)
IMMEDIATE = dict(initial_rebalance_delay_ms=0, assignment_interval_ms=0, session_timeout_ms=MINUTES)


@pytest.fixture
def one(broker):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        yield client


@pytest.fixture
def two(second_broker):
    with contextlib.closing(kafka_wire.Client(second_broker.listen)) as client:
        yield client


@pytest.fixture
def group(one, new_name):
    name = new_name()
    assert configure(one, name, **IMMEDIATE) == 0
    return name


@pytest.fixture
def source(make_topic):
    return make_topic(4)


@pytest.fixture
def topology(source, group):
    return counting_topology(source, group)


def tasks(subtopology, count):
    return {(subtopology, partition) for partition in range(count)}


def describe(client, group):
    return client.call("streams_group_describe", 1, group_ids=[group])["groups"][0]


def state(broker, client, group):
    """The group's state, on which Kafka's APIs and the SQL view must agree."""
    listed = kafka_wire.collect(broker.listen, "list_groups", 5, "groups", types_filter=["streams"])
    [found] = [row["group_state"] for row in listed if row["group_id"] == group]
    assert describe(client, group)["group_state"] == found
    assert sql(broker.dsn, f"""SELECT state FROM pgcursus.groups WHERE "group" = '{group}'""") == [[found]]
    return found


def partition_counts(broker, prefix):
    rows = sql(broker.dsn, f"SELECT topic, partitions FROM pgcursus.topics WHERE starts_with(topic, '{prefix}-')")
    return {topic.removeprefix(f"{prefix}-"): int(count) for topic, count in rows}


def commit(member, topic, partition, epoch):
    topics = [dict(name=topic, partitions=[dict(partition_index=partition, committed_offset=0)])]
    fields = dict(group_id=member.group, member_id=member.id, generation_id_or_member_epoch=epoch, topics=topics)
    return member.client.call("offset_commit", 9, **fields)["topics"][0]["partitions"][0]["error_code"]


def wait_for(member, condition):
    """A broker responds to a reconciled member from memory, until it is notified of a change."""
    wait_until(lambda: condition(member.heartbeat()), every=0.02, what="a change for the member")


# ---- topologies ----------------------------------------------------------------------------------


def test_internal_topics_are_created_with_their_configs_before_tasks_are_assigned(broker, one, group, topology):
    member = Member(one, group, topology).heartbeat()
    assert member.statuses == {MISSING_INTERNAL: f"internal topics are missing: {group}-changelog, {group}-repartition"}
    assert not member.active and state(broker, one, group) == "NotReady"
    assert partition_counts(broker, group) == {"changelog": 4, "repartition": 4}
    assert member.heartbeat(version=0).active == tasks("0", 4) | tasks("1", 4) and not member.statuses
    assert state(broker, one, group) == "Stable"
    assert sql(broker.dsn, f"SELECT cleanup_policy FROM pgcursus.topics WHERE topic = '{group}-changelog'") == [
        ["compact"]
    ]
    [changelog] = describe(one, group)["topology"]["subtopologies"][1]["state_changelog_topics"]
    assert changelog == topology[1]["state_changelog_topics"][0] | dict(partitions=4, replication_factor=0)


def test_repartition_topics_follow_their_writers_and_co_partition_groups(broker, one, group, make_topic):
    wide, narrow = make_topic(5), make_topic(2)
    first, second, fixed, joined, store = (f"{group}-{name}" for name in "first second fixed joined store".split())
    topology = [
        dict(subtopology_id="0", repartition_source_topics=[dict(name=first)], repartition_sink_topics=[second, fixed]),
        dict(subtopology_id="1", source_topics=[wide], repartition_sink_topics=[first, joined]),
        dict(
            subtopology_id="2",
            repartition_source_topics=[dict(name=second), dict(name=fixed, partitions=7)],
            state_changelog_topics=[dict(name=store)],
        ),
        dict(
            subtopology_id="3",
            source_topics=[narrow],
            repartition_source_topics=[dict(name=joined)],
            copartition_groups=[dict(source_topics=[0], repartition_source_topics=[0])],
        ),
    ]
    member = Member(one, group, topology).heartbeat().heartbeat()
    assert partition_counts(broker, group) == dict(first=5, second=5, fixed=7, joined=2, store=7)
    assert member.active == tasks("0", 5) | tasks("1", 5) | tasks("2", 7) | tasks("3", 2)


def test_each_subtopology_of_a_chain_is_resolved_once_whatever_their_order(broker, source):
    def link(number):
        inputs = dict(sources=[], repartitions=[dict(name=f"link-{number}", partitions=0)])
        return (inputs if number else dict(sources=[source], repartitions=[])) | dict(
            sinks=[f"link-{number + 1}"], changelogs=[]
        )

    chain = json.dumps([link(number) for number in reversed(range(50))])
    with psycopg.connect(broker.dsn, options="-c track_functions=pl") as connection:
        [counts] = connection.execute("SELECT pgcursus_internal.streams_repartition_counts(%s)", [chain]).fetchone()
        calls = "SELECT calls FROM pg_stat_xact_user_functions WHERE funcname = 'streams_task_count'"
        assert (counts["link-50"], connection.execute(calls).fetchone()) == (4, (50,))


def test_tasks_follow_the_creation_growth_and_deletion_of_a_source_topic(client, two, group):
    topic = f"{group}-source"
    member = Member(two, group, [dict(subtopology_id="0", source_topics=[topic])]).heartbeat()
    assert member.statuses == {MISSING_SOURCE: f"source topics are missing: {topic}"}
    client.call("CREATE", topic=topic, partitions=2)
    settle(member)
    assert member.active == tasks("0", 2)
    assert not two.call("create_partitions", 3, topics=[dict(name=topic, count=3)])["results"][0]["error_code"]
    wait_for(member, lambda _: member.active == tasks("0", 3))
    client.call("DELETE", topic=topic)
    client.call("CREATE", topic=topic, partitions=1)
    wait_for(member, lambda _: member.active == tasks("0", 1))
    client.call("DELETE", topic=topic)
    wait_for(member, lambda _: MISSING_SOURCE in member.statuses and not member.active)


def test_incorrectly_partitioned_topics_are_named(one, group, topology, source, make_topic, new_name):
    other = make_topic(3)
    join = dict(subtopology_id="0", source_topics=[source, other], copartition_groups=[dict(source_topics=[0, 1])])
    assert f"{other} has 3" in Member(one, new_name(), [join]).heartbeat().statuses[INCORRECTLY_PARTITIONED]
    topology[1]["state_changelog_topics"] = [dict(name=other)]
    assert Member(one, group, topology).heartbeat().statuses == {
        INCORRECTLY_PARTITIONED: f'internal topic "{other}" has 3 partitions, but the topology needs 4'
    }


@pytest.mark.parametrize(
    "fields, reason",
    [
        (dict(topic_configs=[dict(key="colour", value="red")]), 'unrecognized topic config "colour"'),
        (dict(topic_configs=[dict(key="retention.ms", value="long")]), '"long"'),
        (dict(partitions=5000), "partitions"),
    ],
)
def test_a_failure_to_create_an_internal_topic_is_reported(one, group, topology, fields, reason):
    topology[1]["repartition_source_topics"][0].update(fields)
    failure = Member(one, group, topology).heartbeat().statuses[MISSING_INTERNAL].partition("; could not create")[2]
    assert reason in failure


def subtopology(name="0", **fields):
    return dict(subtopology_id=name, **{"source_topics": ["in"], **fields})


@pytest.mark.parametrize(
    "subtopologies, error",
    [
        ([subtopology(source_topics=[])], INVALID_TOPOLOGY),
        ([subtopology(), subtopology()], INVALID_TOPOLOGY),
        ([subtopology(source_topics=["a b"])], INVALID_TOPOLOGY),
        ([subtopology(source_topics=["__consumer_offsets"])], INVALID_TOPOLOGY),
        ([subtopology(state_changelog_topics=[dict(name="log", partitions=3)])], INVALID_TOPOLOGY),
        ([subtopology(repartition_source_topics=[dict(name="unwritten")])], INVALID_TOPOLOGY),
        ([subtopology(copartition_groups=[dict(source_topics=[1])])], INVALID_TOPOLOGY),
        ([subtopology(copartition_groups=[dict(repartition_source_topics=[-1])])], INVALID_TOPOLOGY),
        (
            [subtopology(source_topics=[], repartition_source_topics=[dict(name="r")], repartition_sink_topics=["r"])],
            INVALID_TOPOLOGY,
        ),
        ([subtopology(str(number)) for number in range(501)], INVALID_TOPOLOGY),
        ([subtopology(source_topic_regex=["in.*"])], INVALID_REQUEST),
        ([subtopology("x" * 1001)], INVALID_REQUEST),
    ],
)
def test_an_invalid_topology_is_rejected_and_creates_no_group(one, group, subtopologies, error):
    response = Member(one, group, subtopologies).send()
    assert response["error_code"] == error and response["error_message"]
    assert describe(one, group)["error_code"] == GROUP_NOT_FOUND


def test_a_topology_cannot_change_but_a_member_may_have_an_older_one(one, group, topology):
    Member(one, group, topology, topology_epoch=2).heartbeat()
    assert not Member(one, group, topology[::-1], topology_epoch=2).heartbeat().statuses
    assert Member(one, group, topology[:1], topology_epoch=2).send()["error_code"] == INVALID_REQUEST
    assert Member(one, group, topology, topology_epoch=3).send()["error_code"] == INVALID_REQUEST
    assert set(Member(one, group, topology[:1], topology_epoch=1).heartbeat().statuses) == {STALE_TOPOLOGY}


# ---- membership ----------------------------------------------------------------------------------


def test_invalid_heartbeats_are_rejected(one, group, topology):
    for fields in dict(member_id=""), dict(topology=None), dict(rebalance_timeout_ms=-1), dict(instance_id=""):
        assert Member(one, group, topology).send(**fields)["error_code"] == INVALID_REQUEST, fields
    member = Member(one, group, topology).heartbeat().heartbeat()
    for fields, error in [
        (dict(member_epoch=0), INVALID_REQUEST),
        (dict(member_epoch=-2), INVALID_REQUEST),
        (dict(member_epoch=-3), INVALID_REQUEST),
        (dict(standby_tasks=None), INVALID_REQUEST),
        (dict(active_tasks=encode_tasks({("0", 4)})), INVALID_REQUEST),
        (dict(standby_tasks=encode_tasks({("9", 0)})), INVALID_REQUEST),
        (dict(member_epoch=member.epoch + 1), FENCED_EPOCH),
        (dict(member_id="unknown"), UNKNOWN_MEMBER),
        (dict(group_id=group + "-other"), GROUP_NOT_FOUND),
    ]:
        assert member.send(**fields)["error_code"] == error, fields


def test_a_task_moves_only_after_its_owner_has_released_it(broker, one, two, group, topology):
    ann = Member(one, group, topology).heartbeat().heartbeat()
    everything, epoch = ann.active, ann.epoch
    bob = Member(two, group, topology).heartbeat()
    wait_for(ann, lambda _: ann.active != everything)
    assert ann.heartbeat(keeps=everything).epoch == epoch and not bob.heartbeat().active
    assert state(broker, one, group) == "Reconciling"
    assert ann.heartbeat().epoch == bob.epoch
    assert bob.heartbeat().active == everything - ann.active
    assert sorted(name for name, _ in bob.active) == ["0", "0", "1", "1"], "each subtopology is spread"
    owners = f"""SELECT member, count(*) FROM pgcursus.group_lag WHERE "group" = '{group}' GROUP BY 1"""
    assert dict(sql(broker.dsn, owners)) == {ann.id: "4", bob.id: "4"}


def test_a_lost_response_is_repeated(one, group, topology):
    member = Member(one, group, topology).heartbeat()
    epoch = member.epoch
    assigned = member.heartbeat().active
    member.epoch, member.active = epoch, set()
    assert member.heartbeat().active == assigned


def test_a_heartbeat_that_changes_nothing_only_renews_the_session(broker, one, group):
    member = Member(one, group, [subtopology(source_topics=[f"{group}-absent"])]).heartbeat()
    query = f"""SET search_path = pgcursus_internal;
                SELECT m.ctid, last_heartbeat_time(m) FROM group_members m WHERE m.member_id = '{member.id}'"""
    [[row, renewed]] = sql(broker.dsn, query)
    assert MISSING_SOURCE in member.heartbeat().statuses
    [[row_after, renewed_after]] = sql(broker.dsn, query)
    assert row_after == row and renewed_after != renewed


def test_assignments_are_balanced_and_sticky_and_keep_copies_apart(one, group, make_topic):
    assert configure(one, group, num_standby_replicas=2) == 0
    topology, choices, members = counting_topology(make_topic(7), group), random.Random(1), []
    for joins in [True] * 5 + [False, True, True, False, False, False, True]:
        before = {member: member.active for member in members}
        if joins:
            members.append(Member(one, group, topology, process_id=f"process-{choices.randrange(4)}").heartbeat())
        else:
            members.pop(choices.randrange(len(members))).leave()
        wait_until(lambda: settle(*members) or describe(one, group)["group_state"] == "Stable", what="a stable group")
        counts = [len(member.active) for member in members]
        assert sum(counts) == 14 and max(counts) - min(counts) <= 1
        for member in before.keys() & members:
            assert member.active <= before[member] if joins else member.active >= before[member]
        processes = {member.joining["process_id"] for member in members}
        for task in tasks("0", 7) | tasks("1", 7):
            copies = [member.joining["process_id"] for member in members if task in member.active]
            copies += [member.joining["process_id"] for member in members if task in member.standby]
            assert len(copies) == len(set(copies)) == (min(3, len(processes)) if task[0] == "1" else 1)


def test_a_standby_takes_over_from_a_member_that_leaves(one, group, source):
    assert configure(one, group, num_standby_replicas=1) == 0
    topology = [dict(subtopology_id="0", source_topics=[source], state_changelog_topics=[dict(name=f"{group}-log")])]
    members = [Member(one, group, topology).heartbeat() for _ in range(4)]
    wait_until(lambda: settle(*members) or describe(one, group)["group_state"] == "Stable", what="a stable group")
    leaving = members.pop()
    [task] = leaving.active
    [successor] = [member for member in members if task in member.standby]
    leaving.leave()
    wait_for(successor, lambda _: task in successor.active)
    assert task not in successor.standby


def test_a_restarted_process_gets_the_tasks_whose_state_it_reports(one, group, source):
    assert configure(one, group, initial_rebalance_delay_ms=600000) == 0
    topology, members = [dict(subtopology_id="0", source_topics=[source])], []
    for partition in 2, 0, 3, 1:
        offsets = [dict(subtopology_id="0", partition=partition, offset=10)]
        members.append(Member(one, group, topology, task_offsets=offsets).heartbeat())
        assert set(members[-1].statuses) == {DELAYED} and not members[-1].active
    assert configure(one, group, initial_rebalance_delay_ms=0) == 0
    assert [member.heartbeat().active for member in members] == [{("0", 2)}, {("0", 0)}, {("0", 3)}, {("0", 1)}]


def test_an_active_task_waits_for_a_standby_in_the_same_process(one, group, make_topic):
    assert configure(one, group, num_standby_replicas=1) == 0
    topology = [subtopology(source_topics=[make_topic(2)], state_changelog_topics=[dict(name=f"{group}-log")])]
    ann = Member(one, group, topology, process_id="a").heartbeat().heartbeat()
    first = Member(one, group, topology, process_id="b").heartbeat()
    wait_until(lambda: settle(ann, first) or first.standby, what="a standby task")
    [task] = first.standby
    second = Member(one, group, topology, process_id="b").heartbeat()
    ann.leave()
    assert not second.heartbeat().active
    wait_for(first, lambda _: not first.standby)
    assert not second.heartbeat().active, "the standby has not been released yet"
    first.heartbeat()
    assert second.heartbeat().active == {task}


def test_standby_tasks_go_to_other_racks(one, group, topology):
    assert configure(one, group, num_standby_replicas=1, rack_aware_assignment_tags="zone") == 0
    members = [Member(one, group, topology, client_tags=[dict(key="zone", value=zone)]).heartbeat() for zone in "aaab"]
    wait_until(lambda: settle(*members) or describe(one, group)["group_state"] == "Stable", what="a stable group")
    assert members[3].standby == tasks("1", 4) - members[3].active
    assert set(Member(one, group, topology).heartbeat().statuses) == {MISSING_TAGS}
    assert not Member(one, group, topology).heartbeat(version=0).statuses


def test_assignments_keep_their_interval(one, group, topology):
    ann = Member(one, group, topology).heartbeat().heartbeat()
    assert configure(one, group, assignment_interval_ms=600000, heartbeat_interval_ms=700) == 0
    response = Member(one, group, topology).send()
    assert [status["status_code"] for status in response["status"]] == [DELAYED]
    assert response["heartbeat_interval_ms"] == 700 and len(ann.heartbeat().active) == 8


def test_a_static_member_returns_to_its_tasks(one, two, group, topology):
    old = Member(one, group, topology, instance_id="i", process_id="p").heartbeat().heartbeat()
    new, assigned, epoch = Member(two, group, topology, instance_id="i", process_id="p"), old.active, old.epoch
    assert new.send()["error_code"] == UNRELEASED_INSTANCE
    old.leave(-2, instance_id="i")
    assert (new.heartbeat().active, new.epoch) == (assigned, epoch)


def test_a_silent_member_loses_its_tasks(broker, one, two, group, topology):
    silent, other = Member(one, group, topology).heartbeat(), Member(two, group, topology)
    age_member(broker.dsn, silent.id, MINUTES // 2)
    assert len(other.heartbeat().active) == 4
    age_member(broker.dsn, silent.id, MINUTES)
    wait_for(other, lambda _: len(other.active) == 8)
    assert silent.send()["error_code"] == UNKNOWN_MEMBER


def test_a_shutdown_reaches_all_members_and_ends_when_the_group_is_empty(one, two, group, topology):
    ann, bob = Member(one, group, topology), Member(two, group, topology)
    settle(ann, bob)
    ann.heartbeat(shutdown_application=True)
    wait_for(bob, lambda _: ann.id in bob.statuses.get(SHUTDOWN, ""))
    ann.leave()
    bob.leave()
    assert not bob.heartbeat().statuses


def test_endpoints_are_sent_when_they_change(one, two, group, topology, source):
    ann = Member(one, group, topology, user_endpoint=dict(host="ann", port=65000)).heartbeat()
    response = ann.send()
    [row] = response["partitions_by_user_endpoint"]
    assert row["user_endpoint"] == dict(host="ann", port=65000)
    assert {entry["topic"]: entry["partitions"] for entry in row["active_partitions"]} == dict.fromkeys(
        [source, f"{group}-repartition"], [0, 1, 2, 3]
    )
    current = dict(endpoint_information_epoch=response["endpoint_information_epoch"])
    for _ in range(3):
        response = ann.send(**current)
        assert response["partitions_by_user_endpoint"] is None and current.items() <= response.items()
    bob = Member(two, group, topology, user_endpoint=dict(host="bob", port=1)).heartbeat()
    wait_until(lambda: len(ann.send(**current)["partitions_by_user_endpoint"] or []) == 2, what="the new endpoint")
    settle(ann, bob)
    current = dict(endpoint_information_epoch=ann.send()["endpoint_information_epoch"])
    bob.leave()
    wait_until(lambda: len(ann.send(**current)["partitions_by_user_endpoint"] or []) == 1, what="the endpoint's end")


def test_a_member_is_described_as_it_reported_itself(one, two, group, topology):
    offsets = [dict(subtopology_id="1", partition=0, offset=2**62)]
    details = dict(rack_id='r"1', process_id="p", instance_id="i", user_endpoint=dict(host="h", port=2))
    details |= dict(client_tags=[dict(key="zone", value="é")], task_offsets=offsets)
    member = Member(one, group, topology, **details).heartbeat().heartbeat(task_end_offsets=offsets)
    [described] = describe(two, group)["members"]
    assignment = dict(active_tasks=encode_tasks(member.active), standby_tasks=[], warmup_tasks=[])
    expected = dict(details, task_end_offsets=offsets, assignment=assignment, target_assignment=assignment)
    assert dict(expected, member_id=member.id, member_epoch=member.epoch).items() <= described.items()


# ---- offsets and administration ------------------------------------------------------------------


def test_commits_are_fenced_by_the_epoch_at_which_a_task_was_assigned(one, two, group, topology, source):
    ann = Member(one, group, topology).heartbeat().heartbeat()
    old_epoch, bob = ann.epoch, Member(two, group, topology).heartbeat()
    wait_until(lambda: settle(ann, bob) or bob.active, what="the rebalance")
    kept, moved = (min(partition for name, partition in member.active if name == "0") for member in (ann, bob))
    assert commit(ann, source, kept, ann.epoch) == commit(ann, source, kept, old_epoch) == 0
    assert commit(ann, source, moved, old_epoch) == commit(ann, source, kept, ann.epoch + 1) == STALE_EPOCH

    session = one.call("init_producer_id", 4, transactional_id=group, transaction_timeout_ms=600000)
    producer = dict(transactional_id=group, **{name: session[name] for name in ("producer_id", "producer_epoch")})
    assert one.call("add_offsets_to_txn", 3, group_id=group, **producer)["error_code"] == 0

    def commit_in_transaction(member_id, partition):
        topics = [dict(name=source, partitions=[dict(partition_index=partition, committed_offset=0)])]
        fields = dict(producer, group_id=group, member_id=member_id, topics=topics)
        response = one.call("txn_offset_commit", 3, generation_id_or_member_epoch=old_epoch, **fields)
        return response["topics"][0]["partitions"][0]["error_code"]

    assert commit_in_transaction(ann.id, kept) == 0
    assert commit_in_transaction(ann.id, moved) == ILLEGAL_GENERATION
    assert commit_in_transaction("unknown", kept) == UNKNOWN_MEMBER
    assert one.call("end_txn", 3, committed=True, **producer)["error_code"] == 0


def test_an_empty_classic_group_is_converted_with_its_offsets_and_back(broker, one, group, topology, source):
    join = dict(group_id=group, session_timeout_ms=600000, rebalance_timeout_ms=600000, protocol_type="consumer")
    join |= dict(protocols=[dict(name="stream")])
    topics = [dict(name=source, partitions=[dict(partition_index=1, committed_offset=0)])]
    one.call("offset_commit", 8, group_id=group, generation_id_or_member_epoch=-1, topics=topics)
    classic, member = one.call("join_group", 3, **join), Member(one, group, topology)
    assert member.send()["error_code"] == GROUP_NOT_FOUND
    assert one.call("leave_group", 2, group_id=group, member_id=classic["member_id"])["error_code"] == 0
    assert len(member.heartbeat().heartbeat().active) == 8
    committed = f"""SELECT partition FROM pgcursus.group_lag WHERE "group" = '{group}' AND committed = 0"""
    assert sql(broker.dsn, committed) == [["1"]]
    assert one.call("join_group", 3, **join)["error_code"] == 23  # INCONSISTENT_GROUP_PROTOCOL
    member.leave()
    classic = one.call("join_group", 3, **join)
    assert classic["error_code"] == 0 and describe(one, group)["error_code"] == GROUP_NOT_FOUND
    one.call("leave_group", 2, group_id=group, member_id=classic["member_id"])
    assert Member(one, group, topology[:1]).heartbeat().active == tasks("0", 4), "the old topology is forgotten"


@pytest.mark.parametrize("how", ["deletion", pytest.param("expiry", marks=pytest.mark.slow)])
def test_only_an_empty_group_is_removed_and_its_topology_goes_with_it(start_broker, database, how):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('in')")
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        assert configure(client, "app", **IMMEDIATE) == 0
        member = Member(client, "app", [subtopology()]).heartbeat()

        def remove():
            if how == "expiry":
                return sql(database, "SELECT done FROM pgcursus_internal.expire_groups(0)") == [["1"]]
            return client.call("delete_groups", 2, groups_names=["app"])["results"][0]["error_code"] == 0

        topics = [dict(name="in", partitions=[dict(partition_index=0)])]
        response = client.call("offset_delete", 0, group_id="app", topics=topics)
        assert response["topics"][0]["partitions"][0]["error_code"] == SUBSCRIBED
        assert not remove()
        member.leave()
        assert state(broker, client, "app") == "Empty" and remove()
        assert sql(database, "SELECT count(*) FROM pgcursus_internal.streams_subtopologies") == [["0"]]
        assert Member(client, "app", [subtopology("other")]).send()["error_code"] == 0


def test_the_feature_is_advertised_without_topology_descriptions(one, group, topology):
    versions = one.call("api_versions", 4, client_software_name="test", client_software_version="1")
    assert dict(name="streams.version", min_version_level=1, max_version_level=1) in versions["finalized_features"]
    assert not Member(one, group, topology).send()["topology_description_required"]
    assert one.call("streams_group_topology_description_update", 0, group_id=group)["error_code"] == 35


# ---- SRWV ----------------------------------------------------------------------------------------


def test_steady_srwv_heartbeats_are_served_from_memory(first, broker, group, source):
    fields = dict(group_id=group, subtopologies=[subtopology(source_topics=[source])])
    joined = first.call("streams_group_heartbeat", **fields)
    fields |= {name: joined[name] for name in ("member_id", "member_epoch", "active_tasks")}
    before = broker.metric("pgcursus_heartbeats_from_memory_total")

    def is_served_from_memory():
        assert first.call("streams_group_heartbeat", **fields)["active_tasks"] == joined["active_tasks"]
        return broker.metric("pgcursus_heartbeats_from_memory_total") >= before + 5

    assert len(joined["active_tasks"]) == 4
    wait_until(is_served_from_memory, what="heartbeats without a query")


def test_srwv_and_kafka_members_share_a_group(first, two, group, source):
    middle, process = f"{group}-middle", uuid.UUID(int=1 << 100)
    subtopologies = [subtopology(source_topics=[source], repartition_sink_topics=[middle])]
    subtopologies.append(subtopology("1", source_topics=[middle]))
    fields = dict(group_id=group, process_id=process.hex, subtopologies=subtopologies)
    response = first.call("streams_group_heartbeat", **fields)
    assert response["error_message"] == f"internal topics are missing: {middle}"

    def heartbeat():
        own = {name: response[name] for name in ("member_id", "member_epoch", "active_tasks")}
        response.update(first.call("streams_group_heartbeat", **fields, **own))
        return {(task["subtopology_id"], task["partition"]) for task in response["active_tasks"]}

    assert heartbeat() == heartbeat() == heartbeat() == tasks("0", 4) | tasks("1", 4)
    subtopologies = [subtopologies[0], dict(subtopology_id="1", repartition_source_topics=[dict(name=middle)])]
    other = Member(two, group, subtopologies).heartbeat()
    wait_until(lambda: len(heartbeat()) == 4, what="the revocation")
    assert heartbeat() | other.heartbeat().active == tasks("0", 4) | tasks("1", 4)

    described, missing = first.call("streams_group_describe", group_ids=[group, "missing"])["groups"]
    assert (described["group_state"], missing["error_code"]) == ("Stable", 10)
    members = {member["member_id"]: member for member in described["members"]}
    assert members[response["member_id"]]["process_id"] == process.hex
    assert members[response["member_id"]]["active_tasks"] == response["active_tasks"]

    own = dict(group_id=group, member_id=response["member_id"])
    assert first.error_code("streams_group_heartbeat", member_epoch=99, **own) == 16
    assert first.call("streams_group_heartbeat", member_epoch=-1, **own)["member_epoch"] == -1
    assert first.error_code("streams_group_heartbeat", member_epoch=1, **own) == 15
