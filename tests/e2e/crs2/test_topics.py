"""Topic administration over the wire: CREATE as definition and patch, LIST, HELP, DESCRIBE, METADATA, LIST_OFFSETS."""

import re

import pytest

from crs2client import COMMANDS, INTERNAL_COMMANDS, BrokerError
from parallel import on_connections
from rejection import Text, rejected, rejected_in_order

POSITIVE = {"reason": "must be a positive integer"}
HELP = (
    "OK commands=CREATE,DELETE,TRUNCATE,LIST,PUBLISH,CONSUME,STREAM,JOIN_GROUP,SYNC_GROUP,LEAVE_GROUP,HEARTBEAT,"
    "COMMIT_OFFSET,BATCH_COMMIT,FETCH_OFFSET,LIST_OFFSETS,INIT_PRODUCER_ID,BEGIN_TXN,TXN_PUBLISH,TXN_APPEND_STREAM,"
    "SEND_OFFSETS_TO_TXN,END_TXN,TXN_STATUS,REGISTER_GROUP,GROUP_STATUS,LIST_GROUPS,DESCRIBE,APPEND_STREAM,"
    "READ_STREAM,SAVE_SNAPSHOT,READ_SNAPSHOT,STREAM_VERSION,METADATA,FIND_COORDINATOR,LIST_CLUSTER,CLUSTER_STATUS,"
    "ELECT_LEADER,HELP,EXIT,ALTER_TOPIC_CONFIG,AGGREGATE_REPLAY_PROOF,AGGREGATE_EVENT_RANGE_READ,BROWSE_MESSAGES,"
    "READ_STREAM_HISTORY,TRUNCATE_INSTANCE"
)


class Created(str):
    """Equals a response to CREATE that has this text, and then any instance ID."""

    def __eq__(self, other):
        return bool(re.fullmatch(re.escape(self) + r" instance_id=[0-9a-f-]{36}", other))


def line(topic, **changes):
    """Returns the expected response to CREATE: the default fields in order, with `changes` applied."""
    fields = dict(
        topic=topic,
        partitions=4,
        cleanup_policy="delete",
        partitioner="hash_key",
        auth_policy="open",
        read_acl="",
        write_acl="",
        retention_hours=0,
        retention_bytes=0,
        revision=1,
        replication_factor=3,
        idempotent="false",
        event_sourcing="false",
        lifecycle_epoch=1,
        min_in_sync_replicas="default",
        effective_min_in_sync_replicas=1,
    )
    assert changes.keys() <= fields.keys() | {"aggregate_replay"}
    return Created("OK " + " ".join(f"{k}={v}" for k, v in (fields | changes).items()))


# ---- CREATE: rejections --------------------------------------------------------------------------

