"""Runs an application of the Python library."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import textwrap

import psycopg
from psycopg.conninfo import conninfo_to_dict

from harness import ROOT, SLOWNESS, die_with_parent, sql, wait_until

LIBPQ_VARIABLES = {"host": "PGHOST", "port": "PGPORT", "user": "PGUSER", "dbname": "PGDATABASE"}


class Project:
    """A folder with an application, and the processes that run in it. They write their output to its log."""

    def __init__(self, directory):
        self.directory, self.python, self.processes = directory, pathlib.Path(sys.executable), []
        self.environment = {name: value for name, value in os.environ.items() if not re.match("PYTEST_|PYTHON", name)}
        self.append("log", "")
        self.append("notes", "")

    def connect_to(self, dsn):
        parameters = conninfo_to_dict(dsn)
        self.dsn = dsn
        self.environment |= {variable: parameters[name] for name, variable in LIBPQ_VARIABLES.items()}
        self.environment["DATABASE_URL"] = "postgresql://{user}@{host}:{port}/{dbname}".format(**parameters)
        return self

    def copy_example(self, name):
        shutil.copytree(ROOT / "examples" / name, self.directory, dirs_exist_ok=True)
        return self

    def append(self, path, text):
        (self.directory / path).parent.mkdir(exist_ok=True)
        with open(self.directory / path, "a") as file:
            file.write(textwrap.dedent(text))

    def run(self, *arguments, status=0):
        """Runs Python, and returns its output."""
        options = dict(stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120 * SLOWNESS)
        done = subprocess.run([self.python, *arguments], cwd=self.directory, env=self.environment, **options)
        assert done.returncode == status, done.stdout
        return done.stdout

    def start(self, *arguments):
        with open(self.directory / "log", "a") as log:
            options = dict(cwd=self.directory, env=self.environment, stdout=log, stderr=log, preexec_fn=die_with_parent)
            self.processes.append(subprocess.Popen([self.python, *arguments], **options))
        return self.processes[-1]

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()
        print(self.log()[-20000:])

    def log(self):
        return (self.directory / "log").read_text()

    def publish(self, task, *args, count=1, queue="default", **kwargs):
        """Enqueues without starting Python, and returns the last job's ID."""
        payload = json.dumps({"args": args, "kwargs": kwargs} if task.startswith("shop.") else kwargs)
        call = f"pgcursus.publish('{queue}', payload => '{payload}'::text, event_type => '{task}')"
        return sql(self.dsn, f"SELECT {call} FROM generate_series(1, {count})")[-1][0]

    def wait_for(self, job, state, queue="default"):
        """Returns the job's error."""
        status = f"SELECT state, concat(to_json(error)) FROM pgcursus.job_status('{queue}', '{queue}', {job})"
        with psycopg.connect(self.dsn, autocommit=True) as db:  # a new session would plan the function for each poll
            wait_until(lambda: db.execute(status).fetchone()[0] == state, every=0.1, what=f"the state {state}")
            return db.execute(status).fetchone()[1]

    def notes(self, count=0):
        """The lines that tasks have written with note(), once there are at least `count`."""
        wait_until(lambda: (self.directory / "notes").read_text().count("\n") >= count, what=f"{count} notes")
        return (self.directory / "notes").read_text().splitlines()
