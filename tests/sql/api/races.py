#!/usr/bin/env python3
"""Every public function that writes loses a race cleanly, at each isolation level.

The caller gets success, serialization_failure, or an error that pgcursus raises itself and that the function's header
lists. It never gets the error of an internal constraint.

Each call of a scene races against itself and against each of the scene's rivals, on new objects and in two orders. The
rival runs at READ COMMITTED.

before_commit  The rival calls, the caller calls and may block, and the rival commits.
after_commit   The caller takes its snapshot, the rival calls and commits, and the caller calls. At READ COMMITTED, that is
               no race.
"""

# pytest: gate

import dataclasses
import itertools
import re
import select
import time

import psycopg
from psycopg.pq import DiagnosticField, ExecStatus

from sessions import ROOT, TIMEOUT, URI, equal, finish, long_timeouts, ok

ORDERS = {
    "READ COMMITTED": ["before_commit"],
    "REPEATABLE READ": ["before_commit", "after_commit"],
    "SERIALIZABLE": ["before_commit", "after_commit"],
}


@dataclasses.dataclass
class Call:
    """In all statements, $name is the name of the race's objects, and $me is `caller` or `rival`.

    $1, $2 and so on stand for the columns of the row that the scene's `setup` returns.
    """

    statement: str
    # A condition that holds after the call has succeeded. If both calls of a race have one, neither undoes the other's.
    effect: str = ""


@dataclasses.dataclass
class Scene:
    """A call or rival is a Call, or only its statement."""

    setup: str
    calls: list
    rivals: list = ()  # other public functions, brokers and housekeeping
    invariant: str = "true"

    def __post_init__(self):
        self.calls = [Call(call) if isinstance(call, str) else call for call in self.calls]
        self.rivals = [Call(call) if isinstance(call, str) else call for call in self.rivals]


def housekeeping(task):
    return f"SELECT run_housekeeping_task('{task}')"


# ---- the scenes ------------------------------------------------------------------------------------------------------

RELAY = "SELECT deliver_due_records(); SELECT relay_outbox_records()"
DROP_TOPIC = "SELECT drop_topic('$name')"
TRUNCATE_TOPIC = "SELECT truncate_topic('$name', NULL)"
ADD_PARTITION = "SELECT alter_topic('$name', 2)"
DROP_GROUP = "SELECT remove_group('$name', _stops_workers => true)"
JOIN_GROUP = "SELECT join_group('$name', 'member', '$name', 3600000)"
APPEND = "SELECT append(log('$name'), NULL, 0, 1, 1, _payloads => '{v}')"
TRIM = "SELECT trim_partitions(ARRAY[log('$name')], '{0}', ARRAY[partition_end(log('$name'), 0)])"
APPEND_AND_ROTATE = f"{APPEND}; SELECT rotate()"
APPEND_AND_REMOVE = f"{APPEND}; {TRIM}; DELETE FROM record_batches WHERE log_id = log('$name')"
LOG_WRITERS = [APPEND, APPEND_AND_ROTATE, APPEND_AND_REMOVE, DROP_TOPIC, TRUNCATE_TOPIC, ADD_PARTITION]
IS_IN_LOG = "EXISTS (SELECT FROM record_batches b WHERE b.log_id = log('$name') AND '$me' = ANY (b.payloads))"
OFFSETS_ARE_UNIQUE = """(SELECT count(*) = count(DISTINCT (b.partition, o))
                           FROM record_batches b, generate_series(b.base_offset, b.last_offset) o
                          WHERE b.log_id = log('$name'))"""
