"""Kafka authentication (PLAIN, SCRAM, certificates, delegation tokens), ACLs and quotas."""

import contextlib
import json
import select
import ssl
import struct

import pytest

import kafka_wire
import srwv_wire
from certificates import CertificateAuthority
from credentials import log_in, set_user
from crs2client import BrokerError
from group_member import Member, set_generous_timeouts
from harness import SLOWNESS, SqlSession, sql, wait_until
from kafka_wire import MINUTES
from programs import output_of

USERS = [
    {"principal": "root", "token": "root-token", "permissions": ["*"]},
    {"principal": "ann", "token": "secret", "permissions": ["topic.read", "group"]},
    {"principal": "eve", "token": "curious", "permissions": ["topic.read", "group", "transaction"]},
]


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return CertificateAuthority(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def shared_logins(cluster, scratch, tmp_path_factory, ca):
    from fleet import Fleet

    users = tmp_path_factory.mktemp("users") / "users.yaml"
    users.write_text(json.dumps(USERS))
    certificate, key = ca.issue("localhost")
    fleet, dsn = Fleet(scratch), cluster.create_database()
    yield [
        fleet.start(dsn, enable_sasl=True, sasl_users=users),
        fleet.start(dsn, use_tls=True, tls_cert_path=certificate, tls_key_path=key, tls_ca_path=ca.certificate),
    ]
    fleet.stop()


@pytest.fixture
def brokers(shared_logins):
    yield shared_logins
    for broker in shared_logins:
        broker.check()


def test_srwv_and_kafka_share_quotas(start_broker, database, new_name):
    broker = start_broker(database, enable_sasl=True, sasl_users=json.dumps(USERS))
    kafka, topic = log_in(broker, "PLAIN", "root", "root-token"), new_name()
    rates = {"produce_rate_limit": 20000, "fetch_rate_limit": -1, "request_rate_limit": -1}
    app = [{"entity_type": "client-id", "entity_name": "app"}]
    default_user = [{"entity_type": "user", "match_type": 1, "match": None}]
    with srwv_wire.Client(broker.listen) as client, srwv_wire.Client(broker.listen) as writer:
        for connection in (client, writer):
            connection.call("authenticate", principal="root", token="root-token")
        client.call("set_quota_config", **rates, enabled=-1)
        assert client.call("get_quota_config") == {"error_code": 0, **rates, "enabled": True}
        assert kafka.call("describe_client_quotas", 1, components=default_user)["entries"][0]["values"] == [
            {"key": "producer_byte_rate", "value": 20000.0}
        ]
        kafka.call(
            "alter_client_quotas", 1, entries=[{"entity": app, "ops": [{"key": "consumer_byte_rate", "value": 5000.0}]}]
        )
        writer.begin("produce", topic=topic, records=[(None, bytes(1000000))])

        def listed():
            return {
                row["client_id"]: (row["produce_rate"], row["fetch_rate"], row["is_throttled"])
                for row in client.call("list_client_quotas")["clients"]
            }

        limits = {"*": (20000, -1, False), "/app": (20000, 5000, False)}
        wait_until(lambda: listed() == {**limits, "root": (20000, -1, True)}, what="a throttled producer")
        root, ann = client.call("describe_client_quotas", client_ids=["root", "ann"])["clients"]
        assert root["produce_tokens"] < 0 < root["last_activity_ms"] and root["is_throttled"]
        assert client.call("describe_client_quota", client_id="ann")["clients"] == [ann]
        assert (ann["produce_tokens"], ann["fetch_tokens"], ann["last_activity_ms"]) == (20000, -1, 0)

        client.call("set_quota_config", **{**rates, "produce_rate_limit": -1}, enabled=0)
        assert client.call("get_quota_config") == {"error_code": 0, **rates, "enabled": False}
        assert client.call("list_client_quotas")["clients"] == []
        assert client.error_code("set_quota_config", **{**rates, "request_rate_limit": 0}, enabled=1) == 50
        client.call("set_quota_config", **{**rates, "produce_rate_limit": 2**63 - 1}, enabled=-1)
        assert client.call("get_quota_config")["produce_rate_limit"] == -1
        client.call("set_long_quota_config", enabled=True, producer_bytes_per_second=-1, consumer_bytes_per_second=-1)
        assert client.call("get_quota_config") == {"error_code": 0, **rates, "produce_rate_limit": -1, "enabled": True}
    kafka.close()


def test_a_delegation_token_acts_for_its_owner(brokers, new_name):
    """The token works in every protocol until it expires."""
    topic = new_name()
    with brokers[0].client() as root:
        root.call("AUTH", principal="root", token="root-token")
        root.call("CREATE", topic=topic, partitions=1, auth_policy="acl", read_acl="ann", write_acl="root")
    with srwv_wire.Client(brokers[0].listen) as ann, srwv_wire.Client(brokers[0].listen) as other, brokers[
        0
    ].client() as crs2:
        ann.call("authenticate", principal="ann", token="secret")
        created = ann.call(
            "create_delegation_token", owner_type=None, owner_name=None, renewers=[{"type": "User", "name": "eve"}]
        )
        assert (created["owner_name"], created["max_ms"] - created["issue_ms"]) == ("ann", 7 * 86400000)
        assert ann.error_code("create_delegation_token", owner_type="Group", owner_name="ann") == 2
        assert (
            ann.error_code("create_delegation_token", owner_name="ann", renewers=[{"type": "User", "name": "eve"}] * 11)
            == 2
        )
        login = {"principal": created["token_id"], "token": created["hmac"].hex()}
        assert other.error_code("authenticate", **{**login, "token": created["hmac"].hex().upper()}) == 6
        other.call("authenticate", **login)
        assert (
            other.error_code("fetch", topic=topic, max_wait_ms=0),
            other.error_code("produce", topic=topic, records=[(None, b"x")]),
        ) == (0, 7)
        assert (
            other.error_code("create_delegation_token", owner_type=None, owner_name=None) == 7
        ), "a delegation token cannot create another"
        assert other.error_code("describe_delegation_tokens") == 7
        crs2.call("AUTH", **login)
        assert topic in crs2.call("LIST").text
        log_in(brokers[0], "SCRAM-SHA-512", *login.values()).close()

        assert [
            row["token_id"]
            for row in ann.call("describe_delegation_tokens", owners=[{"type": "User", "name": "ann"}])["tokens"]
        ] == [created["token_id"]]
        with srwv_wire.Client(brokers[0].listen) as eve:
            eve.call("authenticate", principal="eve", token="curious")
            assert (
                eve.call("renew_delegation_token", hmac=created["hmac"], period_ms=7200000)["expiry_ms"]
                < created["expiry_ms"]
            )
            eve.call("expire_delegation_token", hmac=created["hmac"], period_ms=-1)
            assert eve.error_code("renew_delegation_token", hmac=created["hmac"]) == 2
        assert other.error_code("fetch", topic=topic, max_wait_ms=0) == 6
        with pytest.raises(BrokerError, match="authentication_failed"):
            crs2.call("AUTH", **login)


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_sasl_accepts_only_the_correct_password(brokers, mechanism):
    for _ in range(2):  # the second login uses the cache
        client = log_in(brokers[0], mechanism, "root", "root-token")
        assert client.call("metadata", 12, topics=[])["cluster_id"]
        assert client.call("sasl_handshake", 1, mechanism=mechanism)["error_code"] == 34
        client.close()
    for user, password in (("root", "secret"), ("unknown_user", "secret"), ("", "")):
        assert user == "" and mechanism != "PLAIN" or log_in(brokers[0], mechanism, user, password) is None


def test_requests_before_authentication_close_the_connection(brokers):
    client = kafka_wire.Client(brokers[0].listen)
    assert client.call("api_versions", 3, client_software_name="t", client_software_version="1")["error_code"] == 0
    assert client.call("sasl_handshake", 1, mechanism="GSSAPI") == {
        "error_code": 33,
        "mechanisms": ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"],
    }
    with pytest.raises((EOFError, ConnectionError)):
        client.call("metadata", 12, topics=[])
    client.close()


def test_sasl_handshake_v0_is_followed_by_unframed_tokens(brokers):
    client = kafka_wire.Client(brokers[0].listen)
    assert client.call("sasl_handshake", 0, mechanism="PLAIN")["error_code"] == 0
    client.socket.sendall(struct.pack(">i", 16) + b"\0root\0root-token")
    assert client.receive(4) == b"\0\0\0\0"
    assert client.call("metadata", 12, topics=[])["cluster_id"]
    client.close()


def test_a_client_certificate_authenticates_its_user(brokers, ca):
    """This broker lacks enable_sasl and learns from the database that authentication is required."""
    set_user(brokers[0].dsn, "carol", "admin", "unused")

    def error_of(name):
        context = ssl.create_default_context(cafile=ca.certificate)
        context.load_cert_chain(*ca.issue(name, alternative=f"DNS:{name}"))
        client = kafka_wire.Client(brokers[1].listen)
        client.socket = context.wrap_socket(client.socket, server_hostname="localhost")
        try:
            return client.call(
                "create_topics",
                5,
                topics=[{"name": name, "num_partitions": 1, "replication_factor": 1}],
                timeout_ms=MINUTES,
            )["topics"][0]["error_code"]
        except (EOFError, ConnectionError):
            return "closed"
        finally:
            client.close()

    wait_until(lambda: error_of("carol") in (0, 36), what="carol")
    assert error_of("dave") == "closed"


def make_topic(admin, name):
    created = admin.call(
        "create_topics", 7, topics=[{"name": name, "num_partitions": 1, "replication_factor": 1}], timeout_ms=MINUTES
    )
    assert created["topics"][0]["error_code"] == 0
    return name


def test_acls_apply_to_every_protocol(brokers, new_name):
    admin, ann = log_in(brokers[0], "PLAIN", "root", "root-token"), log_in(brokers[0], "PLAIN", "ann", "secret")
    topic = make_topic(admin, new_name())

    def sees():
        with brokers[0].client() as client:
            client.call("AUTH", principal="ann", token="secret")
            listed = topic in client.call("LIST").text
        offsets = ann.call(
            "list_offsets", 9, replica_id=-1, topics=[{"name": topic, "partitions": [{"timestamp": -1}]}]
        )
        assert (offsets["topics"][0]["partitions"][0]["error_code"] == 29) != listed
        return listed

    entry = {"resource_type": 2, "resource_name": topic, "resource_pattern_type": 3, "host": "*", "operation": 3}
    assert sees()
    assert admin.call(
        "create_acls",
        3,
        creations=[
            {**entry, "principal": "User:bob", "permission_type": 3},
            {**entry, "principal": "bob", "permission_type": 3},
            {**entry, "principal": "User:bob", "permission_type": 1},
        ],
    )["results"] == [
        {"error_code": 0, "error_message": None},
        {"error_code": 42, "error_message": 'invalid ACL principal "bob": expected the form User:NAME'},
        {"error_code": 42, "error_message": "invalid ACL permission type 1: expected a specific, supported value"},
    ]
    assert not sees(), "one ACL denies the topic to all other users"
    admin.call(
        "create_acls",
        3,
        creations=[
            {
                **entry,
                "resource_name": topic[:-1],
                "resource_pattern_type": 4,
                "operation": 2,
                "principal": "User:*",
                "permission_type": 3,
            }
        ],
    )
    assert sees()
    admin.call("create_acls", 3, creations=[{**entry, "principal": "User:ann", "operation": 2, "permission_type": 2}])
    assert not sees(), "deny overrides allow"
    any_principal = {"principal_filter": None, "host_filter": None, "operation": 1, "permission_type": 1}
    found = admin.call(
        "describe_acls", 3, resource_type_filter=2, resource_name_filter=topic, pattern_type_filter=2, **any_principal
    )["resources"]
    assert [(r["resource_name"], [a["principal"] for a in r["acls"]]) for r in found] == [
        (topic[:-1], ["User:*"]),
        (topic, ["User:ann", "User:bob"]),
    ]
    gone = admin.call(
        "delete_acls",
        3,
        filters=[{"resource_type_filter": 1, "resource_name_filter": topic, "pattern_type_filter": 2, **any_principal}],
    )
    assert len(gone["filter_results"][0]["matching_acls"]) == 3
    assert sees()
    assert (
        ann.call("describe_acls", 3, resource_type_filter=1, pattern_type_filter=1, **any_principal)["error_code"] == 31
    )
    admin.close()
    ann.close()


@pytest.mark.parametrize(
    "allowed, denied, error",
    [("127.0.0.0/8", "127.0.1.0/24", 0), ("127.0.0.0/8", "127.0.0.0/31", 29), ("::/0", "10.0.0.0/8", 29)],
)
def test_an_acl_applies_to_a_range_of_addresses(brokers, new_name, allowed, denied, error):
    admin, ann = log_in(brokers[0], "PLAIN", "root", "root-token"), log_in(brokers[0], "PLAIN", "ann", "secret")
    topic = make_topic(admin, new_name())
    entry = {"resource_type": 2, "resource_name": topic, "resource_pattern_type": 3, "operation": 2}
    for permission, host in ((3, allowed), (2, denied)):
        creations = [entry | {"principal": "User:ann", "host": host, "permission_type": permission}]
        assert admin.call("create_acls", 3, creations=creations)["results"][0]["error_code"] == 0
    assert ann.call("metadata", 12, topics=[{"name": topic}])["topics"][0]["error_code"] == error
    admin.close()
    ann.close()


def test_a_user_name_with_a_comma_is_not_a_list_of_users(brokers, new_name):
    user, topic = "Doe, Jane", new_name()
    set_user(brokers[0].dsn, user, "topic.read", "password")
    policy = json.dumps({"auth_policy": "acl", "read_acl": user.split(",")})
    sql(brokers[0].dsn, f"SELECT pgcursus.create_topic('{topic}', 1, '{policy}')")
    client = wait_until(lambda: log_in(brokers[0], "SCRAM-SHA-256", user, "password"))
    fetched = client.call("fetch", 11, topics=[{"topic": topic, "partitions": [{}]}])
    assert fetched["responses"][0]["partitions"][0]["error_code"] == 29
    client.close()


def test_an_acl_that_would_break_an_outbox_is_rejected(brokers, new_name):
    admin = log_in(brokers[0], "PLAIN", "root", "root-token")
    topic = make_topic(admin, new_name())
    sql(
        brokers[0].dsn,
        f"""CREATE ROLE invoicing IN ROLE pgcursus_writer; CREATE TABLE invoices (id int);
                          ALTER TABLE invoices OWNER TO invoicing; SELECT pgcursus.outbox('invoices', '{topic}')""",
    )
    [result] = admin.call(
        "create_acls",
        3,
        creations=[
            {
                "resource_type": 2,
                "resource_name": topic,
                "resource_pattern_type": 3,
                "host": "*",
                "operation": 3,
                "principal": "User:bob",
                "permission_type": 3,
            }
        ],
    )["results"]
    sql(brokers[0].dsn, "DROP TABLE invoices; DROP ROLE invoicing")
    assert result["error_code"] == 44 and "public.invoices" in result["error_message"]  # POLICY_VIOLATION
    admin.close()


def test_a_delayed_share_fetch_gets_no_records_after_access_is_revoked(brokers, new_name):
    admin, eve = log_in(brokers[0], "PLAIN", "root", "root-token"), log_in(brokers[0], "PLAIN", "eve", "curious")
    topic = make_topic(admin, new_name())
    member = {"group_id": new_name(), "member_id": "m"}
    set_generous_timeouts(admin, member["group_id"])
    joined = eve.call("share_group_heartbeat", 1, **member, member_epoch=0, subscribed_topic_names=[topic])
    topics = [
        {"topic_id": joined["assignment"]["topic_partitions"][0]["topic_id"], "partitions": [{"partition_index": 0}]}
    ]
    eve.call("share_fetch", 2, **member, share_session_epoch=0, max_wait_ms=0, max_records=9, topics=topics)
    # The fetch is delayed once its first query has found nothing. A lock makes that query last until it is seen.
    running = "SELECT 1 FROM pg_stat_activity WHERE state = 'active' AND query ~ '^/[*] broker.*share_member_acquire'"
    dsn = brokers[0].dsn
    with SqlSession(dsn) as session:
        session.run("BEGIN; LOCK TABLE pgcursus_internal.group_members")
        eve.begin("share_fetch", 2, dict(**member, share_session_epoch=1, max_wait_ms=MINUTES, max_records=9))
        wait_until(lambda: sql(dsn, running + " AND wait_event_type = 'Lock'"), what="the first query")
        session.run("COMMIT")
        wait_until(lambda: not sql(dsn, running), what="the end of the first query")
    admin.call(
        "create_acls",
        3,
        creations=[
            {
                "resource_type": 2,
                "resource_name": topic,
                "resource_pattern_type": 3,
                "host": "*",
                "operation": 2,
                "principal": "User:eve",
                "permission_type": 2,
            }
        ],
    )
    with brokers[0].client() as root:
        root.call("AUTH", principal="root", token="root-token")
        root.publish(topic, "secret")
    response = eve.finish()
    assert (response["error_code"], response["responses"]) == (0, [])
    [rejected] = eve.call("share_fetch", 2, **member, share_session_epoch=2, max_wait_ms=0, max_records=9)["responses"]
    assert rejected["partitions"][0]["error_code"] == 29
    admin.close()
    eve.close()


def test_srwv_and_kafka_share_acls(brokers, new_name):
    kafka, topic = log_in(brokers[0], "PLAIN", "root", "root-token"), new_name()
    entry = {
        "resource_type": 1,
        "resource_name": topic,
        "pattern_type": 2,
        "principal": "User:ann",
        "host": None,
        "operation": 2,
        "permission": 2,
    }
    kafka_acl = {
        "resource_type": 2,
        "resource_name": topic,
        "resource_pattern_type": 3,
        "principal": "User:bob",
        "host": "::1",
        "operation": 4,
        "permission_type": 2,
    }
    any_principal = {"principal": None, "host": None}
    with srwv_wire.Client(brokers[0].listen) as client:
        client.call("authenticate", principal="root", token="root-token")
        assert client.call("create_acls", entries=[entry, {**entry, "permission": 0}, {**entry, "operation": 12}])[
            "results"
        ] == [{"error_code": 0, "message": None}] + [
            {"error_code": 2, "message": f"invalid ACL {field}: expected a specific, supported value"}
            for field in ("permission type 0", "operation 12")
        ]
        kafka.call("create_acls", 3, creations=[kafka_acl])
        shown = [
            {**entry, "pattern_type": 1, "principal": "User:bob", "host": "::1", "operation": 3, "permission": 1},
            {**entry, "host": "*"},
        ]
        assert client.call("describe_acls", resource_name=topic.upper(), **any_principal)["acls"] == shown
        assert client.error_code("describe_acls", permission=3) == 41
        assert client.call("delete_acls", resource_name=topic, operation=2, **any_principal)["acls"] == shown[1:]
    left = kafka.call(
        "describe_acls",
        3,
        resource_type_filter=1,
        resource_name_filter=topic,
        pattern_type_filter=1,
        principal_filter=None,
        host_filter=None,
        operation=1,
        permission_type=1,
    )["resources"]
    assert [(r["pattern_type"], r["acls"]) for r in left] == [
        (3, [{name: kafka_acl[name] for name in ("principal", "host", "operation", "permission_type")}])
    ]
    kafka.close()


def test_group_and_transactional_id_acls_apply_to_crs2(brokers, new_name):
    admin, name = log_in(brokers[0], "PLAIN", "root", "root-token"), new_name()
    make_topic(admin, name)
    wanted = {
        "REGISTER_GROUP": {"topic": name, "group": name},
        "LIST_GROUPS": {},
        "FETCH_OFFSET": {"topic": name, "group": name, "partition": 0},
        "INIT_PRODUCER_ID": {"txn": name},
    }

    def responses(client):
        for command, fields in wanted.items():
            try:
                yield name in client.call(command, **fields).text or command == "FETCH_OFFSET"
            except BrokerError as error:
                yield error.code

    with brokers[0].client() as client:
        client.call("AUTH", principal="eve", token="curious")
        assert list(responses(client)) == [True] * 4
        entry = {"resource_name": name, "resource_pattern_type": 3, "host": "*", "operation": 2, "permission_type": 3}
        admin.call(
            "create_acls", 3, creations=[{**entry, "resource_type": kind, "principal": "User:ann"} for kind in (3, 5)]
        )
        assert list(responses(client)) == [
            "NOT_AUTHORIZED_FOR_TOPIC",
            False,
            "NOT_AUTHORIZED_FOR_TOPIC",
            "NOT_AUTHORIZED_FOR_OPERATION",
        ]
    admin.close()


def test_deleting_a_group_requires_read_access_to_its_topics(brokers, new_name):
    name, group = new_name(), {"group_id": new_name()}
    with brokers[0].client() as root:
        root.call("AUTH", principal="root", token="root-token")
        root.call("CREATE", topic=name, partitions=1, auth_policy="acl", read_acl="root", write_acl="root")
        root.call("REGISTER_GROUP", topic=name, group=group["group_id"])
        eve = log_in(brokers[0], "PLAIN", "eve", "curious")
        assert eve.call("delete_groups", 2, groups_names=[group["group_id"]])["results"][0]["error_code"] == 30
        admin = log_in(brokers[0], "PLAIN", "root", "root-token")
        partition = {
            "partition_index": 0,
            "committed_offset": 0,
            "committed_leader_epoch": -1,
            "committed_metadata": "",
        }
        admin.call(
            "offset_commit",
            7,
            **group,
            generation_id_or_member_epoch=-1,
            member_id="",
            group_instance_id=None,
            topics=[{"name": name, "partitions": [partition]}],
        )
        seen = [
            len(client.call("offset_fetch", 7, **group, topics=None, require_stable=False)["topics"])
            for client in (admin, eve)
        ]
        assert seen == [1, 0], "offsets of unreadable topics are hidden"
        admin.close()
        eve.close()
        with srwv_wire.Client(brokers[0].listen) as client:
            client.call("authenticate", principal="eve", token="curious")
            assert [
                client.error_code(request, **group) for request in ("describe_group", "get_group_lag", "delete_group")
            ] == [19] * 3
            client.call("authenticate", principal="root", token="root-token")
            assert client.error_code("delete_group", **group) == 0


def test_joining_a_share_group_requires_read_access_to_its_topics(brokers, new_name):
    """Otherwise a user could add an unreadable topic to a group and so lock out its members."""
    secret, group = new_name(), {"group_id": new_name(), "member_id": "m"}
    with brokers[0].client() as root:
        root.call("AUTH", principal="root", token="root-token")
        root.call("CREATE", topic=secret, partitions=1, auth_policy="acl", read_acl="root", write_acl="root")
    with contextlib.closing(log_in(brokers[0], "PLAIN", "root", "root-token")) as admin:
        set_generous_timeouts(admin, group["group_id"])
    eve = log_in(brokers[0], "PLAIN", "eve", "curious")
    assert eve.call("share_group_heartbeat", 1, **group, subscribed_topic_names=[secret])["error_code"] == 29
    assert (
        eve.call("share_group_describe", 1, group_ids=[group["group_id"]])["groups"][0]["error_code"] == 69
    ), "the group was not created"
    assert eve.call("share_group_heartbeat", 1, **group, subscribed_topic_names=[new_name()])["error_code"] == 0
    moved = eve.call(
        "alter_share_group_offsets",
        0,
        group_id=group["group_id"],
        topics=[{"topic_name": secret, "partitions": [{"partition_index": 0}]}],
    )
    assert moved["error_code"] == 68
    assert eve.call("share_group_heartbeat", 1, **group, member_epoch=-1)["error_code"] == 0
    moved = eve.call(
        "alter_share_group_offsets",
        0,
        group_id=group["group_id"],
        topics=[{"topic_name": secret, "partitions": [{"partition_index": 0}]}],
    )
    assert moved["responses"][0]["partitions"][0]["error_code"] == 29
    eve.close()


def test_a_producer_over_its_quota_is_throttled(start_broker, database, new_name):
    broker = start_broker(database, enable_sasl=True, sasl_users=json.dumps(USERS), movable_clock=True)
    admin = log_in(broker, "PLAIN", "root", "root-token")
    topic = make_topic(admin, new_name())
    entity = [{"entity_type": "client-id", "entity_name": "test"}]
    alter = {"entity": entity, "ops": [{"key": "producer_byte_rate", "value": 1000.0}]}
    assert (
        admin.call("alter_client_quotas", 1, entries=[alter, {**alter, "ops": [{"key": "x", "value": 1.0}]}])[
            "entries"
        ][1]["error_code"]
        == 42
    )
    found = admin.call(
        "describe_client_quotas", 1, components=[{"entity_type": "client-id", "match_type": 0, "match": "test"}]
    )
    assert found["entries"] == [{"entity": entity, "values": [{"key": "producer_byte_rate", "value": 1000.0}]}]

    def send(size):
        response = admin.call(
            "produce",
            9,
            acks=1,
            timeout_ms=MINUTES,
            topic_data=[{"name": topic, "partition_data": [{"records": {"records": [["k", "v" * size]]}}]}],
        )
        return response["throttle_time_ms"]

    throttle_ms = wait_until(lambda: send(50_000), what="the quota")
    assert throttle_ms == 30000, "the maximum"
    admin.begin("metadata", 12, {"topics": []})
    assert not select.select([admin.socket], [], [], 0.2)[0], "the next request waits"
    broker.advance_clock(throttle_ms / 1000)
    assert admin.finish()["cluster_id"]
    admin.close()


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_librdkafka_authenticates(brokers, mechanism):
    with contextlib.closing(log_in(brokers[0], "PLAIN", "root", "root-token")) as client:
        wait_until(lambda: len(client.call("metadata", 12, topics=[])["brokers"]) == 2, what="both brokers")
    settings = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": mechanism,
        "sasl.username": "root",
        "sasl.password": "root-token",
    }
    options = [word for name, value in settings.items() for word in ("-X", f"{name}={value}")]
    metadata = output_of("kcat", "-b", brokers[0].listen, "-L", "-J", "-m", 10 * SLOWNESS, *options)
    assert len(json.loads(metadata)["brokers"]) == 2


