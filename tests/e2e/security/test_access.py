"""Authorization of indirect access (groups, transactions, open streams) and of rights that change at run time."""

import itertools

import pytest

import srwv_wire
from crs2_stream import Stream
from credentials import set_user
from crs2client import COMMANDS, INTERNAL_COMMANDS, BrokerError
from harness import metric_of, sql, wait_until
from rejection import check, rejected

USERS = {
    "boss": ["*"],
    "ledger": ["topic.read", "topic.write", "group"],
    "spy": ["topic.read", "topic.write", "group", "transaction"],
}
POLICY = dict(auth_policy="acl", read_acl="ledger", write_acl="ledger")


@pytest.fixture(scope="module")
def users_file(scratch):
    path = scratch / "access-users.yaml"
    path.write_text(
        "".join(
            f"- principal: {name}\n  token: token-of-{name}\n  permissions: {permissions!r}\n"
            for name, permissions in USERS.items()
        )
    )
    return path


@pytest.fixture(scope="module")
def sasl_brokers(cluster, scratch, users_file):
    from fleet import Fleet

    fleet = Fleet(scratch)
    dsn = cluster.create_database()
    yield [fleet.start(dsn, enable_sasl=True, sasl_users=users_file) for _ in range(2)]
    fleet.stop()


def log_in(client, name):
    client.call("AUTH", principal=name, token=f"token-of-{name}")
    return client


@pytest.fixture
def as_user(sasl_brokers):
    clients = []

    def open_client(name, number=0):
        clients.append(sasl_brokers[number].client())
        return log_in(clients[-1], name)

    yield open_client
    for client in clients:
        client.close()


# ---- topics of groups and transactions -----------------------------------------------------------


def test_group_commands_require_read_access_to_the_topic(as_user, new_name):
    boss, ledger, spy = map(as_user, USERS)
    topic, group = new_name(), new_name()
    boss.call("CREATE", topic=topic, partitions=1, **POLICY)
    member = ledger.call("JOIN_GROUP", group=group, member="m", topic=topic).ok_fields
    membership = dict(topic=topic, group=group, member=member["member"], generation=member["generation"])
    denied = dict(operation="read", topic=topic)
    for command, fields in {
        "JOIN_GROUP": dict(topic=topic, group=group, member="spy"),
        "SYNC_GROUP": membership,
        "HEARTBEAT": membership,
        "LEAVE_GROUP": membership,
        "COMMIT_OFFSET": membership | dict(partition=0, offset=0),
        "BATCH_COMMIT": membership | dict(offsets="P0:0"),
        "FETCH_OFFSET": dict(topic=topic, group=group, partition=0),
        "REGISTER_GROUP": dict(topic=topic, group=new_name()),
        "SEND_OFFSETS_TO_TXN": membership | dict(transactional_id="t", producerId="p", offsets="P0:0"),
    }.items():
        rejected(spy, command, fields, "NOT_AUTHORIZED_FOR_TOPIC", **denied)
    assert ledger.call("HEARTBEAT", **membership).ok_fields["generation"] == member["generation"], "no member joined"
    ledger.call("LEAVE_GROUP", **membership)
    boss.call("DELETE", topic=topic)


def test_a_group_requires_read_access_to_all_its_topics(as_user, new_name):
    boss, ledger, spy = map(as_user, USERS)
    stem, group = new_name(), new_name()
    boss.call("CREATE", topic=f"{stem}.open", partitions=1)
    boss.call("CREATE", topic=f"{stem}.secret", partitions=1, **POLICY)
    ledger.call("REGISTER_GROUP", group=group, pattern=f"{stem}.*")
    member = ledger.call("JOIN_GROUP", group=group, member="m").ok_fields
    membership = dict(group=group, member=member["member"], generation=member["generation"])
    for topic, (command, fields) in itertools.product(
        ("", f"{stem}.open"),
        {
            "JOIN_GROUP": dict(group=group, member="spy"),
            "SYNC_GROUP": membership,
            "HEARTBEAT": membership,
            "LEAVE_GROUP": membership,
            "GROUP_STATUS": dict(group=group),
        }.items(),
    ):
        with pytest.raises(BrokerError) as caught:
            spy.call(command, topic=topic, **fields)
        check(caught.value, "NOT_AUTHORIZED_FOR_TOPIC", operation="read", topic=topic, group=group)
        assert "secret" not in str(caught.value), "the topic name is not disclosed"
    for _ in range(2):  # from PostgreSQL, then from the cache
        ledger.call("HEARTBEAT", **membership)
    # A policy change applies at the next heartbeat on every broker.
    other = as_user("ledger", 1)
    other.call("HEARTBEAT", **membership)
    boss.call("CREATE", topic=f"{stem}.secret", read_acl="unknown_user")
    for client in (ledger, other):
        wait_until(
            lambda: error_of(client, "HEARTBEAT", membership) == "NOT_AUTHORIZED_FOR_TOPIC", what="the new policy"
        )