PUBLISH_NOW = Call("SELECT publish_now('$name', 'k', '$me')", IS_IN_LOG)
PUBLISH_BATCH_NOW = Call("SELECT publish_batch_now('$name', '{k}'::text[], '{$me}'::text[])", IS_IN_LOG)
PUBLISH_LATER = "SELECT publish('$name', 'k', 'v', deliver_at => now() + '1 hour', idempotency_key => 'i')"
CANCEL_DELAYED = "SELECT cancel_delayed('$name', key => 'k')"
DELIVER_EARLY = "SELECT relay_outbox(now() + '2 hours')"
SCHEDULE = "SELECT schedule('%s', '$name', '0 0 29 2 *', payload => '$me')"
EVENT = "SELECT append_stream('$name', '%s', 1, 'e', 'v', event_id => '%s', producer_id => '%s', sequence => 1)"

QUEUE = "SELECT create_topic('$name', 1), configure_queue('$name', topic => '$name', lease => '1 hour')"
START_QUEUE = "SELECT configure_queue('$name', topic => '$name')"
TAKE = "SELECT take('$name', '$name')"
CANCEL_JOB = "SELECT cancel_job('$name', '$name', $1)"
RESET_OFFSET = "SELECT reset_offset('$name', '$name', 0, 'earliest', force => true)"
REDRIVE = "SELECT redrive('$name', '$name')"
BROKER_TAKE = "SELECT queue_worker_acquire('$name', 'worker', ARRAY[log('$name')], '{0}', 10, 1000000, false, 0, 0)"
QUEUE_WRITERS = [BROKER_TAKE, DROP_TOPIC, DROP_GROUP]

CREDENTIAL = f"'SCRAM-SHA-256$4096:c2FsdA==${'A' * 43}=:{'A' * 43}='"
SET_CREDENTIAL = f"SELECT set_credential('$name', {CREDENTIAL})"
SINK = """'{"connector.class": "pgcursus.FunctionSink", "topics": "sunk", "function": "public.sink"}'"""


def topic_config(name):
    return Call(
        f"""SELECT alter_topic('$name', settings => '{{"{name}": 7000000}}')""",
        f"(SELECT configs ? '{name}' FROM topic_definitions WHERE name = '$name')",
    )


def queue_config(argument, name):
    return Call(f"SELECT configure_queue('$name', {argument})", f"group_config('$name', '{name}') = '7'")


def quota(function, rate):
    return Call(f"""SELECT {function}, '{{"{rate}": 7}}')""", f"EXISTS (SELECT FROM client_quotas WHERE {rate} = 7)")


SET_ATTEMPTS = queue_config("max_attempts => 7", "share.delivery.count.limit")
SET_BACKOFF = queue_config("backoff => '7 ms'", "share.retry.backoff.ms")
SET_QUOTAS = [quota("set_client_quota('*', ''", "producer_byte_rate"), quota("set_quota_config(true", "request_rate")]

