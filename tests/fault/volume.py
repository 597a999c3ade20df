#!/usr/bin/env -S PATH=${PWD}/build/python/bin:${PATH} python3
"""A steady load of records and jobs without faults, with an old snapshot during the middle third.

Every record and job must be accounted for, and the costs and the disk space must return to their first level.
README.md has the details. The samples and the logs are written to .run/soak-volume/, also if the run fails.
"""

import argparse
import contextlib
import dataclasses
import json
import pathlib
import shutil
import signal
import sys
import tempfile
import time

import psycopg

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "support"))

import harness  # noqa: E402
import volume_clients  # noqa: E402
import volume_rules as rules  # noqa: E402
from volume_rules import MB  # noqa: E402

RESULTS = harness.ROOT / ".run/soak-volume"
MAX_ERRORS = 100  # of the clients, before the run is abandoned
STORAGE_TABLE_BYTES = 48 << 20

# Seconds in a run of the full length.
SAMPLE_INTERVAL = 5
PROGRESS_INTERVAL = 60
SEGMENT_TIME = 10
CLEANER_INTERVAL = 10  # between the passes of retention, and of compaction
MIN_COMPACTION_LAG = 45  # the consumers must see every record before it is compacted
MAX_COMPACTION_LAG = 120
COMPACTION_DEADLINE = 240  # after which a replaced record must be gone
AUTOVACUUM_INTERVAL = 60  # PostgreSQL's default


def milliseconds(run, seconds):
    return round(run.scaled(seconds) * 1000)


# ---- the servers -----------------------------------------------------------------------------------


class Server(harness.Cluster):
    """A durable cluster, with the WAL settings of docs/operations/sizing.md."""

    def __init__(self, directory, run):
        settings = {
            "shared_buffers": "256MB",
            "max_wal_size": "8GB",
            "min_wal_size": "4GB",
            "checkpoint_timeout": max(round(run.scaled(rules.WINDOW_SECONDS)), 30),  # one checkpoint in each level
            "wal_compression": "lz4",
            "backend_flush_after": "2MB",
            "autovacuum_naptime": max(round(run.scaled(AUTOVACUUM_INTERVAL)), 1),
            "shared_preload_libraries": "pg_stat_statements",
        }
        for name, value in settings.items():
            self.settings += ("--conf", f"{name}={value}")
        super().__init__(directory)

    def dsn_of(self, role):
        return harness.dsn_with(self.dsn, user=role)


def start_broker(server, run):
    """Housekeeping works for at most a quarter of the time, which intervals below a second would use up."""
    cleaner_interval_ms = max(milliseconds(run, CLEANER_INTERVAL), 1000)
    return harness.Broker(
        server.dsn,
        RESULTS / "broker.log",
        storage_table_bytes=round(run.scaled(STORAGE_TABLE_BYTES) / run.slowdown),
        log_retention_check_interval_ms=cleaner_interval_ms,
        log_compaction_check_interval_ms=cleaner_interval_ms,
        removal_check_interval_ms=1000,
    )


def configs_of(topic, run):
    configs = {"segment.ms": milliseconds(run, SEGMENT_TIME), "retention.ms": -1}
    if topic is rules.COMPACTED:
        configs["cleanup.policy"] = "compact"
        configs["min.compaction.lag.ms"] = milliseconds(run, MIN_COMPACTION_LAG)
        configs["max.compaction.lag.ms"] = milliseconds(run, MAX_COMPACTION_LAG)
    elif topic.is_limited_by_size:
        bytes_per_second = topic.per_tick / topic.partitions * run.ticks_per_second * rules.VALUE_BYTES
        configs["retention.bytes"] = round(bytes_per_second * run.scaled(topic.retention_seconds))
    elif topic.retention_seconds:
        configs["retention.ms"] = milliseconds(run, topic.retention_seconds)
    return {name: str(value) for name, value in configs.items()}


