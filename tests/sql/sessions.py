"""Shared by the multi-connection scripts: interactive psql sessions and TAP output.

Each script gets the URI of its own database in PGCURSUS_TEST_URI, and prints TAP.
"""

import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import time

from programs import output_of
from psql import SqlSession

URI = os.environ.get("PGCURSUS_TEST_URI", "")
ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
TIMEOUT = 240
# The text before a real timeout's value: in SET, in set_config() or in a constant.
BEFORE_TIMEOUT = r"(_timeout(?: TO|',| =) '|_wait_ms +CONSTANT int := )"

_count = 0
_failed = 0


def ok(condition, name, *remarks):
    """One TAP line; remarks are shown when it failed."""
    global _count, _failed
    _count += 1
    print(f"{'ok' if condition else 'not ok'} {_count} - {name}", flush=True)
    if not condition:
        _failed += 1
        for line in "\n".join(map(str, remarks)).splitlines():
            print(f"# {line}")
    return condition


def equal(got, expected, name):
    return ok(got == expected, name, f"got      {got!r}", f"expected {expected!r}")


def finish():
    print(f"1..{_count}")
    sys.exit(1 if _failed else 0)


def database(name):
    """The URI of another database of the cluster."""
    return URI.rpartition("/")[0] + "/" + name


class Session(SqlSession):
    """A session whose responses are single strings."""

    def __init__(self, uri=None):
        super().__init__(uri or URI, "-v", "VERBOSITY=terse")
        self.pid = int(self.run("SET search_path = pgcursus_internal, pgcursus, public; SELECT pg_backend_pid()"))

    def response(self):
        return "\n".join(super().response())


def start_worker(script):
    """Starts a psql process that runs the script, with the application name "worker". Its output is discarded."""
    process = subprocess.Popen(
        ["psql", "-X", "-q", URI.partition("?")[0] + "?application_name=worker"],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        text=True,
    )
    process.stdin.write(script)
    process.stdin.flush()
    return process


def stop_workers(observer, workers):
    """Kills the processes and waits for their backends to exit."""
    for process in workers:
        process.kill()
        process.wait(TIMEOUT)
    observer.run(
        f"SELECT pg_terminate_backend(pid, {TIMEOUT * 1000}) FROM pg_stat_activity WHERE application_name = 'worker'"
    )


def wait_until_blocked(observer, session):
    """Returns once `session` waits for a lock; False when it never does."""
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        if observer.run(f"SELECT cardinality(pg_blocking_pids({session.pid}))") != "0":
            return True
        time.sleep(0.01)
    return False


@contextlib.contextmanager
def long_timeouts(*functions, only=r"\d+(?:m?s)?"):
    """Lengthens the timeouts of these functions to TIMEOUT, so that a test need not act before they expire.

    `only` is a pattern for the values to replace.
    """
    with Session() as session:
        originals = [session.run(f"SELECT pg_get_functiondef('{name}'::regproc)") for name in functions]
        for name, original in zip(functions, originals, strict=True):
            lengthened, count = re.subn(BEFORE_TIMEOUT + only, rf"\g<1>{TIMEOUT * 1000}", original)
            assert count, f"{name}() has no timeout"
            assert not session.run(lengthened)
        yield
        for original in originals:
            assert not session.run(original)


def pages(session, query):
    """Returns the pages that a query touches: the minimum of several runs, since planning and page splits add some."""
    plans = [json.loads(session.run(f"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) {query}"))[0]["Plan"] for _ in range(4)]
    return min(plan["Shared Hit Blocks"] + plan["Shared Read Blocks"] for plan in plans)


def psql(statements, uri=None):
    """Runs statements on a new connection and returns the output."""
    return output_of("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", uri or URI, input=statements).strip()


def create_topic(topic, fields=""):
    """The statement that creates or patches a topic; fields as `_partitions => 2`."""
    given = dict(part.strip().removeprefix("_").split(" => ", 1) for part in fields.split(";") if part.strip())
    settings = ", ".join(f"'{name}', {value}" for name, value in given.items())
    defaults = dict(partitions=4, replication_factor=3, cleanup_policy="delete", partitioner="hash_key", max_topics=100)
    return (
        f"SELECT revision FROM pgcursus_internal.save_topic('{topic}', 'upsert', jsonb_build_object({settings}),"
        f" _defaults => '{json.dumps(defaults)}')"
    )


def append(topic, payload, log="NULL", producer="NULL", sequence="NULL"):
    """The statement that appends one record to partition 0 and returns status|base_offset."""
    log_id = f"(SELECT log_id FROM pgcursus_internal.topic_definition('{topic}'))" if log == "NULL" else log
    idempotent = "false" if producer == "NULL" else "true"
    return (
        f"SELECT status, base_offset FROM pgcursus_internal.append({log_id}, NULL, 0, 1, {len(payload)}, {idempotent}, false,"
        f" 1, false, {producer}, 1, {sequence}, {sequence}, ARRAY['{payload}'::bytea], NULL, NULL, NULL, NULL, NULL,"
        " NULL, NULL, NULL, NULL, NULL, NULL)"
    )
