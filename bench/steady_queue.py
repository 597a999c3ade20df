"""The rows of bench/queue without a backlog: jobs arrive one at a time, and the workers keep up.

Each measurement has a new private PostgreSQL in $TMPDIR (fsync on), and the queue also has a broker, which relays the
outbox. The costs are those of all PostgreSQL processes, so they include the broker's statements.
"""

import concurrent.futures
import contextlib
import dataclasses
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
import time

import psycopg

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "support"))

import harness  # noqa: E402

JOB = """'{"task":"send_mail","to":"a@example.com","template":"welcome","user_id":12345}'::jsonb"""
JOB_INTERVAL = 0.05  # seconds
WARM_UP_JOBS = 30
RETRIED_SHARE = 0.02
PERIOD = 20  # seconds


@dataclasses.dataclass
class Options:
    pgmq: str | None  # the path of its SQL script
    rounds: int
    samples: int
    seconds: int
    jobs: int


@dataclasses.dataclass(frozen=True)
class System:
    """`lease` has a placeholder for the number of jobs. It returns the value that the later statements take."""

    name: str
    create: str
    enqueue: str
    lease: str
    complete_one: str
    complete: str
    retry: str


TABLE = System(
    name="job table",
    create="""CREATE TABLE jobs (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
                                 visible_at timestamptz NOT NULL DEFAULT now(), body jsonb);
              GRANT ALL ON jobs TO worker""",
    enqueue=f"INSERT INTO jobs (body) VALUES ({JOB})",
    lease="""UPDATE jobs SET visible_at = clock_timestamp() + '30 s'
              WHERE id = ANY (ARRAY(SELECT id FROM jobs WHERE visible_at <= clock_timestamp()
                                     ORDER BY id LIMIT {} FOR UPDATE SKIP LOCKED))
             RETURNING id, body""",
    complete_one="DELETE FROM jobs WHERE id = %s::bigint",
    complete="DELETE FROM jobs WHERE id = ANY (%s::bigint[])",
    retry="UPDATE jobs SET visible_at = clock_timestamp() + '100 ms' WHERE id = %s::bigint",
)
PGMQ = System(
    name="PGMQ",
    create="SELECT pgmq.create('jobs'); GRANT USAGE ON SCHEMA pgmq TO worker; GRANT ALL ON pgmq.q_jobs TO worker",
    enqueue=f"SELECT pgmq.send('jobs', {JOB})",
    lease="SELECT msg_id, message FROM pgmq.read('jobs', 30, {})",
    complete_one="SELECT pgmq.delete('jobs', %s::bigint)",
    complete="SELECT pgmq.delete('jobs', %s::bigint[])",
    retry="SELECT pgmq.set_vt('jobs', %s::bigint, 0)",
)
QUEUE = System(
    name="queue",
    create="""SELECT pgcursus.create_topic('jobs', partitions => 1);
              SELECT pgcursus.configure_queue('workers', max_attempts => 100, topic => 'jobs');
              GRANT pgcursus_reader, pgcursus_writer TO worker""",
    enqueue=f"SELECT pgcursus.publish('jobs', key => NULL::text, payload => {JOB})",
    lease="SELECT receipt, payload FROM pgcursus.take('workers', 'jobs', {})",
    complete_one="SELECT pgcursus.acknowledge(%s::text)",
    complete="SELECT pgcursus.acknowledge(VARIADIC %s::text[])",
    retry="SELECT pgcursus.retry(%s::text, delay => '100 ms')",
)


class Server(harness.Cluster):
    def __init__(self, directory, settings):
        for setting in settings:
            self.settings += ("--conf", setting)
        super().__init__(directory)
        self.worker_dsn = harness.dsn_with(self.dsn, user="worker")  # the owner would skip the ACL checks

    def connect(self):
        return psycopg.connect(self.worker_dsn, autocommit=True)

    def value(self, query):
        return float(harness.sql(self.dsn, query)[0][0])

    @contextlib.contextmanager
    def old_snapshot(self):
        with self.connect() as holder:
            holder.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
            yield