SCENES = {
    "a_new_topic": Scene(
        setup="", calls=["SELECT create_topic('$name', 1)", "SELECT create_topic('$name', 1, if_not_exists => true)"]
    ),
    "a_topic": Scene(
        setup="SELECT create_topic('$name', 1); SELECT commit_offset('$name', '$name', 0, 0)",
        calls=[ADD_PARTITION, topic_config("retention.ms"), DROP_TOPIC, "SELECT reset_topics('$name')"],
        rivals=[ADD_PARTITION, topic_config("segment.ms"), DROP_TOPIC, DROP_GROUP, APPEND, SCHEDULE % "$name"],
    ),
    "a_partition": Scene(
        setup="SELECT create_topic('$name', 1); SELECT publish_now('$name', 'k', 'first')",
        calls=[PUBLISH_NOW, PUBLISH_BATCH_NOW],
        rivals=LOG_WRITERS,
        invariant=OFFSETS_ARE_UNIQUE,
    ),
    "the_outbox": Scene(
        setup="SELECT create_topic('$name', 1); SELECT publish('$name', 'k', 'waiting', idempotency_key => 'i')",
        calls=[
            Call("SELECT publish_now('$name', 'k', '$me'::bytea)", IS_IN_LOG),
            PUBLISH_BATCH_NOW,
            "SELECT publish('$name', 'k', '$me', idempotency_key => 'i')",
            "SELECT publish('$name', 'k', '$me'::bytea)",
            "SELECT publish_batch('$name', '{k}'::text[], '{$me}'::text[], idempotency_keys => '{i}')",
            "SELECT publish_many('$name', '{k}'::text[], '{$me}'::text[], idempotency_keys => '{i}')",
            "SELECT relay_outbox()",
            "SELECT maintain('worker')",
            "CALL drain_outbox()",
        ],
        rivals=[PUBLISH_NOW, APPEND, RELAY, "SELECT maintain('worker')", DROP_TOPIC],
        invariant=OFFSETS_ARE_UNIQUE,
    ),
    "a_stream": Scene(
        setup="""SELECT create_topic('$name', 1, '{"event_sourcing": true}');
                 SELECT append_stream('$name', 'old', 1, 'e', 'v')""",
        calls=[
            Call("SELECT append_stream('$name', 'old', 2, 'e', '$me'::bytea)", IS_IN_LOG),
            Call("SELECT append_stream_batch('$name', 'old', 2, NULL, ARRAY['v', '$me'])", IS_IN_LOG),
            Call(
                "SELECT lock_streams('$name', '{new}'::text[]); SELECT append_stream('$name', 'new', 1, 'e', '$me')",
                IS_IN_LOG,
            ),
        ],
        rivals=["SELECT append_stream('$name', 'neighbour', 1, 'e', 'v')", *LOG_WRITERS],
        invariant=OFFSETS_ARE_UNIQUE,
    ),
    "a_snapshot": Scene(
        setup="""SELECT create_topic('$name', 1, '{"event_sourcing": true}');
                 SELECT append_stream_batch('$name', 'old', 1, NULL, ARRAY['v', 'w'])""",
        calls=[
            "SELECT save_snapshot('$name', 'old', 1, '$me'::bytea)",
            "SELECT append_stream('$name', 'old', 3, 'e', 'v'); SELECT save_snapshot('$name', 'old', 3, '$me')",
        ],
        rivals=["SELECT save_snapshot('$name', 'old', 2, 'later')", DROP_TOPIC, TRUNCATE_TOPIC, ADD_PARTITION],
    ),
    "a_stream_with_event_ids": Scene(
        setup="""SELECT create_topic('$name', 1, '{"event_sourcing": true, "aggregate_replay": true, "idempotent": true}')""",
        calls=[EVENT % ("stream", "event", "producer")],
        rivals=[EVENT % ("other", "event", "other"), EVENT % ("other", "other", "producer")],
        invariant=OFFSETS_ARE_UNIQUE,
    ),
    "a_delayed_record": Scene(
        setup=f"SELECT create_topic('$name', 1); {PUBLISH_LATER}",
        calls=[PUBLISH_LATER, CANCEL_DELAYED, DELIVER_EARLY],
        rivals=[CANCEL_DELAYED, DELIVER_EARLY, DROP_TOPIC],
    ),
    "a_schedule": Scene(
        setup=f"DELETE FROM schedule_definitions; SELECT create_topic('$name', 1); {SCHEDULE % 'old'}",
        calls=[SCHEDULE % "new", SCHEDULE % "old", "SELECT unschedule('old')"],
        rivals=[
            "SELECT unschedule('old')",
            f"UPDATE schedule_definitions SET (next_run_at, due_at) = (now(), now()); {RELAY}",
            DROP_TOPIC,
        ],
    ),
    "a_table_without_an_outbox": Scene(
        setup="SELECT drop_outbox('source'), create_topic('$name', 1)",
        calls=["SELECT outbox('source', '$name')", "INSERT INTO source VALUES ('$name $me')"],
        rivals=["SELECT outbox('source', '$name')", DROP_TOPIC],
    ),
    "a_table_with_an_outbox": Scene(
        setup="""SELECT drop_outbox('source'), create_topic('$name', 1); INSERT INTO source VALUES ('$name');
                 SELECT outbox('source', '$name', events => '{insert,update,delete}')""",
        calls=[
            "SELECT outbox('source', '$name')",
            "SELECT drop_outbox('source')",
            "INSERT INTO source VALUES ('$name $me')",
            "UPDATE source SET id = '$name $me' WHERE id = '$name'",
        ],
        rivals=[f"SELECT drop_outbox('source'); {DROP_TOPIC}", TRUNCATE_TOPIC],
    ),
    "a_new_group": Scene(
        setup=f"SELECT create_topic('$name', 1); {APPEND}",
        calls=[
            "SELECT commit_offset('$name', '$name', 0, 1)",
            "SELECT consume('$name', '$name')",
            "SELECT reset_offset('$name', '$name', 0, 'earliest', create_group => true)",
            TAKE,
            START_QUEUE,
            SET_ATTEMPTS,
        ],
        rivals=[JOIN_GROUP, TAKE, SET_BACKOFF, DROP_TOPIC, ADD_PARTITION],
    ),
    "a_group": Scene(
        setup=f"SELECT create_topic('$name', 1); {APPEND}; {APPEND}; SELECT commit_offset('$name', '$name', 0, 1)",
        calls=[
            "SELECT commit_offset('$name', '$name', 0, 2)",
            "SELECT project('$name', '$name', 'handle')",
            RESET_OFFSET,
        ],
        rivals=[
            "SELECT commit_group_offsets('$name', NULL, NULL, true, ARRAY[log('$name')], '{0}', '{2}', NULL, NULL)",
            RESET_OFFSET,
            JOIN_GROUP,
            DROP_GROUP,
            DROP_TOPIC,
            TRUNCATE_TOPIC,
        ],
    ),
    "a_queue_without_a_position": Scene(
        setup=f"""SELECT create_topic('$name', 1); {APPEND}; {APPEND};
                  SELECT share_member_heartbeat('$name', 'member', 0, '{{$name}}', NULL, NULL, NULL, false)""",
        calls=[START_QUEUE, TAKE],
        rivals=[TAKE, f"{TAKE}; {TAKE}"],
        invariant="(SELECT count(*) <= 1 FROM queue_positions WHERE log_id = log('$name'))",
    ),
    "a_waiting_job": Scene(
        setup=f"{QUEUE}; SELECT publish('$name', 'k', 'v')",
        calls=[CANCEL_JOB, START_QUEUE, SET_ATTEMPTS],
        rivals=[f"SELECT relay_outbox(); {TAKE}", RELAY, SET_BACKOFF, DROP_TOPIC, DROP_GROUP],
    ),
    "a_retrying_job": Scene(
        setup=f"{QUEUE}; {APPEND}; {APPEND}; SELECT id, retry(receipt, '1 hour') FROM take('$name', '$name')",
        calls=[
            CANCEL_JOB,
            "SELECT cancel_jobs('$name', '$name', '{$1}')",
            "SELECT run_job_now('$name', '$name', $1)",
            "SELECT change_jobs('$name', '$name', 'retry', all_jobs => true)",
            RESET_OFFSET,
            TAKE,
        ],
        rivals=[CANCEL_JOB, TRUNCATE_TOPIC, f"{TRIM}; {housekeeping('deleted_jobs')}", *QUEUE_WRITERS],
    ),
    "a_running_job": Scene(
        setup=f"{QUEUE}; {APPEND}; {APPEND}; {APPEND}; SELECT min(receipt), max(receipt) FROM take('$name', '$name', 2)",
        calls=[
            "SELECT acknowledge('$1')",
            "SELECT extend('2 hours', '$1')",
            "SELECT isolate('$1')",
            "SELECT isolate('$1', false)",
            "SELECT postpone('$1', '1 hour')",
            "SELECT release('$1')",
            "SELECT retry('$1')",
            "SELECT reject('$1')",
            "SELECT reject('$1', reason => 'why')",
        ],
        rivals=["SELECT reject('$2')", RESET_OFFSET, *QUEUE_WRITERS],
    ),
    "a_history": Scene(
        setup=f"""{QUEUE}; SELECT configure_queue('$name', history => '1 day'); {APPEND}; {APPEND}; {APPEND};
                  SELECT min(receipt), max(receipt) FROM take('$name', '$name', 2)""",
        calls=["SELECT acknowledge('$1', result => '1')"],
        rivals=["SELECT reject('$2')", RESET_OFFSET, *QUEUE_WRITERS],
    ),
    "a_dead_letter_partition": Scene(
        setup=f"{QUEUE}, create_topic('$name.dlq', 1); {APPEND}; SELECT receipt FROM take('$name', '$name')",
        # Any session can forge the setting with which a broker appends dead letters directly.
        calls=["SET LOCAL pgcursus.ends_soon = on; SELECT reject('$1')"],
        rivals=[rival.replace("$name", "$name.dlq") for rival in (APPEND, APPEND_AND_ROTATE, DROP_TOPIC)],
        invariant=OFFSETS_ARE_UNIQUE.replace("$name", "$name.dlq"),
    ),
    "a_dead_job": Scene(
        setup=f"{QUEUE}; {APPEND}; SELECT id, reject(receipt) FROM take('$name', '$name')",
        calls=[REDRIVE, "SELECT redrive('$name', '$name', '{$1}')", "SELECT discard('$name', '$name', '{$1}')"],
        rivals=[REDRIVE, RELAY, "SELECT drop_topic('$name.dlq')", *QUEUE_WRITERS],
    ),
    "records_to_erase": Scene(
        setup=f"""{QUEUE}; SELECT publish_batch_now('$name', '{{k,k,other}}'::text[], '{{a,b,c}}'::text[]);
                  SELECT publish('$name', 'k', 'pending'); {PUBLISH_LATER}; SELECT receipt FROM take('$name', '$name')""",
        calls=["SELECT erase('$name', 'k')", "SELECT erase('$name', offsets => '{0,2}')"],
        rivals=["SELECT reject('$1')", "SELECT retry('$1')", RELAY, DELIVER_EARLY, TAKE, DROP_GROUP, *LOG_WRITERS],
        invariant=OFFSETS_ARE_UNIQUE,
    ),
    "a_new_bucket_or_store": Scene(
        setup="",
        calls=[
            "SELECT create_bucket('$name')",
            "SELECT create_bucket('$name', if_not_exists => true)",
            "SELECT create_object_store('$name')",
        ],
    ),
    "a_bucket": Scene(
        setup="SELECT create_bucket('$name'); SELECT kv_put('$name', 'k', 'v')",
        calls=[
            Call("SELECT kv_put('$name', '$me', 'v'::bytea)", "'$me' IN (SELECT key FROM kv WHERE bucket = '$name')"),
            "SELECT kv_put('$name', 'k', '$me', expected_revision => 1)",
            "SELECT kv_delete('$name', 'k')",
            "SELECT kv_purge('$name', 'k')",
            "SELECT drop_bucket('$name')",
        ],
        rivals=[
            f"SELECT change_bucket('$name', '{{k,k}}', '{{v,v}}', '{{0,0}}', 1000); {housekeeping('superseded_kv_entries')}",
            "SELECT drop_bucket('$name')",
            "SELECT drop_bucket('$name'); SELECT create_bucket('$name')",
        ],
    ),
    "an_object": Scene(
        setup="""SELECT create_object_store('$name'); SELECT object_put('$name', 'old', 'v');
                 SELECT object_begin('$name', 'new')""",
        calls=[
            "SELECT object_put('$name', 'new', '$me')",
            "SELECT object_put('$name', 'old', '$me')",
            "SELECT object_delete('$name', 'old')",
            "SELECT object_begin('$name', 'new')",
            "SELECT object_append($1, '$me')",
            "SELECT object_finish($1)",
        ],
        rivals=[
            "SELECT put_object('$name', 'new', NULL, 'v'), put_object('$name', 'old', NULL, 'v')",
            "SELECT object_finish($1), object_delete('$name', 'old')",
            f"UPDATE object_versions SET touched_at = '2000-01-01' WHERE object_id = $1; {housekeeping('replaced_objects')}",
        ],
    ),
    "a_connector": Scene(
        setup=f"DELETE FROM connector_definitions; SELECT create_connector('old', {SINK})",
        calls=[
            f"SELECT create_connector('new', {SINK})",
            f"SELECT alter_connector('old', {SINK})",
            *(f"SELECT {action}_connector('old')" for action in ("pause", "resume", "restart", "drop")),
        ],
        rivals=["SELECT drop_connector('old')"],
    ),
    "a_new_grant_to_connectors": Scene(
        setup="SELECT revoke_connector_source('source'), revoke_connector_sink('other_sink')",
        calls=["SELECT grant_connector_source('source')", "SELECT grant_connector_sink('other_sink')"],
    ),
    "a_grant_to_connectors": Scene(
        setup="SELECT grant_connector_source('source'), grant_connector_sink('other_sink')",
        calls=[
            "SELECT grant_connector_source('source')",
            "SELECT revoke_connector_source('source')",
            "SELECT revoke_connector_sink('other_sink')",
        ],
    ),
    "a_new_user": Scene(
        setup="",
        calls=[
            f"SELECT set_user('$name', '{{group}}', {CREDENTIAL}, NULL)",
            f"SELECT set_user('$name', '{{admin}}', {CREDENTIAL}, NULL, replace => true)",
        ],
        rivals=[SET_CREDENTIAL],
    ),
    "a_user": Scene(
        setup=SET_CREDENTIAL,
        calls=[f"SELECT set_user('$name', '{{admin}}', {CREDENTIAL}, NULL, true)", "SELECT drop_user('$name')"],
        rivals=[SET_CREDENTIAL, "SELECT drop_user('$name')"],
    ),
    "a_new_quota": Scene(setup="DELETE FROM client_quotas", calls=SET_QUOTAS, rivals=SET_QUOTAS),
    "a_quota": Scene(
        setup="""DELETE FROM client_quotas; SELECT set_client_quota('*', '', '{"max_topics": 1}')""",
        calls=SET_QUOTAS,
        rivals=[*SET_QUOTAS, """SELECT set_client_quota('*', '', '{"max_topics": null}')"""],
    ),
    "an_acl_entry": Scene(
        setup="DELETE FROM acl_entries; SELECT add_acl_entry('topic', 'old', 'User:a', 'read')",
        calls=[
            "SELECT add_acl_entry('topic', 'new', 'User:a', 'read')",
            "SELECT drop_acl_entry('topic', 'old', 'User:a', 'read')",
        ],
    ),
    "the_cluster_settings": Scene(
        setup="""SELECT require_acls(true), require_authentication(true), set_test_database(false),
                        set_audit_retention('1 day')""",
        calls=[
            "SELECT waive_acls()",
            "SELECT waive_authentication()",
            "SELECT set_audit_retention('7 days')",
            "SELECT set_remote_delete_delay('7 days')",
            "SELECT set_test_database(force => true)",
        ],
        rivals=["SELECT waive_acls()"],
    ),
    "a_restore": Scene(
        setup="DELETE FROM log_epoch_marker; DELETE FROM remote_store",
        calls=["SELECT after_restore()", "SELECT claim_remote_storage(force => true)"],
        rivals=["SELECT check_log_epoch()"],
    ),
}

