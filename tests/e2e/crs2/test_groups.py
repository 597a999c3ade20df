"""CRS2 consumer groups: validation, membership, generations, heartbeats and expiry."""

import json
import re

import pytest

import crs2client as crs2
from harness import SLOWNESS, SqlSession, sql, wait_until
from rejection import Text, rejected

pytestmark = pytest.mark.smoke

TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d+Z"


def join(client, group, member="m", **fields):
    """Joins a group and returns (member id, generation, assignment)."""
    response = client.call("JOIN_GROUP", group=group, member=member, **fields)
    text = response.text
    fields = response.ok_fields
    assigned = fields.get("assignments", fields.get("topic_assignments"))
    assert list(fields) in (
        ["generation", "member", "assignments"],
        ["generation", "member", "topic_assignments"],
    ), text
    assert re.fullmatch(re.escape(member) + r"-\d{4}", fields["member"])
    return fields["member"], int(fields["generation"]), assigned


@pytest.fixture
def group(new_name):
    return new_name()


@pytest.fixture
def wide(make_topic):
    return make_topic(partitions=4)


# ---- REGISTER_GROUP ------------------------------------------------------------------------------


def named(command):
    return {"command": command}


REGISTER = named("REGISTER_GROUP")
ONE = Text("exactly one")
REGISTER_REJECTIONS = {
    "nothing": ({}, "missing_topic", REGISTER),
    "group_only": ({"group": "g"}, "missing_topic", REGISTER),
    "two_selectors": ({"topic": "a", "pattern": "b"}, "invalid_subscription", {**REGISTER, "reason": ONE}),
    "three_selectors": (
        {"topic": "a", "topics": "a", "pattern": "b"},
        "invalid_subscription",
        {**REGISTER, "reason": ONE},
    ),
    "no_group": ({"topic": "nope"}, "missing_group", REGISTER),
    "group_with_blank": ({"group": "a b", "topic": "nope"}, "invalid_group", REGISTER),
    "group_too_long": ({"group": "g" * 250, "topic": "nope"}, "invalid_group", REGISTER),
    "pattern_too_long": ({"group": "g", "pattern": "*" * 257}, "invalid_subscription", {"reason": Text("256")}),
    "pattern_matches_nothing": ({"group": "g", "pattern": "no-such-?*"}, "invalid_subscription", {"reason": Text()}),
    "pattern_without_wildcard": ({"group": "g", "pattern": "nope"}, "invalid_subscription", {"reason": Text()}),
    "pattern_names_internal": (
        {"group": "g", "pattern": "__consumer_offset?"},
        "invalid_subscription",
        {"reason": Text()},
    ),
    "topic_unknown": ({"group": "g", "topic": "nope"}, "topic_not_found", {"topic": "nope"}),
    "topics_one_unknown": ({"group": "g", "topics": "{t},nope"}, "topic_not_found", {"topic": "nope"}),
    "topics_empty_element": ({"group": "g", "topics": "{t},"}, "topic_not_found", {"topic": ""}),
    "topics_twice": ({"group": "g", "topics": "{t},{t}"}, "register_group_failed", {"reason": Text()}),
}


@pytest.mark.parametrize("case", REGISTER_REJECTIONS)
def test_register_group_rejects_invalid_requests(client, topic, case):
    fields, code, want = REGISTER_REJECTIONS[case]
    fields = {name: value.replace("{t}", topic) for name, value in fields.items()}
    rejected(client, "REGISTER_GROUP", fields, code, **want)


def test_register_group_echoes_the_subscription_and_is_idempotent(client, make_topic, group):
    first, second = make_topic(), make_topic()
    for _ in range(2):
        assert client.call("REGISTER_GROUP", group=group, topics=f"{second},{first}").text == (
            f"OK group={group} topics={second},{first} pattern= registered=true"
        )
    assert client.call("REGISTER_GROUP", group=group + "1", topic=first).text == (
        f"OK group={group}1 topic={first} registered=true"
    )
    pattern = first[:-1] + "?"
    found = client.call("REGISTER_GROUP", group=group + "2", pattern=pattern).ok_fields
    assert found["pattern"] == pattern and first in found["topics"].split(",")
    rejected(client, "REGISTER_GROUP", {"group": group, "topic": first}, "register_group_failed", reason=Text(group))
    status = client.call("GROUP_STATUS", group=group).json
    assert (status["generation"], status["members"], status["state"]) == (0, [], "Dead")


