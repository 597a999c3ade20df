"""The REST API (docs/guides/rest.md). The client checks each response against the OpenAPI file."""

import contextlib
import json
import pathlib
import re
import select
import socket
import ssl
import time

import jsonschema
import pytest

from api_client import Api
from certificates import CertificateAuthority
from credentials import log_in
from fleet import Fleet
from harness import SqlSession, dsn_with, sql, wait_until
from proxy import Proxy
from rest_client import PATHS, SPECIFICATION, SPECIFICATION_TEXT, Rest
from rights_table import operations
from share_consumer import Member

pytestmark = pytest.mark.smoke

FOREVER = 60000  # the longest wait that the API allows
WAITING = "pgcursus_rest_waiting_requests"


@pytest.fixture
def rest(broker):
    return Rest(broker)


@pytest.fixture
def other(second_broker):
    return Rest(second_broker)


def values(call):
    return [record["value"] for record in call.records]


def await_waiting(broker, count):
    wait_until(lambda: broker.metric(WAITING) == count, what=f"{count} waiting requests")


# ---------------------------------------------------------------- specification


@pytest.mark.slow
def test_the_served_specification_is_valid_openapi(rest):
    assert rest.begin("GET", "/openapi.yaml").finish().text == SPECIFICATION_TEXT
    schema = pathlib.Path("/usr/share/openapi-specification/schemas/v3.0/schema.json")
    jsonschema.Draft4Validator(json.loads(schema.read_text())).validate(SPECIFICATION)


def test_the_specification_lists_exactly_the_routes():
    methods = {(method.upper(), path) for path, item in PATHS.items() for method in item if method != "parameters"}
    requests = [request for row in operations().values() for request in row["requests"]]
    routes = {request["name"] for request in requests if request["protocol"] == "rest"}
    assert {f"{method} /api/v1{path}" for method, path in methods} == routes


# ---------------------------------------------------------------- produce and read


def test_every_form_of_a_record_round_trips(rest, other, topic):
    headers = {"text": "é", "none": None, "binary": {"base64": "/wA="}, "cursus-event-type": "created"}
    records = [
        {"key": 'k\n"😀', "value": {"a": [1, None]}, "headers": headers, "timestamp": 5},
        {"key_base64": "/w==", "value_base64": "AP8="},
        {"key": "", "value_text": ""},
        {"key": None, "value_text": "null"},
        {"key": "gone", "value": None},
        {"key": None, "value_text": "a\0b"},
    ]
    assert rest.produce(topic, *records).records == [dict(status="stored", partition=0, offset=n) for n in range(6)]
    for offset, (sent, got) in enumerate(zip(records, other.read(topic).records, strict=True)):
        assert got == {"partition": 0, "offset": offset, "timestamp": got["timestamp"], "headers": {}} | sent
    assert other.read(topic, format="text").records[0]["value_text"] == '{"a": [1, null]}'
    assert other.read(topic, format="base64", offset=3).records[0]["value_base64"] == "bnVsbA=="


def test_json_is_stored_byte_for_byte(rest, shared, topic):
    value = '{"id": 9223372036854775807, "big":123456789012345678901234567890, "price": 1.10, "id": "\\u00e9"}'
    body = f'{{"records": [{{"key_json": 18446744073709551617, "value": {value}}}]}}'
    assert rest.begin("POST", f"/topics/{topic}/records", body.encode()).finish().status == 200
    query = f"SELECT encode(key, 'hex'), encode(payload, 'hex') FROM pgcursus.read('{topic}', 0, 0)"
    assert sql(shared.dsn, query) == [[b"18446744073709551617".hex(), value.encode().hex()]]
    assert f'"value":{value}' in rest.read(topic).text


