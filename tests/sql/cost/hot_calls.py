#!/usr/bin/env python3
"""No frequent call costs much more in an old or wide database than in a young one. Costs are counted in buffers.

The states are built by ../hot_call_helpers.sql:

young    a few records and jobs.
aged     after 20,000 jobs and the requests of other clients, while an old snapshot keeps every dead row.
filled   the sessions have made their plans while the tables were analyzed and empty. Then the tables were filled.
wide     like young, beside the many other objects of ../wide_estate.sql. It is compared with "narrow", which has a few.
"""

# pytest: gate

import dataclasses
import json
import os
import re
import statistics

from sessions import ROOT, URI, Session, database, equal, finish, ok, psql

RUNS = 3
SLACK = 20  # buffers, for deeper indexes and page splits


@dataclasses.dataclass
class Call:
    """`query` is measured, and must return a row. Another session runs `before` and `after` around each run.

    $1, $2 and so on stand for the columns of the last row that `before` returns, and :TOPIC for a topic's log ID.
    """

    query: str
    before: str = ""
    after: str = ""
    # The result describes all live rows of a table, so its cost may grow in the state "filled".
    reads_all_rows: bool = False
    dead_pages: int = 0  # that it cannot avoid beside an old snapshot


# ---- applications ----------------------------------------------------------------------------------------------------

RELAY = "CALL relay()"
NEW_RECORD = "SELECT publish_now('records', 'key'::text, '{}'::text)"
CONSUMED = f"SELECT commit_offset('sql', 'records', 0, partition_end(:records, 0)); {NEW_RECORD}"
NEW_KEY = "SELECT kv_put('bucket', 'key', 'v'::text)"
NEW_OBJECT = "SELECT object_put('store', 'name', 'v')"
NEW_UPLOAD = "SELECT object_begin('store', 'name')"
FINISH_UPLOAD = "SELECT object_finish($1)"
NEXT_VERSION = "SELECT stream_version(:events, 'long') + 1"
LATER = "publish('records', 'later'::text, 'v'::text, deliver_at => now() + interval '1 hour')"
CANCEL_LATER = "SELECT cancel_delayed('records', key => 'later'::text)"


def queue_calls(queue):
    """The calls of an SQL worker, and of an application that manages its jobs."""
    names = f"'{queue}', '{queue}'"
    added, finished = f"CALL add_job('{queue}')", f"CALL finish_jobs('{queue}')"
    taken = f"{added}; SELECT receipt, id FROM take({names})"
    acknowledged = "SELECT acknowledge('$1')"
    retrying = f"{added}; SELECT id, retry(receipt, '1 hour') FROM take({names})"
    job = f"acknowledge(receipt) FROM take({names})"
    calls = {
        "take_nothing": Call(f"count(*) FROM take({names})"),
        "take_one_job": Call(job, added),
        "queues_with_work": Call(f"count(*) FROM queues_with_work('{{{queue}}}', '{{{queue}}}')"),
        "take_a_backlog": Call(f"acknowledge(receipt) FROM take({names}, 25)", f"CALL add_jobs('{queue}', 25)"),
        "take_from_a_backlog": Call(job, f"CALL add_jobs('{queue}', 25); SELECT {job}", finished),
        "take_an_expired_job": Call(
            job, f"{added}; SELECT FROM take({names}, 1, '1 ms'); SELECT advance_clock('2 ms')"
        ),
        "take_a_retried_job": Call(
            job, f"{added}; SELECT retry(receipt, '1 ms'), advance_clock('2 ms') FROM take({names})"
        ),
        "acknowledge": Call("acknowledge('$1')", taken),
        "extend": Call("extend('1 hour', '$1')", taken, acknowledged),
        "isolate": Call("isolate('$1')", taken, acknowledged),
        "release": Call("release('$1')", taken, finished),
        "retry": Call("retry('$1', '1 hour')", taken, f"SELECT cancel_job({names}, $2)"),
        "postpone": Call("postpone('$1', '1 hour')", taken, f"SELECT cancel_job({names}, $2)"),
        "reject": Call("reject('$1')", taken, RELAY),
        "job_status": Call(f"job_status({names}, $2)", taken, acknowledged),
        "describe_job": Call(f"describe_job({names}, $2)", taken, acknowledged),
        "list_one_job": Call(f"list_jobs({names}, max_jobs => 1)"),
        "list_dead_jobs": Call(f"list_jobs({names}, 'dead', max_jobs => 1)", f"{taken} WHERE reject(receipt) > 0"),
        "cancel_a_waiting_job": Call(f"WHERE cancel_job({names}, $1)", added, finished),
        "cancel_a_retrying_job": Call(f"WHERE cancel_job({names}, $1)", retrying, finished),
        "change_jobs": Call(f"WHERE (change_jobs({names}, 'cancel', '{{$1}}')).changed = 1", retrying, finished),
        "cancel_jobs": Call(f"WHERE cancel_jobs({names}, '{{$1}}') = 1", retrying, finished),
        "run_job_now": Call(f"WHERE run_job_now({names}, $1)", retrying, finished),
        "view_queues": Call(f"* FROM queues WHERE topic = '{queue}'"),
        "view_queue_backlogs": Call(f"* FROM queue_backlogs WHERE \"group\" = '{queue}'"),
        "view_jobs": Call(f"* FROM jobs WHERE topic = '{queue}' AND \"group\" = '{queue}'"),
        "view_group_lag": Call(f"* FROM group_lag WHERE topic = '{queue}'"),
    }
    return {f"{name}_in_the_{queue}_queue": call for name, call in calls.items()}