def error_of(client, command, fields):
    try:
        client.response(client.send(command, fields), command)
        return None
    except BrokerError as error:
        return error.code


def test_a_reused_group_name_is_authorized_again(as_user, new_name):
    boss, ledger, spy, spy_elsewhere = as_user("boss"), as_user("ledger"), as_user("spy"), as_user("spy", 1)
    topic, secret, group = new_name(), new_name(), new_name()
    boss.call("CREATE", topic=topic, partitions=1)
    boss.call("CREATE", topic=secret, partitions=1, **POLICY)
    boss.call("REGISTER_GROUP", group=group, topic=topic)
    for client in (spy, spy_elsewhere):
        assert client.call("GROUP_STATUS", group=group).json["topic_name"] == topic
    boss.call("TRUNCATE", topic=topic, expected_revision=1)  # also drops the group
    ledger.call("REGISTER_GROUP", group=group, topics=f"{topic},{secret}")
    for client in (spy, spy_elsewhere):
        wait_until(lambda: error_of(client, "GROUP_STATUS", dict(group=group)) == "NOT_AUTHORIZED_FOR_TOPIC")


def test_registering_a_group_needs_access_to_the_topics_that_it_has(as_user, new_name):
    """It would otherwise name them in its error, and could take over an empty Kafka group."""
    boss, ledger, spy = map(as_user, USERS)
    topic, secret, group = new_name(), new_name(), new_name()
    boss.call("CREATE", topic=topic, partitions=1)
    boss.call("CREATE", topic=secret, partitions=1, **POLICY)
    ledger.call("REGISTER_GROUP", group=group, topics=f"{topic},{secret}")
    fields = dict(group=group, topic=topic)
    rejected(spy, "REGISTER_GROUP", fields, "NOT_AUTHORIZED_FOR_TOPIC", operation="read", **fields)


def test_transactional_offsets_are_authorized_again_at_commit(as_user, new_name):
    boss, spy = as_user("boss"), as_user("spy")
    topic, group, name = new_name(), new_name(), new_name()
    boss.call("CREATE", topic=topic, partitions=1)
    spy.publish(topic, "x")
    member = spy.call("JOIN_GROUP", group=group, member="m", topic=topic).ok_fields
    producer = spy.call("INIT_PRODUCER_ID", transactional_id=name).ok_fields
    session = dict(transactional_id=name, producerId=producer["producerId"], epoch=producer["epoch"])
    spy.call("BEGIN_TXN", **session)
    spy.call(
        "SEND_OFFSETS_TO_TXN",
        topic=topic,
        group=group,
        member=member["member"],
        offsets="P0:1",
        generation=member["generation"],
        **session,
    )
    boss.call("CREATE", topic=topic, **POLICY)
    rejected(
        spy,
        "END_TXN",
        session | dict(result="commit"),
        "transaction_commit_failed",
        state="open",
        reason=f"NOT_AUTHORIZED_FOR_TOPIC operation=read topic={topic}",
    )
    assert spy.call("END_TXN", result="abort", **session).ok_fields["state"] == "aborted"