# name: (existing definition or None, request without the topic, error code, error fields)
REJECTIONS = {
    "partitions_zero": (None, {"partitions": 0}, "invalid_partitions", POSITIVE),
    "partitions_negative": (None, {"partitions": -1}, "invalid_partitions", POSITIVE),
    "partitions_empty": (None, {"partitions": ""}, "invalid_partitions", POSITIVE),
    "partitions_decimal": (None, {"partitions": "1.0"}, "invalid_partitions", POSITIVE),
    "partitions_hexadecimal": (None, {"partitions": "0x1"}, "invalid_partitions", POSITIVE),
    "partitions_blank_before": (None, {"partitions": " 1"}, "invalid_partitions", POSITIVE),
    "partitions_blank_after": (None, {"partitions": "1 "}, "invalid_partitions", POSITIVE),
    "partitions_nul_after": (None, {"partitions": b"1\0"}, "invalid_partitions", POSITIVE),
    "partitions_over_64_bits": (None, {"partitions": 1 << 64}, "invalid_partitions", POSITIVE),
    "partitions_just_over_64_bits": (None, {"partitions": 1 << 63}, "invalid_partitions", POSITIVE),
    "partitions_sign_only": (None, {"partitions": "+"}, "invalid_partitions", POSITIVE),
    "replication_factor_zero": (None, {"replication_factor": 0}, "invalid_replication_factor", POSITIVE),
    "replication_factor_word": (None, {"replication_factor": "x"}, "invalid_replication_factor", POSITIVE),
    "idempotent_one": (None, {"idempotent": "1"}, "invalid_idempotent", {"value": "1"}),
    "idempotent_empty": (None, {"idempotent": ""}, "invalid_idempotent", {"value": ""}),
    "event_sourcing_maybe": (None, {"event_sourcing": "maybe"}, "invalid_event_sourcing", {"value": "maybe"}),
    "aggregate_replay_yes": (None, {"aggregate_replay": "yes"}, "invalid_aggregate_replay", {"value": "yes"}),
    "min_isr_zero": (None, {"min_in_sync_replicas": 0}, "invalid_min_in_sync_replicas", {"value": "0"}),
    "min_isr_default": (
        None,
        {"min_in_sync_replicas": "default"},
        "invalid_min_in_sync_replicas",
        {"value": "default"},
    ),
    "min_isr_empty": (None, {"min_in_sync_replicas": ""}, "invalid_min_in_sync_replicas", {"value": ""}),
    "cleanup_policy_unknown": (
        None,
        {"cleanup_policy": "shred"},
        "invalid_topic_policy",
        {"field": "cleanup_policy", "reason": Text()},
    ),
    "cleanup_policy_empty": (
        None,
        {"cleanup_policy": ""},
        "invalid_topic_policy",
        {"field": "cleanup_policy", "reason": Text()},
    ),
    "read_acl_too_long": (
        None,
        {"read_acl": "a" * 65537},
        "invalid_topic_policy",
        {"field": "read_acl", "reason": "must have at most 65536 bytes"},
    ),
    "retention_hours_word": (None, {"retention_hours": "soon"}, "invalid_retention_hours", {"value": "soon"}),
    "retention_hours_empty": (None, {"retention_hours": ""}, "invalid_retention_hours", {"value": ""}),
    "retention_bytes_word": (None, {"retention_bytes": "1k"}, "invalid_retention_bytes", {"value": "1k"}),
    "partitioner_unknown": (
        None,
        {"partitioner": "random"},
        "invalid_topic_policy",
        {"field": "partitioner", "reason": Text()},
    ),
    "partitioner_empty": (
        None,
        {"partitioner": ""},
        "invalid_topic_policy",
        {"field": "partitioner", "reason": Text()},
    ),
    "auth_policy_unknown": (
        None,
        {"auth_policy": "closed"},
        "invalid_topic_policy",
        {"field": "auth_policy", "reason": Text()},
    ),
    "auth_policy_empty": (
        None,
        {"auth_policy": ""},
        "invalid_topic_policy",
        {"field": "auth_policy", "reason": Text()},
    ),
    "min_isr_above_given_factor": (
        None,
        {"replication_factor": 1, "min_in_sync_replicas": 2},
        "invalid_min_in_sync_replicas",
        {"value": "2", "replication_factor": "1"},
    ),
    "min_isr_above_default_factor": (
        None,
        {"min_in_sync_replicas": 4},
        "invalid_min_in_sync_replicas",
        {"value": "4", "replication_factor": "3"},
    ),
    "min_isr_of_41_bits": (
        None,
        {"min_in_sync_replicas": 1 << 40},
        "invalid_min_in_sync_replicas",
        {"value": str(1 << 40)},
    ),
    "min_isr_above_existing_factor": (
        {"replication_factor": 2},
        {"min_in_sync_replicas": 3},
        "invalid_min_in_sync_replicas",
        {"value": "3", "replication_factor": "2"},
    ),
    "partitions_fewer": ({"partitions": 2}, {"partitions": 1}, "create_topic_failed", {"reason": Text()}),
    "replication_factor_changed": (
        {},
        {"replication_factor": 2},
        "create_topic_failed",
        {"reason": Text("replication_factor")},
    ),
    "idempotent_changed": ({}, {"idempotent": True}, "create_topic_failed", {"reason": Text("idempotent")}),
    "event_sourcing_changed": (
        {"event_sourcing": True},
        {"event_sourcing": False},
        "create_topic_failed",
        {"reason": Text("event_sourcing")},
    ),
    "aggregate_replay_changed": (
        {"event_sourcing": True, "idempotent": True},
        {"aggregate_replay": True},
        "create_topic_failed",
        {"reason": Text("aggregate_replay")},
    ),
    "aggregate_replay_partitions": (
        {"event_sourcing": True, "idempotent": True, "aggregate_replay": True, "partitions": 2},
        {"partitions": 3},
        "create_topic_failed",
        {"reason": Text()},
    ),
    "retention_hours_negative": (
        None,
        {"retention_hours": -1},
        "invalid_topic_policy",
        {"reason": Text("retention_hours")},
    ),
    "retention_bytes_negative": (
        None,
        {"retention_bytes": -1},
        "invalid_topic_policy",
        {"reason": Text("retention_bytes")},
    ),
    "compaction_of_event_sourced": (
        None,
        {"event_sourcing": True, "cleanup_policy": "compact"},
        "invalid_topic_policy",
        {"field": "cleanup_policy", "reason": Text()},
    ),
    "compaction_of_existing_event_sourced": (
        {"event_sourcing": True},
        {"cleanup_policy": "delete,compact"},
        "invalid_topic_policy",
        {"field": "cleanup_policy", "reason": Text()},
    ),
    "aggregate_replay_alone": (None, {"aggregate_replay": True}, "create_topic_failed", {"reason": Text()}),
    "aggregate_replay_without_idempotent": (
        None,
        {"aggregate_replay": True, "event_sourcing": True},
        "create_topic_failed",
        {"reason": Text()},
    ),
    "partitions_above_capacity": (None, {"partitions": 1025}, "create_topic_failed", {"reason": Text()}),
    "partitions_above_32_bits": (None, {"partitions": (1 << 32) + 1}, "create_topic_failed", {"reason": Text()}),
}


