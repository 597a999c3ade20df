"""Static members, unusual strings, unknown IDs and dead members, as Apache Kafka treats them."""

import pytest

import kafka_wire
from harness import sql, wait_until

UNKNOWN_MEMBER, METADATA_TOO_LARGE, NON_EMPTY_GROUP, FENCED_INSTANCE, PRODUCER_FENCED = 25, 12, 68, 82, 90
REBALANCE_IN_PROGRESS, MEMBER_ID_REQUIRED = 27, 79


def join(client, group, instance="i", protocol="range"):
    joined = client.call(
        "join_group",
        7,
        group_id=group,
        session_timeout_ms=600000,
        rebalance_timeout_ms=600000,
        group_instance_id=instance,
        protocol_type="test",
        protocols=[{"name": protocol, "metadata": ""}],
    )
    assert (joined["error_code"], joined["protocol_name"]) == (0, protocol)
    member = {"group_id": group, "member_id": joined["member_id"], "group_instance_id": instance}
    assert client.call("sync_group", 3, generation_id=joined["generation_id"], **member)["error_code"] == 0
    return member | {"generation_id": joined["generation_id"]}


def commit(client, topic, member, metadata="", api="offset_commit", version=7, **fields):
    partitions = [{"partition_index": 0, "committed_offset": 1, "committed_metadata": metadata}]
    fields |= member | {"generation_id_or_member_epoch": member.get("generation_id", -1)}
    fields.pop("generation_id", None)
    response = client.call(api, version, topics=[{"name": topic, "partitions": partitions}], **fields)
    return response["topics"][0]["partitions"][0]["error_code"]


def init(client, name, **fields):
    return client.call("init_producer_id", 4, transactional_id=name, transaction_timeout_ms=600000, **fields)


def commit_in_transaction(client, topic, member):
    producer = {name: value for name, value in init(client, topic).items() if name.startswith("producer_")}
    return commit(client, topic, member, api="txn_offset_commit", version=5, transactional_id=topic, **producer)


def describe(client, group):
    return client.call("describe_groups", 4, groups=[group])["groups"][0]


def test_the_instance_id_fences_every_request(kafka, topic):
    def errors(member):
        return {
            commit(kafka, topic, member),
            commit_in_transaction(kafka, topic, member),
            kafka.call("heartbeat", 3, **member)["error_code"],
            kafka.call("sync_group", 3, **member)["error_code"],
        }

    old, new = join(kafka, topic), join(kafka, topic)
    assert errors(new) == {0}
    assert errors(old) == {FENCED_INSTANCE}
    assert errors(new | {"group_instance_id": "other"}) == {UNKNOWN_MEMBER}
    assert commit_in_transaction(kafka, topic, {"group_id": topic, "group_instance_id": "i"}) == FENCED_INSTANCE


@pytest.mark.parametrize(
    "text", ["abc\0", "\0", "\ufdd0", "\ufdd00\0\ufdd0\ufdd0", "\0" * 4096, "é" * 4096], ids=range(6)
)
def test_commit_metadata_is_read_back(kafka, topic, text):
    assert commit(kafka, topic, {"group_id": topic}, text) == 0
    assert commit(kafka, topic, {"group_id": topic}, text + "x" * 4096) == METADATA_TOO_LARGE
    [found] = kafka.call("offset_fetch", 7, group_id=topic, topics=None)["topics"]
    assert found["partitions"][0]["metadata"] == text


def test_ids_may_contain_nul(kafka, broker, topic):
    name = f"{topic}\0x"
    member = join(kafka, name, instance="i\0", protocol="p\0" + "q" * 2000)
    assert commit(kafka, topic, member) == 0
    assert [found["group_instance_id"] for found in describe(kafka, name)["members"]] == ["i\0"]
    assert describe(kafka, topic)["members"] == []
    assert name in [group["group_id"] for group in kafka_wire.collect(broker.listen, "list_groups", 4, "groups")]
    assert init(kafka, name)["error_code"] == 0
    listed = kafka_wire.collect(broker.listen, "list_transactions", 0, "transaction_states")
    assert name in [found["transactional_id"] for found in listed]


def test_a_long_instance_id_gets_a_usable_member_id(kafka, topic):
    assert commit(kafka, topic, join(kafka, topic, instance="i" * 1000)) == 0


def test_an_unknown_transactional_id_starts_afresh(kafka, broker, new_name):
    name = new_name()
    first = init(kafka, name, producer_id=12345, producer_epoch=3)
    assert (first["error_code"], first["producer_epoch"]) == (0, 0)
    assert init(kafka, name, producer_id=12345, producer_epoch=3)["error_code"] == PRODUCER_FENCED
    sql(broker.dsn, f"UPDATE pgcursus_internal.producers SET expired = true WHERE transactional_id = '{name}'")
    assert init(kafka, name, producer_id=first["producer_id"], producer_epoch=0)["error_code"] == 0


