"""The consumer rebalance protocol (KIP-848) on two brokers, request by request."""

import itertools
import random

import pytest

import kafka_wire
import srwv_wire
from group_member import MINUTES, ClassicMember, Member, configure_group
from harness import sql, wait_until

ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, REBALANCE_IN_PROGRESS, UNSUPPORTED_VERSION = 22, 25, 27, 35
INVALID_REQUEST, NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND, FENCED_INSTANCE_ID, SUBSCRIBED = 42, 68, 69, 82, 86
FENCED_EPOCH, UNRELEASED_INSTANCE_ID, UNSUPPORTED_ASSIGNOR, STALE_EPOCH, INVALID_REGEX = 110, 111, 112, 113, 128
MEMBER_ID_REQUIRED = 79


@pytest.fixture
def clients(broker, second_broker):
    both = [kafka_wire.Client(broker.listen), kafka_wire.Client(second_broker.listen)]
    yield both
    for client in both:
        client.close()


@pytest.fixture
def admin(clients):
    return clients[0]


@pytest.fixture
def group(broker, new_name):
    name = new_name()
    assert configure_group(broker, name, session_timeout_ms=MINUTES) == 0
    return name


@pytest.fixture
def member(clients, group):
    """member(ID, topics, field=value) makes a member that has not joined yet. Members alternate between brokers."""
    turns = itertools.cycle(clients)
    return lambda name, topics=None, **fields: Member(next(turns), group, name, topics, **fields)


def describe(client, group):
    return client.call("consumer_group_describe", 1, group_ids=[group])["groups"][0]


def settle(*members):
    """Sends heartbeats until the group is stable, and checks after each that no partition has two owners."""

    def step():
        for member in members:
            member.step()
            held = [partition for other in members for partition in other.owned | other.assigned]
            assert len(held) == len(set(held)), "a partition has two owners"
        is_stable = describe(members[0].client, members[0].group)["group_state"] == "Stable"
        return is_stable and all(member.owned == member.assigned for member in members)

    wait_until(step, every=0, what="a stable group")


def numbers(member):
    return sorted(number for _, number in member.assigned)


def test_a_partition_moves_only_after_its_owner_has_revoked_it(member, make_topic, admin, group, broker):
    topic = make_topic(4)
    ann = member("ann", [topic]).heartbeat().step()
    first_epoch = ann.epoch
    bob = member("bob", [topic]).heartbeat()
    assert (numbers(ann), numbers(bob), bob.epoch) == ([0, 1, 2, 3], [], first_epoch + 1)
    wait_until(lambda: len(ann.heartbeat().assigned) == 2)
    ann.heartbeat(topic_partitions=ann.report())
    assert (ann.epoch, numbers(bob.heartbeat())) == (first_epoch, []), "ann still reports all four"
    described = describe(admin, group)
    assert described["group_state"] == "Reconciling"
    assert described["members"][1]["target_assignment"]["topic_partitions"][0]["partitions"] == [2, 3]
    assert sql(broker.dsn, f"""SELECT type, state FROM pgcursus.groups WHERE "group" = '{group}'""") == [
        ["consumer", "Reconciling"]
    ]
    assert ann.step().epoch == bob.epoch and numbers(bob.heartbeat()) == [2, 3]
    owners = sql(broker.dsn, f"""SELECT member FROM pgcursus.group_lag WHERE "group" = '{group}' ORDER BY partition""")
    assert owners == [["ann"], ["ann"], ["bob"], ["bob"]]
    ann.leave()
    wait_until(lambda: numbers(bob.heartbeat()) == [0, 1, 2, 3])


def test_a_lost_response_is_repeated_and_other_epochs_are_fenced(member, make_topic):
    topic = make_topic(2)
    ann, bob = member("ann", [topic]).heartbeat(), member("bob", [topic]).heartbeat()
    everything = ann.step().report()
    ann.owned = set(ann.assigned)
    assert ann.send(topic_partitions=ann.report())["member_epoch"] == bob.epoch
    assert ann.send(topic_partitions=everything)["error_code"] == FENCED_EPOCH
    assert ann.send()["error_code"] == ann.send(member_epoch=bob.epoch + 1)["error_code"] == FENCED_EPOCH
    again = ann.send(**ann.fields, topic_partitions=ann.report())
    assert (again["member_epoch"], again["assignment"]["topic_partitions"]) == (bob.epoch, ann.report())