@pytest.mark.parametrize("case", REJECTIONS)
def test_create_rejects_invalid_requests(client, new_name, case):
    before, request, code, fields = REJECTIONS[case]
    name = new_name()
    if before is not None:
        first = client.call("CREATE", topic=name, **before).text
    if code == "create_topic_failed":
        fields = fields | {"topic": name}
    rejected(client, "CREATE", {"topic": name} | request, code, **fields)
    # The existing definition is unchanged, or no topic was created.
    if before is not None:
        assert client.call("CREATE", topic=name).text == first
    else:
        rejected(client, "METADATA", {"topic": name}, "topic_not_found", topic=name)


@pytest.mark.parametrize("name", ["", None])
def test_create_without_a_name_is_rejected(client, name):
    fields = {} if name is None else {"topic": name}
    rejected(client, "CREATE", fields, "missing_topic", expected=Text())


@pytest.mark.parametrize(
    "name",
    [
        "../x",
        ".",
        "..",
        "a b",
        "a/b",
        "x" * 250,
        "tab\tx",
        "nul\0x",
        "über",
        b"\xff\xfe",
        "a'b",
        'a"b',
        "'; DROP SCHEMA pgcursus CASCADE; --",
        "a\nb",
        "a,b",
        "a:b",
        "$1",
        "%s%n",
        "*",
        "a?",
        " a",
        "a ",
    ],
)
def test_create_rejects_invalid_names(client, name):
    shown = name.decode(errors="surrogateescape") if isinstance(name, bytes) else name
    rejected(client, "CREATE", {"topic": name}, "invalid_topic_name", topic=shown, reason=Text())


@pytest.mark.parametrize("stem", ["A.b_c-D=9", "-", "=", "..."])
def test_create_accepts_names_of_249_valid_characters(client, new_name, stem):
    name = f"{stem}.{new_name()}".ljust(249, "x")
    assert client.call("CREATE", topic=name).text == line(name)


