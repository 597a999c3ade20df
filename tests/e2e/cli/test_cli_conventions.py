"""What every command of the CLI must have."""

import functools
import json
import re
import subprocess
import sys

import pytest

from cli_command import ENVIRONMENT, run
from harness import CLI, ROOT

pytestmark = pytest.mark.gate


@functools.cache
def output_of(*words):
    return subprocess.run([CLI, *words], capture_output=True, text=True, check=True, env=ENVIRONMENT).stdout


@pytest.fixture(scope="module")
def commands():
    listed = output_of("--help").partition("\nCommands:\n")[2].partition("\n\n")[0]
    found = [tuple(re.split(" {2,}", line.strip())[0].split()) for line in listed.splitlines()]
    assert {("produce",), ("acl", "create"), ("connector", "describe")} <= set(found)
    return found


def test_every_command_has_help_with_an_example(commands):
    def has_example(command):
        examples = output_of(*command, "--help").partition("\nExamples:\n")[2]
        return re.search(rf"pgcursus .*{' '.join(command)}\b", examples)

    assert [command for command in commands if not has_example(command)] == []


@pytest.mark.slow
def test_every_command_accepts_json(commands):
    for command in commands:
        assert output_of(*command, "--json", "--help").startswith(f"Usage: pgcursus {' '.join(command)}")


@pytest.mark.slow
def test_every_listing_prints_json_lines_without_the_database(commands, broker, topic):
    listings = [
        (command, output_of(*command, "--help").split("\n")[0]) for command in commands if command[-1] == "list"
    ]
    without_arguments = [command for command, usage in listings if not re.search("list [A-Z]", usage)]
    without_arguments.remove(("context", "list"))  # takes no broker
    for command in [*without_arguments, ("ping",), ("audit",), ("topic", "describe", topic)]:
        status, out, errors = run(broker, *command, "--json")
        assert status == 0, errors
        assert all(isinstance(json.loads(line), dict) for line in out.splitlines()), command


@pytest.mark.slow
def test_every_command_and_option_is_completed(commands):
    for command in commands:
        assert command[-1] in output_of("completion", "--words", *command[:-1], command[-1][:-1]).split()
        documented = re.findall(r"(?m)^ {2,6}(?:-\w, )?(--[a-z0-9-]+)", output_of(*command, "--help"))
        completed = output_of("completion", "--words", *command, "--").split()
        assert {"--json", *documented} - {"--help"} <= set(completed), command


@pytest.mark.slow
def test_every_command_has_a_manual_entry(commands):
    generator = [sys.executable, ROOT / "tools/manual-page", CLI.parent, "pgcursus.1"]
    page = subprocess.run(generator, capture_output=True, text=True, check=True).stdout.replace("\\-", "-")
    assert [command for command in commands if not re.search(rf'(?m)^\.SS "{" ".join(command)}\b', page)] == []