def test_produce_reports_why_the_topic_lookup_failed(brokers, new_name):
    admin, ann = log_in(brokers[0], "PLAIN", "root", "root-token"), log_in(brokers[0], "PLAIN", "ann", "secret")
    topic, missing = make_topic(admin, new_name()), new_name()

    def produce(client, name):
        partition = client.produce_batch(name, {"records": [["k", "v"]]}, acks=1)
        return partition["error_code"], partition["error_message"]

    assert produce(ann, topic) == (29, f'permission denied to write to topic "{topic}"')
    assert produce(admin, missing) == produce(admin, "a b") == (3, "topic does not exist")
    admin.close()
    ann.close()


def test_a_regex_subscription_follows_the_acls_of_its_member(brokers, new_name):
    admin, ann = log_in(brokers[0], "PLAIN", "root", "root-token"), log_in(brokers[0], "PLAIN", "ann", "secret")
    prefix = new_name()
    hidden = [make_topic(admin, prefix + suffix) for suffix in ("-a", "-b")][1]
    set_generous_timeouts(admin, prefix)
    member = Member(ann, prefix, "m", subscribed_topic_regex=prefix + "-.").heartbeat().step().step()
    assert len(member.assigned) == 2
    entry = {"resource_type": 2, "resource_name": hidden, "resource_pattern_type": 3, "host": "*", "operation": 3}
    admin.call("create_acls", 3, creations=[{**entry, "principal": "User:bob", "permission_type": 3}])
    wait_until(lambda: len(member.step().assigned) == 1, every=0.2)
    assert member.send(subscribed_topic_names=[hidden])["error_code"] == 29  # TOPIC_AUTHORIZATION_FAILED


