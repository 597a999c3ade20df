"""The database, broker and clients that a row's setup function gets, and the Work that it returns."""

import contextlib
import dataclasses
import itertools
import json
import os
from collections.abc import Callable
from typing import Any

import cli_command
import harness
import psycopg
import rig
from api_client import Api
from record_senders import Record, Senders, unique_name

Rows = list[Any]
Meter = Callable[[], dict[int, float]]  # CPU microseconds by process or thread
Parameters = dict[str, Any]

UNRELATED_ACL_ENTRIES = 1000
ADD_ACL_ENTRIES = f"""
    SELECT pgcursus.add_acl_entry(resource, '*', principal, 'all')
      FROM unnest(ARRAY['topic', 'group', 'transactional_id']) resource,
           unnest(ARRAY['User:ANONYMOUS', 'User:role:' || %s]) principal
    UNION ALL
    SELECT pgcursus.add_acl_entry('topic', 'team-' || n, 'User:team-' || n, 'read',
                                  pattern_type => (ARRAY['literal', 'prefixed'])[n %% 2 + 1])
      FROM generate_series(1, {UNRELATED_ACL_ENTRIES}) n"""


@dataclasses.dataclass
class Work:
    """One side of a row.

    `call` gets the number of the call, from 0. `outcome` returns what all calls have stored; without it, the outcome is
    the rows that they returned. `prepare` runs before each round, and is not measured. `finish` runs after each round
    with the number of calls so far, and is measured, so it can wait for background work.
    """

    call: Callable[[int], Any]
    meter: Meter
    outcome: Callable[[], Rows] | None = None
    name: str = ""  # of a reference
    prepare: Callable[[], object] = lambda: None
    finish: Callable[[int], object] = lambda calls: None


class Installation(rig.Rig):
    """`application` is the measured SQL session. Its role is an ordinary one, because the owner bypasses ACLs.

    `session` is a superuser's and is never measured.
    """

    calls_per_round: int  # of each side of the current row
    total_calls: int  # in all of its rounds
    row_cleanup: contextlib.ExitStack  # ends with the current row

    def __init__(self, cluster: rig.Cluster, has_acls: bool) -> None:
        super().__init__(cluster)
        role = unique_name()
        [[owner]] = self.session.execute("SELECT nspowner::regrole::text FROM pg_namespace WHERE nspname = 'pgcursus'")
        prefix = owner.removesuffix("_owner")  # each database has its own roles
        self.session.execute(f"CREATE ROLE {role} LOGIN IN ROLE {prefix}_reader, {prefix}_writer")
        self.session.execute(f"GRANT CREATE ON SCHEMA public TO {role}")
        # The meters would miss the CPU time of parallel workers, which have exited by the end of a query.
        self.session.execute(f"ALTER ROLE {role} SET max_parallel_workers_per_gather = 0")
        if has_acls:
            self.session.execute(ADD_ACL_ENTRIES, [role])
            self.session.execute("ANALYZE pgcursus_internal.acl_entries")
        self.application = self.enter_context(psycopg.connect(harness.dsn_with(self.dsn, user=role), autocommit=True))
        self.broker = self.start_broker()
        self.clients = self.enter_context(Senders(self.broker))
        self.http = Api(self.broker)

    def start_row_broker(self) -> harness.Broker:
        """A further broker, which stops with the current row."""
        broker: harness.Broker = self.start_broker(broker_id=unique_name())
        self.row_cleanup.callback(broker.stop)
        return broker

    # Meters

    def application_cpu(self) -> dict[int, float]:
        pid = self.application.info.backend_pid
        return {pid: self.backend_cpu()[pid]}

    def database_cpu(self) -> dict[int, float]:
        return {pid: used for pid, used in self.backend_cpu().items() if pid != self.session.info.backend_pid}

    def total_cpu(self) -> dict[int, float]:
        running = [broker for broker in self.brokers if broker.process.poll() is None]
        threads = [int(thread) for broker in running for thread in os.listdir(f"/proc/{broker.pid}/task")]
        return self.database_cpu() | {thread: rig.cpu_of(thread) for thread in threads}

    # Work

    def sql(self, query: str, parameters: Parameters | None = None, **fields: Any) -> Work:
        """One statement per call, which can use the call's number as %(n)s. `fields` are those of Work."""
        fields.setdefault("meter", self.application_cpu)
        return Work(lambda n: self.execute(query, n=n, **(parameters or {})), **fields)

    def through_broker(self, call: Callable[[int], Any], **fields: Any) -> Work:
        return Work(call, self.total_cpu, **fields)

    # Helpers

    def execute(self, query: str, **parameters: Any) -> Rows:
        """Runs a prepared statement as the application."""
        cursor = self.application.execute(query, parameters, prepare=True, binary=True)
        return cursor.fetchall() if cursor.description else []

    def cli(self, *arguments: object, data: bytes = b"") -> str:
        status, output, errors = cli_command.run(self.broker, *arguments, data=data)
        assert status == 0, errors
        return str(output)

    def post(self, path: str, body: Parameters) -> Any:
        status, response = self.http.post(path, body)
        assert status < 300, response
        return response

    def produce_rest(self, topic: str, records: list[Record]) -> None:
        """Senders.rest() validates each exchange, which takes so long that the broker's idle cost would show."""
        listed = [dict(key=r.key.decode(), value_text=r.value.decode(), headers=r.text_headers) for r in records]
        self.post(f"/topics/{topic}/records", {"records": listed})

    def create_topic(self, partitions: int = 1, settings: Parameters | None = None) -> str:
        name = str(unique_name())
        self.session.execute("SELECT pgcursus.create_topic(%s, %s, %s)", [name, partitions, json.dumps(settings or {})])
        return name

    def create_table(self, columns: str) -> str:
        name = str(unique_name())
        self.application.execute(f"CREATE TABLE {name} ({columns})")
        return name

    def contents(self, source: str, columns: str = "key, payload") -> Callable[[], Rows]:
        """An outcome: the number of rows of a FROM item, and a hash of their columns that ignores their order."""
        query = f"SELECT count(*), sum(hashtext(ROW({columns})::text)) FROM {source} HAVING count(*) > 0"
        return lambda: self.session.execute(query).fetchall()

    def topic_contents(self, topic: str, columns: str = "key, payload") -> Callable[[], Rows]:
        return self.contents(f"pgcursus.records('{topic}')", columns)

    def wait_for_count(self, query: str, per_call: int) -> Callable[[int], object]:
        """A Work.finish that waits until the query counts `per_call` for each call."""

        def wait(calls: int) -> None:
            has_arrived = lambda: self.session.execute(query).fetchall()[0][0] >= calls * per_call
            harness.wait_until(has_arrived, every=0.01, what=query)

        return wait

    def wait_for_records(self, topic: str, per_call: int) -> Callable[[int], object]:
        return self.wait_for_count(f"SELECT sum(end_offset) FROM pgcursus.partitions WHERE topic = '{topic}'", per_call)


def in_sequence(*works: Work, **fields: Any) -> Work:
    """Each call calls all of `works`. The other fields are those of the last, unless `fields` replaces them."""
    call = lambda n: list(itertools.chain.from_iterable(work.call(n) for work in works))
    return dataclasses.replace(works[-1], call=call, **fields)