APPLICATION_CALLS = {
    "list_waiting_jobs": Call("list_jobs('plain', 'plain', 'waiting')"),
    "publish": Call("publish('records', 'key'::text, 'v'::text)", after=RELAY),
    "publish_with_an_idempotency_key": Call(
        "publish('records', payload => 'v'::text, idempotency_key => unique_name())", after=RELAY
    ),
    "publish_for_later": Call(LATER, after=CANCEL_LATER),
    "publish_batch": Call("publish_batch('records', '{a,b}'::text[], '{v,v}'::text[])", after=RELAY),
    "publish_many": Call("publish_many('records', '{a,b}'::text[], '{v,v}'::text[])", after=RELAY),
    "publish_now": Call("publish_now('records', 'key'::text, 'v'::text)"),
    "publish_batch_now": Call("* FROM publish_batch_now('records', '{a,b}'::text[], '{v,v}'::text[])"),
    "publish_status": Call("publish_status('records', $1)", "CALL add_job('records')"),
    "cancel_delayed_by_id": Call("WHERE cancel_delayed('records', $1)", f"SELECT {LATER}"),
    "cancel_delayed_by_key": Call("WHERE cancel_delayed('records', key => 'later'::text)", f"SELECT {LATER}"),
    "relay_status": Call("relay_status()"),
    "maintain": Call(
        "* FROM maintain('worker') WHERE relayed > 0",
        "SELECT maintain('worker'); SELECT publish('records', payload => 'v'::text)",
        "SELECT maintain('worker', stop => true)",
    ),
    "read": Call("* FROM read('records', 0, $1)", NEW_RECORD),
    "read_from_the_start": Call("* FROM read('records', 0, 0, 1)"),
    "read_text": Call("* FROM read_text('records', 0, $1)", NEW_RECORD),
    "read_json": Call("* FROM read_json('records', 0, $1)", NEW_RECORD),
    "records": Call("* FROM records('records', last => 1)", NEW_RECORD),
    "offset_at": Call("offset_at('records', 0, now())", "SELECT advance_clock('1 ms')"),  # later than every record
    "partition_for_key": Call("partition_for_key('records', 'k'::text)"),
    "listen": Call("listen('records')"),
    "consume": Call("* FROM consume('sql', 'records')", CONSUMED),
    "consume_nothing": Call("count(*) FROM consume('sql', 'records')"),
    "project": Call("WHERE project('sql', 'records', 'handle') = 1", CONSUMED),
    "commit_offset": Call("commit_offset('sql', 'records', 0, $1)", NEW_RECORD),
    "conversions": Call(
        "text_of('v'), json_of('1'), schema_id_of('v'), decode_payload('\\x000000000100'), pgcursus.version()"
    ),
    "append_stream": Call("append_stream('events', 'long'::text, $1, 'changed', 'v'::text)", NEXT_VERSION),
    "append_stream_batch": Call("append_stream_batch('events', 'long'::text, $1, NULL, '{v,w}'::text[])", NEXT_VERSION),
    "save_snapshot": Call("save_snapshot('events', 'short'::text, 1, 'state'::text)"),
    "read_snapshot": Call("* FROM read_snapshot('events', 'reserved'::text)"),
    "lock_streams": Call("lock_streams('events', '{reserved}'::text[])"),
    "read_stream": Call("* FROM read_stream('events', 'short'::text)"),
    "kv_put": Call("kv_put('bucket', 'key', 'v'::text)"),
    "kv_get": Call("kv_get('bucket', 'key')"),
    "kv_history": Call("* FROM kv_history('bucket', 'key')"),
    "kv_changes": Call("* FROM kv_changes('bucket', $1 - 1)", NEW_KEY),
    "kv_listen": Call("kv_listen('bucket')"),
    "kv_delete": Call("kv_delete('bucket', 'key')", after=NEW_KEY),
    "kv_purge": Call("kv_purge('bucket', 'key')", after=NEW_KEY),
    "object_put": Call("object_put('store', 'name', 'v')"),
    "object_get": Call("object_get('store', 'name')"),
    "object_parts": Call("* FROM object_parts('store', 'name')"),
    "object_begin": Call("object_begin('store', 'unfinished')"),
    "object_append": Call("object_append($1, 'v')", NEW_UPLOAD, FINISH_UPLOAD),
    "object_finish": Call("object_finish($1)", NEW_UPLOAD),
    "object_delete": Call("object_delete('store', 'name')", after=NEW_OBJECT),
    **queue_calls("plain"),
    **queue_calls("ordered"),
    **queue_calls("keyed"),
    **queue_calls("limited"),
    "acknowledge_with_a_result": Call(
        "acknowledge('$1', result => '1')", "CALL add_job('keyed'); SELECT receipt FROM take('keyed', 'keyed')"
    ),
    "view_job_attempts_by_id": Call(
        "* FROM job_attempts WHERE topic = 'keyed' AND \"group\" = 'keyed' AND id = $1",
        "CALL add_job('keyed'); SELECT id, acknowledge(receipt) FROM take('keyed', 'keyed')",
    ),
    "view_job_attempts_by_key": Call(
        "* FROM job_attempts WHERE topic = 'keyed' AND \"group\" = 'keyed' AND key_text = 'dead'"
    ),
    "view_brokers": Call("count(*) FROM brokers"),
    # It skips the 1,200 delivered records, but not the 480 cancelled ones whose time is still to come.
    "view_delayed": Call("* FROM delayed WHERE topic = 'plain'", dead_pages=20),
    "view_group_lag": Call("* FROM group_lag WHERE topic = 'records'"),
    "view_groups": Call("* FROM groups"),
    "view_members": Call("* FROM members"),
    "view_one_group": Call("* FROM groups WHERE \"group\" = 'sql'"),
    "view_members_of_a_group": Call("* FROM members WHERE \"group\" = 'shared'"),
    "view_lag_of_a_group": Call("* FROM group_lag WHERE \"group\" = 'sql'"),
    "view_one_queue": Call("* FROM queues WHERE \"group\" = 'plain'"),
    "view_partition_holders": Call("count(*) FROM partition_holders"),
    "view_partitions": Call("* FROM partitions WHERE topic = 'records'"),
    "view_queue_configs": Call("* FROM queue_configs"),
    "view_remote_files": Call("count(*) FROM remote_files"),
    "view_schedules": Call("* FROM schedules"),
    "view_topics": Call("* FROM topics WHERE topic = 'records'"),
    "view_transactions": Call(
        "* FROM transactions WHERE NOT is_final",
        "SELECT * FROM open_kafka_transaction('kafka')",
        "SELECT end_transaction_and_bump('kafka', $1, $2, true, NULL, 200)",
    ),
}