def test_a_pattern_does_not_expose_unreadable_topics(as_user, new_name):
    boss, ledger, spy = map(as_user, USERS)
    stem = new_name()
    for topic in ("a", "b"):
        boss.call("CREATE", topic=f"{stem}.{topic}", partitions=1)
    boss.call("CREATE", topic=f"{stem}.secret", partitions=1, **POLICY)
    every = dict(operation="read", topic=f"{stem}.*")
    rejected(spy, "REGISTER_GROUP", dict(group=new_name(), pattern=f"{stem}.*"), "NOT_AUTHORIZED_FOR_TOPIC", **every)
    rejected(
        spy, "CONSUME", dict(topic=f"{stem}.*", partition=0, offset=0, member="m"), "NOT_AUTHORIZED_FOR_TOPIC", **every
    )
    rejected(
        spy,
        "REGISTER_GROUP",
        dict(group=new_name(), topics=f"{stem}.a,{stem}.secret"),
        "NOT_AUTHORIZED_FOR_TOPIC",
        operation="read",
        topic=f"{stem}.secret",
    )
    rejected(
        spy,
        "REGISTER_GROUP",
        dict(group=new_name(), topics="," * 100_000),
        "invalid_subscription",
        reason="the number of topics exceeds max_topics",
    )
    assert spy.call("REGISTER_GROUP", group=new_name(), pattern=f"{stem}.?").ok_fields["topics"] == f"{stem}.a,{stem}.b"


# Commands that name no topic, or that administer it, are not subject to a topic policy.
NO_TOPIC_POLICY = [
    "AUTH",
    "HELP",
    "EXIT",
    "LIST",
    "LIST_GROUPS",
    "FIND_COORDINATOR",
    "INIT_PRODUCER_ID",
    "BEGIN_TXN",
    "END_TXN",
    "TXN_STATUS",
    "CREATE",
    "DELETE",
    "TRUNCATE",
    "TRUNCATE_INSTANCE",
    "ALTER_TOPIC_CONFIG",
    "LIST_CLUSTER",
    "CLUSTER_STATUS",
    "ELECT_LEADER",
]


def test_every_command_that_names_a_topic_obeys_its_policy(as_user, new_name):
    boss, spy = as_user("boss"), as_user("spy")
    topic = new_name()
    boss.call("CREATE", topic=topic, partitions=1, **POLICY)
    for command in COMMANDS:
        if command in NO_TOPIC_POLICY or command in INTERNAL_COMMANDS or command == "NEGOTIATE":
            continue
        assert error_of(spy, command, dict(topic=topic, group="g")) == "NOT_AUTHORIZED_FOR_TOPIC", command


def test_create_shows_the_definition_to_an_admin_without_read_access(as_user, new_name):
    boss, topic = as_user("boss"), new_name()
    boss.call("CREATE", topic=topic, partitions=1, **POLICY)
    for command in ("DESCRIBE", "METADATA"):
        rejected(boss, command, dict(topic=topic), "NOT_AUTHORIZED_FOR_TOPIC", operation="read", topic=topic)
    reported = boss.call("CREATE", topic=topic).ok_fields
    assert (reported["revision"], reported["read_acl"]) == ("1", "ledger")


def test_listing_transactions_requires_admin(as_user):
    rejected(
        as_user("spy"),
        "TXN_STATUS",
        dict(list="true"),
        "NOT_AUTHORIZED_FOR_OPERATION",
        command="TXN_STATUS",
        permission="admin",
    )
    assert isinstance(as_user("boss").call("TXN_STATUS", list="true").json, list)


# ---- revoked access ------------------------------------------------------------------------------


def streams(sasl_brokers, topic, name="ledger"):
    """Opens a stream of the topic on each broker."""
    for number, broker in enumerate(sasl_brokers):
        stream = Stream.__new__(Stream)
        stream.client = log_in(broker.client(), name)
        stream.request_id = stream.client.send("STREAM", dict(topic=topic, partition=0, group=f"g{number}"))
        yield stream