def test_a_member_never_receives_a_hidden_topic_that_another_member_has_matched(brokers, new_name):
    admin, ann = log_in(brokers[0], "PLAIN", "root", "root-token"), log_in(brokers[0], "PLAIN", "ann", "secret")
    prefix = new_name()
    entry = {"resource_type": 2, "resource_name": prefix + "-a", "resource_pattern_type": 3, "host": "*"}
    admin.call("create_acls", 3, creations=[{**entry, "operation": 3, "principal": "User:bob", "permission_type": 3}])
    set_generous_timeouts(admin, prefix)
    allowed, denied = (
        Member(client, prefix, name, subscribed_topic_regex=prefix + "-.").heartbeat()
        for client, name in ((admin, "allowed"), (ann, "denied"))
    )
    admin.call("create_topics", 7, topics=[{"name": prefix + "-a", "num_partitions": 2, "replication_factor": 1}])
    assert denied.step().assigned == set()
    wait_until(lambda: allowed.step().assigned)
    interval = [{"name": "consumer.assignment.interval.ms", "value": "15000"}]
    resource = {"resource_type": 32, "resource_name": prefix, "configs": interval}
    assert admin.call("incremental_alter_configs", 1, resources=[resource])["responses"][0]["error_code"] == 0

    def has_both_partitions():
        assert denied.step().assigned == set()  # repeated, because the broker's cache may answer the first ones
        return len(allowed.step().assigned) == 2

    wait_until(has_both_partitions)
