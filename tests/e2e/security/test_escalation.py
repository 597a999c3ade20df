"""An authenticated client cannot get around an ACL, a limit or the audit log by a side door."""

import base64
import contextlib
import json
import struct
import subprocess

import pytest

import srwv_wire
from api_client import Api
from connectors import Application, status, wait_for_failure
from credentials import log_in
from crs2client import BrokerError
from fleet import Fleet
from group_member import MINUTES, set_generous_timeouts
from harness import CLI, sql, wait_until

USERS = {"root": ["*"], "worker": ["topic.read", "topic.write", "group"], "app": [], "monitor": []}


@pytest.fixture(scope="module")
def broker(cluster, scratch):
    fleet, dsn = Fleet(scratch), cluster.create_database()
    users = json.dumps([{"principal": name, "token": name, "permissions": rights} for name, rights in USERS.items()])
    yield fleet.start(
        dsn, enable_sasl=True, sasl_users=users, group_initial_rebalance_delay_ms=0, max_subject_versions=2
    )
    fleet.stop()


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def kafka(broker, stack):
    return lambda name: stack.enter_context(contextlib.closing(log_in(broker, "PLAIN", name, name)))


@pytest.fixture
def crs2(broker, stack):
    def connect(name):
        client = stack.enter_context(broker.client())
        client.call("AUTH", principal=name, token=name)
        return client

    return connect


@pytest.fixture
def grant(kafka):
    root = kafka("root")

    def add(principal, operation, resource, name):
        entry = dict(resource_type={"topic": 2, "group": 3, "cluster": 4}[resource], resource_name=name)
        entry |= dict(resource_pattern_type=3, principal=f"User:{principal}", host="*", permission_type=3)
        entry["operation"] = {"read": 3, "describe": 8, "describe_configs": 10}[operation]
        assert root.call("create_acls", 1, creations=[entry])["results"][0]["error_code"] == 0

    return add


@pytest.fixture
def topic(crs2, new_name):
    name = new_name()
    crs2("root").call("CREATE", topic=name, partitions=1, retention_hours=77)
    return name


def http(broker, name):
    return Api(broker, Authorization="Basic " + base64.b64encode(f"{name}:{name}".encode()).decode())


def commit(client, group, topic):
    topics = [{"name": topic, "partitions": [{"partition_index": 0, "committed_offset": 0}]}]
    response = client.call("offset_commit", 7, group_id=group, generation_id_or_member_epoch=-1, topics=topics)
    assert response["topics"][0]["partitions"][0]["error_code"] == 0


def audited(dsn, condition):
    query = f"SELECT principal, protocol, operation FROM pgcursus.audit_log WHERE {condition} ORDER BY event_id"
    return [" ".join(row) for row in sql(dsn, query)]


# ---- ACLs ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("group", [{}, {"group": ""}, {"group": "-"}])
def test_consuming_without_a_group_needs_read_on_the_default_group(crs2, grant, topic, group):
    grant("app", "read", "topic", topic)
    with pytest.raises(BrokerError, match="NOT_AUTHORIZED"):
        crs2("app").call("CONSUME", topic=topic, partition=0, offset=0, member="m", **group)


def test_a_pattern_reads_and_reveals_no_topic_that_acls_hide(crs2, grant, topic):
    crs2("root").publish(topic, "secret")
    grant("other", "read", "topic", topic)
    for name, error in ("app", "NOT_AUTHORIZED"), ("worker", "topic_not_found"):
        with pytest.raises(BrokerError, match=error):
            crs2(name).call("CONSUME", topic=topic + "*", partition=0, offset=0, member="m", standalone="true")
    with pytest.raises(BrokerError, match="matches no topic"):
        crs2("worker").call("REGISTER_GROUP", group=topic, pattern=topic + "*")


@pytest.mark.parametrize("name", ["app", "worker"])
def test_a_regex_subscription_does_not_reveal_hidden_topics(broker, kafka, grant, topic, new_name, name):
    """The pattern takes too many steps only for a name that has its prefix."""

    def error(user, prefix):
        fields = dict(group_id=group, member_id=new_name(), member_epoch=0, rebalance_timeout_ms=MINUTES)
        fields |= dict(subscribed_topic_names=[], topic_partitions=[])
        pattern = prefix + "(?:.?){40}(?:.?){40}[!?]"
        return kafka(user).call("consumer_group_heartbeat", 1, subscribed_topic_regex=pattern, **fields)["error_code"]

    group, hidden = new_name(), f"merger-{name}-with-acme"
    grant("other", "read", "topic", hidden)
    grant(name, "read", "group", group)
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{hidden}')")
    assert (error(name, "merger-"), error(name, "mergez-"), error("root", "merger-")) == (0, 0, 128)


