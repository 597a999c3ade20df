"""A misspelled name is an error for the command and the management API, and not an empty result or a new object."""

import pytest

import cli_command
from api_client import Api


@pytest.mark.parametrize(
    "command",
    [
        "queue schedules misspelled",
        "schema check misspelled -",
        "schema compatibility misspelled none",
        "quota delete --principal misspelled",
        "topic alter TOPIC misspelled=",
    ],
)
def test_a_command_fails(broker, topic, command):
    status, output, error = cli_command.run(broker, *command.replace("TOPIC", topic).split(), data=b'"string"')
    assert (status, output) == (1, "") and "misspelled" in error


def test_a_new_subject_can_be_checked_on_request(broker):
    assert cli_command.run(broker, "schema", "check", "new", "-", "--may-be-new", data=b'"string"')[0] == 0


@pytest.mark.parametrize(
    "path", ["topics/misspelled/history", "groups/misspelled/history", "schedules?topic=misspelled"]
)
def test_a_request_fails(broker, path):
    assert Api(broker).request("GET", "/api/v1/" + path)[0] == 404