@contextlib.contextmanager
def running(system, options, settings=()):
    """Yields a server on which the system is installed."""
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pgcursus-queue-")))
        server = Server(folder / "postgres", settings)
        stack.callback(server.crash)
        harness.sql(server.dsn, "CREATE ROLE worker LOGIN")
        if system is QUEUE:
            stack.callback(harness.Broker(server.dsn, folder / "broker.log").stop)
        elif system is PGMQ:
            harness.sql(server.dsn, "CREATE SCHEMA pgmq;" + pathlib.Path(options.pgmq).read_text())
        harness.sql(server.dsn, system.create)
        yield server


def measure_single_jobs(server, system, count, read_meter):
    """Returns the increase of read_meter() per job. Each is enqueued, leased and completed, and a poll then finds none."""
    with server.connect() as application, server.connect() as worker:
        completed = 0
        for number in range(WARM_UP_JOBS + count):
            if number == WARM_UP_JOBS:
                completed, before = 0, read_meter()
            began = time.monotonic()
            while job := worker.execute(system.lease.format(1)).fetchone():
                worker.execute(system.complete_one, [job[0]])
                completed += 1
            application.execute(system.enqueue)
            time.sleep(max(0, began + JOB_INTERVAL - time.monotonic()))
        return (read_meter() - before) / completed


def complete_batch(worker, system, size):
    """Leases jobs, retries some and completes the others. Returns the number of completed ones."""
    finished = []
    for job, _ in worker.execute(system.lease.format(size)).fetchall():
        if random.random() < RETRIED_SHARE:
            worker.execute(system.retry, [job])
        else:
            finished.append(job)
    if finished:
        worker.execute(system.complete, [finished])
    return len(finished)


# ---- CPU time against the other systems --------------------------------------------------------------


def cost_of_job(server, system, options):
    return measure_single_jobs(server, system, options.samples, server.cpu_seconds)


def cost_of_connection(server, system, options):
    """A connection per request, as in Django by default and in serverless functions. Only its own backend counts."""
    total = 0
    for _ in range(options.samples):
        with server.connect() as application:
            application.execute(system.enqueue)
            time.sleep(0.01)  # the kernel updates the counter when the backend sleeps
            total += int(pathlib.Path(f"/proc/{application.info.backend_pid}/schedstat").read_text().split()[0]) / 1e9
    return total / options.samples


def print_comparison(name, cost, options):
    systems = [TABLE, PGMQ, QUEUE] if options.pgmq else [TABLE, QUEUE]
    costs = {system: [] for system in systems}
    for _ in range(options.rounds):
        for system in systems:
            with running(system, options) as server:
                costs[system].append(cost(server, system, options))
    cells = []
    for system in TABLE, PGMQ, QUEUE:
        cells.append(f"{statistics.median(costs[system]) * 1e6:,.0f}" if system in costs else "")
    for other in TABLE, PGMQ:  # ratios within a round, as the machine's speed varies
        ratios = [own / reference for own, reference in zip(costs[QUEUE], costs.get(other, []))]
        cells.append(f"{statistics.median(ratios):.2f} x" if ratios else "")
    print(f"| {name} | {' | '.join(cells)} |", flush=True)


# ---- under an old snapshot ---------------------------------------------------------------------------


@dataclasses.dataclass
class Period:
    jobs_per_second: float
    cpu_seconds_per_job: float


def run_steady_load(server, system, seconds):
    """Returns the first and the last Period. Four workers take up to ten jobs, and pause for 20 ms if there are none."""
    script = server.directory / "enqueue.sql"
    script.write_text(system.enqueue)
    pgbench = ["pgbench", "-n", "-M", "prepared", "-c", "4", "-R", "800", "-T", str(seconds + 60), "-f", script]
    completed = [0] * 4

    def work(number):
        with server.connect() as worker:
            while producers.poll() is None:
                count = complete_batch(worker, system, 10)
                completed[number] += count
                if count == 0:
                    time.sleep(0.02)

    def measure(duration):
        jobs, cpu_seconds = sum(completed), server.cpu_seconds()
        time.sleep(duration)
        jobs = sum(completed) - jobs
        return Period(jobs / duration, (server.cpu_seconds() - cpu_seconds) / max(jobs, 1))

    with concurrent.futures.ThreadPoolExecutor(len(completed)) as pool:
        producers = subprocess.Popen([*pgbench, server.worker_dsn], stdout=subprocess.DEVNULL)
        try:
            workers = [pool.submit(work, number) for number in range(len(completed))]
            time.sleep(1)  # the sessions make their plans
            duration = min(PERIOD, seconds / 2)
            first = measure(duration)
            time.sleep(seconds - 2 * duration)
            last = measure(duration)
            if producers.poll() is not None:
                raise RuntimeError("pgbench has failed")
        finally:
            producers.terminate()
            producers.wait()
        for worker in workers:
            worker.result()
    return first, last