# ---- JOIN, SYNC, LEAVE, HEARTBEAT: rejections ----------------------------------------------------


def member_rejections(command):
    c = named(command)
    base = {"group": "{g}", "topic": "{t}", "member": "{m}", "generation": "1"}
    rows = {
        "no_group": ({**base, "group": ""}, "missing_group", c),
        "no_member": ({**base, "member": ""}, "missing_member", c),
        "group_with_blank": ({**base, "group": "a b"}, "invalid_group", c),
        "member_with_blank": ({**base, "member": "a b"}, "invalid_member", c),
        "other_topic": (
            {**base, "topic": "nope"},
            "topic_not_assigned_to_group",
            {"expected": "{t}", "actual": "nope"},
        ),
        "no_topic": ({**base, "topic": ""}, "missing_topic", c),
        "generation_word": ({**base, "generation": "x"}, "invalid_generation", c),
        "generation_negative": ({**base, "generation": "-1"}, "invalid_generation", c),
        "group_unknown": ({**base, "group": "nope"}, "group_not_found", {"group": "nope"}),
        "group_unknown_no_topic": ({**base, "group": "nope", "topic": ""}, "missing_topic", c),
        "member_unknown": ({**base, "member": "nope"}, "member_not_found", {"member": "nope", "group": "{g}"}),
        "generation_old": (
            {**base, "generation": "0"},
            "GEN_MISMATCH",
            {"current": "1", "requested": "0", "group": "{g}", "member": "{m}"},
        ),
        "generation_ahead": (
            {**base, "generation": "7"},
            "GEN_MISMATCH",
            {"current": "1", "requested": "7", "group": "{g}", "member": "{m}"},
        ),
    }
    if command == "SYNC_GROUP":
        rows["generation_missing"] = ({**base, "generation": ""}, "missing_generation", c)
        rows["topic_before_generation"] = (
            {**base, "topic": "nope", "generation": ""},
            "topic_not_assigned_to_group",
            {"expected": "{t}", "actual": "nope"},
        )
    if command in ("JOIN_GROUP", "SYNC_GROUP", "HEARTBEAT"):
        rows["topic_before_bad_generation"] = (
            {**base, "topic": "nope", "generation": "x"},
            "topic_not_assigned_to_group",
            {"expected": "{t}", "actual": "nope"},
        )
    if command == "LEAVE_GROUP":
        rows["bad_generation_before_topic"] = ({**base, "topic": "nope", "generation": "x"}, "invalid_generation", c)
    if command in ("LEAVE_GROUP", "HEARTBEAT"):
        rows["topic_before_group"] = ({}, "missing_topic", c)
        rows["topic_before_member"] = ({"group": "{g}"}, "missing_topic", c)
    return rows


COMMANDS = ("JOIN_GROUP", "SYNC_GROUP", "LEAVE_GROUP", "HEARTBEAT")
MEMBER_REJECTIONS = {(command, name): row for command in COMMANDS for name, row in member_rejections(command).items()}


@pytest.fixture(scope="module")
def stable(shared):
    """A group with one member, shared by tests that send only invalid requests."""
    with shared.broker("first").client() as client:
        client.call("CREATE", topic="stable-topic", partitions=2)
        return {
            "g": "stable-group",
            "t": "stable-topic",
            "m": join(client, "stable-group", "m", topic="stable-topic")[0],
        }


@pytest.mark.parametrize("case", MEMBER_REJECTIONS, ids="-".join)
def test_member_commands_reject_invalid_requests(client, stable, case):
    fields, code, want = MEMBER_REJECTIONS[case]
    rejected(
        client,
        case[0],
        {k: v.format(**stable) for k, v in fields.items()},
        code,
        **{k: v.format(**stable) for k, v in want.items()},
    )