# The volatile public functions that have no race, by name or by signature.
NOT_RACED = {
    "it only reads": "describe_job job_status list_jobs pending_records publish_status relay_status".split(),
    "it changes only the session": ["kv_listen", "listen"],
    "it always raises an error": [
        f"{name}(text,{unnamed})" for name in ("publish", "publish_now") for unnamed in ("text", "json", "jsonb")
    ],
}

HELPERS = """
CREATE TABLE public.source (id text PRIMARY KEY);
CREATE FUNCTION public.sink(log_record[]) RETURNS void LANGUAGE sql AS '';
CREATE FUNCTION public.other_sink(log_record[]) RETURNS void LANGUAGE sql AS '';
CREATE FUNCTION public.handle(log_record) RETURNS void LANGUAGE sql AS '';
CREATE FUNCTION public.log(text) RETURNS bigint LANGUAGE sql STABLE AS 'SELECT log_id FROM topic_definitions WHERE name = $1';

-- Rotates the storage tables. If none is empty, it reuses those of earlier races.
CREATE FUNCTION public.rotate() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF next_storage_table() IS NULL THEN
    UPDATE storage_tables SET state = 'empty' WHERE state = 'closed';
  END IF;
  ASSERT rotate_storage_table(0, true);
END
$$;

SELECT check_log_epoch(), set_test_database(), create_topic('sunk', 1), grant_connector_sink('sink');
"""

