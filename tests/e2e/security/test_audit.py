"""The audit log names the client of every protocol. tests/sql/audit tests which changes are recorded."""

import base64
import json
import socket

import pytest

import srwv_wire
from api_client import Api
from credentials import log_in
from crs2client import BrokerError
from harness import sql, wait_until

USERS = json.dumps(
    [
        {"principal": "boss", "token": "boss-password", "permissions": ["*"]},
        {"principal": "reader", "token": "reader-password", "permissions": ["topic.read"]},
    ]
)


@pytest.fixture(scope="module")
def audited(cluster, scratch):
    from fleet import Fleet

    fleet = Fleet(scratch)
    yield fleet.start(cluster.create_database(), enable_sasl=True, sasl_users=USERS)
    fleet.stop()


def events(broker, condition):
    columns = "concat_ws(' ', principal, address, protocol, operation, outcome)"
    return [
        row[0]
        for row in sql(broker.dsn, f"SELECT {columns} FROM pgcursus.audit_log WHERE {condition} ORDER BY event_id")
    ]


def crs2_client(broker, user):
    client = broker.client()
    client.call("AUTH", principal=user, token=f"{user}-password")
    return client


def http_client(broker, user):
    return Api(broker, Authorization="Basic " + base64.b64encode(f"{user}:{user}-password".encode()).decode())


def test_a_change_is_recorded_and_logged_with_its_client(audited):
    with crs2_client(audited, "boss") as client:
        client.call("CREATE", topic="by-crs2", partitions=1)
        client.publish("by-crs2", "not recorded")
    assert http_client(audited, "boss").post("/topics", {"topic": "by-http"})[0] == 204
    with srwv_wire.Client(audited.listen) as client:
        client.call("authenticate", principal="boss", token="boss-password")
        client.call("create_topic", name="by-srwv", partitions=1)
    kafka = log_in(audited, "PLAIN", "boss", "boss-password")
    kafka.call("delete_topics", 1, topic_names=["by-crs2", "by-mistake"], timeout_ms=30000)
    kafka.close()
    assert events(audited, "object_name LIKE 'by-%' AND outcome = 'ok'") == [
        "boss 127.0.0.1 crs2 create_topic ok",
        "boss 127.0.0.1 http create_topic ok",
        "boss 127.0.0.1 srwv create_topic ok",
        "boss 127.0.0.1 kafka delete_topic ok",
    ]
    logged = [(e["principal"], e["operation"]) for e in audited.events() if e.get("object_name") == "by-crs2"]
    assert logged == [("boss", "create_topic"), ("boss", "delete_topic")]


def test_padding_does_not_hide_a_change(audited):
    configs = [{"key": f"p{number}", "value": "x" * 900} for number in range(6)]
    configs.append({"key": "retention.ms", "value": "1234"})
    with srwv_wire.Client(audited.listen) as client:
        client.call("authenticate", principal="boss", token="boss-password")
        client.call("create_topic", name="padded", partitions=1)
        client.call("alter_config", topic="padded", configs=configs)
    for config in configs:
        condition = "object_name = 'padded' AND details ->> '{key}' = '{value}'".format(**config)
        assert events(audited, condition) == ["boss 127.0.0.1 srwv alter_topic_configs ok"]
    assert any("1234" in event.get("details", "") for event in audited.events())


def test_reading_records_in_the_console_is_recorded(audited):
    assert http_client(audited, "boss").post("/topics", {"topic": "shown"})[0] == 204
    http_client(audited, "reader").get("/topics/shown/records")
    condition = "object_name = 'shown' AND principal = 'reader'"
    wait_until(lambda: events(audited, condition) == ["reader 127.0.0.1 http read_records ok"], every=0.2)


def test_a_rejected_change_is_recorded_afterwards(audited):
    with crs2_client(audited, "boss") as client, pytest.raises(BrokerError):
        client.call("DELETE", topic="missing")
    wait_until(
        lambda: events(audited, "object_name = 'missing' AND details ->> 'reason' = 'topic_not_found'"), every=0.2
    )
    assert events(audited, "object_name = 'missing'") == ["boss 127.0.0.1 crs2 delete_topic rejected"]


