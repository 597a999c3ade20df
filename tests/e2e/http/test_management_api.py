"""The console's HTTP API. The pages are tested in tests/console."""

import concurrent.futures
import json
import urllib.parse

import pytest

from api_client import Api
from credentials import set_user
from fleet import HOUR_MS
from harness import SqlSession, metric_of, sql, wait_until

pytestmark = pytest.mark.gate

USERS = json.dumps(
    [
        {"principal": "boss", "token": "secret", "permissions": ["*"]},
        {"principal": "reader", "token": "other", "permissions": ["topic.read"]},
    ]
)


@pytest.fixture
def api(broker):
    return Api(broker)


def test_without_authentication_only_local_same_origin_requests_are_served(api):
    topics = "/api/v1/topics"
    assert api.request("GET", topics)[0] == 200
    assert api.request("GET", topics, Host="evil.example.com")[0] == 403  # DNS rebinding
    assert api.request("GET", topics, X_Forwarded_For="10.0.0.7")[0] == 403
    create = {"topic": "from-elsewhere"}
    assert api.request("POST", topics, create, Origin="http://evil.example.com")[0] == 403
    assert api.request("POST", topics, create, Origin="null")[0] == 403
    assert api.request("POST", topics, create, Content_Type="text/plain")[0] == 403
    assert api.request("GET", "/api/v1/topics/from-elsewhere")[0] == 404
    status, page, headers = api.request("GET", "/console/groups/any")
    assert status == 200 and b"<html" in page and "script-src 'self'" in headers["Content-Security-Policy"]
    assert api.request("GET", "/console/groups/any", If_None_Match=headers["ETag"])[0] == 304


def test_a_topic_s_list_of_principals_is_limited_to_64_kib(api, new_name):
    status, response = api.post("/topics", {"topic": new_name(), "read_acl": ["a" * 65535, "b"]})
    assert status == 400 and '"read_acl" is too long' in response["message"]


def test_the_api_enforces_permissions_and_topic_policies(start_broker, database):
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS, console_url="https://console.example.com")
    api = Api(broker)
    assert api.request("GET", "/api/v1/topics")[0] == 401
    assert api.post("/session", {"principal": "boss", "password": "wrong"})[0] == 401
    status, response, headers = api.request("POST", "/api/v1/session", {"principal": "boss", "password": "secret"})
    cookie = headers["Set-Cookie"]
    assert status == 200 and "admin" in response["permissions"] and "HttpOnly; SameSite=Strict" in cookie
    api.headers["Cookie"] = cookie.partition(";")[0]
    assert api.post("/topics", {"topic": "pay", "auth_policy": "acl", "read_acl": ["boss"]})[0] == 204
    assert api.post("/topics", {"topic": "public"})[0] == 204
    assert api.get("/topics")["total"] == 2
    other = start_broker(database, enable_sasl=True, sasl_users=USERS, console_url="https://console.example.com")
    assert Api(other, **api.headers).get("/topics")["total"] == 2, "every broker accepts the cookie"
    proxied = Api(broker, Host="10.0.0.7:9080").request(
        "POST", "/api/v1/session", {"principal": "boss", "password": "secret"}, X_Forwarded_Host="console.example.com"
    )
    assert "; Secure" in proxied[2]["Set-Cookie"]
    forged = api.headers["Cookie"][:-1] + ("0" if api.headers["Cookie"][-1] != "0" else "1")
    assert api.request("GET", "/api/v1/topics", Cookie=forged)[0] == 401

    reader = Api(broker, Authorization="Basic cmVhZGVyOm90aGVy", Host="console.example.com", X_Forwarded_For="1.2.3.4")
    reader.headers["X-Forwarded-For"] = reader.headers.pop("X_Forwarded_For")
    assert [row["topic"] for row in reader.get("/topics")["topics"]] == ["public"]
    assert reader.request("GET", "/api/v1/topics/pay/records")[0] == 403
    assert reader.request("GET", "/api/v1/topics/public/records")[0] == 200
    assert reader.request("DELETE", "/api/v1/topics/public")[0] == 403
    assert reader.request("GET", "/api/v1/blockers")[0] == 403
    rights = {topic: set(reader.get("/rights", topic=topic)["operations"]) for topic in ("public", "pay")}
    assert "fetch" in rights["public"] - rights["pay"] and not {"delete_topic", "administer"} & rights["public"]
    assert {"fetch", "delete_topic", "administer"} <= set(api.get("/rights", topic="pay")["operations"])


@pytest.mark.slow
def test_console_registry_and_per_topic_metrics_can_be_disabled(start_broker, database, api):
    broker = start_broker(database, enable_console=False, enable_schema_registry=False, metrics_max_series=0)
    for path in "/console/topics", "/api/v1/topics", "/subjects":
        assert (api.request("GET", path)[0], Api(broker).request("GET", path)[0]) == (200, 404)
    sql(
        database,
        "SELECT pgcursus.create_topic('hush'); SELECT pgcursus.publish_now('hush', 'k', 'v');"
        "SELECT pgcursus.commit_offset('hush', 'hush', 0, 0)",
    )
    broker.stop()
    broker = start_broker(database, metrics_max_series=0)  # its first stats collection sees the topic
    wait_until(lambda: metric_of(broker, "pgcursus_metrics_omitted_series"), what="the first stats collection")
    names = [
        line.partition(b"{")[0] for line in Api(broker).request("GET", "/metrics")[1].splitlines() if b"hush" in line
    ]
    assert names == [b"pgcursus_group_lag_seconds"]  # an alert needs it