def set_up(server, run):
    """The workers are not the owner, who would skip the ACL checks. The sampler's role keeps its cost apart."""
    with psycopg.connect(server.dsn, autocommit=True) as session:
        session.execute("CREATE EXTENSION pg_stat_statements")
        session.execute("CREATE ROLE worker LOGIN IN ROLE pgcursus_reader, pgcursus_writer")
        session.execute("CREATE ROLE sampler LOGIN SUPERUSER")
        for topic in *rules.KAFKA_TOPICS, rules.JOBS:
            session.execute(
                "SELECT pgcursus.create_topic(%s, %s, %s)",
                [topic.name, topic.partitions, json.dumps(configs_of(topic, run))],
            )
        session.execute(
            "SELECT pgcursus.configure_queue(%s, max_attempts => %s, backoff => '200 ms', topic => %s)",
            [volume_clients.QUEUE, rules.MAX_ATTEMPTS, rules.JOBS.name],
        )


# ---- samples ---------------------------------------------------------------------------------------

# The statements of broker/log/append/outbox_relay.c, which has a session of its own.
RELAY_STATEMENTS = "run_relay"
JOB_SESSIONS = "SELECT pid FROM pg_stat_activity WHERE usename = 'worker' OR usename <> 'sampler' AND query ~ %s"
BUFFERS = """
    SELECT coalesce(sum(buffers) FILTER (WHERE is_for_jobs), 0)::bigint,
           coalesce(sum(buffers) FILTER (WHERE NOT is_for_jobs), 0)::bigint
      FROM (SELECT shared_blks_hit + shared_blks_read AS buffers, userid = 'worker'::regrole OR query ~ %s AS is_for_jobs
              FROM pg_stat_statements
             WHERE userid <> 'sampler'::regrole) statements"""
TABLE_BYTES = """
    SELECT json_object_agg(name, bytes)
      FROM (SELECT regexp_replace(relname, '_[0-9]+$', '') AS name, coalesce(sum(pg_total_relation_size(oid)), 0) AS bytes
              FROM pg_class
             WHERE relkind = 'r' AND NOT relisshared
             GROUP BY name) tables"""
STORAGE_STATES = """
    SELECT string_agg(concat_ws(' ', table_number, state, lifetime,
                                pgcursus_internal.storage_table_size(table_number) / 1000000 || 'MB'),
                      ', ' ORDER BY table_number)
      FROM pgcursus_internal.storage_tables"""
OFFSETS = """
    SELECT topic, array_agg(earliest_offset ORDER BY partition), array_agg(end_offset ORDER BY partition)
      FROM pgcursus.partitions
     GROUP BY topic"""


class Sampler:
    def __init__(self, server, broker, clients, session):
        self._server, self._broker, self._clients, self._session = server, broker, clients, session
        self._job_seconds = {}  # by process ID, so that a session still counts after it has ended

    def _rows(self, query, *parameters):
        return self._session.execute(query, parameters or None).fetchall()

    def _postgres_cpu_seconds(self):
        """Returns the time for jobs and that for records."""
        for pid in {pid for [pid] in self._rows(JOB_SESSIONS, RELAY_STATEMENTS)} | set(self._job_seconds):
            with contextlib.suppress(OSError):  # the process has exited
                self._job_seconds[pid] = harness.cpu_seconds_of(pid)
        for_jobs = sum(self._job_seconds.values())
        for_sampling = harness.cpu_seconds_of(self._session.info.backend_pid)
        return for_jobs, self._server.cpu_seconds() - for_jobs - for_sampling

    def sample(self):
        [(job_buffers, record_buffers)] = self._rows(BUFFERS, RELAY_STATEMENTS)
        job_cpu_seconds, record_cpu_seconds = self._postgres_cpu_seconds()
        seconds = time.monotonic() - self._clients.began
        records, jobs = self._clients.consumed_records(), self._clients.settled_jobs()
        [[table_bytes]] = self._rows(TABLE_BYTES)
        [[storage_states]] = self._rows(STORAGE_STATES)
        offsets = self._rows(OFFSETS)
        return rules.Sample(
            seconds=seconds,
            records=records,
            jobs=jobs,
            job_cpu_seconds=job_cpu_seconds,
            record_cpu_seconds=record_cpu_seconds,
            job_buffers=job_buffers,
            record_buffers=record_buffers,
            broker_cpu_seconds=self._broker.cpu_seconds(),
            client_cpu_seconds=time.process_time(),
            broker_memory_bytes=self._broker.resident_bytes(),
            table_bytes=table_bytes,
            storage_states=storage_states,
            earliest_offsets={topic: earliest for topic, earliest, _ in offsets},
            end_offsets={topic: end for topic, _, end in offsets},
        )