# ---- running a race --------------------------------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True)
class Error:
    name: str  # as function headers write it
    message: str
    is_ours: bool  # a RAISE statement raised it

    @classmethod
    def of(cls, result):
        code, message, source = (
            result.error_field(field).decode()
            for field in (DiagnosticField.SQLSTATE, DiagnosticField.MESSAGE_PRIMARY, DiagnosticField.SOURCE_FUNCTION)
        )
        name = (
            message if code == "PC001" else re.sub(r"\B([A-Z])", r"_\1", psycopg.errors.lookup(code).__name__).lower()
        )
        return cls(name, message, source == "exec_stmt_raise")


class Connection:
    """A session that can leave a statement waiting. Unlike psql, it shows where an error was raised."""

    def __init__(self):
        self.libpq = psycopg.pq.PGconn.connect(URI.encode())
        self.run("SET search_path = pgcursus_internal, pgcursus, public")

    def send(self, statements):
        self.libpq.send_query(statements.encode())

    def is_done(self, seconds):
        select.select([self.libpq.socket], [], [], seconds)
        self.libpq.consume_input()
        return not self.libpq.is_busy()

    def run(self, statements):
        """Returns the rows of the last statement. An error is a fault of the test."""
        result = self.libpq.exec_(statements.encode())
        assert result.status != ExecStatus.FATAL_ERROR, f"{statements}\n{result.error_message.decode()}"
        return [
            [(result.get_value(row, column) or b"").decode() for column in range(result.nfields)]
            for row in range(result.ntuples)
        ]


