"""A Kafka Streams application runs as a restricted user that has ACLs for one prefix only."""

import pytest

import java_programs
from credentials import set_user
from fleet import Fleet
from harness import sql

pytestmark = pytest.mark.slow

RESOURCE_TYPES = {"TOPIC", "GROUP", "TRANSACTIONAL_ID"}


@pytest.fixture(scope="module")
def broker(cluster, scratch):
    fleet, dsn = Fleet(scratch), cluster.create_database()
    set_user(dsn, "root", "*", "root")
    yield fleet.start(dsn, enable_sasl=True)
    fleet.stop()


def create_application(broker, user, resource_types):
    created = java_programs.run("CreateUser", broker.listen, "root", user, *resource_types)
    assert created.returncode == 0, created.stderr
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{user}-lines'), pgcursus.create_topic('{user}-counts')")


def count_words(broker, user, line, state_directory):
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{user}-lines', 'key'::text, '{line} end'::text)")
    return java_programs.run("WordCount", broker.listen, user, state_directory)


def committed_counts(broker, user):
    records = f"pgcursus.read('{user}-counts', 0)"
    return dict(sql(broker.dsn, f"SELECT pgcursus.text_of(key), pgcursus.text_of(payload) FROM {records}"))


def test_streams_runs_with_the_acls_of_one_prefix(broker, tmp_path):
    create_application(broker, "shop", RESOURCE_TYPES)
    first = count_words(broker, "shop", "tea milk tea", tmp_path / "first")
    assert first.returncode == 0, first.stdout + first.stderr
    assert committed_counts(broker, "shop") == {"tea": "2", "milk": "1", "end": "1"}

    # Without its local state, the application restores the counts from the changelog topic.
    second = count_words(broker, "shop", "tea rice", tmp_path / "second")
    assert second.returncode == 0, second.stdout + second.stderr
    assert committed_counts(broker, "shop") == {"tea": "3", "milk": "1", "rice": "1", "end": "2"}

    events = "SELECT object_name FROM pgcursus.audit_log WHERE principal = 'shop' AND "
    created = sql(broker.dsn, events + "operation = 'create_topic' AND outcome = 'ok'")
    assert sorted(name.rpartition("-")[2] for [name] in created) == ["changelog", "repartition"]
    assert sql(broker.dsn, events + "outcome = 'denied'") == []


@pytest.mark.parametrize(
    "user, missing, error",
    [
        ("none", RESOURCE_TYPES, "AuthorizationException"),
        ("no-topics", {"TOPIC"}, "TopicAuthorizationException"),
        ("no-groups", {"GROUP"}, "GroupAuthorizationException"),
        ("no-transactions", {"TRANSACTIONAL_ID"}, "TransactionalIdAuthorizationException"),
    ],
)
def test_streams_fails_without_one_of_the_acls(broker, tmp_path, user, missing, error):
    create_application(broker, user, RESOURCE_TYPES - missing)
    done = count_words(broker, user, "tea", tmp_path)
    assert done.returncode == 1 and error in done.stdout, done.stdout + done.stderr
    assert committed_counts(broker, user) == {}