@pytest.mark.parametrize("partitioner", ["murmur2", "hash_key"])
def test_keys_go_where_sql_puts_them_also_after_partitions_are_added(rest, second_broker, shared, topic, partitioner):
    keys = [f"key{n}" for n in range(40)]
    for count in 3, 7:
        assert Api(second_broker).request("PATCH", f"/api/v1/topics/{topic}", {"partitions": count})[0] == 204
        rest.produce(topic, {"value": 0})
        # This sends no notification, so the broker's cached definition becomes stale.
        change = f"partitioner = '{partitioner}', revision = revision + 1"
        sql(shared.dsn, f"UPDATE pgcursus_internal.topic_definitions SET {change} WHERE name = '{topic}'")
        placed = rest.produce(topic, *({"key": key, "value": key} for key in keys)).records
        choose = f"pgcursus_internal.choose_partition('{partitioner}', {count}, NULL, k::bytea)"
        expected = sql(shared.dsn, f"SELECT {choose} FROM unnest(ARRAY{keys}) AS k")
        assert [[str(row["partition"])] for row in placed] == expected
        for key, row in zip(keys[::8], placed[::8]):
            assert values(rest.read(topic, row["partition"], offset=row["offset"], max_records=1)) == [key]


def test_an_invalid_record_rejects_the_whole_batch(rest, make_topic):
    topic = make_topic(2, cleanup_policy="compact")
    good = {"key": "k", "value": 1, "partition": 0}
    for bad, status, message in [
        ({"key": "k"}, 400, "records[1] needs value"),
        (good | {"valeu": 1}, 400, '"valeu"'),
        (good | {"value_text": "1"}, 400, "both value and value_text"),
        ({"key": "k", "value_base64": "A=AA"}, 400, "records[1].value_base64"),
        (good | {"key": 5}, 400, "records[1].key must be a string"),
        (good | {"key": "\ud800"}, 400, "invalid JSON"),
        (good | {"headers": {"a": 1}}, 400, "records[1].headers"),
        (good | {"timestamp": 2**63}, 400, str(2**63)),
        (good | {"timestamp": 2**63 - 1}, 400, "message.timestamp.after.max.ms"),
        (good | {"partition": -1}, 400, "records[1].partition"),
        (good | {"partition": 2}, 404, "Partition 2"),
        ({"value": 1}, 400, "compacted"),
    ]:
        call = rest.produce(topic, good, bad)
        assert call.status == status and message in call.body["message"], call.text
    for body in b"", b"[]", b'{"records":[]}', b'{"records":[1]}', b"[" * 100000, b'{"records":[{"value":01}]}':
        assert rest.begin("POST", f"/topics/{topic}/records", body).finish().error == (400, "invalid_body")
    assert rest.produce(topic, *[good] * 1001).error == (400, "invalid_body")
    assert rest.produce(topic, good | {"value": "x" * 2**20}).error == (413, "body_too_large")
    assert rest.produce(topic + "-absent", good).error == (404, "topic_not_found")
    assert rest.read(topic).records == []


def test_reads_are_paged_and_validated(rest, topic):
    sent = [f"{n:0900}" for n in range(1000)]
    assert rest.produce(topic, *({"value": value} for value in sent)).records[-1]["offset"] == 999
    got, position = [], {}
    while (page := rest.read(topic, max_records=333, **position)).records:
        got += values(page)
        position = {"offset": page.body["next_offset"], "leader_epoch": page.body["leader_epoch"]}
    assert got == sent and (page.body["earliest_offset"], page.body["end_offset"]) == (0, 1000)
    assert rest.read(topic, max_bytes=1, offset=7).body["next_offset"] == 8
    assert rest.read(topic, offset="latest").body["next_offset"] == 1000
    assert rest.read(topic, offset=1001).error == rest.read(topic, offset=2**63 - 1).error
    assert rest.read(topic, offset=1001).error == (409, "offset_out_of_range")
    assert rest.read(topic, 1).error == (404, "partition_not_found")
    for query in {"offset": -1}, {"format": "xml"}, {"wait": 1}, {"max_records": 0}:
        assert rest.read(topic, **query).error == (400, "invalid_parameter")


def test_a_read_waits_for_a_record(broker, rest, other, topic):
    call = rest.begin_read(topic, wait_ms=FOREVER)
    await_waiting(broker, 1)
    other.produce(topic, {"value": 1})
    assert values(call.finish()) == [1]
    assert rest.read(topic, offset=1, wait_ms=20).records == []


def test_a_delayed_record_has_no_offset_and_wakes_a_worker_when_due(rest, topic):
    def delayed(value, deliver_at):
        return {"value": value, "headers": {"cursus-deliver-at": str(deliver_at)}}

    now = int(time.time() * 1000)
    assert rest.produce(topic, delayed(1, now + 3600_000)).records == [dict(status="stored", partition=0, offset=-1)]
    assert rest.produce(topic, delayed(2, "soon")).error == (400, "invalid_record")
    rest.produce(topic, delayed(3, now + 400))
    assert values(rest.take(topic, topic, wait_ms=FOREVER, max_records=9)) == [3]