def test_denials_are_recorded_but_filtered_lists_are_not(audited):
    with crs2_client(audited, "boss") as client:
        client.call("CREATE", topic="closed", partitions=1, auth_policy="acl", read_acl="boss", write_acl="boss")
    kafka = log_in(audited, "PLAIN", "reader", "reader-password")
    kafka.call("metadata", 9, topics=None, include_topic_authorized_operations=True)
    kafka.call("delete_topics", 1, topic_names=["closed"], timeout_ms=30000)
    kafka.close()
    with crs2_client(audited, "reader") as client, pytest.raises(BrokerError):
        client.call("LIST")
        client.consume("closed")
    with srwv_wire.Client(audited.listen) as client, pytest.raises(srwv_wire.Rejected):
        client.call("authenticate", principal="reader", token="reader-password")
        client.fetch("closed")
    assert http_client(audited, "reader").request("GET", "/api/v1/topics/closed/records")[0] == 403
    wait_until(lambda: events(audited, "outcome = 'denied' AND protocol = 'http'"), every=0.2)
    denials = events(audited, "outcome = 'denied' AND principal = 'reader' AND object_name LIKE '%closed%'")
    assert [denial.split()[2] for denial in denials] == ["kafka", "crs2", "srwv", "http"]


@pytest.mark.slow
def test_a_flood_of_denials_is_counted_and_hides_no_login(start_broker, database):
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS)
    with crs2_client(broker, "reader") as client:
        for number in [0] * 10 + list(range(150)):
            with pytest.raises(BrokerError):
                client.publish(f"t{number}", "x")
    assert log_in(broker, "PLAIN", "intruder", "guessed-password") is None
    broker.stop()  # ends the interval
    totals = (
        "SELECT operation = 'suppressed', count(*), sum(occurrences) FROM pgcursus.audit_log WHERE outcome = 'denied'"
    )
    assert sql(database, totals + " GROUP BY 1 ORDER BY 1") == [["f", "101", "110"], ["t", "1", "50"]]
    assert events(broker, "operation = 'login'") == [
        "reader 127.0.0.1 crs2 login ok",
        "intruder 127.0.0.1 kafka login unauthenticated",
    ]
    assert "-password" not in broker.log_text() + str(sql(database, "TABLE pgcursus.audit_log"))


@pytest.mark.slow
def test_the_tokens_of_a_user_share_its_limit_and_users_share_none(start_broker, database):
    names = [f"user{number}" for number in range(6)]
    users = json.dumps([{"principal": name, "token": name, "permissions": []} for name in names])
    broker = start_broker(database, enable_sasl=True, sasl_users=users)
    with srwv_wire.Client(broker.listen) as client:
        client.call("authenticate", principal="user0", token="user0")
        tokens = [client.call("create_delegation_token", owner_type=None, owner_name=None) for _ in range(6)]
    logins = [(token["token_id"], token["hmac"].hex()) for token in tokens] + [(name, name) for name in names]
    for principal, password in logins:
        kafka = wait_until(lambda: log_in(broker, "PLAIN", principal, password), what=principal)
        for half in "ab":
            kafka.call("metadata", 4, topics=[{"name": f"{half}{number}"} for number in range(50)])
        kafka.close()
    broker.stop()  # ends the interval
    rows = """SELECT CASE WHEN principal LIKE 'token-%' THEN 'user0' ELSE principal END, count(*)
                FROM pgcursus.audit_log WHERE outcome = 'denied' AND operation <> 'suppressed' GROUP BY 1 ORDER BY 1"""
    assert sql(database, rows) == [[name, "100"] for name in names]


@pytest.mark.slow
def test_a_flood_from_many_addresses_hides_no_failed_login_of_a_user(start_broker, database):
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS)
    for host in range(2, 8):
        source = (f"127.0.0.{host}", 0)
        for number in range(100):
            with socket.create_connection(("127.0.0.1", int(broker.http.rpartition(":")[2])), None, source) as sock:
                sock.sendall(b"GET /api/v1/topics/t%d HTTP/1.1\r\nHost: localhost\r\n\r\n" % number)
                assert sock.recv(12) == b"HTTP/1.1 401"
    assert log_in(broker, "PLAIN", "intruder", "guess") is log_in(broker, "PLAIN", "boss", "guess") is None
    broker.stop()  # ends the interval
    assert events(broker, "operation = 'login'") == [
        "intruder 127.0.0.1 kafka login unauthenticated",
        "boss 127.0.0.1 kafka login unauthenticated",
    ]
    assert len(events(broker, "operation = 'GET'")) == 501