@pytest.mark.slow
def test_describe_alone_does_not_show_configs(broker, crs2, grant, topic):
    app, console = crs2("app"), http(broker, "app")

    def retention_shown():
        described = app.call("DESCRIBE", topic=topic), app.call("METADATA", topic=topic)
        listed = console.request("GET", f"/api/v1/topics?search={topic}")[1]["topics"]
        page = console.request("GET", f"/api/v1/topics/{topic}")[1]
        return ["retention_hours" in str(text) for text in described] + [
            row.get("retention_ms") == 77 * 3600000 for row in (*listed, page)
        ]

    grant("app", "describe", "topic", topic)
    wait_until(lambda: retention_shown() == [False] * 4, what="a description without configs")
    grant("app", "describe_configs", "topic", topic)
    assert retention_shown() == [True] * 4


def test_the_error_of_a_connector_is_hidden_from_a_client_that_may_only_describe_it(broker, grant, topic):
    grant("monitor", "describe_configs", "cluster", "kafka-cluster")
    with Application(broker) as app, srwv_wire.Client(broker.listen) as client:
        client.call("authenticate", principal="root", token="root")
        app.publish(topic, "secret")
        app.sink(client, topic, body="PERFORM pgcursus.text_of(records[1].payload)::int")
        assert "secret" in wait_for_failure(client, app.name)
        client.call("authenticate", principal="monitor", token="monitor")
        assert status(client, app.name) == ("Failed", "the error is shown only to clients that may alter connectors")


def test_the_topic_page_omits_groups_that_the_client_may_not_list(broker, kafka, grant, topic):
    for group in f"{topic}.open", f"{topic}.hidden":
        commit(kafka("root"), group, topic)
    grant("other", "read", "group", f"{topic}.hidden")
    for name, expected in ("worker", ["open"]), ("root", ["hidden", "open"]):
        page = http(broker, name).request("GET", f"/api/v1/topics/{topic}")[1]
        assert [row["group"].rpartition(".")[2] for row in page["groups"]] == expected


@pytest.mark.slow
def test_describe_on_a_group_shows_no_offsets_of_other_topics(broker, kafka, crs2, grant, topic, new_name, stack):
    secret, group, console = new_name(), new_name(), http(broker, "app")
    crs2("root").call("CREATE", topic=secret, partitions=1)
    for name in topic, secret:
        crs2("root").publish(name, "unread")
        commit(kafka("root"), group, name)
    grant("app", "describe", "topic", topic)
    grant("app", "describe", "group", group)
    srwv = stack.enter_context(srwv_wire.Client(broker.listen))
    srwv.call("authenticate", principal="app", token="app")
    paths = f"/api/v1/groups/{group}", f"/api/v1/groups/{group}/history"
    wait_until(
        lambda: secret in str(http(broker, "root").request("GET", paths[1])[1]), every=0.3, what="a sample of the lag"
    )
    page, history = (console.request("GET", path)[1] for path in paths)
    [summary] = [row for row in srwv.call("get_lag_summary")["groups"] if row["group_id"] == group]
    shown = [[row["topic"] for row in rows] for rows in (page["partition_details"], history["partitions"])]
    assert (shown, summary["partition_count"], summary["total_lag"]) == ([[topic], [topic]], 1, 1)
    assert secret not in str(page)
    lag = srwv.call("get_group_lag", group_id=group)
    assert ([row["topic"] for row in lag["topics"]], lag["partition_count"], lag["total_lag"]) == ([topic], 1, 1)


def test_describe_on_a_queue_shows_no_jobs_or_assignments_of_other_topics(broker, kafka, crs2, grant, topic, new_name):
    secret, group = new_name(), new_name()
    crs2("root").call("CREATE", topic=secret, partitions=2)
    set_generous_timeouts(kafka("root"), group)
    joining = dict(group_id=group, member_id="m" * 22, subscribed_topic_names=[topic, secret])
    assert kafka("root").call("share_group_heartbeat", 1, **joining)["error_code"] == 0
    grant("app", "describe", "topic", topic)
    grant("app", "describe", "group", group)
    for path in f"/api/v1/groups/{group}", f"/api/v1/queues/{group}":
        assert secret in http(broker, "root").request("GET", path)[1]["member_list"][0]["assignment"]
        page = http(broker, "app").request("GET", path)[1]
        assert [(row["assignment"], row["partitions"]) for row in page["member_list"]] == [({topic: [0]}, 1)]
        assert secret not in str(page) and "policy" not in page


