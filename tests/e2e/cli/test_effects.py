"""A command says what it destroys or locks out, and refuses what needs --force."""

import json

import pytest

from api_client import Api
from cli_command import run
from credentials import credential
from harness import sql, wait_until

pytestmark = pytest.mark.gate


def succeed(broker, *words):
    status, out, errors = run(broker, *words)
    assert status == 0, errors
    return out + errors


def fail(broker, *words):
    status, _, errors = run(broker, *words)
    assert status == 1, errors
    return errors


def findings(broker):
    return {json.loads(line)["check"] for line in run(broker, "doctor", "--json")[1].splitlines()}


def topics(broker):
    return {name for [name] in sql(broker.dsn, "SELECT name FROM pgcursus_internal.topic_definitions")}


@pytest.fixture
def queue(broker, topic, new_name):
    """A queue of `topic` with a dead, a running, a waiting and a scheduled job."""
    name = new_name()
    publish = f"pgcursus.publish_now('{topic}', key => NULL, payload => n)"
    sql(broker.dsn, f"SELECT {publish} FROM generate_series(1, 3) n")
    sql(broker.dsn, f"SELECT pgcursus.reject(receipt) FROM pgcursus.take('{name}', '{topic}', 1)")
    sql(broker.dsn, f"SELECT 1 FROM pgcursus.take('{name}', '{topic}', 1, '10 minutes')")
    sql(broker.dsn, f"SELECT pgcursus.publish('{topic}', key => NULL, payload => 4, deliver_at => now() + '1 day')")
    wait_until(lambda: "1 scheduled, 1 running, 1 dead" in succeed(broker, "group", "delete", name, "--dry-run"))
    return name


def test_the_preview_of_a_deletion_names_the_history(broker, topic, new_name):
    name = new_name()
    for history, is_kept in ("0", False), ("1 day", True):
        sql(broker.dsn, f"SELECT pgcursus.configure_queue('{name}', topic => '{topic}', history => '{history}')")
        for words in ("group", "delete", name), ("topic", "delete", topic), ("topic", "truncate", topic):
            assert (f'Queue "{name}" loses its history' in succeed(broker, *words, "--dry-run")) == is_kept, words


@pytest.mark.parametrize("command", ["group delete", "topic delete", "topic truncate"])
def test_the_history_does_not_return_after_a_deletion(broker, topic, command):
    subscribe = f"SELECT pgcursus.configure_queue('{topic}', topic => '{topic}', history => '1 day')"
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', 'v'); {subscribe}")
    sql(broker.dsn, f"SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('{topic}', '{topic}')")
    assert "completed" in succeed(broker, "queue", "history", topic)
    succeed(broker, *command.split(), topic)
    if command == "topic delete":
        succeed(broker, "topic", "create", topic)
    sql(broker.dsn, subscribe)
    assert "completed" not in succeed(broker, "queue", "history", topic)


def test_altering_a_topic_says_how_many_records_it_deletes(broker, topic):
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', 'v') FROM generate_series(1, 3)")
    policy = f"SELECT cleanup_policy FROM pgcursus.topics WHERE topic = '{topic}'"
    command = "topic", "alter", topic, "cleanup.policy=compact"
    assert "loses up to 2 records to compaction" in succeed(broker, *command, "--dry-run")
    for shown, status in ([], 409), ("nonsense", 400), ([{"count": "x"}], 400):
        body = {"cleanup.policy": "compact", "shown": shown}
        response = Api(broker).request("PATCH", f"/api/v1/topics/{topic}", body)
        assert response[0] == status, response
    assert sql(broker.dsn, policy) == [["delete"]]
    assert "loses up to 2 records to compaction" in succeed(broker, *command)
    assert sql(broker.dsn, policy) == [["compact"]]


@pytest.mark.parametrize("command", ["delete", "truncate"])
def test_removing_a_topic_names_its_jobs_and_schedules(broker, topic, queue, command):
    sql(broker.dsn, f"SELECT pgcursus.schedule('{queue}', '{topic}', '0 0 1 1 *', payload => 'x')")
    jobs = f'Queue "{queue}" loses 4 jobs of topic "{topic}": 1 waiting, 1 scheduled, 1 running, 1 dead.'
    for options in (["--dry-run"], []):
        said = succeed(broker, "topic", command, topic, *options)
        assert "up to 3 records" in said and "1 delayed record" in said and jobs in said
        assert (f'Schedule "{queue}" is deleted' in said) == (command == "delete")
    assert (topic in topics(broker)) == (command == "truncate")


def test_a_dry_run_fails_for_an_unknown_topic(broker):
    assert "does not exist" in fail(broker, "topic", "delete", "missing", "--dry-run")
    assert "did not exist" in succeed(broker, "topic", "delete", "missing", "--if-exists")


def test_deleting_a_queue_with_jobs_needs_force(broker, queue):
    preview = succeed(broker, "group", "delete", queue, "--dry-run")
    assert "loses 4 jobs" in preview and "also runs the delayed jobs" in preview
    refusal = fail(broker, "group", "delete", queue)
    assert "loses 4 jobs" in refusal and "--force" in refusal
    assert queue in succeed(broker, "queue", "list")
    assert "loses 4 jobs" in succeed(broker, "group", "delete", queue, "--force")
    assert queue not in succeed(broker, "queue", "list")


def test_a_trim_names_the_jobs_that_it_removes(broker, topic, queue):
    assert f'Queue "{queue}" loses up to 2 unsettled jobs' in succeed(broker, "topic", "trim", topic, "--before", "3")


