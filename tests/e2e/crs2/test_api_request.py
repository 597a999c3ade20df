"""API_REQUEST, which carries the management API. test_rights_matrix.py checks the rights of each route through it."""

import base64
import contextlib
import json
import re
import select
import urllib.parse

import pytest

from api_client import Api
from cli_command import run
from credentials import set_user
from crs2client import BrokerError
from harness import sql, wait_until


def request(client, method, path, body=None):
    fields = {} if body is None else {"body": body if isinstance(body, str) else json.dumps(body)}
    response = client.call("API_REQUEST", method=method, path=path, **fields).json
    return response["status"], response["body"]


def test_the_response_is_that_of_http(broker, client, topic):
    for value in "abc":
        client.publish(topic, value)
    path = f"/topics/{topic}/records"
    assert request(client, "GET", path, {"limit": 2}) == (200, Api(broker).get(path, limit=2))
    assert request(client, "POST", path, {"records": [{"value": "x" * 600000}]})[0] == 200
    assert request(client, "DELETE", f"/topics/{topic}") == (204, None)
    assert request(client, "GET", f"/topics/{topic}")[0] == 404


@pytest.mark.parametrize(
    "method, path, body, status, error",
    [
        ("GET", "/nowhere", None, 404, "no_such_request"),
        ("PUT", "/overview", None, 405, "no_such_request"),
        ("GET", "topics", None, 400, "invalid_path"),
        ("GET", "/topics?limit=1", None, 400, "invalid_path"),
        ("DELETE", "/topics/a%00b", None, 400, "invalid_path"),
        ("GET", "/topics", "[", 400, "invalid_body"),
        ("GET", "/topics", {"limit": 0}, 400, "invalid_parameter"),
        pytest.param("GET", "/topics", {"search": "x" * 2**20}, 413, "body_too_large", id="large"),
        ("GET", "/session", None, 404, "http_only"),
        ("POST", "/session", {"principal": "a", "password": "b"}, 404, "http_only"),
    ],
)
def test_an_invalid_request_gets_an_error_and_keeps_the_connection(client, method, path, body, status, error):
    response = request(client, method, path, body)
    assert (response[0], response[1]["error"]) == (status, error)
    assert request(client, "GET", "/topics")[0] == 200


@pytest.mark.slow
def test_it_works_without_an_http_port_and_is_audited_as_its_connection(start_broker, database):
    start_broker(database).stop()
    set_user(database, "root", "*", "secret")
    broker = start_broker(database, http="off", enable_sasl=True)
    with broker.client() as client:
        with pytest.raises(BrokerError, match="authentication_required"):
            request(client, "GET", "/topics")
        client.call("AUTH", principal="root", token="secret")
        assert request(client, "POST", "/topics", {"topic": "orders"})[0] < 300
        assert request(client, "GET", "/overview")[0] == 200
    events = sql(database, "SELECT principal, address, protocol FROM pgcursus.audit_log WHERE object_name = 'orders'")
    assert events == [["root", "127.0.0.1", "crs2"]]


def test_a_client_may_disconnect_before_the_response(broker, topic):
    for _ in range(20):
        with broker.client() as client:
            client.send("API_REQUEST", dict(method="GET", path=f"/topics/{topic}/records"))
    with broker.client() as client:
        assert request(client, "GET", f"/topics/{topic}")[0] == 200


@pytest.mark.slow
@pytest.mark.parametrize(
    "quota, method, path, fields",
    [
        ("consumer_byte_rate", "GET", "/topics/t/records", {}),
        ("consumer_byte_rate", "GET", "/buckets/b/history", {"key": "k"}),
        ("consumer_byte_rate", "GET", "/stores/s/content", {"name": "o"}),
        ("producer_byte_rate", "PUT", "/buckets/b/keys", {"key": "k", "value": "x" * 4000}),
    ],
)
def test_records_values_and_objects_count_against_byte_quotas(start_broker, database, quota, method, path, fields):
    broker = start_broker(database)
    api, value = Api(broker), "x" * 4000
    for command in "topic create t", "produce t", "kv create b", "kv put b k", "object create s":
        assert run(broker, *command.split(), data=value.encode())[0] == 0
    assert run(broker, *"object put s - --name o".split(), data=value.encode())[0] == 0
    assert run(broker, "quota", "set", "--principal", "*", f"{quota}=1")[0] == 0
    # A request for a missing object is not charged itself.
    probe = f"/api/v1{re.sub('/[tbs]/', '/missing/', path)}?{urllib.parse.urlencode(fields)}"

    def is_charged():
        with broker.client() as client:
            assert request(client, method, path, fields)[0] == 200
        return api.request(method, probe)[0] == 429

    wait_until(is_charged, what="the broker to apply the quota")


@pytest.mark.slow
def test_slow_searches_delay_neither_large_records_nor_a_shutdown(start_broker, database):
    broker = start_broker(database)
    with contextlib.ExitStack() as stack:
        client, *searchers = (stack.enter_context(broker.client()) for _ in range(60))
        client.call("CREATE", topic="t", partitions=1)
        schema = json.dumps({"type": "array", "items": "null"})
        schema_id = request(client, "POST", "/subjects/t-value/versions", {"schema": schema})[1]["id"]
        nulls = b"\0" + schema_id.to_bytes(4, "big") + b"\xfe\xff\xff\x7f\0"  # 2^27 elements
        records = [{"value_base64": base64.b64encode(nulls).decode()}] * 1000
        assert request(client, "POST", "/topics/t/records", {"records": records})[0] == 200
        for searcher in searchers:
            searcher.send("API_REQUEST", dict(method="GET", path="/topics/t/records", body='{"contains":"x"}'))
        sockets = [searcher.sock for searcher in searchers]
        select.select(sockets, [], [])
        assert request(client, "POST", "/topics/t/records", {"records": [{"value": "x" * 600000}]})[0] == 200
        assert len(select.select(sockets, [], [], 0)[0]) < len(sockets) / 2
    broker.stop()