# Public functions and views that are not measured.
ADMINISTRATIVE = """
    add_acl_entry after_restore alter_connector alter_topic claim_remote_storage configure_queue create_bucket
    create_connector create_object_store create_topic discard drain_outbox drop_acl_entry drop_bucket drop_connector
    drop_outbox drop_topic drop_user erase grant_connector_sink grant_connector_source list_acl_entries list_users outbox
    pause_connector redrive reset_offset restart_connector resume_connector revoke_connector_sink
    revoke_connector_source schedule set_audit_retention set_client_quota set_quota_config set_remote_delete_delay
    set_user unschedule waive_acls waive_authentication
""".split()
FOR_TESTS = "pending_records relay_outbox reset_topics set_test_database".split()
VIEWS_OF_CONTENTS = (
    "audit_log connectors dead_letters help kv objects outboxes raw_records records schemas streams subjects".split()
)

# ---- brokers ---------------------------------------------------------------------------------------------------------

PARTITION = "ARRAY[:records], '{0}'"
KAFKA_PRODUCER = "SELECT producer_id, producer_epoch FROM init_producer_epoch('kafka', NULL, NULL, 900000, 100000, 200)"
KAFKA_TRANSACTION = "SELECT * FROM open_kafka_transaction('kafka')"
KAFKA_COMMIT = "end_transaction_and_bump('kafka', $1, $2, true, NULL, 200) WHERE error_code IS NULL"
CRS2_PRODUCER = "SELECT producer_id, producer_epoch FROM init_producer_id('crs2', 100000, 200)"
CRS2_TRANSACTION = "SELECT * FROM open_crs2_transaction('crs2')"
CRS2_COMMIT = "end_transaction('crs2', '$1', $2, true, NULL, 200) WHERE error_code IS NULL"
SRWV_COMMIT = "commit_srwv_transaction('$1', NULL, 1) WHERE records > 0"
SHARED = "'shared', 'member', ARRAY[:shared], '{0}'"
SHARED_JOB, FINISH_SHARED = "CALL add_job('shared')", "CALL finish_jobs('shared')"
ACQUIRE = f"share_member_acquire({SHARED}, 10, 1000000, false, 0) WHERE first_offset IS NOT NULL"
ACQUIRED = f"{SHARED_JOB}; SELECT first_offset FROM {ACQUIRE}"
FIRST_DELIVERIES = "'{0}', '{1000000000}', '{1}'"
RELEASE = f"SELECT share_member_release({SHARED}, {FIRST_DELIVERIES}); {FINISH_SHARED}"
PUBLISHED = "SELECT publish('records', payload => 'v'::text)"

