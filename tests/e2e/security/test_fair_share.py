"""One principal cannot occupy all of a broker's database connections (docs/operations/sizing.md)."""

import concurrent.futures
import contextlib
import json
import re

import psycopg
import pytest

from credentials import log_in
from group_member import MINUTES
from harness import sql, wait_until

GROUP, MEMBER_ID_REQUIRED = 32, 79
LOCK = 4711
SLOW_LOG = "(SELECT d.log_id FROM topic_definitions d WHERE d.name = 'slow')"
REQUESTS = 12  # more than any kind of work has connections, or pipelines on them
BLOCKED = (
    f"SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND (classid, objid) = (0, {LOCK}) AND NOT granted"
)


def list_offsets(client, name, number):
    topics = [{"name": name, "partitions": [{"partition_index": number, "timestamp": 0}]}]
    return client.call("list_offsets", 2, replica_id=-1, topics=topics)["topics"][0]["partitions"][0]["error_code"]


def configure_group(client, name, number):
    configs = [{"name": "share.delivery.count.limit", "config_operation": 0, "value": "3"}]
    resources = [{"resource_type": GROUP, "resource_name": f"{name}{number}", "configs": configs}]
    return client.call("incremental_alter_configs", 1, resources=resources)["responses"][0]["error_code"]


def join_group(client, name, number):
    fields = dict(session_timeout_ms=MINUTES, protocol_type="other", protocols=[{"name": "p", "metadata": ""}])
    error = client.call("join_group", 5, group_id=f"{name}{number}", **fields)["error_code"]
    return 0 if error == MEMBER_ID_REQUIRED else error


def fetch(client, name, number):
    topics = [{"topic": name, "partitions": [{"partition": number, "partition_max_bytes": 1000}]}]
    response = client.call("fetch", 11, replica_id=-1, max_bytes=1000, topics=topics)
    return response["responses"][0]["partitions"][0]["error_code"]


# For each kind of connection: a request, its function, the condition that selects the slow calls, and the default limit.
KINDS = {
    "stream": (list_offsets, "find_offsets", f"$1[1] = {SLOW_LOG}", 2),
    "control": (configure_group, "set_group_configs", "$1 LIKE 'slow%'", 2),
    "transaction": (join_group, "classic_group_join_member", "$1 LIKE 'slow%'", 4),
    "read": (fetch, "fetch_batches", f"$1 = {SLOW_LOG}", 2),
}


def make_slow(session, function, condition):
    """Makes the calls of a PL/pgSQL function that meet the condition wait until the session ends."""
    [text] = session.execute("SELECT pg_get_functiondef(%s::regproc)", [f"pgcursus_internal.{function}"]).fetchone()
    wait = f"BEGIN IF {condition} THEN PERFORM pg_advisory_xact_lock_shared({LOCK}); END IF;"
    session.execute(re.sub("^BEGIN$", wait, text, count=1, flags=re.MULTILINE))
    session.execute(f"SELECT pg_advisory_lock({LOCK})")


@pytest.mark.parametrize("kind", KINDS)
def test_one_principals_slow_statements_leave_a_connection_for_others(start_broker, database, tmp_path, kind):
    request, function, condition, limit = KINDS[kind]
    users = tmp_path / "users.yaml"
    users.write_text(json.dumps([{"principal": n, "token": n, "permissions": ["*"]} for n in ("slow", "other")]))
    for name in ("slow", "other"):
        sql(database, f"SELECT pgcursus.create_topic('{name}', {REQUESTS})")
        sql(database, f"SELECT pgcursus.publish_now('{name}', 'k', 'v', partition => 0)")
    broker = start_broker(database, enable_sasl=True, sasl_users=users, max_database_connections=20)

    def send(name, number):
        with contextlib.closing(log_in(broker, "PLAIN", name, name)) as client:
            return request(client, name, number)

    with concurrent.futures.ThreadPoolExecutor(REQUESTS) as pool:
        with psycopg.connect(database, autocommit=True) as holder:
            make_slow(holder, function, condition)
            slow = [pool.submit(send, "slow", number) for number in range(REQUESTS)]
            wait_until(lambda: int(sql(database, BLOCKED)[0][0]) >= limit, what="blocked statements")
            assert send("other", 0) == 0
            assert sql(database, BLOCKED) == [[str(limit)]]
            assert not any(future.done() for future in slow)
        assert [future.result() for future in slow] == [0] * REQUESTS
