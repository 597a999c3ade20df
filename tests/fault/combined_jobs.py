"""The workloads of combined.py that publish, schedule, cancel and run jobs, in three queues of one topic: one is ordered,
one has max_running_per_key, and one neither. All have a history.

A job is named by its payload. The topic is not audited, because retention removes its records once they are settled.
"""

import contextlib
import datetime
import time

import psycopg
from combined_rules import JOB_QUEUES, LIMITED_QUEUE, MAX_RUNNING_PER_KEY, ORDERED_QUEUE, TASKS, UNORDERED_QUEUE
from combined_shared import Crs2Transaction, Interfaces, ShareMember
from combined_workloads import Sql, Srwv, Unavailable, Workload
from crs2_producer import Txn
from harness import DUE_TIMES_CHANGED

LETTERS = f"{TASKS}.dlq"
LEASE, BACKOFF, POSTPONEMENT = 1.0, 0.03, 0.2  # seconds
HOUR = 3600  # a lease or backoff that must be ended, or the round never drains
BURST = 60  # jobs; open_window() needs 32 beyond those of the first take()
WINDOWS, PREFETCHED = "jobs taken from a window", "prefetched jobs acquired by share consumers"
REQUIRED_COVERAGE = [WINDOWS, PREFETCHED, "jobs cancelled", "jobs redriven by ID", "jobs discarded", "schedules run"]
OLD_SNAPSHOT = "jobs taken beside an old snapshot"
LONG_LEASES, LONG_BACKOFFS = "long leases released", "long backoffs ended"
KEPT = "jobs run early after retention had passed them"
REQUIRED_COVERAGE += [OLD_SNAPSHOT, LONG_LEASES, LONG_BACKOFFS, KEPT, "attempts in the history"]
REQUIRED_COVERAGE += [f"late commits of {call}()" for call in ("take", "retry", "release")]
DUE_SCHEDULES = "SELECT name FROM pgcursus.schedules WHERE last_run_at IS NULL"


def create(cluster):
    cluster.query("SELECT pgcursus.create_topic(%s, 2, settings => %s::jsonb)", [TASKS, '{"retention.ms": 1000}'])
    for queue in JOB_QUEUES:  # only a worker makes a dead letter, so the history shows each
        cluster.query(
            """SELECT pgcursus.configure_queue(%s, 10000, %s::interval, backoff => %s, max_backoff => '100 ms',
                                               topic => %s, ordered => %s, history => '1 day')""",
            [queue, f"{LEASE} s", datetime.timedelta(seconds=BACKOFF), TASKS, queue == ORDERED_QUEUE],
        )
    limit = "SELECT pgcursus.configure_queue(%s, max_running_per_key => %s::int)"
    cluster.query(limit, [LIMITED_QUEUE, MAX_RUNNING_PER_KEY])


def read_attempts(session):
    query = 'SELECT "group", partition, "offset", id, attempt, outcome FROM pgcursus.job_attempts WHERE topic = %s'
    return [(queue, (number, offset), *rest) for queue, number, offset, *rest in session.execute(query, [TASKS])]


def age_history(cluster):
    """Housekeeping then deletes it, during the faults of the next round."""
    cluster.query("""UPDATE pgcursus_internal.job_history SET ended_at = ended_at - interval '8 days'
            WHERE ctid = ANY (ARRAY(SELECT ctid FROM pgcursus_internal.job_history FOR UPDATE SKIP LOCKED))
           RETURNING 1""")


# ---- producers --------------------------------------------------------------------------------------


class JobProducer(Workload):
    is_steady = False

    def rest(self, seconds):
        """Also waits for the workers. On a slow machine, each round's drain would otherwise take longer than its faults."""
        must_stop = super().rest(seconds)
        while not must_stop and self.round.most_waiting_jobs > 2 * BURST:
            must_stop = super().rest(0.1)
        return must_stop

    def new_job(self, path, number=None, keys=3, **facts):
        """An ENQUEUE operation. Each key has one partition."""
        number = self.random.randrange(2) if number is None else number
        value, key = self.new_label(), f"{number}-{self.random.randrange(keys)}"
        return self.begin("ENQUEUE", value=value, change=value, record_key=key, number=number, path=path, **facts)