def test_a_rejected_join_registers_no_group(client, group):
    rejected(client, "JOIN_GROUP", {"group": group, "member": "m", "topic": "nope"}, "topic_not_found", topic="nope")
    rejected(
        client,
        "JOIN_GROUP",
        {"group": group, "member": "m" * 245, "topic": "nope"},
        "invalid_member",
        command="JOIN_GROUP",
    )
    assert group not in client.call("LIST_GROUPS").text


# ---- membership ----------------------------------------------------------------------------------


def test_sync_group_returns_the_assignment_after_a_rebalance(client, second_client, wide, group):
    first, generation, assigned = join(client, group, "c1", topic=wide)
    assert (generation, assigned) == (1, "[0 1 2 3]")
    second, generation, assigned = join(second_client, group, "c2", topic=wide)
    assert (generation, assigned) == (2, "[2 3]")
    fields = dict(group=group, topic=wide, member=first)
    want = {"current": "2", "requested": "1", "group": group, "member": first}
    for command in ("JOIN_GROUP", "SYNC_GROUP", "HEARTBEAT", "LEAVE_GROUP"):
        rejected(client, command, {**fields, "generation": 1}, "GEN_MISMATCH", **want)
    assert client.call("SYNC_GROUP", **fields, generation=2).text == "OK assignments=[0 1]"
    assert client.call("JOIN_GROUP", **fields, generation=2).text == (
        f"OK generation=2 member={first} assignments=[0 1] resumed=true"
    )
    assert second_client.call("LEAVE_GROUP", group=group, topic=wide, member=second).text == (
        f"OK group={group} member={second} left=true"
    )
    rejected(
        client,
        "LEAVE_GROUP",
        dict(group=group, topic=wide, member=second),
        "member_not_found",
        member=second,
        group=group,
    )
    assert client.call("SYNC_GROUP", **fields, generation=3).text == "OK assignments=[0 1 2 3]"


@pytest.mark.slow
def test_a_surplus_member_gets_an_empty_assignment(client, topic, group):
    assert join(client, group, "a", topic=topic)[2] == "[0]"
    assert join(client, group, "b", topic=topic)[2] == "[]"


def test_all_subscribed_topics_are_assigned(client, group):
    a, b = f"{group}-a", f"{group}-b"  # topics are assigned in order of name
    client.call("CREATE", topic=a, partitions=3)
    client.call("CREATE", topic=b, partitions=2)
    client.call("REGISTER_GROUP", group=group, topics=f"{b},{a}")
    members = [join(client, group, name)[0] for name in ("m1", "m2", "m3")]
    texts = [client.call("SYNC_GROUP", group=group, member=m, generation=3).text for m in members]
    assert texts == [
        f"OK topic_assignments={a}:P0,{a}:P1",
        f"OK topic_assignments={a}:P2,{b}:P0",
        f"OK topic_assignments={b}:P1",
    ]
    assert client.call("SYNC_GROUP", group=group, member=members[1], generation=3, topic=b).text == "OK assignments=[0]"
    assert join(client, group, "m9", topic=a)[2] == "[]"
    join(client, group, "m9")
    assert join(client, group, "m99")[2] == ""
    rejected(
        client,
        "JOIN_GROUP",
        {"group": group, "member": "x", "topic": "nope"},
        "topic_not_assigned_to_group",
        actual="nope",
    )
    client.call("HEARTBEAT", group=group, member=members[0])
    client.call("LEAVE_GROUP", group=group, member=members[0])