def test_create_checks_in_the_order_of_the_specification(client):
    steps = [
        ("invalid_topic_name", {"topic": "order-of-checks"}),
        ("invalid_partitions", {"partitions": 1}),
        ("invalid_replication_factor", {"replication_factor": 1}),
        ("invalid_idempotent", {"idempotent": "false"}),
        ("invalid_event_sourcing", {"event_sourcing": "true"}),
        ("invalid_aggregate_replay", {"aggregate_replay": "false"}),
        ("invalid_min_in_sync_replicas", {"min_in_sync_replicas": 2}),
        ("invalid_topic_policy", {"cleanup_policy": "compact"}),
        ("invalid_retention_hours", {"retention_hours": -1}),
        ("invalid_retention_bytes", {"retention_bytes": 0}),
        ("invalid_topic_policy", {"partitioner": "hash_key"}),
        ("invalid_topic_policy", {"auth_policy": "open"}),
    ]
    fields = {name: value for _, fix in steps for name, value in fix.items()}
    rejected_in_order(client, "CREATE", dict.fromkeys(fields, "x") | {"topic": "../x"}, steps)
    rejected(client, "CREATE", fields, "invalid_topic_policy", reason=Text("retention_hours"))
    fields["retention_hours"] = 0
    rejected(client, "CREATE", fields, "invalid_min_in_sync_replicas", value="2", replication_factor="1")
    fields["min_in_sync_replicas"] = 1
    rejected(client, "CREATE", fields, "invalid_topic_policy", field="cleanup_policy", reason=Text())


@pytest.mark.slow
def test_topic_and_partition_limits_are_enforced(start_broker, database):
    broker = start_broker(database, max_topics=2, max_partitions_per_topic=3, max_partitions=5)
    with broker.client() as client:
        rejected(client, "CREATE", {"topic": "a", "partitions": 4}, "create_topic_failed", topic="a", reason=Text())
        client.call("CREATE", topic="a", partitions=3)
        rejected(client, "CREATE", {"topic": "b", "partitions": 3}, "create_topic_failed", topic="b", reason=Text())
        client.call("CREATE", topic="b", partitions=2)
        rejected(client, "CREATE", {"topic": "b", "partitions": 3}, "create_topic_failed", topic="b", reason=Text())
        rejected(client, "CREATE", {"topic": "c", "partitions": 1}, "create_topic_failed", topic="c", reason=Text())
        assert client.call("LIST").text == "OK count=2 topics=a,b"


# ---- CREATE: success -----------------------------------------------------------------------------


def test_create_accepts_every_field(client, new_name):
    name = new_name()
    given = dict(
        partitions="+3",
        replication_factor=5,
        idempotent="TRUE",
        event_sourcing=" False ",
        min_in_sync_replicas=2,
        cleanup_policy=" Compact , DELETE,delete",
        retention_hours=24,
        retention_bytes=1 << 40,
        partitioner="murmur2",
        auth_policy="acl",
        read_acl="a, b,,a",
        write_acl="*",
    )
    want = line(
        name,
        partitions=3,
        replication_factor=5,
        idempotent="true",
        min_in_sync_replicas=2,
        effective_min_in_sync_replicas=2,
        cleanup_policy="delete,compact",
        retention_hours=24,
        retention_bytes=1 << 40,
        partitioner="murmur2",
        auth_policy="acl",
        read_acl="a,b,a",
        write_acl="*",
    )
    assert client.call("CREATE", topic=name, **given).text == want
    assert client.call("CREATE", topic=name, **given).text == want, "restating the definition changes nothing"


def test_create_shows_aggregate_replay_only_when_set(client, new_name):
    name = new_name()
    text = client.call("CREATE", topic=name, event_sourcing=True, idempotent=True, aggregate_replay=True).text
    assert text == line(name, event_sourcing="true", idempotent="true", aggregate_replay="true")