def test_subscribing_to_a_closed_topic_does_not_close_the_group(broker, kafka, topic, new_name):
    closed, group = new_name(), new_name()  # created in SQL, so that the broker has not cached it
    sql(broker.dsn, f"""SELECT pgcursus.create_topic('{closed}', 1, '{{"auth_policy": "deny_write"}}')""")
    sql(broker.dsn, f"UPDATE pgcursus_internal.topic_definitions SET auth_policy = 'acl' WHERE name = '{closed}'")
    names = b"".join(struct.pack(">h", len(name)) + name.encode() for name in (closed, topic))
    protocols = [{"name": "range", "metadata": (struct.pack(">hi", 0, 2) + names + struct.pack(">i", -1)).hex()}]
    worker = kafka("worker")
    fields = dict(
        session_timeout_ms=MINUTES, rebalance_timeout_ms=MINUTES, protocol_type="consumer", protocols=protocols
    )
    assert worker.call("join_group", 3, group_id=group, **fields)["error_code"] == 0
    assert worker.call("describe_groups", 0, groups=[group])["groups"][0]["error_code"] == 0
    stored = f"SELECT topics FROM pgcursus_internal.group_definitions WHERE name = '{group}'"
    assert sql(broker.dsn, stored) == [[f"{{{topic}}}"]]


# ---- limits --------------------------------------------------------------------------------------


def test_a_subject_has_a_limited_number_of_versions(broker, new_name):
    root, subject = http(broker, "root"), f"/subjects/{new_name()}"

    def register(number):
        schema = {"type": "enum", "name": "e", "symbols": [f"s{n}" for n in range(number)]}
        return root.request("POST", subject + "/versions", {"schema": json.dumps(schema)})

    assert [register(number)[0] for number in (1, 2, 2)] == [200] * 3
    status, response = register(3)[:2]
    assert status == 403 and "max_subject_versions (2)" in response["message"]
    for query, expected in ("", 403), ("?permanent=true", 200):
        assert root.request("DELETE", f"{subject}/versions/1{query}")[0] == 200
        assert register(3)[0] == expected


@pytest.mark.slow
def test_the_strictest_limit_of_the_running_brokers_applies(start_broker, database):
    def limits():
        return sql(database, "SELECT max_groups_per_principal, max_group_members FROM pgcursus_internal.broker_limits")

    strict = start_broker(database, max_groups_per_principal=5, max_group_members=0)
    start_broker(database, max_groups_per_principal=0, max_group_members=7).stop()
    assert limits() == [["5", "7"]]
    strict.stop()
    start_broker(database, max_groups_per_principal=9, max_group_members=0)
    assert limits() == [["9", "0"]]
    changes = "SELECT details FROM pgcursus.audit_log WHERE operation = 'set_limits' ORDER BY event_id"
    assert [json.loads(row[0]) for row in sql(database, changes)] == [
        {"max_groups_per_principal": 5, "max_group_members": 0},
        {"max_group_members": 7},
        {"max_groups_per_principal": 9, "max_group_members": 0},
    ]


@pytest.mark.slow
def test_a_change_whose_result_is_too_large_is_not_reported_as_failed(start_broker, database):
    broker = start_broker(database, max_request_memory_bytes=1 << 20)
    sql(
        database,
        """CREATE OR REPLACE FUNCTION pgcursus_internal.leader_epochs(_log_id bigint) RETURNS int[]
           LANGUAGE sql AS 'SELECT array_fill(0, ARRAY[300000])'""",
    )
    with srwv_wire.Client(broker.listen) as client, pytest.raises(srwv_wire.Rejected, match="may have been made"):
        client.call("create_topic", name="made", partitions=1)
    with broker.client() as client, pytest.raises(BrokerError, match="max_request_memory_bytes.*may have been made"):
        client.call("CREATE", topic="made2", partitions=1)
    assert sql(database, "SELECT name FROM pgcursus_internal.topic_definitions ORDER BY 1") == [["made"], ["made2"]]


# ---- the audit log -------------------------------------------------------------------------------


