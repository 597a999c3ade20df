"""CRS2 authorization: the permission matrix, topic policies and the order of checks."""

import time

import pytest

from crs2_producer import Txn
from crs2client import COMMANDS, INTERNAL_COMMANDS, Batch, BrokerError, Record, encode_batch
from fleet import Fleet
from rejection import batch_rejected, check, rejected

ADMIN, READ, WRITE, GROUP, TRANSACTION = "admin", "topic.read", "topic.write", "group", "transaction"

# The permissions that each command requires, in the order in which they are checked.
MATRIX = {
    "AUTH": [],
    "HELP": [],
    "EXIT": [],
    **dict.fromkeys(
        ["CREATE", "ALTER_TOPIC_CONFIG", "DELETE", "TRUNCATE", "LIST_CLUSTER", "CLUSTER_STATUS", "ELECT_LEADER"],
        [ADMIN],
    ),
    "TRUNCATE_INSTANCE": [ADMIN],
    **dict.fromkeys(["LIST", "DESCRIBE", "METADATA", "LIST_OFFSETS"], [READ]),
    "PUBLISH": [WRITE],
    **dict.fromkeys(["CONSUME", "STREAM"], [READ, GROUP]),
    **dict.fromkeys(
        [
            "REGISTER_GROUP",
            "JOIN_GROUP",
            "SYNC_GROUP",
            "LEAVE_GROUP",
            "HEARTBEAT",
            "COMMIT_OFFSET",
            "BATCH_COMMIT",
            "FETCH_OFFSET",
            "GROUP_STATUS",
            "LIST_GROUPS",
            "FIND_COORDINATOR",
        ],
        [GROUP],
    ),
    **dict.fromkeys(["INIT_PRODUCER_ID", "BEGIN_TXN", "END_TXN", "TXN_STATUS"], [TRANSACTION]),
    **dict.fromkeys(["TXN_PUBLISH", "TXN_APPEND_STREAM"], [TRANSACTION, WRITE]),
    "SEND_OFFSETS_TO_TXN": [TRANSACTION, GROUP],
    **dict.fromkeys(["APPEND_STREAM", "SAVE_SNAPSHOT"], [WRITE]),
    **dict.fromkeys(
        [
            "READ_STREAM",
            "STREAM_VERSION",
            "READ_SNAPSHOT",
            "AGGREGATE_REPLAY_PROOF",
            "AGGREGATE_EVENT_RANGE_READ",
            "BROWSE_MESSAGES",
            "READ_STREAM_HISTORY",
        ],
        [READ],
    ),
}
SINGLE = {"administrator": [ADMIN], "reader": [READ], "writer": [WRITE], "member": [GROUP], "agent": [TRANSACTION]}
PAIRS = {
    "reading-member": [READ, GROUP],
    "writing-agent": [TRANSACTION, WRITE],
    "committing-agent": [TRANSACTION, GROUP],
    "publisher": [READ, WRITE],
}
USERS = SINGLE | PAIRS | {"root": ["*"], "MixedCase": ["TOPIC.READ", "Group"]}


@pytest.fixture(scope="module")
def users_file(scratch):
    path = scratch / "users.yaml"
    path.write_text(
        "".join(
            f"- principal: {name}\n  token: token-of-{name}\n  permissions: {list(map(str, permissions))!r}\n"
            for name, permissions in USERS.items()
        )
    )
    return path


@pytest.fixture(scope="module")
def sasl_broker(cluster, scratch, users_file):
    """A broker with authentication enabled."""
    fleet = Fleet(scratch)
    yield fleet.start(cluster.create_database(), enable_sasl=True, sasl_users=users_file)
    fleet.stop()


def logged_in(broker, name):
    client = broker.client()
    client.call("AUTH", principal=name, token=f"token-of-{name}")
    return client


@pytest.fixture
def as_user(sasl_broker):
    clients = []

    def open_client(name=None):
        clients.append(logged_in(sasl_broker, name) if name else sasl_broker.client())
        return clients[-1]

    yield open_client
    for client in clients:
        client.close()