def test_create_accepts_64_bit_retention_values(client, new_name):
    name, big = new_name(), (1 << 63) - 1
    text = client.call("CREATE", topic=name, retention_hours=big, retention_bytes=big).text
    assert text == line(name, retention_hours=big, retention_bytes=big)


def test_a_large_replication_factor_is_never_truncated(client, new_name):
    name, big = new_name(), (1 << 32) + 1
    try:
        assert client.call("CREATE", topic=name, replication_factor=big).text == line(name, replication_factor=big)
    except BrokerError as error:
        assert error.code in ("create_topic_failed", "invalid_replication_factor")
        rejected(client, "METADATA", {"topic": name}, "topic_not_found", topic=name)


def test_patches_raise_the_revision_once_per_effective_change(client, new_name):
    name = new_name()

    def create(**fields):
        return client.call("CREATE", topic=name, **fields).text

    assert create(partitions=2) == line(name, partitions=2)
    assert create() == line(name, partitions=2)
    assert create(retention_hours=24) == line(name, partitions=2, retention_hours=24, revision=2)
    now = dict(partitions=2, retention_hours=24)
    assert create(read_acl="a, b,,", auth_policy="acl") == line(
        name, **now, auth_policy="acl", read_acl="a,b", revision=3
    )
    assert create(read_acl="") == line(name, **now, auth_policy="acl", revision=4)
    assert create(read_acl="", write_acl="") == line(name, **now, auth_policy="acl", revision=4)
    assert create(retention_hours=24, partitions=2, replication_factor=3, idempotent=False) == line(
        name, **now, auth_policy="acl", revision=4
    )
    assert create(retention_bytes=7, auth_policy="open", partitioner="murmur2", cleanup_policy="compact") == line(
        name, **now, retention_bytes=7, partitioner="murmur2", cleanup_policy="compact", revision=5
    )
    assert create(min_in_sync_replicas=2) == line(
        name,
        **now,
        retention_bytes=7,
        partitioner="murmur2",
        cleanup_policy="compact",
        min_in_sync_replicas=2,
        effective_min_in_sync_replicas=2,
        revision=6,
    )


@pytest.mark.slow
def test_adding_partitions_keeps_existing_records(client, new_name):
    name = new_name()
    client.call("CREATE", topic=name, partitions=1)
    client.publish(name, "kept")
    assert client.call("CREATE", topic=name, partitions=3).ok_fields["revision"] == "2"
    assert client.call("LIST_OFFSETS", topic=name).ok_fields["offsets"] == (
        "P0:earliest=0:latest=1:leo=1:hwm=1,P1:earliest=0:latest=0:leo=0:hwm=0,P2:earliest=0:latest=0:leo=0:hwm=0"
    )
    assert client.publish(name, "new", partition=2)["last_offset"] == 0


@pytest.mark.slow
def test_added_partitions_are_visible_on_another_broker_at_once(client, second_client, make_topic):
    name = make_topic(partitions=1)
    second_client.publish(name, "x", partition=0)
    client.call("CREATE", topic=name, partitions=2)
    assert second_client.publish(name, "y", partition=1)["last_offset"] == 0
    assert [r.payload for r in second_client.consume(name, 1).records] == [b"y"]


@pytest.mark.slow
def test_concurrent_creates_yield_one_topic(broker, second_broker, new_name):
    name = new_name()
    responses = on_connections(
        (broker, second_broker), 8, lambda client, _: client.call("CREATE", topic=name, partitions=2).text
    )
    assert responses == [line(name, partitions=2)] * 8


def test_the_internal_topic_is_reserved(client):
    name = "__consumer_offsets"
    rejected(client, "CREATE", {"topic": name}, "create_topic_failed", topic=name, reason=Text())
    for command in ("DESCRIBE", "METADATA", "LIST_OFFSETS"):
        rejected(client, command, {"topic": name}, "topic_not_found", topic=name)
    assert name not in client.call("LIST").ok_fields["topics"].split(",")


# ---- LIST, HELP ----------------------------------------------------------------------------------