@pytest.mark.parametrize(
    "fields, error",
    [
        (dict(group_id=""), INVALID_REQUEST),
        (dict(member_id="a" * 1001), INVALID_REQUEST),
        (dict(instance_id=""), INVALID_REQUEST),
        (dict(rebalance_timeout_ms=-1), INVALID_REQUEST),
        (dict(subscribed_topic_names=None), INVALID_REQUEST),
        (dict(topic_partitions=None), INVALID_REQUEST),
        (dict(member_epoch=-2), INVALID_REQUEST),
        (dict(member_epoch=-3), INVALID_REQUEST),
        (dict(member_epoch=1), GROUP_ID_NOT_FOUND),
        (dict(server_assignor="sticky"), UNSUPPORTED_ASSIGNOR),
        (dict(subscribed_topic_regex="("), INVALID_REGEX),
        (dict(subscribed_topic_regex=r"(a)\1"), INVALID_REGEX),
    ],
)
def test_an_invalid_join_creates_no_group(member, admin, group, fields, error):
    ann = member("ann", ["absent"], topic_partitions=[])
    response = ann.send(**ann.fields | fields)
    assert response["error_code"] == error and response["error_message"]
    assert describe(admin, group)["error_code"] == GROUP_ID_NOT_FOUND


def test_uniform_is_balanced_and_moves_only_what_it_must(member, make_topic):
    topics, members = [make_topic(7), make_topic(6)], []
    for name in "abcde":
        before = [set(other.assigned) for other in members]
        members.append(member(name, topics).heartbeat())
        settle(*members)
        sizes = [len(other.assigned) for other in members]
        assert sum(sizes) == 13 and max(sizes) - min(sizes) <= 1
        assert all(other.assigned <= old for other, old in zip(members, before))
    members.pop(1).leave()
    before = [set(other.assigned) for other in members]
    settle(*members)
    assert all(other.assigned >= old for other, old in zip(members, before))


@pytest.mark.parametrize("seed", range(3))
def test_uniform_balances_different_subscriptions(member, make_topic, admin, group, seed):
    chance = random.Random(seed)
    sizes = {make_topic(size): size for size in chance.choices(range(1, 12), k=5)}
    members = [member(name, chance.sample(list(sizes), chance.randint(1, 4))).heartbeat() for name in "abcdef"]
    members[0].heartbeat(subscribed_topic_names=chance.sample(list(sizes), 2))
    settle(*members)
    described = describe(admin, group)["members"]
    subscribed = {topic for row in described for topic in row["subscribed_topic_names"]}
    assert sum(len(other.assigned) for other in members) == sum(sizes[topic] for topic in subscribed)
    for (owner, row), (other, other_row) in itertools.product(zip(members, described), repeat=2):
        for held in row["assignment"]["topic_partitions"]:
            assert held["topic_name"] in row["subscribed_topic_names"]
            if held["topic_name"] in other_row["subscribed_topic_names"]:
                assert len(owner.assigned) <= len(other.assigned) + 1


def test_range_co_partitions_topics(member, make_topic, admin, group):
    topics = [make_topic(5), make_topic(5)]
    members = [member(name, topics, server_assignor="range").heartbeat() for name in "abc"]
    settle(*members)
    assert [numbers(other) for other in members] == [[0, 0, 1, 1], [2, 2, 3, 3], [4, 4]]
    assert describe(admin, group)["assignor_name"] == "range"