def test_a_dead_member_is_gone_when_its_group_is_examined(database, start_broker):
    broker = start_broker(database, consumer_heartbeat_check_ms=600000)
    kafka = kafka_wire.Client(broker.listen)
    join(kafka, "alive")
    dead = join(kafka, "dead")["member_id"]
    # A session cannot expire while the broker's connection to PostgreSQL is younger than its timeout.
    sql(
        database,
        f"""UPDATE pgcursus_internal.group_members SET session_timeout_ms = 1, last_heartbeat = now() - interval '1 hour'
             WHERE member_id = '{dead}'""",
    )
    wait_until(lambda: describe(kafka, "dead")["members"] == [], what="the member to disappear")
    assert describe(kafka, "dead")["group_state"] == "Empty"
    results = kafka.call("delete_groups", 2, groups_names=["alive", "dead"])["results"]
    assert {result["group_id"]: result["error_code"] for result in results} == {"alive": NON_EMPTY_GROUP, "dead": 0}
    kafka.close()


def test_the_first_commit_for_a_topic_does_not_prolong_a_rebalance(kafka, broker, topic):
    """The commit must not make the group look as if it had been empty, which waits for further members."""
    old, other = join(kafka, topic), kafka_wire.Client(broker.listen)
    request = dict(group_id=topic, session_timeout_ms=600000, rebalance_timeout_ms=600000, protocol_type="test")
    request["protocols"] = [{"name": "range", "metadata": ""}]
    other.begin("join_group", 3, request)
    wait_until(lambda: kafka.call("heartbeat", 3, **old)["error_code"] == REBALANCE_IN_PROGRESS)
    assert commit(kafka, topic, old) == 0
    kafka.begin("join_group", 7, request | {"member_id": old["member_id"], "group_instance_id": "i"})
    state = f"""SELECT state FROM pgcursus.groups WHERE "group" = '{topic}'"""
    wait_until(lambda: sql(broker.dsn, state) == [["CompletingRebalance"]], every=0.1, what="the end of the join phase")
    assert kafka.finish()["generation_id"] == other.finish()["generation_id"] == old["generation_id"] + 1
    other.close()


def test_a_follower_gets_its_assignment_although_the_leader_has_already_rejoined(kafka, second_kafka, broker, new_name):
    """A cooperative leader rejoins as soon as it has revoked partitions."""
    group = new_name()
    leader = join(kafka, group)
    request = dict(group_id=group, session_timeout_ms=600000, rebalance_timeout_ms=600000, protocol_type="test")
    request["protocols"] = [{"name": "range", "metadata": ""}]
    rejoin = request | {"member_id": leader["member_id"], "group_instance_id": "i"}
    second_kafka.begin("join_group", 3, request)
    wait_until(lambda: kafka.call("heartbeat", 3, **leader)["error_code"] == REBALANCE_IN_PROGRESS)
    leader["generation_id"] = kafka.call("join_group", 7, **rejoin)["generation_id"]
    follower = dict(group_id=group, member_id=second_kafka.finish()["member_id"], generation_id=leader["generation_id"])
    kafka.call("sync_group", 3, assignments=[{"member_id": follower["member_id"], "assignment": "07"}], **leader)
    kafka.begin("join_group", 7, rejoin)
    state = f"""SELECT state FROM pgcursus.groups WHERE "group" = '{group}'"""
    wait_until(lambda: sql(broker.dsn, state) == [["PreparingRebalance"]], what="the next rebalance")
    synced = second_kafka.call("sync_group", 3, **follower)
    assert (synced["error_code"], synced["assignment"]) == (0, "07")
    wait_until(lambda: second_kafka.call("heartbeat", 3, **follower)["error_code"] == REBALANCE_IN_PROGRESS)


def test_a_client_that_has_only_received_its_member_id_is_not_a_member(kafka, new_name):
    """KIP-394"""
    group, protocols = new_name(), [{"name": "range", "metadata": ""}]
    timeouts = {"session_timeout_ms": 600000, "rebalance_timeout_ms": 600000}
    joined = kafka.call("join_group", 7, group_id=group, protocol_type="test", protocols=protocols, **timeouts)
    [described] = kafka.call("describe_groups", 5, groups=[group])["groups"]
    assert (joined["error_code"], described["group_state"], described["members"]) == (MEMBER_ID_REQUIRED, "Empty", [])
    assert kafka.call("delete_groups", 2, groups_names=[group])["results"][0]["error_code"] == 0