PROTECTED = [name for name in COMMANDS if name not in INTERNAL_COMMANDS + ["NEGOTIATE"] and MATRIX.get(name) != []]


def error_of(client, command, fields):
    """Returns the BrokerError of a request, or None if it succeeds."""
    request = client.send(command, fields)
    try:
        client.response(request, command)
    except BrokerError as error:
        return error
    return None


def test_the_permission_matrix_covers_every_command():
    assert set(MATRIX) == set(COMMANDS) - set(INTERNAL_COMMANDS) - {"NEGOTIATE"}


def test_a_login_at_the_end_of_a_transactional_message_is_not_stored(as_user, new_name):
    """Cursus's Python and Java SDKs put it there."""
    client, topic, login = as_user("root"), new_name(), "principal=root auth_token=token-of-root"
    client.call("CREATE", topic=topic, partitions=1, event_sourcing="true")
    unchanged = [f"a {login[:-1]}x", f"{login} a", "a principal=agent auth_token=token-of-agent", "a"]
    txn = Txn(client, topic).begin()
    for message in [f"a b  {login}", login, *unchanged]:
        txn.publish(topic, message)
    event = dict(topic=topic, key="k", expected_version=1, seqNum=99, message=f"{{}} {login}")
    for _ in "sent", "repeated":
        client.call("TXN_APPEND_STREAM", **txn.session, **event)
    txn.end()
    assert [record.payload.decode() for record in client.consume_all(topic)] == ["a b ", "", *unchanged, "{}"]


def test_protected_commands_require_authentication(as_user):
    client = as_user()
    for command in PROTECTED:
        rejected(client, command, {}, "authentication_required", command=command)
    batch = Batch("t", 0, [Record(b"x", producer_id="p")])
    batch_rejected(client, batch, "authentication_required", command="PUBLISH")
    assert client.call("HELP").text.startswith("OK")
    for command in INTERNAL_COMMANDS:
        rejected(client, command, {}, "internal_command_unauthorized", command=command)


@pytest.mark.parametrize("user", USERS)
def test_each_command_requires_the_permissions_in_the_matrix(as_user, user):
    """The requests have no fields, so a permitted command either succeeds or fails validation."""
    client = as_user(user)
    held = {p.lower() for p in USERS[user]}
    for command in PROTECTED:
        missing = [p for p in MATRIX[command] if p not in held and "*" not in held]
        error = error_of(client, command, {})
        if missing:
            check(error, "NOT_AUTHORIZED_FOR_OPERATION", command=command, permission=missing[0])
        else:
            assert error is None or not error.code.startswith(("NOT_AUTHORIZED", "authentication")), (command, error)


def test_find_coordinator_requires_the_permission_for_its_key_type(as_user):
    for field, needed in {
        "group": GROUP,
        "transactional_id": TRANSACTION,
        "txn": TRANSACTION,
        "transaction": TRANSACTION,
    }.items():
        other = "agent" if needed == GROUP else "member"
        rejected(
            as_user(other),
            "FIND_COORDINATOR",
            {field: "x"},
            "NOT_AUTHORIZED_FOR_OPERATION",
            command="FIND_COORDINATOR",
            permission=needed,
        )
    rejected(
        as_user("agent"),
        "FIND_COORDINATOR",
        {"group": "g", "transactional_id": "x"},
        "NOT_AUTHORIZED_FOR_OPERATION",
        command="FIND_COORDINATOR",
        permission=GROUP,
    )


# ---- inline authentication -----------------------------------------------------------------------


@pytest.mark.slow
def test_inline_authentication_works_on_every_protected_command(as_user):
    client = as_user()
    for command in PROTECTED:
        wrong = {"principal": "root", "auth_token": "nope"}
        rejected(client, command, wrong, "authentication_failed", mechanism="PLAIN")
        error = error_of(client, command, {"principal": "root", "auth_token": "token-of-root"})
        assert error is None or not error.code.startswith(("NOT_AUTHORIZED", "authentication", "invalid_auth")), command
        assert error is None or error.code != "unknown_command", command


