"""The arguments of `python -m pgcursus queue` and `manage.py pgcursus_queue`."""

import argparse
import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any, NoReturn

from ._connection import without_passwords
from ._operations import LISTED_STATES
from ._options import positive_count

MAX_LIMIT = 100000  # as in the command `pgcursus`; a table is held in memory
COMMANDS = {
    "list": "list the queues with their jobs by state, and the age of the backlog",
    "describe": "show the retry policy of a queue, and its jobs by topic",
    "jobs": "list the jobs that are not settled",
    "job": "show a job in any state, with its arguments, its attempts and its result",
    "history": "list the ended attempts, newest first",
    "dead-letters": "list the dead jobs, newest first",
    "retry": "run dead jobs again, and end the backoff of retrying jobs",
    "cancel": "cancel jobs that are scheduled, waiting or retrying",
    "discard": "discard dead jobs, which then cannot be retried",
    "pause": "stop the deliveries of a queue",
    "resume": "resume the deliveries of a paused queue",
    "limit": "limit the jobs of a queue that run at once",
}


@dataclasses.dataclass(frozen=True)
class QueueOptions:
    subcommand: str
    group: str = ""
    topic: str | None = None  # of a command that takes IDs, this may be the first ID
    ids: Sequence[str] = ()
    state: str | None = None
    task: str | None = None
    key: str | None = None
    all: bool = False
    limit: int = 100
    max_running: int | None = None
    per_key: bool = False
    json: bool = False
    database: str | None = None

    @classmethod
    def from_arguments(cls, arguments: Mapping[str, Any]) -> "QueueOptions":
        names = [field.name for field in dataclasses.fields(cls)]
        return cls(**{name: arguments[name] for name in names if arguments.get(name) is not None})


def job_limit(text: str) -> int:
    limit = positive_count(text)
    if limit > MAX_LIMIT:
        raise argparse.ArgumentTypeError(f'invalid value "{text}": expected at most {MAX_LIMIT}')
    return limit


def running_limit(text: str) -> int | None:
    return None if text == "none" else positive_count(text)


class OneValue(argparse.Action):
    """Rejects an empty value, which is usually an unset shell variable, and a second one, which would be ignored."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, value: Any, flag: str | None = None
    ) -> None:
        if value == "":
            raise argparse.ArgumentError(self, "the value must not be empty")
        if getattr(namespace, self.dest) not in (None, value):
            raise argparse.ArgumentError(self, "the option takes only one value")
        setattr(namespace, self.dest, value)


class Parser(argparse.ArgumentParser):
    """An error can quote a misplaced connection string."""

    def error(self, message: str) -> NoReturn:
        super().error(without_passwords(message))


class CommandParser(Parser):
    """Also accepts the topic and IDs after an option, where xargs puts them."""

    _is_parsing = False

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        if self._is_parsing:  # in Debian 12's Python, which runs tests, parse_known_intermixed_args() calls this method
            return super().parse_known_args(args, namespace)
        self._is_parsing = True
        try:
            return self.parse_known_intermixed_args(args, namespace)
        finally:
            self._is_parsing = False


def add_queue_commands(parser: argparse.ArgumentParser, database_help: str) -> list[CommandParser]:
    """Returns the parsers of the commands."""
    parser.epilog = "Exit status: 0 success, 1 rejected by the database, 2 usage or connection error."
    subparsers = parser.add_subparsers(dest="subcommand", metavar="COMMAND", required=True, parser_class=CommandParser)
    commands = []
    for name, help in COMMANDS.items():
        command = subparsers.add_parser(name, help=help, description=help.capitalize() + ".", allow_abbrev=False)
        add_selection(command, name)
        command.add_argument("-j", "--json", action="store_true", help="print one line of JSON per row")
        command.add_argument("--database", action=OneValue, metavar="DSN", help=database_help)
        commands.append(command)
    return commands


def add_selection(command: argparse.ArgumentParser, name: str) -> None:
    lists_jobs = name in ("jobs", "dead-letters", "history")
    changes_jobs = name in ("retry", "cancel", "discard")
    if name != "list":
        command.add_argument("group", metavar="GROUP", help="the queue")
    if lists_jobs or changes_jobs or name == "job":
        command.add_argument("topic", nargs="?", metavar="TOPIC", help="may be omitted if the queue has only one")
    if lists_jobs or changes_jobs:
        command.add_argument("--task", action=OneValue, help="the jobs of this task")
    if lists_jobs:
        command.add_argument("--key", action=OneValue, help="the jobs with this key")
        help = f"show at most N rows per topic ({QueueOptions.limit}; up to {MAX_LIMIT})"
        command.add_argument("-n", "--limit", action=OneValue, type=job_limit, metavar="N", help=help)
    if changes_jobs:
        command.add_argument("ids", nargs="*", default=[], metavar="ID", help="a job")
        command.add_argument("--all", action="store_true", help="the jobs of all tasks")
    if name == "limit":
        command.add_argument("max_running", type=running_limit, metavar="N", help="across all workers, or none")
        command.add_argument("--per-key", action="store_true", help="set max_running_per_key instead")
    if name == "job":
        command.add_argument("ids", nargs=1, metavar="ID", help="the job")
    if name == "jobs":
        command.add_argument("--state", action=OneValue, choices=LISTED_STATES, help="the jobs in this state")