class Racetrack:
    def __init__(self):
        self.caller, self.rival, self.observer = Connection(), Connection(), Connection()
        self.observer.run(HELPERS)
        self.caller.run("SET track_functions = 'all'")
        self.names = (f"race_{number}" for number in itertools.count())

    def race(self, scene, call, rival_call, level, order):
        """Returns the caller's error or None, and the conditions that should hold but do not."""
        name = next(self.names)
        values = (self.observer.run(scene.setup.replace("$name", name)) or [[]])[0]

        def expand(text, me):
            text = re.sub(r"\$(\d)\b", lambda match: values[int(match[1]) - 1], text)
            return text.replace("$name", name).replace("$me", me)

        self.caller.run(f"SET default_transaction_isolation = '{level}'")
        if not is_procedure(call):
            self.caller.run("BEGIN; SELECT")
        self.rival.run(f"BEGIN; {expand(rival_call.statement, 'rival')}")
        if order == "after_commit":
            self.rival.run("COMMIT")
        error = self._call(expand(call.statement, "caller"))
        self.rival.run("COMMIT")
        error = self._call("COMMIT") or error

        conditions = [expand(scene.invariant, "caller")]
        if call.effect and not error:
            conditions.append(expand(call.effect, "caller"))
        if call.effect and rival_call.effect:
            conditions.append(expand(rival_call.effect, "rival"))
        return error, [condition for condition in conditions if self.observer.run(f"SELECT {condition}") != [["t"]]]

    def _call(self, statements):
        """Runs the caller's statements and returns their error. The rival commits as soon as the caller waits for it."""
        deadline, error = time.monotonic() + TIMEOUT, None
        self.caller.send(statements)
        while True:
            while not self.caller.is_done(0.001):
                assert time.monotonic() < deadline, f"no result from {statements}"
                if self.observer.run(f"SELECT pg_blocking_pids({self.caller.libpq.backend_pid})") != [["{}"]]:
                    self.rival.run("COMMIT")
            result = self.caller.libpq.get_result()
            if result is None:
                return error
            if result.status == ExecStatus.FATAL_ERROR:
                error = Error.of(result)

    def unraced_functions(self):
        """The volatile public functions that have never returned in the caller's session."""
        self.caller.run("SELECT pg_stat_force_next_flush()")
        rows = self.caller.run(
            """SELECT proname, oid::regprocedure FROM pg_proc
                WHERE pronamespace = 'pgcursus'::regnamespace AND provolatile = 'v' AND pg_stat_get_function_calls(oid) IS NULL"""
        )
        excused = set(itertools.chain(*NOT_RACED.values()))
        return sorted(signature for name, signature in rows if not {name, signature} & excused)