@pytest.mark.parametrize("by_regex", [False, True])
def test_the_assignment_follows_topic_changes(member, client, new_name, by_regex):
    topic = new_name()
    client.call("CREATE", topic=topic + "-other", partitions=1)
    ann = member("ann", subscribed_topic_regex=topic + "-[0-9]") if by_regex else member("ann", [topic + "-1"])
    settle(ann.heartbeat())
    assert ann.assigned == set()
    for command, fields, expected in [
        ("CREATE", dict(partitions=1), [0]),
        ("CREATE", dict(partitions=3), [0, 1, 2]),
        ("DELETE", {}, []),
        ("CREATE", dict(partitions=2), [0, 1]),
    ]:
        ann.step().step()  # the broker now responds from memory
        client.call(command, topic=topic + "-1", **fields)
        wait_until(lambda: numbers(ann.step()) == expected, what=f"partitions {expected}")
    assert ann.heartbeat(subscribed_topic_names=[], subscribed_topic_regex="").assigned == set()


def test_a_new_topic_is_divided_at_once_among_the_members_with_its_regex(member, client, new_name):
    prefix = new_name()
    ann, bob = (member(name, subscribed_topic_regex=prefix + "-.").heartbeat() for name in ("ann", "bob"))
    other = member("other", subscribed_topic_regex=prefix + "-none").heartbeat()
    settle(ann, bob, other)
    client.call("CREATE", topic=prefix + "-1", partitions=4)
    first = wait_until(lambda: ann.step().assigned)
    settle(ann, bob, other)
    assert (ann.assigned, len(bob.assigned), other.assigned) == (first, 2, set())


def test_a_static_member_keeps_its_partitions_across_a_restart(member, make_topic):
    topic = make_topic(2)
    ann, bob = (member(name, [topic], instance_id=name + "-host").heartbeat() for name in ("ann", "bob"))
    settle(ann, bob)
    held, epoch = ann.assigned, ann.epoch
    successor = member("ann-2", [topic], instance_id="ann-host", topic_partitions=[])
    assert successor.send(**successor.fields)["error_code"] == UNRELEASED_INSTANCE_ID
    ann.leave(-2)
    assert len(bob.step().assigned) == 1
    assert (successor.heartbeat().assigned, successor.epoch, bob.step().epoch) == (held, epoch, epoch)
    assert ann.send(instance_id="ann-host")["error_code"] == FENCED_INSTANCE_ID


@pytest.mark.slow
@pytest.mark.parametrize("timeout", ["session", "rebalance"])
def test_a_member_is_removed_after_a_timeout(start_broker, cluster, timeout):
    broker = start_broker(cluster.create_database(), consumer_heartbeat_check_ms=100)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=2)
    wire = kafka_wire.Client(broker.listen)
    assert configure_group(broker, "g", session_timeout_ms=1000, heartbeat_interval_ms=100) == 0
    if timeout == "rebalance":
        assert configure_group(broker, "g", session_timeout_ms=MINUTES) == 0
    ann = Member(wire, "g", "ann", ["t"], rebalance_timeout_ms=1).heartbeat()
    assert configure_group(broker, "g", session_timeout_ms=MINUTES) == 0
    bob = Member(wire, "g", "bob", ["t"]).heartbeat()
    wait_until(lambda: (timeout == "session" or ann.send()) and numbers(bob.step()) == [0, 1])
    assert ann.send()["error_code"] == UNKNOWN_MEMBER_ID


def test_steady_heartbeats_are_served_from_memory(member, topic, broker, group):
    ann = member("ann", [topic]).heartbeat()
    before = broker.metric("pgcursus_heartbeats_from_memory_total")
    row = "SELECT m.ctid, g.ctid FROM pgcursus_internal.group_members m JOIN pgcursus_internal.group_definitions g"
    row += f" USING (group_id) WHERE g.name = '{group}'"
    stored = sql(broker.dsn, row)
    wait_until(lambda: ann.heartbeat() and broker.metric("pgcursus_heartbeats_from_memory_total") >= before + 5)
    assert sql(broker.dsn, row) == stored
    assert configure_group(broker, group, heartbeat_interval_ms=1234) == 0
    wait_until(lambda: ann.send()["heartbeat_interval_ms"] == 1234)