@pytest.mark.slow
def test_each_partition_reports_its_own_outcome(start_broker, database):
    broker = start_broker(database, movable_clock=True, client_request_timeout_ms=30000, append_lock_timeout_ms=100)
    rest = Rest(broker)

    def produce(*partitions):
        records = [{"value": partition, "partition": partition} for partition in partitions]
        return rest.begin("POST", "/topics/t/records", {"records": records})

    def time_out(call):
        def has_response():
            broker.advance_clock(3)
            return select.select([call.connection.sock], [], [], 0.2)[0]

        wait_until(has_response, what="the request timeout")
        return call.finish()

    sql(database, "SELECT pgcursus.create_topic('t', 2)")
    with SqlSession(database) as session:
        session.run("BEGIN; SELECT pgcursus.publish_now('t', 'k', 'v', partition => 1)")
        call = produce(0, 1)
        wait_until(lambda: rest.read("t", 0).records, what="the record of the free partition")
        assert time_out(call).error == (500, "partially_stored")
        assert call.body["records"] == [{"status": "stored", "partition": 0, "offset": 0}, {"status": "failed"}]
        assert time_out(produce(1)).error == (503, "not_stored")
        session.run("ROLLBACK")
    assert (values(rest.read("t", 0)), values(rest.read("t", 1))) == ([0], [])


@pytest.mark.slow
def test_a_lost_commit_is_reported_as_unknown(start_broker, database):
    port = int(re.search(r":(\d+)/", database).group(1))
    with Proxy(lambda: socket.create_connection(("127.0.0.1", port))) as proxy:
        rest = Rest(start_broker(dsn_with(database, host="127.0.0.1", port=proxy.port)))
        sql(database, "SELECT pgcursus.create_topic('t', 1)")
        rest.produce("t", {"value": 0})
        proxy.drop_response_to(b"lost-record")
        call = rest.begin("POST", "/topics/t/records", {"records": [{"value": "lost-record"}]})
        wait_until(lambda: sql(database, "SELECT count(*) FROM pgcursus.records") == [["2"]], what="the commit")
        proxy.cut()
        assert call.finish().error == (500, "outcome_unknown") and call.body["records"] == [{"status": "unknown"}]


# ---------------------------------------------------------------- queues


def test_http_sql_and_share_consumers_use_one_queue(broker, rest, other, shared, topic):
    sql(shared.dsn, f"SELECT pgcursus.configure_queue('{topic}', lease => '1 hour')")
    rest.produce(topic, *({"value": n} for n in range(4)))
    first, second = rest.take(topic, topic, max_records=2).records
    [[offset, receipt]] = sql(shared.dsn, f"""SELECT "offset", receipt FROM pgcursus.take('{topic}', '{topic}')""")
    member = Member(broker, topic, topic)
    member.heartbeat()
    assert ([first["value"], second["value"]], offset, member.fetch()) == ([0, 1], "2", [(0, 3, 1, "3")])
    assert other.settle("acknowledge", topic, topic, first, {"receipt": receipt}).status == 204
    # The request applies to no receipt if one lease is lost.
    assert other.settle("acknowledge", topic, topic, second, {"receipt": receipt}).error == (409, "lease_lost")
    sql(shared.dsn, f"SELECT pgcursus.acknowledge('{second['receipt']}')")
    assert rest.take(topic, topic).records == []


def test_a_take_is_woken_by_a_publish_a_release_a_retry_and_an_expired_lease(broker, rest, other, shared, topic):
    def woken_by(action, **body):
        call = rest.begin_take(topic, topic, wait_ms=FOREVER, **body)
        await_waiting(broker, 1)
        assert action().status in (200, 204)
        [record] = call.finish().records
        return record

    job = woken_by(lambda: other.produce(topic, {"value": "job"}), lease_ms=600_000)
    job = woken_by(lambda: other.settle("release", topic, topic, job), lease_ms=600_000)
    job = woken_by(lambda: other.settle("retry", topic, topic, job, delay_ms=100), lease_ms=200)
    [again] = rest.take(topic, topic, wait_ms=FOREVER).records
    assert again["delivery_count"] == job["delivery_count"] + 1
    assert rest.settle("acknowledge", topic, topic, job).error == (409, "lease_lost")