BROKER_CALLS = {
    "append": Call("* FROM append(:records, NULL, 0, 1, 1, _payloads => '{v}') WHERE status = 'appended'"),
    "append_idempotent": Call(
        "* FROM append(:records, NULL, 0, 1, 1, true, false, 1, false, unique_name(), 1, 1, 1, '{v}')"
        " WHERE status = 'appended'"
    ),
    "append_many": Call("* FROM append_run_of_two(unique_name()) WHERE status = 'appended'"),
    "append_events": Call(
        "* FROM append_events(:events, NULL, 0, false, 1, '{long}', '{$1}', '{v}', '{changed}', '{1}', '{\"\"}',"
        " NULL, NULL, NULL, NULL, NULL) WHERE appended_count = 1",
        NEXT_VERSION,
    ),
    "begin_durable_appends": Call("begin_durable_appends(), begin_durable_change()"),
    "fetch_batches": Call("* FROM fetch_batches(:records, 0, $1, 100, 1000000, 0, true)", NEW_RECORD),
    "fetch_tails": Call(f"* FROM fetch_tails({PARTITION}, '{{$1}}', 1000000)", NEW_RECORD),
    "poll_partitions": Call(f"* FROM poll_partitions({PARTITION}, pg_current_snapshot()::text)"),
    "partition_bounds": Call(f"* FROM partition_bounds({PARTITION})"),
    "find_offsets": Call(f"* FROM find_offsets({PARTITION}, '{{-1}}')"),
    "log_version": Call("* FROM log_version(:records, 0)"),
    "topic_definition": Call("* FROM topic_definition('records')"),
    "read_stream_page": Call("* FROM read_stream_page(:events, 'short', 1, NULL, true, 100, 1000000, 10)"),
    "stream_version": Call("stream_version(:events, 'reserved')"),
    "store_snapshot": Call(
        "store_snapshot(:events, 'reserved', $1, 'state')", "SELECT stream_version(:events, 'reserved')"
    ),
    "stream_snapshot": Call("* FROM stream_snapshot(:events, 'reserved')"),
    # Groups.
    "record_heartbeats": Call(
        "* FROM record_heartbeats('{$1}', '{$2}', '{0}')",
        "SELECT group_id, member_id FROM group_members WHERE member_id = crs2_member()",
    ),
    "classic_heartbeat": Call("* FROM classic_group_record_heartbeat('classic', 'member', NULL, 1)"),
    "consumer_heartbeat": Call(
        "* FROM consumer_group_heartbeat('consumer', 'member', $1, NULL, NULL, '', '', NULL, NULL, NULL, NULL,"
        f" {PARTITION}, 0, NULL) WHERE status IS NULL",
        "SELECT generation FROM group_definitions WHERE name = 'consumer'",
    ),
    "commit_offsets": Call(
        "* FROM commit_offsets('crs2', 'records', '$2', 1, NULL, '{0}', '{$1}') WHERE code IS NULL",
        f"{NEW_RECORD}, crs2_member()",
    ),
    "commit_group_offsets": Call(
        f"* FROM commit_group_offsets('classic', 'member', 1, false, {PARTITION}, '{{$1}}', NULL, NULL)"
        " WHERE error_code IS NULL",
        NEW_RECORD,
    ),
    "fetch_offset": Call("* FROM fetch_offset('crs2', 'records', 0)"),
    "fetch_group_offsets": Call(f"* FROM fetch_group_offsets('transactional', {PARTITION})"),
    "fetch_all_group_offsets": Call("* FROM fetch_group_offsets('classic', NULL, NULL)"),
    "committed_offsets": Call(f"* FROM committed_offsets('{{crs2}}', {PARTITION})"),
    "committed_offsets_of_a_queue": Call("* FROM committed_offsets('{plain}', ARRAY[:plain], '{0}')"),
    "list_group_offsets": Call("* FROM list_group_offsets('{classic}')"),
    # Transactions.
    "init_producer_epoch": Call(KAFKA_PRODUCER.removeprefix("SELECT ")),
    "append_in_transactions": Call(
        "* FROM unnest(append_in_transactions(ARRAY[transactional_batch('kafka', $1, $2)])) WHERE status = 'appended'",
        KAFKA_PRODUCER,
        f"SELECT FROM {KAFKA_COMMIT}",
    ),
    "add_transaction_offsets": Call(
        f"* FROM add_transaction_offsets('kafka', $1, $2, true, 'transactional', NULL, NULL, true, {PARTITION},"
        " '{1}', NULL, NULL, 10, 200) WHERE error_code IS NULL",
        KAFKA_PRODUCER,
        f"SELECT FROM {KAFKA_COMMIT}",
    ),
    "end_transaction_and_bump": Call(f"* FROM {KAFKA_COMMIT}", KAFKA_TRANSACTION),
    "init_producer_id": Call(CRS2_PRODUCER.removeprefix("SELECT ")),
    "begin_transaction": Call(
        "* FROM begin_transaction('crs2', '$1', $2, 900000) WHERE error_code IS NULL",
        CRS2_PRODUCER,
        f"SELECT FROM {CRS2_COMMIT}",
    ),
    "append_transactional": Call(
        "* FROM append_transactional(:events, NULL, 0, 1, 'crs2', '$1', $2, 0, '{1}', '{v}', '{reserved}', '{changed}',"
        " '{1}', '{$3}', '{\"\"}', _is_event => true) WHERE status = 'appended'",
        "SELECT p.producer_id, p.producer_epoch, stream_version(:events, 'reserved') + 1"
        " FROM init_producer_id('crs2', 100000, 200) p, begin_transaction('crs2', p.producer_id, p.producer_epoch, 900000)",
        f"SELECT FROM {CRS2_COMMIT}",
    ),
    "end_transaction": Call(f"* FROM {CRS2_COMMIT}", CRS2_TRANSACTION),
    "open_srwv_transaction": Call("open_srwv_transaction()"),
    "commit_srwv_transaction": Call(f"* FROM {SRWV_COMMIT}", "SELECT open_srwv_transaction()"),
    # Queues.
    "share_member_heartbeat": Call(
        "* FROM share_member_heartbeat('shared', 'member', 1, NULL, NULL, NULL, NULL, false) WHERE status IS NULL"
    ),
    "share_member_acquire_nothing": Call(f"count(*) FROM {ACQUIRE}"),
    "share_member_acquire": Call(f"* FROM {ACQUIRE}", SHARED_JOB, RELEASE),
    "share_member_acknowledge": Call(
        f"* FROM share_member_acknowledge({SHARED}, '{{$1}}', '{{$1}}', '{{accept}}') WHERE is_settled", ACQUIRED
    ),
    "share_member_release": Call(f"share_member_release({SHARED}, {FIRST_DELIVERIES})", ACQUIRED, FINISH_SHARED),
    "queue_worker_acquire": Call(
        "* FROM queue_worker_acquire('plain', 'worker', ARRAY[:plain], '{0}', 10, 1000000, false, 0, 0)"
        " WHERE first_offset IS NOT NULL",
        "CALL add_job('plain')",
        f"SELECT share_member_release('plain', 'worker', ARRAY[:plain], '{{0}}', {FIRST_DELIVERIES}); CALL finish_jobs('plain')",
    ),
    "queue_worker_settle": Call(
        "queue_worker_settle('plain', 'plain', '{$1}', 'accept', NULL, NULL)",
        "CALL add_job('plain'); SELECT receipt FROM take('plain', 'plain')",
    ),
    "queue_offsets": Call("* FROM queue_offsets('plain')"),
    "nack_record": Call("* FROM nack_record(:records, 0, $1, 5, '.DLQ', header_block('{}'), true)", NEW_RECORD),
    # Buckets and objects.
    "change_bucket": Call("* FROM change_bucket('bucket', '{key}', '{v}', '{0}', 1000) WHERE status = 'applied'"),
    "find_entries": Call("* FROM find_entries('{bucket}', '{key}', 1000000)"),
    "entries_of_key": Call("* FROM entries_of_key('bucket', 'key', 1000000)"),
    "watch_start": Call("* FROM watch_start('bucket')"),
    "changes_of_bucket": Call(
        "* FROM changes_of_bucket($1, $2 - 1, NULL, 1000000)", f"{NEW_KEY}; SELECT * FROM watch_start('bucket')"
    ),
    "put_object": Call("put_object('store', 'name', NULL, 'v')"),
    "find_object": Call("* FROM find_object('store', 'name') o, read_object(o.object_id, 0, 1)"),
    # The relay.
    "relay_nothing": Call("count(*) FROM relay_outbox_records()"),
    "relay_outbox_records": Call("* FROM relay_outbox_records()", PUBLISHED),
    "relay_held_records": Call("count(*) FROM relay_held_records(0, 0)"),
    "deliver_nothing": Call("* FROM deliver_due_records()"),
    "deliver_due_records": Call(
        "* FROM deliver_due_records()",
        "SELECT publish('records', payload => 'v'::text, deliver_at => clock_timestamp() + interval '5 ms');"
        " SELECT advance_clock('6 ms')",
        RELAY,
    ),
    "check_outbox_delay": Call("* FROM check_outbox_delay()", PUBLISHED, RELAY),
    "set_relay_idle": Call("set_relay_idle(true)", after="SELECT set_relay_idle(false)"),
    "notify_listeners": Call("notify_listeners('{records}')"),
    # Periodic statements, metrics and the console.
    "check_clock": Call(  # only a leader's first call reads the members
        "check_clock(3600000)",
        before="SELECT pg_advisory_lock(lock_class('task'), task_lock_key('housekeeping')), check_clock(3600000)",
        after="SELECT pg_advisory_unlock(lock_class('task'), task_lock_key('housekeeping'))",
    ),
    "dormant_housekeeping_tasks": Call("count(*) FROM dormant_housekeeping_tasks()"),
    "plan_housekeeping": Call("* FROM plan_housekeeping(NULL, now(), false, _dormant => '{}')"),
    "registered_brokers": Call("count(*) FROM registered_brokers()"),
    "remote_work_due": Call("* FROM remote_work_due()"),
    "group_stats": Call("* FROM group_stats(100)", reads_all_rows=True),
    "group_lag_stats": Call("* FROM group_lag_stats(100)", reads_all_rows=True),
    "topic_size_stats": Call("* FROM topic_size_stats()"),
    "postgresql_stats": Call("* FROM postgresql_stats(), storage_status(), remote_storage_stats(), schedule_stats()"),
    "broker_stats": Call("count(*) FROM broker_stats()"),
    "show_queues": Call("* FROM show_queues('{plain}', NULL, NULL, true, 0, 100)"),
    "show_queue": Call("* FROM show_queue('plain')"),
    "show_jobs": Call("* FROM show_jobs('plain', 'plain', NULL, NULL, NULL, 100, 100)"),
    "show_job": Call(
        "* FROM show_job('plain', 'plain', $1, 'plain.dlq', 100)", "CALL add_job('plain')", "CALL finish_jobs('plain')"
    ),
}
# The pause exceeds the helpers' times to live of 1 ms.
for task in psql("SELECT name FROM pgcursus_internal.housekeeping_tasks()").split():
    BROKER_CALLS[f"housekeeping_of_{task}"] = Call(
        f"* FROM run_housekeeping_task('{task}')", "SELECT advance_clock('2 ms')"
    )

