from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import connection
from psycopg.conninfo import make_conninfo

from pgcursus.command import add_worker_arguments, run_worker
from pgcursus.django import load_queues


class Command(BaseCommand):
    help = "Runs the tasks of the pgcursus backends until SIGTERM or SIGINT."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--database", metavar="DSN", help="a connection string or URI (the default database)")
        add_worker_arguments(parser)

    def handle(self, *_: Any, **arguments: Any) -> None:
        if not load_queues():
            raise CommandError('the setting TASKS has no queue with the backend "pgcursus.django.backend.Backend"')
        parameters = connection.get_connection_params()
        for name in "context", "cursor_factory", "prepare_threshold":  # for psycopg, not for libpq
            parameters.pop(name, None)
        run_worker(load_queues, arguments | {"database": arguments["database"] or make_conninfo(**parameters)})
