"""The SQL API in transactions that end with PREPARE TRANSACTION."""

import psycopg
import pytest

from harness import SLOWNESS, sql, wait_until

pytestmark = pytest.mark.slow

RECEIPT = "(SELECT receipt FROM pgcursus.take('q', 'jobs'))"
UPLOAD = "pgcursus.object_begin('s', 'new')"
ACL = "'topic', 'other', 'User:u', 'read'"
SINK = """'{"connector.class": "pgcursus.FunctionSink", "topics": "t", "function": "public.sink"}'"""
CREDENTIAL = f"SCRAM-SHA-256$4096:c2FsdA==${'A' * 43}=:{'A' * 43}="

# function: arguments. The calls are committed in this order.
CALLS = {
    "set_test_database": "",
    "create_topic": "'new'",
    "alter_topic": "'new', 2, '{\"retention.ms\": 3600000}'",
    "publish": "'t', 'k', 'v', deliver_at => now() + interval '1 day', idempotency_key => 'later'",
    "publish_batch": "'t', ARRAY['k'], ARRAY['v']",
    "publish_many": "'t', ARRAY['k'], ARRAY['v']",
    "pending_records": "",
    "cancel_delayed": "'t', idempotency_key => 'later'",
    "relay_outbox": "",
    "publish_now": "'t', 'k', 'v'",
    "publish_batch_now": "'jobs', NULL::text[], array_fill('job'::text, '{9}')",
    "outbox": "'public.source', 't'",
    "drop_outbox": "'public.source'",
    "append_stream": "'events', 'k', 1, 'created', 'v'",
    "append_stream_batch": "'events', 'batch', 1, NULL, ARRAY['v', 'w']",
    "save_snapshot": "'events', 'k', 0, 'state'",
    "read_snapshot": "'events', 'k'",
    "lock_streams": "'events', ARRAY['k']",
    "read_stream": "'events', 'k'",
    **dict.fromkeys(["read", "read_json", "read_text", "records"], "'t', 0"),
    **dict.fromkeys(["decode_payload", "json_of", "schema_id_of", "text_of"], "'1'"),
    "offset_at": "'t', 0, now()",
    "partition_for_key": "'t', 'k'",
    "consume": "'g', 't'",
    "project": "'p', 't', 'public.ignore'",
    "commit_offset": "'c', 't', 0, 1",
    "reset_offset": "'g', 't', 0, 'earliest'",
    "take": "'first', 'jobs'",
    "queues_with_work": "'{first}', '{jobs}'",
    "configure_queue": "'q', topic => 'jobs'",
    **dict.fromkeys(["acknowledge", "release", "retry", "reject", "isolate"], RECEIPT),
    "postpone": f"{RECEIPT}, '1 min'",
    "extend": f"'1 minute', {RECEIPT}",
    "redrive": "'q', 'jobs'",
    "discard": "'q', 'jobs', '{1}'",
    **dict.fromkeys(["job_status", "describe_job", "cancel_job", "run_job_now"], "'q', 'jobs', 1"),
    "change_jobs": "'q', 'jobs', 'retry', '{1}'",
    "cancel_jobs": "'q', 'jobs', '{1}'",
    "list_jobs": "'q', 'jobs'",
    "publish_status": "'t', 1",
    "schedule": "'s', 't', '@daily'",
    "unschedule": "'s'",
    "create_bucket": "'b'",
    "kv_put": "'b', 'k', 'v'",
    "kv_changes": "'b'",
    **dict.fromkeys(["kv_get", "kv_history", "kv_delete", "kv_purge"], "'b', 'k'"),
    "drop_bucket": "'b'",
    "create_object_store": "'s'",
    "object_put": "'s', 'o', 'v'",
    **dict.fromkeys(["object_get", "object_parts", "object_delete", "object_begin"], "'s', 'o'"),
    "object_append": f"{UPLOAD}, 'v'",
    "object_finish": UPLOAD,
    "grant_connector_source": "'public.source'",
    "grant_connector_sink": "'public.sink'",
    **dict.fromkeys(["create_connector", "alter_connector"], f"'c', {SINK}"),
    **dict.fromkeys(["pause_connector", "resume_connector", "restart_connector", "drop_connector"], "'c'"),
    "revoke_connector_source": "'public.source'",
    "revoke_connector_sink": "'public.sink'",
    "set_user": f"'u', '{{admin}}', '{CREDENTIAL}', NULL",
    "drop_user": "'u'",
    **dict.fromkeys(["add_acl_entry", "drop_acl_entry"], ACL),
    "set_client_quota": "'u', '*', '{\"producer_byte_rate\": 1000}'",
    "set_quota_config": "true, '{}'",
    "set_audit_retention": "'100 days'",
    "set_remote_delete_delay": "'7 days'",
    "reset_topics": "'t'",
    "erase": "'new', 'k'::text",
    "drop_topic": "'new'",
    **dict.fromkeys(["list_users", "list_acl_entries", "waive_acls", "waive_authentication"], ""),
    **dict.fromkeys(["after_restore", "claim_remote_storage", "relay_status", "version"], ""),
}


@pytest.fixture
def database(make_cluster):
    return make_cluster(max_prepared_transactions=2).create_database()


def test_every_function_but_those_that_listen_or_notify_can_be_prepared(database):
    functions = "SELECT proname FROM pg_proc WHERE pronamespace = 'pgcursus'::regnamespace AND prokind = 'f'"
    assert {name for [name] in sql(database, functions)} == {*CALLS, "listen", "kv_listen", "maintain"}
    sql(
        database,
        """SELECT pgcursus.create_topic(t) FROM unnest('{t,jobs,events}'::text[]) t;
           UPDATE pgcursus_internal.topic_definitions SET event_sourcing = true WHERE name = 'events';
           CREATE TABLE source (id serial PRIMARY KEY);
           CREATE FUNCTION ignore(pgcursus.log_record) RETURNS int LANGUAGE sql RETURN 0;
           CREATE FUNCTION sink(pgcursus.log_record[]) RETURNS int LANGUAGE sql RETURN 0""",
    )
    with psycopg.connect(database, autocommit=True) as connection:
        for function, arguments in CALLS.items():
            connection.execute(f"BEGIN; SELECT * FROM pgcursus.{function}({arguments}); PREPARE TRANSACTION 'x'")
            connection.execute("COMMIT PREPARED 'x'")


def test_brokers_are_notified_when_a_prepared_transaction_commits(database, start_broker):
    sql(database, "SELECT pgcursus.create_topic('jobs'); SELECT pgcursus.publish_now('jobs', payload => 'job')")
    [[receipt]] = sql(database, f"SELECT {RECEIPT}")
    start_broker(database)
    pending = "TABLE pgcursus_internal.deferred_notifications"
    wait_until(lambda: not sql(database, pending), what="the earlier notifications")
    with psycopg.connect(database, autocommit=True) as listener:
        payloads = []
        listener.add_notify_handler(lambda notification: payloads.append(notification.payload))
        listener.execute("SELECT pgcursus_internal.listen_for_notifications()")
        sql(database, f"BEGIN; SELECT pgcursus.release('{receipt}'); PREPARE TRANSACTION 'x'")
        sql(database, f"SELECT pgcursus.add_acl_entry({ACL})")
        wait_until(lambda: listener.execute("SELECT") and "acls" in payloads, 30 * SLOWNESS)
        assert "group q" not in payloads
        sql(database, "COMMIT PREPARED 'x'")
        wait_until(lambda: listener.execute("SELECT") and "group q" in payloads, 30 * SLOWNESS)
    assert not sql(database, pending)
