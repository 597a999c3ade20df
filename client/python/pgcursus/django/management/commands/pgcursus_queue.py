import argparse
import sys
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import Error, connection

from pgcursus._command import connect_and_run_queue_command
from pgcursus._connection import redacted
from pgcursus._output import Output
from pgcursus._process_list import hide_connection_strings
from pgcursus._queue_command import EXIT_UNUSABLE, run_queue_command
from pgcursus._queue_options import QueueOptions, add_queue_commands


def default_connection() -> Any:
    """The psycopg connection that django.db.connection wraps."""
    if connection.vendor != "postgresql":
        message = f'jobs need PostgreSQL, but database "{connection.alias}" uses {connection.vendor}'
        raise CommandError(message, returncode=EXIT_UNUSABLE)
    try:
        connection.ensure_connection()
    except Error as error:
        raise CommandError(redacted(error), returncode=EXIT_UNUSABLE) from None
    return connection.connection


class Command(BaseCommand):
    help = "Shows the queues of pgcursus, and lists, retries, cancels and discards their jobs."
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        for command in add_queue_commands(parser, "a connection string or URL (the default database)"):
            for flag in "--settings", "--pythonpath":  # Django has applied them, wherever they are
                command.add_argument(flag, default=argparse.SUPPRESS, help=argparse.SUPPRESS)

    def handle(self, *_: Any, **arguments: Any) -> None:
        hide_connection_strings()
        options = QueueOptions.from_arguments(arguments)
        output = Output(arguments.get("stdout") or sys.stdout, arguments.get("stderr") or sys.stderr, options.json)
        if options.database is None:
            status = run_queue_command(default_connection(), options, output)
        else:
            status = connect_and_run_queue_command(options, output)
        if status != 0:
            sys.exit(status)