def test_status_shows_members_and_assignments(client, make_topic, new_name):
    a, b, single, many = make_topic(partitions=2), make_topic(), new_name(), new_name()
    member = join(client, single, "c", topic=a)[0]
    status = client.call("GROUP_STATUS", group=single)
    found = status.json
    assert list(found) == [
        "status",
        "group_name",
        "topic_name",
        "state",
        "generation",
        "member_count",
        "partition_count",
        "members",
        "last_rebalance",
    ]
    assert re.fullmatch(TIME, found["last_rebalance"])
    assert re.fullmatch(TIME, found["members"][0].pop("last_heartbeat"))
    assert found["members"] == [{"member_id": member, "assignments": [0, 1]}]
    assert (found["topic_name"], found["state"], found["generation"], found["partition_count"]) == (a, "Stable", 1, 2)
    assert '": ' not in status.text

    client.call("REGISTER_GROUP", group=many, topics=f"{a},{b}")
    found = client.call("GROUP_STATUS", group=many).json
    assert (found["topic_name"], found["topics"], found["members"]) == ("", sorted([a, b]), [])
    assert found["last_rebalance"] == "0001-01-01T00:00:00Z"
    join(client, many, "c")
    found = client.call("GROUP_STATUS", group=many).json["members"][0]
    assert found["assignments"] == []
    assert found["topic_assignments"] == sorted(
        [{"topic": t, "partition": p} for t, p in ((a, 0), (a, 1), (b, 0))], key=lambda x: (x["topic"], x["partition"])
    )
    pattern = a[:-1] + "*"
    client.call("REGISTER_GROUP", group=many + "p", pattern=pattern)
    found = client.call("GROUP_STATUS", group=many + "p").json
    assert (found["topic_name"], found["topic_pattern"]) == (pattern, pattern)
    rejected(client, "GROUP_STATUS", {"group": "nope"}, "group_not_found", group="nope")
    rejected(client, "GROUP_STATUS", {}, "missing_group", command="GROUP_STATUS")


@pytest.mark.slow
def test_groups_are_listed_in_order_and_only_when_registered(start_broker, database):
    broker = start_broker(database)
    with broker.client() as client:
        assert client.call("LIST_GROUPS").text == "OK count=0 groups="
        client.call("CREATE", topic="t", partitions=1)
        for name in ("b", "a", "B"):
            client.call("REGISTER_GROUP", group=name, topic="t")
        client.consume("t", 0, 0, group="z")
        assert client.call("LIST_GROUPS").text == "OK count=3 groups=B,a,b"
        client.call("DELETE", topic="t")
        assert client.call("LIST_GROUPS").text == "OK count=0 groups="
        rejected(client, "GROUP_STATUS", {"group": "a"}, "group_not_found", group="a")


def test_added_partitions_are_assigned_to_the_members(client, second_client, make_topic, group):
    topic = make_topic(partitions=1)
    member = join(client, group, "m", topic=topic)[0]
    assert second_client.call("HEARTBEAT", group=group, member=member, topic=topic, generation=1).text == (
        f"OK member={member} generation=1"
    )
    client.call("CREATE", topic=topic, partitions=3)
    fields = dict(group=group, member=member, topic=topic)
    wait_until(
        lambda: result_code(second_client, "HEARTBEAT", **fields, generation=1) == "GEN_MISMATCH",
        what="the rebalance after adding partitions",
    )
    assert second_client.call("SYNC_GROUP", **fields, generation=2).text == "OK assignments=[0 1 2]"
    assert client.call("REGISTER_GROUP", group=group, topic=topic).ok_fields["registered"] == "true"


def result_code(client, command, **fields):
    try:
        client.call(command, **fields)
        return "OK"
    except crs2.BrokerError as error:
        return error.code


# ---- heartbeats and expiry -----------------------------------------------------------------------


def test_a_heartbeat_detects_a_rebalance_on_another_broker(client, second_client, wide, group):
    first = join(client, group, "a", topic=wide)[0]
    fields = dict(group=group, member=first, topic=wide)
    for _ in range(3):
        assert client.call("HEARTBEAT", **fields, generation=1).text == f"OK member={first} generation=1"
    assert client.call("HEARTBEAT", **fields).text == f"OK member={first} generation=1"
    join(second_client, group, "b", topic=wide)
    wait_until(
        lambda: result_code(client, "HEARTBEAT", **fields, generation=1) == "GEN_MISMATCH", what="the new generation"
    )
    assert client.call("HEARTBEAT", **fields).text == f"OK member={first} generation=2"
    rejected(
        client, "HEARTBEAT", {**fields, "topic": "nope"}, "topic_not_assigned_to_group", expected=wide, actual="nope"
    )
    second_client.call("LEAVE_GROUP", **fields)
    wait_until(
        lambda: result_code(client, "HEARTBEAT", **fields) == "member_not_found", what="the rebalance after the leave"
    )