# ---- topic policies ------------------------------------------------------------------------------

ACL = {"read_acl": "reader,root", "write_acl": "*"}
# policy: (readers, writers), where None is the unauthenticated client
POLICIES = {
    "open": ({None, "reader", "publisher"}, {None, "reader", "publisher"}),
    "deny_write": ({None, "reader", "publisher"}, set()),
    "deny_read": (set(), {None, "reader", "publisher"}),
    "acl": ({"reader"}, {"reader", "publisher"}),
}


def make_topics(client, stem):
    for policy in POLICIES:
        client.call("CREATE", topic=f"{stem}.{policy}", partitions=1, auth_policy=policy, **ACL)
    return {policy: f"{stem}.{policy}" for policy in POLICIES}


def expect(client, command, fields, allowed, operation):
    error = error_of(client, command, fields)
    if allowed:
        assert error is None or not error.code.startswith("NOT_AUTHORIZED"), (command, fields, error)
    else:
        check(error, "NOT_AUTHORIZED_FOR_TOPIC", operation=operation, topic=fields["topic"])


def reading(topic):
    yield "CONSUME", dict(topic=topic, partition=0, offset=0, member="m")
    yield "LIST_OFFSETS", dict(topic=topic)
    yield "LIST_OFFSETS", dict(topic=topic, partition="x")  # the policy is checked first


def writing(topic):
    yield "PUBLISH", dict(topic=topic, producerId="p", message="x")


@pytest.mark.slow
def test_topic_policies_apply_without_authentication(client, new_name):
    topics = make_topics(client, new_name())
    listed = client.call("LIST").ok_fields["topics"].split(",")
    for policy, topic in topics.items():
        readers, writers = POLICIES[policy]
        for command, fields in reading(topic):
            expect(client, command, fields, None in readers, "read")
        for command, fields in writing(topic):
            expect(client, command, fields, None in writers, "write")
        batch = Batch(topic, 0, [Record(b"x", producer_id="p")])
        if None in writers:
            client.publish_batch(batch)
        else:
            batch_rejected(client, batch, "NOT_AUTHORIZED_FOR_TOPIC", operation="write", topic=topic)
        assert (topic in listed) == (None in readers)
        for command in ("METADATA", "DESCRIBE"):  # these check the policy only with authentication
            client.call(command, topic=topic)
    error = error_of(client, "CONSUME", dict(topic=topics["open"][:-4] + "*", partition=0, offset=0, member="m"))
    assert error.code == "NOT_AUTHORIZED_FOR_TOPIC", "a pattern is rejected with the first topic it may not read"


@pytest.mark.parametrize("user", ["reader", "publisher"])
def test_topic_policies_apply_to_authenticated_users(as_user, new_name, user):
    admin, root = as_user("administrator"), as_user("root")
    topics = make_topics(admin, new_name())
    client = as_user(user)
    listed = client.call("LIST").ok_fields["topics"].split(",")
    by_read_permission = [
        "METADATA",
        "DESCRIBE",
        "READ_STREAM",
        "STREAM_VERSION",
        "READ_SNAPSHOT",
        "AGGREGATE_REPLAY_PROOF",
        "AGGREGATE_EVENT_RANGE_READ",
        "READ_STREAM_HISTORY",
        "LIST_OFFSETS",
    ]
    for policy, topic in topics.items():
        readers, writers = POLICIES[policy]
        assert (topic in listed) == (user in readers)
        for command in by_read_permission:
            expect(client, command, dict(topic=topic), user in readers, "read")
        if WRITE in USERS[user]:
            for command in ("PUBLISH", "APPEND_STREAM", "SAVE_SNAPSHOT"):
                expect(client, command, dict(topic=topic), user in writers, "write")
            batch = Batch(topic, 0, [Record(b"x", producer_id="p")])
            if user not in writers:
                batch_rejected(client, batch, "NOT_AUTHORIZED_FOR_TOPIC", operation="write", topic=topic)
            else:
                client.publish_batch(batch)
        expect(root, "CONSUME", dict(topic=topic, partition=0, offset=0, member="m"), policy != "deny_read", "read")