def begin_waiting_take(rest, dsn, topic):
    """Returns when the first query of the request, which creates the queue, has found nothing."""
    call = rest.begin_take(topic, topic, wait_ms=FOREVER, lease_ms=600_000)
    wait_until(lambda: sql(dsn, f"SELECT 1 FROM pgcursus.queues WHERE topic = '{topic}'"), what="the queue")
    return call


def test_a_take_keeps_waiting_when_its_topic_changes(rest, shared, topic):
    call = begin_waiting_take(rest, shared.dsn, topic)
    sql(shared.dsn, f"""SELECT pgcursus.alter_topic('{topic}', settings => '{{"retention.ms": 3600000}}')""")
    sql(shared.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', '1', 0)")
    assert values(call.finish()) == [1]


def finish_early(call):
    """The client's own timeout is longer than the longest wait."""
    assert select.select([call.connection.sock], [], [], FOREVER / 2000)[0], "the request is still waiting"
    return call.finish()


def test_a_waiting_take_notices_added_partitions(rest, shared, topic):
    call = begin_waiting_take(rest, shared.dsn, topic)
    sql(shared.dsn, f"SELECT pgcursus.alter_topic('{topic}', partitions => 2)")
    sql(shared.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', '1', 1)")
    assert (values(finish_early(call)) or values(rest.take(topic, topic))) == [1]


def test_a_waiting_take_notices_that_its_topic_is_truncated(rest, client, shared, topic):
    call = begin_waiting_take(rest, shared.dsn, topic)
    [[revision]] = sql(shared.dsn, f"SELECT revision FROM pgcursus_internal.topic_definition('{topic}')")
    client.call("TRUNCATE", topic=topic, expected_revision=revision)
    sql(shared.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', '1', 0)")
    assert (values(finish_early(call)) or values(rest.take(topic, topic))) == [1]


def test_a_take_stops_waiting_when_its_topic_is_deleted(rest, shared, topic):
    call = begin_waiting_take(rest, shared.dsn, topic)
    sql(shared.dsn, f"SELECT pgcursus.drop_topic('{topic}')")
    assert finish_early(call).records == [] and rest.take(topic, topic).status == 404


def test_a_take_stops_waiting_when_the_policy_denies_it(rest, shared, topic):
    call = begin_waiting_take(rest, shared.dsn, topic)
    sql(shared.dsn, f"""SELECT pgcursus.alter_topic('{topic}', settings => '{{"auth_policy": "deny_read"}}')""")
    assert finish_early(call).records == []


def test_extend_retry_and_reject(rest, shared, topic):
    rest.produce(topic, *({"key": "k", "value": n} for n in range(3)))
    kept, retried, rejected = rest.take(topic, topic, max_records=3, lease_ms=1).records
    assert rest.settle("extend", topic, topic, kept, lease_ms=600_000).status == 204
    assert rest.settle("retry", topic, topic, retried, delay_ms=600_000, error="later").status == 204
    assert rest.settle("reject", topic, topic, rejected, error="no such address").status == 204
    assert rest.take(topic, topic).records == []
    wait_until(lambda: (call := rest.read(topic + ".dlq")).status == 200 and call.records, what="the dead letter")
    [letter] = rest.read(topic + ".dlq").records
    assert (letter["key"], letter["value"]) == ("k", 2) and "no such address" in letter["headers"].values()
    sql(shared.dsn, f"SELECT pgcursus.redrive('{topic}', '{topic}')")
    [redriven] = rest.take(topic, topic).records
    assert redriven["value"] == 2 and rest.settle("acknowledge", topic, topic, redriven, kept).status == 204


def test_a_deleted_queue_does_not_deliver_its_finished_jobs_again(shared, rest, topic):
    sql(shared.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', '1', 0)")
    [job] = rest.take(topic, topic).records
    assert rest.settle("acknowledge", topic, topic, job).status == 204
    sql(shared.dsn, f"SELECT pgcursus_internal.remove_group('{topic}')")
    assert rest.take(topic, topic).error == (409, "position_lost")


def test_invalid_queue_requests(rest, client, topic, new_name):
    group = new_name()
    client.call("REGISTER_GROUP", group=group, topic=topic)
    assert rest.take(topic, group).error == (409, "not_a_queue")
    assert rest.take(topic + "-absent", topic).error == (404, "topic_not_found")
    assert rest.take(topic, "a%20b").error == rest.take(topic, topic, wait=1).error == (400, "invalid_parameter")
    assert rest.settle("release", topic, topic).error == (400, "invalid_parameter")
    assert rest.settle("release", topic, topic, {"receipt": None}).error == (400, "invalid_parameter")
    assert rest.settle("release", topic, topic, {"receipt": "x"}).error == (400, "invalid_receipt")


def test_a_disconnected_worker_takes_nothing(broker, rest, topic):
    calls = rest.begin_take(topic, topic, wait_ms=FOREVER), rest.begin_read(topic, wait_ms=FOREVER)
    await_waiting(broker, 2)
    for call in calls:
        call.connection.close()
    await_waiting(broker, 0)
    rest.produce(topic, {"value": 1})
    assert [record["delivery_count"] for record in rest.take(topic, topic, wait_ms=FOREVER).records] == [1]


@pytest.mark.slow
def test_waiting_requests_have_their_own_slots(broker, rest, shared, topic):
    calls = []
    while len(calls) < 128:  # half of the default limit, and as many as the port's other connections
        calls += [rest.begin_take(topic, topic, wait_ms=FOREVER) for _ in range(16)]
        await_waiting(broker, len(calls))
    assert rest.take(topic, topic, wait_ms=FOREVER).error == (429, "too_many_waiting_requests")
    assert Api(broker).request("GET", "/subjects")[0] == 200
    rest.produce(topic, *({"value": n} for n in range(128)))
    assert sorted(value for call in calls for value in values(call.finish())) == list(range(128))


# ---------------------------------------------------------------- settings and security


def test_the_api_is_independent_of_the_console_and_ends_waits_on_shutdown(start_broker, database):
    broker = start_broker(
        database,
        rest_allow_any_client=True,
        enable_console=False,
        enable_schema_registry=False,
        drain_timeout_ms=FOREVER // 2,
    )
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    assert Api(broker).request("GET", "/api/v1/topics")[0] == 404
    for headers in {"Host": "evil.example"}, {"Origin": "http://evil.example"}, {"Content_Type": "text/plain"}:
        assert Rest(broker, **headers).produce("t", {"value": 1}).error == (403, "not_here")
    remote = Rest(broker, Host="10.0.0.7:9080", X_Forwarded_For="10.0.0.8")
    calls = [remote.begin_take("t", "g", wait_ms=FOREVER) for _ in range(3)] + [remote.begin_read("t", wait_ms=FOREVER)]
    await_waiting(broker, 4)
    broker.stop()
    assert [call.finish().records for call in calls] == [[]] * 4 and "drain timeout" not in broker.log_text()


@pytest.mark.slow
def test_the_console_publishes_while_the_api_is_disabled(start_broker, database):
    broker = start_broker(database, enable_rest_api=False)
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    assert Rest(broker).produce("t", {"value": 1}).status == 200
    assert Rest(broker, X_Forwarded_For="10.0.0.8").produce("t", {"value": 1}).error == (403, "not_here")
    assert Api(broker).post("/topics/t/queues/g/take", {})[0] == 404


@pytest.mark.slow
def test_a_disconnect_ends_a_wait_over_tls(start_broker, database, tmp_path):
    authority = CertificateAuthority(tmp_path)
    certificate, key = authority.issue("broker")
    settings = {"http_use_tls": True, "tls_cert_path": certificate, "tls_key_path": key}
    rest = Rest(
        start_broker(database, rest_max_waiting_requests=2, **settings),
        tls=ssl.create_default_context(cafile=authority.certificate),
    )
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    call = rest.begin_take("t", "g", wait_ms=FOREVER)
    wait_until(
        lambda: sql(database, "SELECT count(*) FROM pgcursus_internal.group_definitions") == [["1"]], what="the queue"
    )
    assert rest.take("t", "g", wait_ms=1).status == 429
    call.connection.close()
    wait_until(lambda: rest.take("t", "g", wait_ms=1).status == 200, what="a free slot")


class Secured:
    """A broker with authentication. Each test has a user of its own."""

    def __init__(self, fleet, dsn, scratch):
        permissions = dict.fromkeys(["ann", "bob", "eve"], ["topic.read", "topic.write", "group"]) | {"root": ["*"]}
        users = scratch / "rest-users.yaml"
        users.write_text(json.dumps([{"principal": n, "token": n, "permissions": p} for n, p in permissions.items()]))
        self.dsn, self.broker = dsn, fleet.start(dsn, enable_sasl=True, sasl_users=users)
        self.root = Rest(self.broker, "root")

    def administer(self, api, **fields):
        with contextlib.closing(log_in(self.broker, "PLAIN", "root", "root")) as kafka:
            kafka.call(api, 1, **fields)

    def deny(self, user, resource, name):
        entry = dict(resource_type={"topic": 2, "group": 3}[resource], resource_name=name, resource_pattern_type=3)
        entry.update(principal=f"User:{user}", host="*", operation=2, permission_type=2)
        self.administer("create_acls", creations=[entry])

    def create(self, *topics):
        for topic in topics:
            sql(self.dsn, f"SELECT pgcursus.create_topic('{topic}', 1)")


@pytest.fixture(scope="module")
def secured(cluster, scratch):
    fleet = Fleet(scratch)
    yield Secured(fleet, cluster.create_database(), scratch)
    fleet.stop()


def test_a_receipt_gives_no_rights(secured):
    secured.create("open", "closed")
    eve, anonymous = Rest(secured.broker, "eve"), Rest(secured.broker).read("open")
    assert anonymous.error == (401, "login_required") and anonymous.headers["WWW-Authenticate"].startswith("Basic")
    secured.deny("eve", "topic", "closed")
    secured.deny("eve", "group", "theirs")
    wait_until(lambda: eve.take("open", "theirs").status == 403, what="the ACLs")
    for topic in "open", "closed":
        secured.root.produce(topic, {"value": 1})
    assert [eve.read("closed").status, eve.produce("closed", {"value": 1}).status] == [403, 403]
    assert values(eve.take("open", "hers")) == [1]
    for topic, group in ("open", "theirs"), ("closed", "hers"):
        [job] = secured.root.take(topic, group).records
        for verb in "acknowledge", "release", "reject", "retry":
            assert eve.settle(verb, topic, group, job).status == 403
            assert eve.settle(verb, "open", "hers", job).error == (400, "invalid_receipt")
        assert secured.root.settle("acknowledge", topic, group, job).status == 204


def test_losing_a_right_ends_a_wait(secured):
    secured.create("revoked")
    earlier = secured.root.begin_take("revoked", "roots", wait_ms=FOREVER)
    await_waiting(secured.broker, 1)
    call = Rest(secured.broker, "ann").begin_take("revoked", "anns", wait_ms=FOREVER)
    await_waiting(secured.broker, 2)
    secured.deny("ann", "group", "anns")
    assert call.finish().records == []
    secured.root.produce("revoked", {"value": 1})
    assert values(earlier.finish()) == [1], "the wait did not end by its timeout"


def test_byte_quotas_reject_requests_but_not_acknowledgements(secured):
    secured.create("metered")
    bob, large = Rest(secured.broker, "bob"), {"value": "x" * 5000}
    ops = [{"key": key, "value": 100.0} for key in ("producer_byte_rate", "consumer_byte_rate")]
    entity = [{"entity_type": "user", "entity_name": "bob"}]
    secured.administer("alter_client_quotas", entries=[{"entity": entity, "ops": ops}])
    wait_until(lambda: bob.produce("metered", large).error == (429, "quota_exceeded"), what="the quota")
    [job] = bob.take("metered", "bobs").records
    assert bob.take("metered", "bobs").error == bob.read("metered").error == (429, "quota_exceeded")
    assert bob.settle("acknowledge", "metered", "bobs", job).status == 204
    assert secured.root.produce("metered", large).status == 200
    assert secured.broker.metric('pgcursus_requests_total{command="HTTP take",outcome="rejected"}') >= 1


def test_max_bytes_limits_the_json_of_the_records(rest, client, topic, new_name):
    for _ in range(30):
        client.publish(topic, b"x", 0, "p", "1")
    for response in rest.read(topic, max_bytes=1000), rest.take(topic, new_name(), max_bytes=1000, max_records=30):
        records = response.body["records"]
        assert len(records) > 1 and len(json.dumps(records, separators=(",", ":"))) <= 1002