class Publisher(Sql, JobProducer):
    """publish(), now or later. It cancels some jobs in the same transaction, and others while they move on."""

    pause = 0.1

    def step(self):
        delay = self.random.choice((0, 0, 0.05, 0.3))
        job = self.new_job("outbox", deliver_at=delay and int((time.time() + delay) * 1000))
        queue, luck = self.random.choice(JOB_QUEUES), self.random.random()
        if luck < 0.1:
            self.execute("BEGIN")
            [job.id] = self.publish([job])
            self.perform(job, lambda: cancel(self, queue, job.value, job.id, commits=True) and None)
            return
        self.perform(job, lambda: dict(id=self.publish([job])[0]))
        if luck < 0.5:
            time.sleep(self.random.choice((0, 0, delay, self.random.uniform(0, 0.1))))
            cancel(self, queue, job.value, job.id)
        observe(self, queue, job.value, job.id)

    def publish(self, jobs):
        """Returns the IDs of jobs that have one partition and due time."""
        rows = self.execute(
            """SELECT pgcursus.publish(%s, j.key, j.payload, partition => %s::int,
                                       deliver_at => to_timestamp(%s::bigint / 1000.0))
                 FROM unnest(%s::text[], %s::text[]) AS j (key, payload)""",
            TASKS,
            jobs[0].number,
            jobs[0].deliver_at or None,
            [job.record_key for job in jobs],
            [job.value for job in jobs],
        )
        return [job_id for [job_id] in rows]


class BurstPublisher(Publisher):
    """Gives one partition a backlog, at first without a pause, and cancels some jobs in it."""

    pause = 3

    def rest(self, seconds):
        return super().rest(seconds if self.serial else 0)

    def step(self):
        if self.round.most_waiting_jobs > BURST // 4:
            return
        number = self.random.randrange(2)
        jobs, ids = [self.new_job("outbox", number, keys=12) for _ in range(BURST)], [None] * BURST
        try:
            ids = self.publish(jobs)
        finally:
            for job, job_id in zip(jobs, ids):
                self.record(job, "OK" if job_id else None, id=job_id)
        for job in self.random.sample(jobs, 6):
            time.sleep(self.random.uniform(0, 0.04))
            cancel(self, self.random.choice(JOB_QUEUES), job.value, job.id)


class SrwvJobProducer(Srwv, JobProducer):
    pause = 0.2

    def step(self):
        job = self.new_job("protocol")
        fields = dict(topic=TASKS, partition=job.number, records=[(job.record_key.encode(), job.value.encode())])
        self.perform(job, lambda: self.connection.call("produce", **fields) and None)


class TransactionalJobProducer(JobProducer, Crs2Transaction):
    pause = 0.6

    def step(self):
        job = self.new_job("protocol")

        def request():
            transaction, commits = Txn(self.connection, self.name).begin(), self.random.random() < 0.6
            transaction.publish(TASKS, job.value.encode(), key=job.record_key, partition=job.number)
            transaction.end("commit" if commits else "abort")
            return dict(outcome="OK" if commits else "failed")

        self.perform(job, request)


class Scheduler(Sql, JobProducer):
    """Creates yearly schedules that have one run to publish, and replaces some at about that time."""

    pause, role = 0.4, None

    def step(self):
        job, missed_runs = self.new_job("schedule"), self.random.randrange(3)
        job.record_key = job.value  # the partitioner may choose another partition
        run_at = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(days=100)
        run_at = run_at.replace(day=1, hour=0, minute=0, second=0, microsecond=0)

        def schedule(event_type):
            call = "SELECT pgcursus.schedule(%s, %s, %s, payload => %s::text, key => %s::text, event_type => %s)"
            self.execute(call, job.value, TASKS, f"0 0 1 {run_at.month} *", job.value, job.record_key, event_type)

        self.execute("BEGIN")
        schedule("first")
        self.execute(
            """UPDATE pgcursus_internal.schedule_definitions
                  SET next_run_at = %s, due_at = clock_timestamp() + interval '100 ms' WHERE name = %s""",
            run_at.replace(year=run_at.year - missed_runs),
            job.value,
        )
        self.execute(DUE_TIMES_CHANGED)
        self.perform(job, lambda: self.execute("COMMIT"))
        if self.random.random() < 0.5:
            time.sleep(self.random.uniform(0, 0.2))
            schedule("second")
        # The latest ones stay, so that a fault can make them run again.
        finished = "SELECT name FROM pgcursus.schedules WHERE last_run_at IS NOT NULL ORDER BY name OFFSET 5"
        self.execute(f"SELECT pgcursus.unschedule(name) FROM ({finished}) s")