def test_a_stream_ends_when_the_policy_excludes_its_reader(sasl_brokers, as_user, new_name):
    boss, topic = as_user("boss"), new_name()
    boss.call("CREATE", topic=topic, partitions=1)
    boss.publish(topic, "a")
    open_streams = list(streams(sasl_brokers, topic))
    for stream in open_streams:
        assert stream.payloads(1) == [b"a"]
    boss.call("CREATE", topic=topic, auth_policy="acl", read_acl="boss", write_acl="boss")
    boss.publish(topic, "secret")
    for stream in open_streams:
        with stream:
            assert stream.end() == {"reason": "removed", "offset": "1"}, "the later record is not delivered"


def test_a_first_acl_entry_ends_the_streams_of_clients_without_a_login(start_broker, database):
    broker, publish = start_broker(database), "SELECT pgcursus.publish_now('t', key => NULL, payload => '{}')"
    sql(database, "SELECT pgcursus.create_topic('t');" + publish.format("a"))
    with Stream(broker, "t") as stream, srwv_wire.Client(broker.listen) as subscriber:
        subscriber.call("subscribe", subscription_id="s", topic="t", partitions=[dict(partition=0, start_offset=0)])
        assert stream.payloads(1) == [b"a"] and subscriber.push()
        sql(database, "SELECT pgcursus.add_acl_entry('topic', 't', 'User:*', 'read', 'deny')")
        wait_until(lambda: subscriber.error_code("list_offsets", topic="t", partition=0), what="the ACL entry")
        sql(database, publish.format("secret"))
        assert stream.end() == {"reason": "removed", "offset": "1"}
        assert subscriber.push(within=0.3) is None


def test_a_removed_user_receives_no_more_records(sasl_brokers, as_user, new_name):
    """Removing the user ends its streams and its long poll, and its next request is rejected."""
    boss, topic, dsn = as_user("boss"), new_name(), sasl_brokers[0].dsn
    boss.call("CREATE", topic=topic, partitions=1)
    add_user(dsn, "eve")
    wait_until(lambda: all(may_log_in(broker, "eve") for broker in sasl_brokers), what="the new user")
    waiting = as_user("eve")
    request = waiting.send("CONSUME", dict(topic=topic, partition=0, offset=0, member="m", wait_ms=30000))
    open_streams = list(streams(sasl_brokers, topic, "eve"))
    boss.publish(topic, "a")
    for stream in open_streams:
        assert stream.payloads(1) == [b"a"]
    assert [r.payload for r in waiting.response(request).batch.records] == [b"a"]
    request = waiting.send("CONSUME", dict(topic=topic, partition=0, offset=1, member="m", wait_ms=30000))
    sql(dsn, "SELECT pgcursus.drop_user('eve')")
    for stream in open_streams:
        with stream:
            assert stream.end() == {"reason": "removed", "offset": "1"}
    waiting.sock.settimeout(20)  # shorter than the long poll
    assert not waiting.response(request).batch.records
    rejected(waiting, "LIST", {}, "authentication_failed", principal="eve")
    add_user(dsn, "eve")
    wait_until(lambda: all(may_log_in(broker, "eve") for broker in sasl_brokers), what="a new user of that name")
    rejected(waiting, "LIST", {}, "authentication_failed", principal="eve")
    assert log_in(waiting, "eve").call("LIST")


@pytest.mark.slow
def test_acl_hosts_match_any_spelling_of_an_address(start_broker, database, users_file):
    """A deny ACL for the address also ends its streams."""
    broker = start_broker(database, enable_sasl=True, sasl_users=users_file, listen="[::1]:0")
    with broker.client() as boss, broker.client() as client:
        log_in(boss, "boss").call("CREATE", topic="t", partitions=1)
        boss.publish("t", "a")
        log_in(client, "spy")
        [stream] = streams([broker], "t", "spy")
        assert stream.payloads(1) == [b"a"]
        for host, sees in (("*", True), ("0:0::1", False)):
            sql(
                database,
                f"SELECT pgcursus.add_acl_entry('topic', 't', 'User:spy', 'all', '{'allow' if sees else 'deny'}',"
                f" host => '{host}')",
            )
            wait_until(
                lambda sees=sees: ("t" in client.call("LIST").text.split("topics=")[-1]) == sees,
                what=f"the entry for {host}",
            )
        boss.publish("t", "secret")
        with stream:
            assert stream.end() == {"reason": "removed", "offset": "1"}