def save(run):
    (RESULTS / "samples.json").write_text(json.dumps(dataclasses.asdict(run)))


def print_progress(run, clients):
    last = run.samples[-1]
    earlier = run.sample_at(last.seconds - run.scaled(PROGRESS_INTERVAL))
    violations = clients.errors.first + clients.records.violations.first + clients.jobs.violations.first
    print(
        f"{last.seconds:5.0f} s: {last.records:,} records at {rules.RECORD_CPU.between(earlier, last):.1f} µs,",
        f"{last.jobs:,} jobs at {rules.JOB_CPU.between(earlier, last):,.0f} µs,",
        f"storage tables {last.storage_bytes / MB:,.0f} MB, others {last.other_bytes / MB:,.0f} MB",
        *(f"\n  {violation}" for violation in violations[:1]),
        flush=True,
    )


def sample_until(end, run, sampler, clients):
    """`end` is in seconds since the start. A sample that is late does not delay it."""
    interval = max(run.scaled(SAMPLE_INTERVAL), 1)
    while (now := time.monotonic() - clients.began) < end:
        time.sleep(min(interval - now % interval, end - now))
        try:
            run.samples.append(sampler.sample())
        except psycopg.Error as error:
            clients.errors.add(f"sample at {now:.0f} s: {error!r}")
        if run.samples and len(run.samples) % (PROGRESS_INTERVAL // SAMPLE_INTERVAL) == 0:
            save(run)
            print_progress(run, clients)
        if clients.errors.count > MAX_ERRORS:
            raise RuntimeError(f"the clients keep failing: {clients.errors.first}")


@contextlib.contextmanager
def old_snapshot(server):
    with psycopg.connect(server.dsn_of("sampler"), autocommit=True) as session:
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        yield
        session.execute("COMMIT")  # fails if the session was lost meanwhile


# ---- the verdict -----------------------------------------------------------------------------------

STORED_BATCHES = """
    SELECT p.topic, p.partition, b.last_offset, b.record_count
      FROM pgcursus.partitions p
      JOIN pgcursus_internal.record_batches b USING (log_id, partition)
     WHERE p.topic = ANY (%s)"""


def check_compacted_topic(run, broker, clients):
    topic, found = rules.COMPACTED.name, []
    cleaned_offsets = run.sample_at(run.seconds - run.scaled(COMPACTION_DEADLINE)).end_offsets[topic]
    for partition, cleaned_offset in enumerate(cleaned_offsets):
        records = volume_clients.replay(broker.listen, topic, partition)
        found += rules.check_compacted(partition, records, clients.sent[topic, partition], cleaned_offset)
    return found


def check_permanent_topic(broker, clients):
    topic = rules.PERMANENT.name
    records = volume_clients.replay(broker.listen, topic, 0)
    return rules.check_replay(topic, 0, records, range(clients.sent[topic, 0]))


def check_jobs(session, clients):
    dead_letters = [payload for [payload] in session.execute("SELECT payload FROM pgcursus.dead_letters")]
    [[unsettled]] = session.execute("SELECT scheduled + waiting + running + retrying FROM pgcursus.queue_backlogs")
    return clients.jobs.find_violations(dead_letters) + ([f"{unsettled} jobs are unsettled"] if unsettled else [])


def check_run(run, broker, clients, session):
    """Returns the violations of each rule."""
    batches = session.execute(STORED_BATCHES, [[topic.name for topic in rules.EXPIRING_TOPICS]]).fetchall()
    return {
        "no client has an error": clients.errors.first,
        "the clients keep pace": rules.check_pace(run),
        "each record is consumed once": clients.records.find_violations(clients.sent),
        "each job is completed once, or dead": check_jobs(session, clients),
        "compaction keeps the last values only": check_compacted_topic(run, broker, clients),
        "a topic without limits keeps all records": check_permanent_topic(broker, clients),
        "retention keeps its limits": rules.check_retention(run),
        "expired records leave the tables": rules.check_expired_rows(run, batches),
        "the snapshot holds space": rules.check_snapshot_held_space(run),
        **{f"the level of {level.name}": level.find_violations() for level in rules.levels(run)},
    }


def print_levels(run):
    for cost in *rules.CPU_COSTS, rules.CLIENT_CPU, *rules.BUFFER_COSTS:
        print(f"{cost.name}, by third:", ", ".join(f"{cost.during(run.window(third)):,.1f}" for third in (1, 2, 3)))
    sizes = ", ".join(f"{rules.mean_storage_bytes(run, third) / MB:,.0f}" for third in (1, 2, 3))
    print(f"MB of storage tables, by third: {sizes}")
    first, last = run.samples[0], run.samples[-1]
    cores = (last.cpu_seconds - first.cpu_seconds) / (last.seconds - first.seconds)
    print(f"{cores:.2f} cores were busy, and the clients were at most {rules.longest_lag(run):.1f} s behind")
    kept = ", ".join(f"{table} {size / MB:.1f}" for table, size in rules.kept_bytes(run).most_common(8))
    print(f"MB that other tables keep: {kept}")


def print_summary(run, clients):
    record, job = rules.cost_level(run, rules.RECORD_CPU), rules.cost_level(run, rules.JOB_CPU)
    storage = rules.storage_level(run)
    print(f"measured: {clients.consumed_records():,} records and {clients.settled_jobs():,} jobs")
    print(f"from {record.first:.0f} to {record.last:.0f} µs per record")
    print(f"from {job.first:,.0f} to {job.last:,.0f} µs per job")
    print(f"storage tables from {storage.first:,.0f} to {storage.last:,.0f} MB")
    print(f"other tables keep {rules.kept_bytes(run).total() / MB:,.0f} MB")


def print_verdict(results):
    failures = {rule: violations for rule, violations in results.items() if violations}
    for rule, violations in failures.items():
        print(f"FAILED {rule}", *violations[:5], sep="\n  ")
    print(f"{len(results) - len(failures)} passed, {len(failures)} failed", flush=True)


def soak(run):
    """Returns whether the run has passed."""
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pgcursus-volume-")))
        server = Server(folder / "postgres", run)
        stack.callback(shutil.copy, server.directory / "data/server.log", RESULTS / "postgres.log")
        stack.callback(server.crash)
        broker = start_broker(server, run)
        stack.callback(broker.stop)
        set_up(server, run)
        session = stack.enter_context(psycopg.connect(server.dsn_of("sampler"), autocommit=True))
        clients = volume_clients.Clients(run, broker.listen, server.dsn_of("worker"))
        sampler = Sampler(server, broker, clients, session)
        stack.callback(clients.stop)
        clients.start()
        try:
            sample_until(run.seconds / 3, run, sampler, clients)
            with old_snapshot(server):
                sample_until(run.seconds * 2 / 3, run, sampler, clients)
            sample_until(run.seconds, run, sampler, clients)
        finally:
            save(run)
        with contextlib.suppress(AssertionError):  # the ledgers then name what is missing
            harness.wait_until(clients.have_finished, every=0.2)
        time.sleep(1)  # for a record or a job that arrives once too often
        print_levels(run)
        print_summary(run, clients)
        results = check_run(run, broker, clients, session)
        print_verdict(results)
        return not any(results.values())


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=int, default=rules.FULL_SECONDS, help="retention times scale with it")
    parser.add_argument("--slowdown", type=int, default=1, help="divides the rates of records and jobs")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    shutil.rmtree(RESULTS, ignore_errors=True)
    RESULTS.mkdir(parents=True)
    return 0 if soak(rules.Run(options.seconds, options.slowdown)) else 1


if __name__ == "__main__":
    sys.exit(main())