# ---- operators --------------------------------------------------------------------------------------


def cancel(client, queue, value, job_id, commits=False):
    def request():
        [[is_cancelled]] = client.execute("SELECT pgcursus.cancel_job(%s, %s, %s::bigint)", queue, TASKS, job_id)
        if commits:
            client.execute("COMMIT")
        return dict(outcome="OK" if is_cancelled else "failed")

    return client.perform(client.begin("CANCEL_JOB", queue=queue, value=value, change=(queue, value)), request)


def observe(client, queue, value, job_id):
    status = client.begin("STATUS", queue=queue, value=value)
    [[state]] = client.execute("SELECT state FROM pgcursus.job_status(%s, %s, %s::bigint)", queue, TASKS, job_id)
    client.record(status, state=state)


class Operator(Sql):
    """Finds jobs in the views jobs and dead_letters, and cancels, redrives or discards some. It also pauses queues."""

    pause, is_steady = 0.12, False
    NAMES = 'SELECT pgcursus.text_of(payload), id FROM pgcursus.{} WHERE "group" = %s AND topic = %s'
    turns = 0

    def step(self):
        self.pause_briefly()
        if self.round.drained or self.random.random() < 0.3:
            self.end_long_backoffs()
        waiting = "SELECT coalesce(max(waiting), 0) FROM pgcursus.queues WHERE topic = %s"
        [[self.round.most_waiting_jobs]] = self.execute(waiting, TASKS)
        for queue in JOB_QUEUES:
            if letters := self.execute(
                self.NAMES.format("dead_letters") + " AND dead_letter_topic = %s", queue, TASKS, LETTERS
            ):
                self.random.shuffle(letters)
                selected = dict(letters[: self.random.randint(len(letters) // 2 + 1, len(letters))])
                first, second = ("DISCARD", "REDRIVE") if self.turns % 3 == 1 else ("REDRIVE", "DISCARD")
                self.turns += 1
                self.settle(first, queue, selected)
                if self.random.random() < 0.3:  # it comes too late, unless a job has failed again
                    self.settle(second, queue, selected)
                observe(self, queue, *letters[0])
                if self.random.random() < 0.2:
                    cancel(self, queue, *letters[0])
        queue = self.random.choice(JOB_QUEUES)
        if jobs := self.execute(self.NAMES.format("jobs") + " LIMIT 10", queue, TASKS):
            job = self.random.choice(jobs)
            if self.random.random() < 0.5:
                cancel(self, queue, *job)
            else:
                self.run_now(queue, *job)
            observe(self, queue, *job)

    def run_now(self, queue, value, job_id):
        call = "SELECT pgcursus.run_job_now(%s, %s, %s::bigint)"
        operation = self.begin("RUN_NOW", queue=queue, jobs={value})
        self.perform(operation, lambda: self.execute(call, queue, TASKS, job_id) and None)

    def end_long_backoffs(self):
        query = self.NAMES.format("jobs") + " AND state = 'retrying' AND until > now() + interval '1 minute'"
        copies = """SELECT j.id FROM pgcursus.jobs j JOIN pgcursus.partitions p USING (topic, partition)
                     WHERE topic = %s AND j."offset" < p.earliest_offset"""
        kept = {job_id for [job_id] in self.execute(copies, TASKS)}
        for queue in JOB_QUEUES:
            for value, job_id in self.execute(query, queue, TASKS):
                # The first ones wait until retention has had them copied.
                if job_id in kept or self.round.coverage[KEPT] or self.round.drained:
                    self.run_now(queue, value, job_id)
                    self.round.coverage[LONG_BACKOFFS] += 1
                    self.round.coverage[KEPT] += job_id in kept

    def pause_briefly(self):
        if self.random.random() < 0.04:
            queue = self.random.choice(JOB_QUEUES)
            self.execute("SELECT pgcursus.configure_queue(%s, paused => true)", queue)
            self.perform(self.begin("PAUSE", queue=queue), lambda: time.sleep(0.2))
        # A fault may have interrupted an earlier pause.
        resume = 'SELECT pgcursus.configure_queue("group", paused => false) FROM pgcursus.queue_configs WHERE paused'
        self.execute(resume + ' AND "group" = ANY (%s)', list(JOB_QUEUES))

    def settle(self, kind, queue, selected):
        def request():
            call = f"SELECT pgcursus.{kind.lower()}(%s, %s, %s::bigint[])"
            [[count]] = self.execute(call, queue, TASKS, list(selected.values()))
            return dict(count=count, outcome={len(selected): "OK", 0: "failed"}.get(count))

        self.perform(self.begin(kind, queue=queue, jobs=set(selected), change=self.new_label()), request)


class SnapshotHolder(Sql):
    """Keeps a snapshot for seconds, as a backup does. The second waits for a truncation, which it would delay."""

    pause, is_steady = 1, False

    def rest(self, seconds):
        return super().rest(seconds if self.last_success > 0 else 0.1)

    def step(self):
        coverage = self.round.coverage
        self.last_success = time.monotonic()
        if coverage[OLD_SNAPSHOT] and not coverage["storage tables truncated"]:
            return
        self.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        self.execute("SELECT 1")
        old_since = time.monotonic() + 1
        while not self.stopping.wait(self.random.uniform(3, 8)):
            takes = [take for take in self.round.history.of("TAKE") if take.queue in JOB_QUEUES]
            self.execute("SELECT 1")  # fails if a fault has ended the session
            coverage[OLD_SNAPSHOT] += sum(len(take.jobs) for take in takes if take.began > old_since)
            if coverage[OLD_SNAPSHOT]:
                break
        self.execute("COMMIT")


# ---- workers ----------------------------------------------------------------------------------------


class SqlTaker(Sql):
    """take() returns a TAKE operation or None, and settle() returns whether the jobs were still held.

    CALLS has the ways to report each outcome, with the least delay before the next delivery. A worker that has isolated a
    job abandons it, which amounts to a rejection.
    """

    ISOLATE = "isolate((%s::text[])[1])"
    END_ISOLATION = "isolate((%s::text[])[1], alone => false)"
    LONG_RETRY = (f"retry((%s::text[])[1], '{HOUR} s')", HOUR)
    CALLS = dict(
        ACK=[("acknowledge(VARIADIC %s::text[])", 0)],
        RELEASE=[("release(VARIADIC %s::text[])", 0), (f"postpone((%s::text[])[1], '{POSTPONEMENT} s')", POSTPONEMENT)],
        REJECT=[("reject(VARIADIC %s::text[])", 0), ("retry((%s::text[])[1], max_attempts => 1)", 0)] * 3
        + [(ISOLATE, 0)],
        RETRY=[("retry((%s::text[])[1])", BACKOFF)] * 2 + [LONG_RETRY],
    )
    # Only a window lets take() return jobs without locking a partition.
    LOCKS = "SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory' AND mode = 'ExclusiveLock'"

    def take(self, queue, lease=None):
        take = self.begin("TAKE", queue=queue, limit=self.random.choice((1, 2, 5)))
        self.execute("BEGIN")
        rows = self.execute(
            """SELECT pgcursus.text_of(payload), partition, "offset", delivery, id, receipt
                 FROM pgcursus.take(%s, %s, %s, %s::interval, concurrent => %s)""",
            queue,
            TASKS,
            take.limit,
            lease,
            self.random.random() < 0.5,
        )
        is_from_window = rows and not self.round.coverage[WINDOWS] and not self.execute(self.LOCKS)
        if self.random.random() < 0.05:
            self.execute("ROLLBACK")
            return None
        self.receipts = {row[0]: row[5] for row in rows}
        if rows and self.is_late("take"):
            self.commit_late("take")
        else:
            self.execute("COMMIT")
        self.round.coverage[WINDOWS] += len(rows) if is_from_window else 0
        take.jobs, take.ids = {row[0]: row[3] for row in rows}, {row[0]: row[4] for row in rows}
        take.places = [(row[0], row[1:3]) for row in rows]
        return take if rows else None

    def settle(self, call, values):
        statement, receipts = f"SELECT pgcursus.{call}", [self.receipts[value] for value in values]
        function = call.partition("(")[0]
        is_late = function in ("retry", "release") and self.is_late(function)
        if is_late:
            self.execute("BEGIN")
        elif self.random.random() < 0.3 and self.commits_with_old_snapshot(statement, receipts):
            return True
        try:
            self.execute(statement, receipts)
        except psycopg.errors.ObjectNotInPrerequisiteState:
            if is_late:
                self.execute("ROLLBACK")
            return False
        if is_late:
            self.commit_late(function)
        return True

    def is_late(self, function):
        chance = 0.02 if function == "take" else 0.25
        return not self.round.coverage[f"late commits of {function}()"] or self.random.random() < chance

    def commit_late(self, function):
        """Other workers search the queue meanwhile, and sometimes the lease ends."""
        time.sleep(self.random.choice((0.1, 0.1, 0.2, 0.3, LEASE + 0.2)))
        self.execute("COMMIT")
        self.round.coverage[f"late commits of {function}()"] += 1

    def commits_with_old_snapshot(self, statement, receipts):
        """Tries the statement at REPEATABLE READ, and sometimes rolls it back."""
        self.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        self.execute("SELECT pg_sleep(0.005)")
        try:
            self.execute(statement, receipts)
            commits = self.random.random() < 0.7
        except (psycopg.errors.ObjectNotInPrerequisiteState, psycopg.errors.SerializationFailure):
            commits = False
        self.execute("COMMIT" if commits else "ROLLBACK")
        return commits


class LongLeaseHolder(SqlTaker):
    """Leases jobs for an hour, and releases them a moment later."""

    pause, is_steady = 0.5, False
    RELEASE = "release(VARIADIC %s::text[])"

    def __init__(self, round, name):
        super().__init__(round, name)
        self.receipts = {}  # of the last take(), until its jobs are released
        self.doubtful_receipts = []  # a fault has hidden whether they were leased or released

    def rest(self, seconds):
        return super().rest(seconds if self.round.coverage[LONG_LEASES] else 0.05)

    def step(self):
        self.release_doubtful_receipts()
        self.last_success = time.monotonic()
        if self.round.drained:
            return
        queue = self.random.choice(JOB_QUEUES)
        attempt = self.begin("TAKE", queue=queue, jobs={})
        try:
            take = self.take(queue, datetime.timedelta(seconds=HOUR))
        except Exception:
            self.record(attempt, None)
            raise
        if not take:
            return
        self.record(take, lease=HOUR, at=time.time() * 1000)
        time.sleep(self.random.uniform(0.1, 1.2 * LEASE))
        release = self.begin("RELEASE", queue=queue, jobs=take.jobs, take=take, change=self.new_label())
        self.perform(release, lambda: dict(outcome="OK" if self.settle(self.RELEASE, take.jobs) else "failed"))
        self.receipts = {}
        self.round.coverage[LONG_LEASES] += len(take.jobs)

    def release_doubtful_receipts(self):
        """A stale receipt is tried again, because a failover may undo the release that has made it stale."""
        self.doubtful_receipts += self.receipts.values()
        self.receipts = {}
        for receipt in list(self.doubtful_receipts):
            with contextlib.suppress(psycopg.errors.ObjectNotInPrerequisiteState):
                self.execute(f"SELECT pgcursus.{self.RELEASE}", [receipt])
                self.doubtful_receipts.remove(receipt)


class ShareTaker(ShareMember):
    """As SqlTaker. Kafka's RELEASE uses up an attempt, as retry() does."""

    CALLS = dict(ACK=[(1, 0)], RETRY=[(2, BACKOFF)], RELEASE=[(2, BACKOFF)], REJECT=[(3, 0)])
    PREFETCHED = "SELECT FROM pgcursus_internal.queue_deliveries WHERE holder = %s AND payload IS NOT NULL"

    def take(self, queue):
        take = self.begin("TAKE", queue=queue, jobs={}, ids={}, places=[], is_volatile=True, limit=3)
        for row in self.fetch(queue, TASKS):
            records = [record for batch in row["records"] or [] for record in batch["records"]]
            values = {record["offset"]: bytes.fromhex(record["value"]).decode() for record in records}
            for acquired in row["acquired_records"]:
                for offset in range(acquired["first_offset"], acquired["last_offset"] + 1):
                    take.jobs[values[offset]] = acquired["delivery_count"]
                    take.places.append((values[offset], (row["partition_index"], offset)))
        self.places = dict(take.places)
        if take.jobs and queue == UNORDERED_QUEUE and not self.round.coverage[PREFETCHED]:
            try:
                self.round.coverage[PREFETCHED] += len(self.cluster.query(self.PREFETCHED, [self.member_id]))
            except psycopg.OperationalError as error:
                raise Unavailable(error) from error
        return take if take.jobs else None

    def settle(self, acknowledge_type, values):
        places = sorted(self.places[value] for value in values)
        return self.acknowledge(places[0][0], [(offset, offset) for _, offset in places], acknowledge_type)


class JobWorker(Interfaces):
    """Serves a queue through SQL and as a share consumer in turn. It abandons, retries, releases or rejects some jobs."""

    pause = 0.07

    def __init__(self, round, name, queue):
        super().__init__(round, name, SqlTaker, ShareTaker)
        self.queue, self.is_busy = queue, False

    def rest(self, seconds):
        return super().rest(0 if self.is_busy else seconds)

    def step(self):
        self.is_busy, kind = False, self.random.choice((SqlTaker, SqlTaker, ShareTaker))
        attempt = self.begin("TAKE", queue=self.queue, jobs={})
        try:
            take = self.use(kind, kind.take, self.queue)
        except Exception:
            self.record(attempt, None)  # it may have used up an attempt of any job
            raise
        if kind is ShareTaker and time.monotonic() > attempt.began + LEASE:
            self.record(attempt, None)  # leases may have ended before the broker gave up reading their records
        if not take:
            return
        self.is_busy = True
        self.record(take, lease=LEASE, at=time.time() * 1000)
        time.sleep(self.random.uniform(0, 0.02))
        places, luck = dict(take.places), self.random.random()
        if luck < 0.2:
            value = self.random.choice(sorted(places))
            del places[value]
            if kind is SqlTaker and luck > 0.18:  # the outcome withdraws the isolation, unless it comes too late
                self.record(self.begin("REJECT", queue=self.queue, jobs={value: 0}, take=take), None)
                self.use(kind, kind.settle, kind.ISOLATE, [value])
                if luck > 0.19:
                    self.use(kind, kind.settle, kind.END_ISOLATION, [value])
            if luck > 0.005:
                self.settle(kind, self.random.choice(("RETRY", "RELEASE", "REJECT")), take, [value])
        for number in range(2):
            if values := [value for value, place in places.items() if place[0] == number]:
                self.settle(kind, "ACK", take, values)
                if values[0] in take.ids and self.random.random() < 0.1:
                    self.use(SqlTaker, observe, self.queue, values[0], take.ids[values[0]])

    def settle(self, kind, outcome, take, values):
        jobs = {value: take.jobs[value] for value in values}
        call, delay = self.random.choice(kind.CALLS[outcome])
        if kind is SqlTaker and outcome == "RETRY" and not self.round.coverage[LONG_BACKOFFS]:
            call, delay = kind.LONG_RETRY
        operation = self.begin(outcome, queue=self.queue, jobs=jobs, take=take, delay=delay, change=self.new_label())
        self.perform(operation, lambda: dict(outcome="OK" if self.use(kind, kind.settle, call, values) else "failed"))


def note_coverage(coverage, history):
    coverage["jobs cancelled"] += len(history.of("CANCEL_JOB"))
    coverage["jobs redriven by ID"] += sum(redrive.count for redrive in history.of("REDRIVE"))
    coverage["jobs discarded"] += sum(discard.count for discard in history.of("DISCARD"))
    coverage["schedules run"] += sum(job.path == "schedule" for job in history.of("ENQUEUE"))
    coverage["attempts in the history"] += len(history.of("AUDIT")[0].attempts)
    coverage["ordered jobs acknowledged"] += sum(len(o.jobs) for o in history.of("ACK") if o.queue == ORDERED_QUEUE)


def producers(round):
    return [
        Publisher(round, "publish-jobs"),
        BurstPublisher(round, "publish-bursts"),
        SrwvJobProducer(round, "srwv-tasks"),
        TransactionalJobProducer(round, "crs2-tasks"),
        Scheduler(round, "scheduler"),
    ]


def consumers(round):
    workers = [JobWorker(round, f"{queue}-{number}", queue) for queue in JOB_QUEUES for number in (1, 2)]
    return [
        *workers,
        LongLeaseHolder(round, "long-leases"),
        Operator(round, "operator"),
        SnapshotHolder(round, "snapshot"),
    ]