@pytest.mark.slow
def test_heartbeats_are_served_from_memory_and_written_in_batches(start_broker, database):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        members = [join(client, "g", "m", topic="t")[0] for _ in range(20)]
        for _ in range(3):
            for member in members:
                client.call("HEARTBEAT", group="g", member=member, topic="t", generation=20)
        sql(database, "UPDATE pgcursus_internal.member_heartbeats SET heartbeat_at = '2020-01-01'")
        for member in members:
            client.call("HEARTBEAT", group="g", member=member, topic="t", generation=20)
        wait_until(
            lambda: sql(
                database, "SELECT count(*) FROM pgcursus_internal.member_heartbeats WHERE heartbeat_at > '2021-01-01'"
            )
            == [["20"]],
            every=0.2,
            what="renewal of every member",
        )
        assert broker.metric("pgcursus_heartbeats_from_memory_total") >= 40


def test_silent_members_expire_in_one_rebalance_and_live_ones_stay(broker, client, wide, group):
    """The test runs the housekeeping step itself: a broker expires no member until it has run for a session timeout."""
    survivor, *_ = (join(client, group, name, topic=wide)[0] for name in "abc")
    fields = dict(group=group, member=survivor, topic=wide)
    with SqlSession(broker.dsn) as session:
        session.run("SET search_path = pgcursus_internal")
        own = f"group_id = (SELECT group_id FROM group_definitions WHERE name = '{group}')"
        session.run(f"UPDATE group_members SET last_heartbeat = now() - interval '1 day' WHERE {own}")
        client.call("HEARTBEAT", **fields, generation=3)
        live = f"SELECT member_id FROM group_members m WHERE {own} AND last_heartbeat_time(m) > now() - interval '1 h'"
        wait_until(lambda: session.run(live) == [survivor], what="the heartbeat")
        wait_until(lambda: session.run("SELECT done FROM expire_group_members(3600000)") == ["1"], what="the expiry")
    status = client.call("GROUP_STATUS", group=group).json
    assert status["generation"] == 4, "both expire in one rebalance"
    assert [(m["member_id"], m["assignments"]) for m in status["members"]] == [(survivor, [0, 1, 2, 3])]
    assert client.call("HEARTBEAT", **fields, generation=4).ok_fields["generation"] == "4"


@pytest.mark.slow
def test_members_that_disconnect_while_joining_expire(start_broker, database):
    broker = start_broker(database, consumer_session_timeout_ms=1000, consumer_heartbeat_check_ms=200)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=4)
        client.call("REGISTER_GROUP", group="g", topic="t")
        for number in range(60):
            with broker.client() as short:
                short.send("JOIN_GROUP", dict(group="g", member=f"m{number}", topic="t"))
        status = lambda: client.call("GROUP_STATUS", group="g").json
        wait_until(lambda: status()["generation"] > 30, within=20 * SLOWNESS, what="the joins")
        wait_until(
            lambda: status()["member_count"] == 0, within=20 * SLOWNESS, what="expiry of the disconnected members"
        )


# ---- several brokers -----------------------------------------------------------------------------


def test_find_coordinator_names_a_live_broker(client):
    listed = json.loads(client.call("LIST_CLUSTER").text.removeprefix("OK brokers="))
    live = {broker["client_addr"] for broker in listed if broker["status"] == "active"}
    for key in ("group", "transactional_id", "txn", "transaction"):
        found = client.call("FIND_COORDINATOR", **{key: "x"})
        assert found.text.startswith("OK coordinator_id=")
        assert f"{found.ok_fields['host']}:{found.ok_fields['port']}" in live
    rejected(client, "FIND_COORDINATOR", {}, "missing_coordinator_key", command="FIND_COORDINATOR")


# ---- static_consumer_groups ----------------------------------------------------------------------