def is_procedure(call):
    """A procedure commits, so it can neither run in an older snapshot nor stay uncommitted."""
    return call.statement.startswith("CALL")


# ---- judging ---------------------------------------------------------------------------------------------------------

HEADERS = {}  # for each function's name, the "Errors:" sections of its overloads
for path in (ROOT / "sql/functions").rglob("*.sql"):
    for header, function in re.findall(r"(?m)((?:^--.*\n)+)CREATE OR REPLACE \w+ \w+\.(\w+)", path.read_text()):
        errors = "".join(re.findall(r"(?m)^-- Errors:.*\n(?:--  .*\n)*", header))
        HEADERS[function] = HEADERS.get(function, "") + errors


def documented_errors(statement):
    """The words of the "Errors:" sections of the functions in a statement, and of the functions that those refer to."""
    texts, seen = [statement], set()
    for text in texts:
        for function in set(re.findall(r"(\w+)\(", text)) - seen:
            seen.add(function)
            texts.append(HEADERS.get(function, ""))
    return set(re.findall(r"\w+", " ".join(texts[1:])))


def is_acceptable(error, call):
    if error is None or error.name == "serialization_failure":
        return True
    is_lock_error = error.name in ("deadlock_detected", "lock_not_available")
    return (error.is_ours or is_lock_error) and error.name in documented_errors(call.statement)


def faults(track, scene, call):
    rivals = scene.rivals if call in scene.rivals or is_procedure(call) else [call, *scene.rivals]
    for level, orders in ORDERS.items():
        for rival, order in itertools.product(rivals, orders):
            error, violated = track.race(scene, call, rival, level, order)
            race = f"at {level}, {order} of {rival.statement}"
            if not is_acceptable(error, call):
                yield f"{race}: {error}"
            for condition in violated:
                yield f"{race}: false: {' '.join(condition.split())}"
            if error and re.search("isolation level", error.message):  # it rejects the level, whatever the rival does
                break


track = Racetrack()
# The rival commits as soon as it blocks the caller, however long it takes to notice that.
with long_timeouts("lock_topic", "take_without_window", "maintain", "reset_topics_as"):
    for scene_name, scene in SCENES.items():
        for call in scene.calls:
            found = list(faults(track, scene, call))
            ok(not found, f"a_race_for_{scene_name}_ends_cleanly: {call.statement}", *found)
equal(track.unraced_functions(), [], "every_public_function_that_writes_has_a_race")
finish()