def test_the_assignment_interval_defers_the_next_assignment(member, topic, broker, admin, group):
    ann = member("ann", [topic]).heartbeat()
    assert configure_group(broker, group, assignment_interval_ms=15000) == 0
    move = f"UPDATE pgcursus_internal.group_definitions SET last_rebalance = now() + '%s' WHERE name = '{group}'"
    sql(broker.dsn, move % "1 hour")
    bob = member("bob", [topic]).heartbeat()
    assert (bob.epoch, describe(admin, group)["group_state"]) == (ann.epoch, "Assigning")
    sql(broker.dsn, move % "-15 s")
    assert bob.heartbeat().epoch == ann.epoch + 1


def test_an_old_epoch_commits_only_partitions_that_the_member_has_kept(member, make_topic, admin, group):
    topic = make_topic(2)
    ann = member("ann", [topic]).heartbeat()
    old, bob = ann.epoch, member("bob", [topic]).heartbeat()
    settle(ann, bob)
    session = admin.call("init_producer_id", 4, transactional_id=group, transaction_timeout_ms=MINUTES)

    def commit_in_transaction(partition, epoch):
        response = admin.call(
            "txn_offset_commit",
            5,
            **{name: session[name] for name in ("producer_id", "producer_epoch")},
            transactional_id=group,
            group_id=group,
            member_id="ann",
            generation_id_or_member_epoch=epoch,
            topics=[{"name": topic, "partitions": [{"partition_index": partition}]}],
        )
        return response["topics"][0]["partitions"][0]["error_code"]

    def fetch(**fields):
        return admin.call("offset_fetch", 9, groups=[dict(group_id=group, **fields)])["groups"][0]["error_code"]

    assert [ann.commit(topic, 0, epoch) for epoch in (old, old - 1, ann.epoch + 1)] == [0, STALE_EPOCH, STALE_EPOCH]
    assert (ann.commit(topic, 1, old), ann.commit(topic, 0, version=8)) == (STALE_EPOCH, UNSUPPORTED_VERSION)
    assert [commit_in_transaction(partition, old) for partition in (0, 1)] == [0, ILLEGAL_GENERATION]
    assert [fetch(member_id="ann", member_epoch=epoch) for epoch in (ann.epoch, old)] == [0, STALE_EPOCH]
    assert (fetch(), fetch(member_id="eve", member_epoch=1)) == (0, UNKNOWN_MEMBER_ID)
    bob.leave()
    settle(ann)
    assert ann.commit(topic, 1, old) == STALE_EPOCH, "another member has owned the partition in between"


def test_administration(member, topic, admin, group, broker):
    ann = member("ann", [topic], instance_id="host").heartbeat()

    def listed(**filters):
        rows = kafka_wire.collect(broker.listen, "list_groups", 5, "groups", **filters)
        return [row for row in rows if row["group_id"] == group]

    def delete_offset():
        response = admin.call("offset_delete", 0, group_id=group, topics=[{"name": topic, "partitions": [{}]}])
        return response["topics"][0]["partitions"][0]["error_code"]

    def delete():
        return admin.call("delete_groups", 2, groups_names=[group])["results"][0]["error_code"]

    assert listed(types_filter=["Consumer"], states_filter=["stable"])[0]["protocol_type"] == "consumer"
    assert listed(types_filter=["classic"]) == []
    assert admin.call("describe_groups", 6, groups=[group])["groups"][0]["error_code"] == GROUP_ID_NOT_FOUND
    assert (ann.commit(topic, 0), delete_offset(), delete()) == (0, SUBSCRIBED, NON_EMPTY_GROUP)
    removed = admin.call("leave_group", 4, group_id=group, members=[{"group_instance_id": "host"}])
    assert removed["members"][0]["error_code"] == 0 and listed(states_filter=["Empty"])
    assert (delete_offset(), delete(), listed()) == (0, 0, [])