# ---- measuring -------------------------------------------------------------------------------------------------------

# Views without a condition, statistics, and the steps of housekeeping, each of which visits a limited number of objects.
COVER_ALL_OBJECTS = "view_(groups|members|queue_configs)|(group|group_lag|topic_size)_stats|housekeeping_of_.*"
APPLICATION_ROLE = "hot_calls_application"
# As in broker/db/connect.c.
BROKER_SETTINGS = """SET jit = off; SET enable_seqscan = off; SET enable_bitmapscan = off;
                     SET plan_cache_mode = force_generic_plan"""


def run(session, statements):
    output = session.run(statements)
    if "ERROR:" in output:
        raise RuntimeError(f"{statements}\n{output}")
    return output


class Clients:
    """The sessions of an application and a broker, and a third one that prepares their calls."""

    def __init__(self, uri):
        self.application, self.broker, self.helper = Session(uri), Session(uri), Session(uri)
        run(self.helper, f"\\i {ROOT}/tests/sql/hot_call_helpers.sql\n{BROKER_SETTINGS}; CALL create_objects()")
        run(self.helper, f"GRANT EXECUTE ON FUNCTION maintain TO {APPLICATION_ROLE}")
        run(self.application, f"SET SESSION AUTHORIZATION {APPLICATION_ROLE}")
        run(self.broker, BROKER_SETTINGS)
        for session in (self.broker, self.helper):
            run(
                session,
                "SELECT log('records') records, log('events') events, log('plain') plain, log('shared') shared \\gset\n",
            )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for session in (self.application, self.broker, self.helper):
            session.close()

    def costs(self, runs=RUNS):
        """Returns the median cost of each call, which leaves out planning and occasional work."""
        run(self.helper, "CALL run_housekeeping()")
        costs = {}
        for session, calls in ((self.application, APPLICATION_CALLS), (self.broker, BROKER_CALLS)):
            for name, call in calls.items():
                costs[name] = statistics.median(self._cost(session, call) for _ in range(runs))
        return costs

    def _cost(self, session, call):
        values = run(self.helper, call.before).rpartition("\n")[2].split("|")

        def with_values(text):
            return re.sub(r"\$(\d)", lambda match: values[int(match[1]) - 1], text)

        explain = f"EXPLAIN (ANALYZE, BUFFERS, TIMING off, FORMAT json) SELECT {with_values(call.query)}"
        output = run(session, explain)  # warnings may precede the plan, and notifications follow it
        plan = json.loads(re.search(r"(?ms)^\[$.*^\]$", output)[0])[0]["Plan"]
        assert plan["Actual Rows"] > 0, f"no row from {with_values(call.query)}"
        run(self.helper, with_values(call.after))
        return plan["Shared Hit Blocks"] + plan["Shared Read Blocks"]


