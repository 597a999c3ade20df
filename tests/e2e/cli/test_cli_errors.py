"""A permanent error ends a command at once, whatever --retry-ms is, and is reported in a readable form."""

import pytest

from harness import sql

pytestmark = pytest.mark.gate

FOREVER = ("--retry-ms", 86400000)


def test_consuming_as_a_member_of_a_work_queue_fails(cli, broker, topic, new_name):
    queue = new_name()
    sql(broker.dsn, f"SELECT count(*) FROM pgcursus.take('{queue}', '{topic}', 1)")
    status, _, errors = cli("consume", topic, "-g", queue, *FOREVER)
    assert status == 1 and "is a work queue" in errors and "retrying" not in errors


@pytest.mark.parametrize("command", [["ping"], ["topic", "list"], ["produce", "t"], ["consume", "t"]], ids=str)
@pytest.mark.parametrize(
    ("options", "expected", "message"),
    [
        (["--user", "ann", "--password", "wrong"], 1, "authentication failed"),
        (["--user", "ann"], 2, "no password for user ann"),
        (["--compression", "zip"], 2, 'invalid value "zip" for --compression'),
    ],
    ids=["password", "no-password", "compression"],
)
def test_a_permanent_connection_error_is_not_retried(cli, command, options, expected, message):
    status, _, errors = cli(*command, *options, *FOREVER)
    assert (status, errors.count(message)) == (expected, 1) and "retrying" not in errors


def test_a_rejected_topic_setting_is_explained_in_a_sentence(cli, new_name):
    for command in (
        ["topic", "create", new_name(), "--event-sourcing", "--cleanup-policy", "compact"],
        ["raw", "CREATE", f"topic={new_name()}", "event_sourcing=true", "cleanup_policy=compact"],
    ):
        status, _, errors = cli(*command)
        assert status == 1 and errors.startswith("pgcursus: cleanup_policy of an event_sourcing topic must be delete")