def test_users_groups_schemas_and_fencing_are_recorded_with_their_client(broker, kafka, topic):
    root, credential = kafka("root"), dict(name=topic, mechanism=1)
    secret = dict(iterations=4096, salt="00" * 16, salted_password="11" * 32)
    root.call("alter_user_scram_credentials", 0, upsertions=[credential | secret])
    root.call("alter_user_scram_credentials", 0, deletions=[credential])
    commit(root, topic, topic)
    root.call("offset_delete", 0, group_id=topic, topics=[{"name": topic, "partitions": [{"partition_index": 0}]}])
    root.call("delete_groups", 1, groups_names=[topic])
    http(broker, "root").request("POST", f"/subjects/{topic}/versions", {"schema": '"int"'})
    http(broker, "root").request("DELETE", f"/subjects/{topic}")
    producer = root.call("init_producer_id", 1, transactional_id=topic, transaction_timeout_ms=MINUTES)
    root.call(
        "add_partitions_to_txn",
        1,
        v3_and_below_transactional_id=topic,
        v3_and_below_producer_id=producer["producer_id"],
        v3_and_below_producer_epoch=producer["producer_epoch"],
        v3_and_below_topics=[{"name": topic, "partitions": [0]}],
    )
    root.call("init_producer_id", 1, transactional_id=topic, transaction_timeout_ms=MINUTES)
    over_kafka = "create_user set_credential delete_credential delete_user delete_offsets delete_group".split()
    assert audited(broker.dsn, f"object_name = '{topic}' AND object_type <> 'topic'") == [
        *(f"root kafka {operation}" for operation in over_kafka),
        "root http register_schema",
        "root http delete_schema",
        "root kafka abort_transaction",
    ]


@pytest.mark.slow
def test_every_denial_of_a_large_request_is_recorded_or_counted(start_broker, database):
    users = json.dumps([{"principal": "app", "token": "app", "permissions": []}])
    broker = start_broker(database, enable_sasl=True, sasl_users=users)
    with contextlib.closing(log_in(broker, "PLAIN", "app", "app")) as app:
        app.call("metadata", 4, topics=[{"name": f"t{number}"} for number in range(90)])
    broker.stop()  # ends the interval
    totals = "SELECT operation = 'suppressed', sum(occurrences) FROM pgcursus.audit_log WHERE outcome = 'denied'"
    assert sql(database, totals + " GROUP BY 1 ORDER BY 1") == [["f", "64"], ["t", "26"]]


def test_the_command_line_is_recorded_as_its_database_role(broker, new_name):
    name, [[role]] = new_name(), sql(broker.dsn, "SELECT session_user")
    for arguments in ["add", name, "--permissions", "topic.read"], ["add", name, "--replace"], ["remove", name]:
        subprocess.run([CLI, "--database", broker.dsn, "user", *arguments], check=True, capture_output=True)
    expected = [f"role:{role} sql {operation}" for operation in ("create_user", "alter_user", "delete_user")]
    assert audited(broker.dsn, f"object_name = '{name}'") == expected


def test_requiring_and_waiving_acls_is_recorded_and_reaches_running_brokers(broker, kafka, topic):
    worker = kafka("worker")

    def may_describe():
        return worker.call("metadata", 4, topics=[{"name": topic}])["topics"][0]["error_code"] == 0

    sql(broker.dsn, "SELECT pgcursus_internal.require_acls(true)")
    wait_until(lambda: not may_describe(), what="required ACLs")
    sql(broker.dsn, "SELECT pgcursus.waive_acls(), pgcursus.waive_acls()")
    wait_until(may_describe, what="waived ACLs")
    assert [row.split()[2] for row in audited(broker.dsn, "operation ~ '_acls'")] == ["require_acls", "waive_acls"]


@pytest.mark.parametrize("kind", ["groups", "queues"])
def test_searching_and_paging_reveal_nothing_about_hidden_groups(broker, kafka, grant, topic, kind):
    for name in "a-hidden", "b-open", "c-open":
        set_generous_timeouts(kafka("root"), f"{topic}.{name}")
        joining = dict(group_id=f"{topic}.{name}", member_id="m" * 22, subscribed_topic_names=[topic])
        assert kafka("root").call("share_group_heartbeat", 1, **joining)["error_code"] == 0
    grant("other", "read", "group", f"{topic}.a-hidden")
    api = http(broker, "worker")
    assert api.get(f"/{kind}", search=f"{topic}.a", limit=1) == api.get(f"/{kind}", search=f"{topic}.z", limit=1)
    page = api.get(f"/{kind}", search=topic, by_name="true", limit=1)
    assert [(row["group"], row["total"]) for row in page[kind]] == [(f"{topic}.b-open", 2)]