def print_steady_load(name, options):
    print(
        f"| {name}, for {options.seconds} s | first (µs per job) | last (µs per job) | last / first | last (jobs/s) |"
    )
    print("|---" * 5 + "|")
    for system in [PGMQ, QUEUE] if options.pgmq else [QUEUE]:
        with running(system, options) as server, server.old_snapshot():
            first, last = run_steady_load(server, system, options.seconds)
        before, after = first.cpu_seconds_per_job * 1e6, last.cpu_seconds_per_job * 1e6
        cells = f"{before:,.0f} | {after:,.0f} | {after / before:.2f} x | {last.jobs_per_second:,.0f}"
        print(f"| {system.name} | {cells} |", flush=True)


BUFFERS = """SELECT sum(shared_blks_hit + shared_blks_read) FROM pg_stat_statements
              WHERE query NOT LIKE '%pg_stat_statements%'"""
# The log keeps its records with or without a snapshot.
BYTES_OUTSIDE_THE_LOG = """
    SELECT sum(pg_total_relation_size(oid)) FROM pg_class
     WHERE relnamespace = 'pgcursus_internal'::regnamespace AND relkind = 'r' AND relname NOT LIKE 'record_batches%'"""


def complete_jobs(server, count):
    """Publishes 1,000 jobs at a time, and takes them in fifties."""
    published = completed = 0
    with server.connect() as worker:
        while completed < count:
            if published < count and published - completed < 1000:
                size = min(1000, count - published)
                worker.execute(f"{QUEUE.enqueue} FROM generate_series(1, {size})")
                published += size
            finished = complete_batch(worker, QUEUE, 50)
            completed += finished
            if finished == 0:
                time.sleep(0.01)


def print_buffers(name, options):
    """Buffers are those of all statements, from pg_stat_statements, while single jobs arrive."""
    settings = ["shared_preload_libraries=pg_stat_statements"]
    with running(QUEUE, options, settings) as server, server.old_snapshot():
        harness.sql(server.dsn, "CREATE EXTENSION pg_stat_statements")
        before = measure_single_jobs(server, QUEUE, options.samples, lambda: server.value(BUFFERS))
        size = server.value(BYTES_OUTSIDE_THE_LOG)
        complete_jobs(server, options.jobs)
        kept = (server.value(BYTES_OUTSIDE_THE_LOG) - size) / options.jobs
        after = measure_single_jobs(server, QUEUE, options.samples, lambda: server.value(BUFFERS))
    print(f"| {name} | before | after {options.jobs:,} jobs | after / before | disk space kept (bytes per job) |")
    print("|---" * 5 + "|")
    print(f"| {QUEUE.name} | {before:,.0f} | {after:,.0f} | {after / before:.2f} x | {kept:,.0f} |", flush=True)


COMPARISONS = {"a job without a backlog": cost_of_job, "a new connection that publishes once": cost_of_connection}
TABLES = {"800 jobs a second under a snapshot": print_steady_load, "buffers per job under one snapshot": print_buffers}


def print_rows(text, options):
    """Prints the rows whose name contains the text, as tables for bench/results.md."""
    names = [name for name in COMPARISONS if text in f"steady: {name}"]
    if names:
        print("| CPU time | job table (µs) | PGMQ (µs) | queue (µs) | queue / table | queue / PGMQ |")
        print("|---" * 6 + "|")
        for name in names:
            print_comparison(name, COMPARISONS[name], options)
        print()
    for name, print_table in TABLES.items():
        if text in f"steady: {name}":
            print_table(name, options)
            print()