def add_user(dsn, name, permissions="topic.read,group"):
    set_user(dsn, name, permissions, f"token-of-{name}")


def may_log_in(broker, name):
    with broker.client() as client:
        try:
            log_in(client, name)
            return True
        except BrokerError as error:
            assert error.code == "authentication_failed", error
            return False


# ---- the database records that authentication is required ----------------------------------------


@pytest.mark.slow
def test_authentication_is_required_even_if_one_broker_lacks_the_setting(start_broker, database, users_file):
    open_broker = start_broker(database)
    with open_broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        with Stream(open_broker, "t") as stream:
            client.publish("t", "a")
            assert stream.payloads(1) == [b"a"]
            strict_broker = start_broker(database, enable_sasl=True, sasl_users=users_file)
            assert stream.end()["reason"] == "removed", "a running broker is notified"
        rejected(client, "LIST", {}, "authentication_required", command="LIST")
    add_user(database, "eve")
    later_broker = start_broker(database)
    assert any("enable_sasl is off" in event["message"] for event in later_broker.events())
    with later_broker.client() as client:
        rejected(client, "LIST", {}, "authentication_required", command="LIST")
        assert log_in(client, "eve").call("LIST").text == "OK count=1 topics=t"
    strict_broker.stop()
    sql(database, "SELECT pgcursus.waive_authentication()")
    with later_broker.client() as client:
        wait_until(lambda: error_of(client, "LIST", {}) is None, what="the waiver")
    assert any("EVERY CLIENT IS AN ADMINISTRATOR" in event["message"] for event in later_broker.events())


# ---- failed logins -------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_password_guessing_flood_delays_no_other_user(start_broker, database):
    broker = start_broker(database, enable_sasl=True)
    for name in ("victim", "eve"):
        add_user(database, name)
    wait_until(lambda: may_log_in(broker, "victim"), what="the users")
    guessers = [broker.client() for _ in range(50)]
    for number, client in enumerate(guessers):
        for attempt in range(20):
            client.send("AUTH", {"principal": "victim", "token": f"guess {number}.{attempt}"})
    with broker.client() as client:
        log_in(client, "eve")  # a first login, which needs a password hash
    rejections = metric_of(broker, 'pgcursus_logins_total{outcome="rejected"}')
    assert rejections < len(guessers) * 20 / 2, "the login completes before most guesses are checked"
    for client in guessers:
        client.close()
    lines = [event for event in broker.events() if "authentication failed" in event["message"]]
    assert [(line["address"], line["principal"]) for line in lines] == [
        ("127.0.0.1", "victim")
    ], "the failure is logged once"


def test_a_pattern_gains_only_topics_that_all_members_may_read(as_user, new_name):
    boss, ledger, spy = map(as_user, USERS)
    stem, group = new_name(), new_name()
    pattern = dict(group=group, pattern=f"{stem}.*", resubscribe="true")

    def topics(client):
        return [
            name.removeprefix(stem) for name in client.call("REGISTER_GROUP", **pattern).ok_fields["topics"].split(",")
        ]

    boss.call("CREATE", topic=f"{stem}.a", partitions=1)
    assert topics(spy) == [".a"]
    member = spy.call("JOIN_GROUP", group=group, member="m").ok_fields["member"]
    boss.call("CREATE", topic=f"{stem}.b", partitions=1)
    boss.call("CREATE", topic=f"{stem}.secret", partitions=1, **POLICY)
    assert topics(ledger) == topics(spy) == [".a", ".b"]
    spy.call("LEAVE_GROUP", group=group, member=member)
    assert topics(spy) == [".a", ".b"]
    ledger.call("JOIN_GROUP", group=group, member="m")
    assert topics(ledger) == [".a", ".b", ".secret"]
    with pytest.raises(BrokerError) as caught:
        topics(spy)
    assert "secret" not in str(caught.value) and topics(ledger) == [".a", ".b", ".secret"]