@pytest.mark.slow
def test_a_password_change_ends_console_sessions(start_broker, database):
    api = Api(start_broker(database, enable_sasl=True, sasl_users=USERS))
    set_user(database, "ann", "topic.read", "old")
    wait_until(lambda: api.post("/session", {"principal": "ann", "password": "old"})[0] == 200, what="ann")
    api.headers["Cookie"] = api.request("POST", "/api/v1/session", {"principal": "ann", "password": "old"})[2][
        "Set-Cookie"
    ].partition(";")[0]
    assert api.request("GET", "/api/v1/topics")[0] == 200
    set_user(database, "ann", "topic.read", "new")
    wait_until(lambda: api.request("GET", "/api/v1/topics")[0] == 401, what="the end of the session")


def test_records_are_paginated_across_partitions(api, make_topic):
    topic = make_topic(3)
    sent = []
    for n in range(23):
        status, response = api.post(
            f"/topics/{topic}/records",
            {"records": [{"value": {"n": n}, "key": "odd" if n % 2 else "even", "partition": n * n % 3}]},
        )
        assert status == 200, response
        sent.append(n)
    path = f"/topics/{topic}/records"

    def numbers(page):
        return [json.loads(record["payload"])["n"] for record in page["records"]]

    seen, page = [], api.full_page(path, limit=10)
    newest = page["newer"]
    while True:
        seen += numbers(page)
        if page["is_end"]:
            break
        page = api.full_page(path, limit=10, cursor=page["older"])
    assert seen == sent[::-1]
    assert numbers(api.full_page(path, limit=10, cursor=page["older"], backwards="false")) == sent[:10]
    assert numbers(api.full_page(path, key="odd", limit=3)) == [21, 19, 17]
    assert numbers(api.full_page(path, contains='"n": 1}')) == [1]
    assert numbers(api.full_page(path, at="earliest", backwards="false", partition=1, limit=3)) == [1, 2, 4]
    assert numbers(api.full_page(path, at="1 hour ago", backwards="false", limit=1)) == [0]
    assert numbers(api.full_page(path, cursor=newest, backwards="false")) == []
    api.post(path, {"records": [{"value": {"n": 99}}]})
    assert numbers(api.full_page(path, cursor=newest, backwards="false")) == [99]
    assert api.request("GET", f"/api/v1{path}?at=yesteryear")[0] == 400
    assert api.post(path, {"records": [{"value": 1, "headers": ["none"]}]})[0] == 400
    api.post(path, {"records": [{"value_text": "x" * 40000}]})
    assert [len(api.get(path, limit=limit, characters=1 << 24)["records"][0]["payload"]) for limit in (1, 500)] == [
        40000,
        (1 << 24) // 500,
    ], "the response size is capped"


@pytest.mark.slow
def test_an_offset_reset_matches_its_preview(api, client, make_topic, new_name):
    topic, group = make_topic(), new_name() + "/ü"
    for n in range(5):
        client.publish(topic, str(n))
    client.call("REGISTER_GROUP", topic=topic, group=group)
    path = "/groups/" + urllib.parse.quote(group, safe="")
    back = {"topic": topic, "target": "latest", "preview": True}
    status, response = api.post(path + "/offsets", back)
    assert (status, response["partitions"][0]["next_offset"]) == (200, 5)
    assert api.get(path)["partition_details"][0]["lag"] == 5
    for shown in "none", {}, [1], [{"kind": 1}], [{"kind": "skipped", "count": "5"}]:
        assert api.post(path + "/offsets", back | {"shown": shown})[1]["error"] == "invalid_parameter"
    assert api.post(path + "/offsets", back | {"preview": False, "shown": []})[1]["error"] == "effects_changed"
    assert api.post(path + "/offsets", back | {"preview": False, "shown": response["effects"]})[0] == 200
    assert api.get(path)["partition_details"][0]["lag"] == 0
    status, response = api.post(path + "/offsets", back | {"target": "77"})
    assert status == 400 and "77" in response["message"]
    wait_until(
        lambda: [row for row in api.get(path + "/history")["partitions"] if row["partition"] == 0],
        every=0.2,
        what="history",
    )
    assert group in [row["group"] for row in api.get("/groups", search=group[:-1])["groups"]]
    assert api.request("DELETE", "/api/v1" + path)[0] == 204
    assert api.request("GET", "/api/v1" + path)[0] == 404


def test_shutdown_completes_requests_in_flight(start_broker, database):
    # Only this request waits for the lock. A table lock could also block a periodic query, and queue the request.
    sql(
        database,
        r"""SELECT replace(pg_get_functiondef('pgcursus_internal.show_group'::regproc),
                           'AS $function$', 'AS $function$ SELECT pg_advisory_xact_lock(1);') \gexec""",
    )
    broker = start_broker(database, drain_timeout_ms=HOUR_MS)
    with concurrent.futures.ThreadPoolExecutor() as pool, SqlSession(database) as session:
        session.run("BEGIN; SELECT pg_advisory_xact_lock(1)")
        requested = pool.submit(Api(broker).request, "GET", "/api/v1/groups/any")
        waiting = "SELECT 1 FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))"
        wait_until(lambda: session.run(waiting), what="a request that waits")
        broker.terminate()
        wait_until(lambda: "stopping" in broker.log_text(), what="the start of the shutdown")
        session.run("COMMIT")
        assert requested.result()[0] == 404
    broker.stop()