def _configured(tmp_path, text):
    path = tmp_path / "groups.yaml"
    path.write_text(text)
    return {"static_consumer_groups": path}


def _rejections(broker):
    return {
        e["group"]: e["code"] for e in broker.events() if "could not register static consumer group" in e["message"]
    }


@pytest.mark.slow
def test_configured_groups_are_registered_before_clients_are_served(start_broker, database, tmp_path):
    with start_broker(database).client() as client:
        client.call("CREATE", topic="a", partitions=4)
        client.call("CREATE", topic="b", partitions=2)
        client.call("REGISTER_GROUP", group="other", topic="b")
    settings = _configured(
        tmp_path,
        """
        - {name: one, topics: [a]}
        - {name: two, consumer_count: 3, topics: [a], topic_partitions: {a: 4, b: 2}}
        - {name: wrong, topic_partitions: {a: 5}}
        - {name: other, topics: [a]}
        """,
    )
    for _ in range(2):  # the second broker finds the groups registered
        broker = start_broker(database, **settings)
        with broker.client() as client:
            assert client.call("LIST_GROUPS").text == "OK count=3 groups=one,other,two"
            assert client.call("GROUP_STATUS", group="one").json["topic_name"] == "a"
            assert client.call("GROUP_STATUS", group="two").json["topics"] == ["a", "b"]
            assert client.call("GROUP_STATUS", group="other").json["topic_name"] == "b"
        assert _rejections(broker) == {"wrong": "group_differs", "other": "group_differs"}


@pytest.mark.slow
def test_a_configured_group_is_registered_once_its_topics_exist(start_broker, database, tmp_path):
    broker = start_broker(database, **_configured(tmp_path, "- {name: g, topics: [a, b]}"))
    with broker.client() as client:
        assert _rejections(broker) == {"g": "topic_not_found"}
        for topic in ("c", "a"):
            client.call("CREATE", topic=topic, partitions=1)
            assert client.call("LIST_GROUPS").text == "OK count=0 groups="
        with start_broker(database).client() as other:
            other.call("CREATE", topic="b", partitions=1)
        wait_until(
            lambda: client.call("LIST_GROUPS").text == "OK count=1 groups=g", within=10 * SLOWNESS, what="registration"
        )


# ---- rejoining with a member id ------------------------------------------------------------------


@pytest.mark.parametrize("selector", ["topic", "topics", "pattern"])
def test_members_that_rejoin_with_their_ids_start_no_rebalance(client, second_client, group, wide, selector):
    client.call("REGISTER_GROUP", group=group, **{selector: wide + "*" if selector == "pattern" else wide})
    fields = {"topic": wide} if selector == "topic" else {}
    first, _, _ = join(client, group, "a", **fields)
    second, generation, _ = join(second_client, group, "b", **fields)
    for connection, member, (low, high) in [(second_client, first, (0, 1)), (client, second, (2, 3))] * 2:
        assigned = f"assignments=[{low} {high}]" if fields else f"topic_assignments={wide}:P{low},{wide}:P{high}"
        response = connection.call("JOIN_GROUP", group=group, member=member, **fields)
        assert response.text == f"OK generation={generation} member={member} {assigned}"


@pytest.mark.parametrize("length", [239, 240, 244])
def test_an_expired_id_at_the_length_limit_can_rejoin(broker, client, group, topic, length):
    member, _, _ = join(client, group, "m" * length, topic=topic)
    for _ in range(2):
        sql(
            broker.dsn,
            f"""SET search_path = pgcursus_internal;
                DELETE FROM member_heartbeats WHERE member_id = '{member}';
                UPDATE group_members SET last_heartbeat = now() - interval '1 day' WHERE member_id = '{member}';
                SELECT remove_expired_members(group_id, 3600000) FROM group_definitions WHERE name = '{group}'""",
        )
        joined = client.call("JOIN_GROUP", group=group, member=member, topic=topic).ok_fields
        assert joined["member"] != member and len(joined["member"]) <= 249 and joined["assignments"] == "[0]"
        member = joined["member"]
        assert client.call("JOIN_GROUP", group=group, member=member, topic=topic).ok_fields == joined