def test_a_running_classic_group_is_upgraded_and_downgraded(member, clients, make_topic, admin, group):
    topic = make_topic(4)
    old = ClassicMember(clients[1], group, topic).rejoin(assigns=[0, 1, 2, 3])
    new = member("new", [topic]).heartbeat()
    assert new.assigned == set() and old.commit(topic, 3, version=8) == 0
    assert sorted(row["member_type"] for row in describe(admin, group)["members"]) == [0, 1]
    assert old.heartbeat() == REBALANCE_IN_PROGRESS
    assert (old.rejoin().owned, old.is_leader, numbers(new.step())) == ([0, 1], False, [])
    assert (old.rejoin().heartbeat(), numbers(new.step())) == (0, [2, 3])

    late = ClassicMember(admin, group, topic).rejoin()
    assert (late.owned, late.heartbeat()) == ([], 0), "it need not rejoin until a partition is free"
    assert old.rejoin().rejoin().owned == [0]
    assert (late.heartbeat(), late.rejoin().owned) == (REBALANCE_IN_PROGRESS, [1])
    assert admin.call("leave_group", 1, group_id=group, member_id=late.id)["error_code"] == 0

    new.leave()
    assert describe(admin, group)["error_code"] == GROUP_ID_NOT_FOUND
    wait_until(lambda: old.heartbeat() == REBALANCE_IN_PROGRESS)
    assert old.commit(topic, 0) == 0
    assert (old.rejoin(assigns=[1, 2]).owned, old.is_leader, old.heartbeat()) == ([1, 2], True, 0)


def test_a_classic_group_of_another_protocol_type_is_not_upgraded(member, topic, admin, group):
    worker = ClassicMember(admin, group, topic, protocol_type="connect").rejoin()
    new = member("new", [topic], topic_partitions=[])
    assert (new.send(**new.fields)["error_code"], worker.heartbeat()) == (GROUP_ID_NOT_FOUND, 0)


def test_a_classic_member_that_has_only_its_id_does_not_prevent_a_conversion(member, topic, admin, group):
    old = ClassicMember(admin, group, topic)
    request = dict(session_timeout_ms=MINUTES, protocol_type="consumer", protocols=[{"name": "range", "metadata": ""}])
    joined = admin.call("join_group", 4, group_id=group, **request)
    assert joined["error_code"] == MEMBER_ID_REQUIRED
    old.id = joined["member_id"]
    assert numbers(member("new", [topic]).heartbeat()) == [0]
    assert (old.rejoin().id, old.owned) == (joined["member_id"], [])


def test_srwv_and_kafka_members_share_a_group(member, make_topic, second_broker, group):
    topic = make_topic(2)
    ann = member("ann", [topic]).heartbeat()
    with srwv_wire.Client(second_broker.listen) as srwv:
        joined = srwv.call(
            "consumer_group_heartbeat", group_id=group, subscribed_topics=[topic], server_assignor="sticky"
        )
        own = dict(group_id=group, subscribed_topics=None, **{n: joined[n] for n in ("member_id", "member_epoch")})
        assert joined["assignment"] == [] and len(ann.step().step().assigned) == 1
        assignment = srwv.call("consumer_group_heartbeat", **own)["assignment"]
        assert assignment[0]["partitions"] == [1]
        assert srwv.call("consumer_group_heartbeat", **own)["assignment"] == assignment, "until it is owned"
        assert srwv.call("consumer_group_heartbeat", **own, owned_partitions=assignment)["assignment"] is None
        described = srwv.call("consumer_group_describe", group_ids=[group, group + "-absent"])["groups"]
        assert [(row["error_code"], len(row["members"])) for row in described] == [(0, 2), (10, 0)]


@pytest.mark.slow
def test_a_hundred_members_share_a_thousand_partitions(member, make_topic):
    topics = [make_topic(100) for _ in range(10)]
    members = [member(f"m{number}", topics).heartbeat() for number in range(100)]
    for _ in range(2):
        for other in members:
            other.step()
    settle(*members)
    assert [len(other.assigned) for other in members] == [10] * 100