def young_and_aged_costs():
    with Clients(URI) as clients, Session() as holder:
        run(clients.helper, "CALL add_first_rows()")
        young = clients.costs()
        run(holder, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        for _ in range(20):
            run(clients.helper, "CALL age()")
        run(clients.helper, "CALL finish_ageing()")
        return young, clients.costs()


def filled_costs(uri):
    with Clients(uri) as clients:
        run(clients.helper, "ANALYZE; SELECT rotate_storage_table(0, true); CALL add_first_rows()")
        clients.costs(runs=1)
        run(clients.helper, "CALL fill()")
        return clients.costs()


def costs_beside(uri, count):
    with Clients(uri) as clients:
        run(clients.helper, f"CALL add_first_rows();\n\\i {ROOT}/tests/sql/wide_estate.sql\nCALL widen({count})")
        return clients.costs()


def unlisted_names():
    public = psql(
        """SELECT proname FROM pg_proc WHERE pronamespace = 'pgcursus'::regnamespace
           UNION SELECT relname FROM pg_class WHERE relnamespace = 'pgcursus'::regnamespace AND relkind = 'v'"""
    )
    queries = " ".join(call.query for call in APPLICATION_CALLS.values())
    measured = re.findall(r"(\w+)\(", queries) + re.findall(r"FROM (\w+)", queries)
    return sorted(set(public.split()) - set(measured + ADMINISTRATIVE + FOR_TESTS + VIEWS_OF_CONTENTS))


equal(unlisted_names(), [], "every_public_function_and_view_is_measured_or_listed")

psql(
    f"""CREATE ROLE {APPLICATION_ROLE} IN ROLE pgcursus_reader, pgcursus_writer;
        CREATE DATABASE hot_calls TEMPLATE {URI.rpartition("/")[2]} STRATEGY file_copy;
        CREATE DATABASE narrow_calls TEMPLATE hot_calls STRATEGY file_copy;
        CREATE DATABASE wide_calls TEMPLATE hot_calls STRATEGY file_copy""",
    database("postgres"),
)
young, aged = young_and_aged_costs()
filled = filled_costs(database("hot_calls"))
narrow, wide = costs_beside(database("narrow_calls"), 3), costs_beside(database("wide_calls"), 400)
for name in "hot_calls", "narrow_calls", "wide_calls":
    psql(f"DROP DATABASE {name} WITH (FORCE)")
psql(f"DROP OWNED BY {APPLICATION_ROLE}; DROP ROLE {APPLICATION_ROLE}")

for name, call in (APPLICATION_CALLS | BROKER_CALLS).items():
    limit = 2 * young[name] + SLACK
    is_cheap = aged[name] <= limit + call.dead_pages
    ok(is_cheap, f"{name}_is_cheap_beside_an_old_snapshot", f"{young[name]} buffers, then {aged[name]}")
    if not call.reads_all_rows:
        ok(filled[name] <= limit, f"{name}_is_cheap_with_old_plans", f"{young[name]} buffers, then {filled[name]}")
    if not re.fullmatch(COVER_ALL_OBJECTS, name):
        is_cheap = wide[name] <= 2 * narrow[name] + SLACK
        ok(is_cheap, f"{name}_costs_what_it_touches", f"{narrow[name]} buffers, then {wide[name]}")
if "PGCURSUS_TEST_COSTS" in os.environ:
    with open(os.environ["PGCURSUS_TEST_COSTS"], "w") as file:
        file.writelines(f"{name:60}{young[name]:8}{aged[name]:8}{filled[name]:8}{wide[name]:8}\n" for name in young)
finish()