def test_administration_is_not_subject_to_policies(as_user, new_name):
    admin = as_user("administrator")
    for policy, topic in make_topics(admin, new_name()).items():
        admin.call("CREATE", topic=topic, retention_hours=1)
        admin.call("ALTER_TOPIC_CONFIG", topic=topic, min_in_sync_replicas="2")
        admin.call("TRUNCATE", topic=topic, expected_revision=3)
        admin.call("DELETE", topic=topic)


def test_acl_entries_are_compared_exactly(as_user, new_name):
    admin, reader = as_user("administrator"), as_user("reader")
    for acl, allowed in {
        "reader": True,
        " x , reader ": True,
        "Reader": False,
        "reader2,read": False,
        "*": True,
        "": False,
        "**": False,
        "x," * 32765 + "reader": True,  # 64 KiB, the longest list
    }.items():
        topic = new_name()
        admin.call("CREATE", topic=topic, partitions=1, auth_policy="acl", read_acl=acl)
        expect(reader, "METADATA", dict(topic=topic), allowed, "read")


@pytest.mark.parametrize("pattern", [False, True], ids=["literal", "pattern"])
def test_a_long_poll_is_rejected_if_access_is_revoked_while_it_waits(as_user, new_name, pattern):
    admin, writer, reader = as_user("administrator"), as_user("writer"), as_user("reading-member")
    topic = new_name()
    admin.call("CREATE", topic=topic, partitions=1)
    reader.consume(topic)
    requested = topic[:-1] + "?" if pattern else topic
    waiting = reader.send("CONSUME", dict(topic=requested, partition=0, offset=0, member="m", wait_ms=30000))
    time.sleep(0.2)
    admin.call("CREATE", topic=topic, auth_policy="deny_read")
    writer.publish(topic, "secret")
    with pytest.raises(BrokerError) as caught:
        reader.response(waiting)
    assert (caught.value.code, caught.value.fields["operation"]) == ("NOT_AUTHORIZED_FOR_TOPIC", "read")


# ---- the order of checks -------------------------------------------------------------------------


def test_checks_come_in_the_order_of_the_specification(as_user, new_name):
    admin, topic = as_user("administrator"), new_name()
    admin.call("CREATE", topic=topic, partitions=1, auth_policy="deny_write")
    client = as_user()
    bad = {"topic": topic, "principal": "reader"}
    rejected(client, "PUBLISH", bad, "invalid_auth", reason="principal_and_auth_token_required")
    rejected(client, "PUBLISH", bad | {"auth_token": "x"}, "authentication_failed", mechanism="PLAIN")
    rejected(client, "PUBLISH", {"topic": topic}, "authentication_required", command="PUBLISH")
    rejected(
        client,
        "PUBLISH",
        bad | {"auth_token": "token-of-reader"},
        "NOT_AUTHORIZED_FOR_OPERATION",
        command="PUBLISH",
        permission=WRITE,
    )
    writer = as_user("writer")
    rejected(
        writer, "PUBLISH", {"topic": topic, "acks": "7"}, "NOT_AUTHORIZED_FOR_TOPIC", operation="write", topic=topic
    )
    error = error_of(writer, "PUBLISH", {"topic": new_name(), "acks": "7"})
    assert error.class_name == "validation", "a topic that does not exist has no policy; syntax comes next"
    rejected(
        as_user("reader"), "DELETE", {"topic": ""}, "NOT_AUTHORIZED_FOR_OPERATION", command="DELETE", permission=ADMIN
    )


def test_a_batch_is_decoded_before_it_is_authorized(as_user):
    client = as_user()
    request = client.send_payload("PUBLISH", encode_batch(Batch("t", 0, [Record(b"x")]))[:-1])
    with pytest.raises(BrokerError) as caught:
        client.response(request)
    assert caught.value.code == "batch_decode_failed"
    batch_rejected(
        client,
        Batch("__consumer_offsets", 0, [Record(b"x", producer_id="p")]),
        "internal_topic_write_forbidden",
        topic="__consumer_offsets",
    )