@pytest.mark.slow
def test_list_is_sorted_bytewise_and_omits_unreadable_topics(start_broker, database):
    with start_broker(database).client() as client:
        assert client.call("LIST").text == "OK count=0 topics="
        for name, policy in {
            "b": "open",
            "a.1": "open",
            "B": "open",
            "a-1": "deny_write",
            "_": "deny_read",
            "acl": "acl",
            "a": "open",
        }.items():
            client.call("CREATE", topic=name, partitions=1, auth_policy=policy, read_acl="alice")
        assert client.call("LIST").text == "OK count=5 topics=B,a,a-1,a.1,b"


def test_help_lists_the_commands_in_the_fixed_order(client):
    assert client.call("HELP").text == HELP


# ---- DESCRIBE, METADATA, LIST_OFFSETS ------------------------------------------------------------


def test_describe_has_the_keys_in_order(client, make_topic):
    name = make_topic(
        partitions=2, retention_hours=1, retention_bytes=2, read_acl="a,b", write_acl="c", min_in_sync_replicas=1
    )
    client.publish(name, "x", partition=1)
    response = client.call("DESCRIBE", topic=name).json
    assert list(response) == ["status", "topic", "definition", "partitions"]
    assert (response["status"], response["topic"]) == ("OK", name)
    definition = response["definition"]
    assert list(definition) == [
        "name",
        "revision",
        "instance_id",
        "partitions",
        "replication_factor",
        "idempotent",
        "event_sourcing",
        "policy",
    ]
    assert [definition[k] for k in list(definition)[:-1]] == [name, 1, Text(), 2, 3, False, False]
    assert list(definition["policy"].items()) == [
        ("retention_hours", 1),
        ("retention_bytes", 2),
        ("cleanup_policy", "delete"),
        ("partitioner", "hash_key"),
        ("auth_policy", "open"),
        ("read_acl", ["a", "b"]),
        ("write_acl", ["c"]),
        ("min_in_sync_replicas", 1),
    ]
    for number, partition in enumerate(response["partitions"]):
        assert list(partition) == ["id", "leader", "replicas", "isr", "leo", "hwm"]
        assert (partition["id"], partition["leo"], partition["hwm"]) == (number, number, number)
        assert partition["leader"].count(":") == 1
        assert isinstance(partition["replicas"], list) and isinstance(partition["isr"], list)


def test_describe_omits_unset_fields(client, make_topic):
    policy = client.call("DESCRIBE", topic=make_topic()).json["definition"]["policy"]
    assert policy == {"cleanup_policy": "delete", "partitioner": "hash_key", "auth_policy": "open"}


@pytest.mark.slow
def test_metadata_has_the_fields_in_order(start_broker, database):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="orders", partitions=2, read_acl="a", retention_hours=9)
        assert client.call("METADATA", topic="orders").text == (
            f"OK topic=orders partitions=2 leaders={broker.listen},{broker.listen} epochs=0,0 revision=1 "
            "replication_factor=3 idempotent=false event_sourcing=false cleanup_policy=delete partitioner=hash_key "
            "auth_policy=open read_acl=a write_acl= retention_hours=9 retention_bytes=0 lifecycle_epoch=1"
        )


@pytest.mark.slow
def test_metadata_names_the_advertised_address(start_broker, database):
    broker = start_broker(database, advertise="broker.example:9999")
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        assert client.call("METADATA", topic="t").ok_fields["leaders"] == "broker.example:9999"
        assert client.publish("t", "x")["leader"] == "broker.example:9999"
        assert client.call("DESCRIBE", topic="t").json["partitions"][0]["leader"] == "broker.example:9999"


def test_list_offsets_prints_each_partition(client, make_topic):
    name = make_topic(partitions=2)
    for message in "abc":
        client.publish(name, message, partition=0)
    empty = "P1:earliest=0:latest=0:leo=0:hwm=0"
    both = f"OK topic={name} partitions=2 offsets=P0:earliest=0:latest=3:leo=3:hwm=3,{empty}"
    assert client.call("LIST_OFFSETS", topic=name).text == both
    assert client.call("LIST_OFFSETS", topic=name, partition="").text == both
    assert client.call("LIST_OFFSETS", topic=name, partition=1).text == f"OK topic={name} partitions=1 offsets={empty}"