def test_a_trim_keeps_a_newer_job_whose_record_has_expired(database, start_broker):
    broker = start_broker(database, log_retention_check_interval_ms=50)
    sql(database, """SELECT pgcursus.create_topic('t', 1, '{"retention.ms": 1, "segment.ms": 1}')""")
    sql(database, "SELECT pgcursus.configure_queue('q', topic => 't'), pgcursus.publish_now('t', payload => 'job')")
    sql(database, "SELECT pgcursus.postpone(receipt, '30 days') FROM pgcursus.take('q', 't')")
    wait_until(lambda: not sql(database, "SELECT 1 FROM pgcursus.records"), what="retention")
    for position in ("@7d", "earliest", "-1000"):
        assert "loses" not in succeed(broker, "topic", "trim", "t", "--before", position)
    assert sql(database, "SELECT state FROM pgcursus.jobs") == [["scheduled"]]
    assert "loses up to 1 unsettled job" in succeed(broker, "topic", "trim", "t", "--before", "latest")
    assert sql(database, "SELECT state FROM pgcursus.jobs") == []


def test_a_trim_that_breaks_aggregates_needs_force(broker, client, new_name):
    topic = new_name()
    client.call("CREATE", topic=topic, partitions=1, event_sourcing=True)
    for key, version in (("a", 1), ("b", 1), ("a", 2), ("c", 1)):
        client.call("APPEND_STREAM", topic=topic, key=key, version=version, message="event")
    refusal = fail(broker, "topic", "trim", topic, "--before", "3")
    assert "2 aggregates" in refusal and "--force" in refusal
    assert Api(broker).request("POST", f"/api/v1/topics/{topic}/trim", dict(partition=0, before=3))[0] == 409
    assert len(client.consume_all(topic)) == 4
    succeed(broker, "topic", "trim", topic, "--before", "3", "--force")
    assert sql(broker.dsn, f"SELECT count(*) FROM pgcursus.records('{topic}')") == [["1"]]


def test_a_first_acl_entry_names_who_loses_access_and_can_keep_it(database, start_broker):
    broker = start_broker(database)
    for topic in ("closed", "kept"):
        sql(database, f"SELECT pgcursus.create_topic('{topic}')")
        sql(database, f"SELECT pgcursus.publish_now('{topic}', key => NULL, payload => 'secret')")
    create = ("acl", "create", "--principal", "billing", "--operation", "read", "--topic")
    loss = "A client without a login loses write, read"
    assert loss in succeed(broker, *create, "closed", "--dry-run")
    assert "secret" in succeed(broker, "consume", "closed", "-e")
    assert loss in succeed(broker, *create, "closed")
    assert "secret" not in fail(broker, "consume", "closed", "-e")
    assert "loses" not in succeed(broker, *create, "kept", "--keep-access")
    assert "secret" in succeed(broker, "consume", "kept", "-e")


def test_a_first_deny_entry_keeps_the_other_access(database, start_broker):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('t')")
    succeed(
        broker, "acl", "create", "--principal", "*", "--operation", "delete", "--deny", "--topic", "t", "--keep-access"
    )
    succeed(broker, "consume", "t", "-e")
    assert "ACL" in fail(broker, "topic", "delete", "t")


def test_a_client_without_a_login_cannot_lock_itself_out(database, start_broker):
    broker = start_broker(database)
    create = ("acl", "create", "--principal", "bob", "--operation", "describe", "--cluster")
    assert "no client could manage ACLs" in fail(broker, *create)
    succeed(broker, *create, "--keep-access")
    assert "no client could manage ACLs" in fail(broker, "acl", "delete", "--principal", "ANONYMOUS")
    assert "User:bob" in succeed(broker, "acl", "list")
    succeed(broker, "acl", "delete", "--cluster")


def test_doctor_names_rules_without_effect(database, start_broker):
    broker, checks = start_broker(database), {"acl_matches_nothing", "users_unchecked"}
    assert not findings(broker) & checks
    sql(database, f"SELECT pgcursus.set_user('ann', '{{}}', '{credential('password')}', NULL)")
    entry = "'topic', 'order*', 'literal', 'User:ann', '*', 'read', 'deny'"
    sql(database, f"INSERT INTO pgcursus_internal.acl_entries VALUES ({entry})")
    assert findings(broker) >= checks


def test_doctor_names_a_topic_that_an_earlier_upgrade_has_opened(database, start_broker):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic(t) FROM unnest('{salaries,salaries.dlq}'::text[]) t")
    sql(database, "SELECT pgcursus.add_acl_entry('topic', 'salaries', 'User:payroll', 'read')")
    assert "topic_opened" not in findings(broker)
    sql(database, "UPDATE pgcursus_internal.schema_migrations SET applied_at = now() WHERE version = 63")
    assert "topic_opened" in findings(broker)
    sql(database, "SELECT pgcursus.add_acl_entry('topic', 'salaries.dlq', 'User:payroll', 'read')")
    assert "topic_opened" not in findings(broker)


def test_the_last_administrator_stays(database, start_broker):
    for user in ("ann", "bob"):
        sql(database, f"SELECT pgcursus.set_user('{user}', '{{admin}}', '{credential('password')}', NULL)")
    root = dict(principal="root", password="secret", permissions=["*"])
    broker = start_broker(database, enable_sasl=True, sasl_users=json.dumps([root]))
    ann = ("--user", "ann", "--password", "password")
    succeed(broker, *ann, "user", "remove", "bob")
    assert "does not exist" in fail(broker, *ann, "user", "remove", "bob")
    assert "last administrator" in fail(broker, *ann, "user", "remove", "ann")
    assert "last administrator" in fail(broker, *ann, "user", "add", "ann", "--permissions", "group", "--keep-password")
    with pytest.raises(RuntimeError, match="last administrator"):
        sql(database, "SELECT pgcursus.drop_user('ann')")
    succeed(broker, "--user", "root", "--password", "secret", "user", "remove", "ann")