@pytest.mark.parametrize("partition", ["x", "1.0", " 0", "0x0", 1 << 64])
def test_list_offsets_rejects_malformed_partitions(client, topic, partition):
    rejected(
        client, "LIST_OFFSETS", {"topic": topic, "partition": partition}, "invalid_partition", command="LIST_OFFSETS"
    )


@pytest.mark.parametrize("partition", [-1, 1, 7, 1 << 32, (1 << 63) - 1])
def test_list_offsets_rejects_unknown_partitions(client, topic, partition):
    rejected(
        client,
        "LIST_OFFSETS",
        {"topic": topic, "partition": partition},
        "partition_not_found",
        partition=str(partition),
    )


MISSING = {
    "DESCRIBE": {"expected": Text()},
    "METADATA": {"command": "METADATA"},
    "LIST_OFFSETS": {"command": "LIST_OFFSETS"},
}


@pytest.mark.parametrize("command", MISSING)
def test_reading_commands_need_a_known_topic(client, new_name, command):
    rejected(client, command, {}, "missing_topic", **MISSING[command])
    rejected(client, command, {"topic": ""}, "missing_topic", **MISSING[command])
    name = new_name()
    rejected(client, command, {"topic": name}, "topic_not_found", topic=name)


@pytest.mark.parametrize("name", ["'; DROP TABLE x; --", "a\0b", "über", b"\xff\xfe", "x" * 100_000, "a\nb c"])
@pytest.mark.parametrize("command", MISSING)
def test_malformed_topic_names_are_not_found(client, command, name):
    with pytest.raises(BrokerError) as caught:
        client.call(command, topic=name)
    assert (caught.value.code, list(caught.value.fields)) == ("topic_not_found", ["topic"])
    assert client.is_open()


# ---- all commands --------------------------------------------------------------------------------

PUBLIC = [name for name in COMMANDS if name not in INTERNAL_COMMANDS + ["NEGOTIATE", "EXIT", "STREAM", "READ_STREAM"]]


@pytest.mark.parametrize("command", PUBLIC)
def test_every_public_command_gets_a_response(client, command):
    request_id = client.send(command, {"topic": "created-by-public-commands", "group": "g", "member": "m"})
    try:
        client.response(request_id, command)
    except BrokerError as error:
        assert error.code and error.class_name
    assert client.is_open()


@pytest.mark.parametrize("command", INTERNAL_COMMANDS)
def test_internal_commands_are_never_executed_for_a_client(client, command):
    rejected(client, command, {"topic": "t", "internal_token": "x"}, "internal_command_unauthorized", command=command)


def test_field_order_and_unknown_fields_are_ignored(client, new_name):
    name = new_name()
    fields = [("zzz", "1"), ("partitions", "2"), ("topic", name), ("_x", ""), ("toPic", "y")]
    request_id = client.send("CREATE", fields)
    assert client.response(request_id).text == line(name, partitions=2)
    request_id = client.send("CREATE", [("toPic", name)])
    with pytest.raises(BrokerError) as caught:
        client.response(request_id)
    assert caught.value.code == "missing_topic", "field names are case-sensitive"


def test_positional_arguments_are_ignored_by_commands_with_fields(client, topic):
    request_id = client.send("METADATA", {"topic": topic}, positionals=["a", "b"])
    assert client.response(request_id).ok_fields["topic"] == topic


@pytest.mark.parametrize("command", ["LIST", "HELP", "LIST_GROUPS", "LIST_CLUSTER", "CLUSTER_STATUS"])
def test_commands_that_take_no_fields_ignore_fields_and_arguments(client, command):
    request_id = client.send(command, {"topic": "x", "y": ""}, positionals=["z"])
    assert client.response(request_id).text.startswith("OK ")
