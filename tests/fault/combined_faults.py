"""The faults of combined.py. Each takes the round and a random generator, and returns when it has repaired what it broke.

A restore is not among them: it happens between two rounds, so combined.py has it.
"""

import contextlib
import subprocess
import time

from combined_cluster import REQUEST_TIMEOUT, TIMEOUT

import crs2client
import deployment
import harness
import power
import srwv_wire
from combined_rules import OUTPUT
from combined_workloads import SOCKET_TIMEOUT, TOPICS, Crs2Producer, SrwvProducer, partitions_of
from history import Operation

# A broker abandons a commit that waits for the standby 5 s after the request's timeout. A long outage leaves time for
# the retries that follow.
LONG_OUTAGE = REQUEST_TIMEOUT + 5 + 2.5
FROZEN_TIMEOUT = TIMEOUT / 2  # docs/operations/high-availability.md promises 10 s
APPENDING = "SELECT 1 FROM pgcursus.partition_holders WHERE topic = 'brief' AND partition = 0"
# Sessions that hold a partition while they wait for their broker.
STALLED = """SELECT DISTINCT h.state, h.topic, h.partition, pid, h.since
               FROM pgcursus.partition_holders h JOIN pg_stat_activity a USING (pid)
              WHERE a.wait_event = 'ClientRead' AND a.application_name <> 'checker'"""


def kill(round, random):
    """SIGKILL for a broker, in half of the cases during a large append."""
    cluster = round.cluster
    index = random.randrange(len(cluster.brokers) - cluster.spares_last_broker)
    with large_append(round, index) if random.random() < 0.5 else contextlib.nullcontext():
        cluster.kill_broker(index)
    time.sleep(random.uniform(0, 1))
    cluster.start_broker(index)


def pause(round, random):
    """SIGSTOP for a broker at any moment, and SIGCONT before or after its clients have timed out."""
    broker = random.choice(round.cluster.brokers)
    deployment.freeze(broker)
    time.sleep(random.uniform(0.5, 2 * REQUEST_TIMEOUT))
    deployment.thaw(broker)


def freeze(round, random):
    """SIGSTOP for a broker during a large append, repeated until one of its sessions is caught in mid-request.

    The first time that a session holds a partition in a given state, the broker stays frozen until another broker has
    written to the partitions.
    """
    cluster, states = round.cluster, set()
    index, other = random.sample(range(len(cluster.brokers)), 2)
    with cluster.connect() as session:
        for attempts_left in reversed(range(10)):
            with large_append(round, index):
                deployment.freeze(cluster.brokers[index])
            time.sleep(0.03)
            held = set(session.execute(STALLED))
            if held:
                time.sleep(0.2)
                held &= set(session.execute(STALLED))
            new_states = {state for state, *_ in held} - states
            if new_states or not attempts_left:
                probe(round, other, held=[row[:4] for row in held])
            deployment.thaw(cluster.brokers[index])
            states |= new_states
            if "active" in states:
                round.coverage["brokers frozen in mid-request"] += 1
                break


@contextlib.contextmanager
def large_append(round, index):
    """Sends a broker more than fits into its socket to PostgreSQL, and enters the block when the append has begun.

    The payloads are zeros, which take little disk space. The response is never read.
    """
    producer = SrwvProducer(round, f"large-append-{len(round.history.operations)}")
    writes = [producer.new_write(("brief", 0), bytes(500000)) for _ in range(24)]
    for write, _ in writes:
        producer.record(write, None)
    with round.cluster.connect() as session, srwv_wire.Client(round.cluster.addresses[index], TIMEOUT) as connection:
        session.execute(APPENDING, prepare=True)
        with contextlib.suppress(OSError):  # on a slow machine the broker may time out first
            connection.begin("produce", topic="brief", partition=0, records=[(None, payload) for _, payload in writes])
        deadline = time.monotonic() + REQUEST_TIMEOUT
        while not session.execute(APPENDING, prepare=True).fetchall() and time.monotonic() < deadline:
            pass
        yield


def probe(round, index, held):
    """Writes to every partition that plain producers use, through one broker."""
    operation, deadline = Operation("PROBE", held=held), time.monotonic() + FROZEN_TIMEOUT
    producer = SrwvProducer(round, f"probe-{len(round.history.operations)}")
    for partition in partitions_of(*sorted(TOPICS.keys() - {OUTPUT})):
        while True:
            write, payload = producer.new_write(partition, b"probe", key="probe")
            try:
                with srwv_wire.Client(round.cluster.addresses[index], SOCKET_TIMEOUT) as producer.connection:
                    producer.perform(write, lambda: dict(offset=producer.send(write, payload)))
                break
            except Exception as error:
                if not producer.is_expected(error) or time.monotonic() > deadline:
                    return round.history.end(operation, "failed", partition=partition, trouble=str(error))
                time.sleep(0.1)
    round.history.end(operation, "OK")


def disconnect(round, random):
    """Cuts client connections, loses responses, and terminates the brokers' sessions with PostgreSQL."""
    for _ in range(5):
        round.cluster.query(
            "SELECT pg_terminate_backend(pid) FROM (SELECT pid FROM pg_stat_activity"
            " WHERE application_name LIKE 'pgcursus%' ORDER BY random() LIMIT 4) victims"
        )
        disconnect_clients(round, random)


def disconnect_clients(round, random):
    proxy = random.choice(round.cluster.proxies)
    proxy.cut(random.choice)
    proxy.swallowing.update(port for port in list(proxy.pairs) if random.random() < 0.3)
    time.sleep(random.uniform(0.1, 0.4))
    proxy.swallowing.clear()


def slow_commits(round, random):
    """Each commit takes 30 ms longer, so that producers pipeline large requests, while connections are lost."""
    cluster = round.cluster

    def alter(*changes):
        for statement in [*(f"ALTER SYSTEM {change}" for change in changes), "SELECT pg_reload_conf()"]:
            harness.sql(cluster.primary.dsn, statement)

    alter("SET fsync = on", "SET commit_delay = 30000", "SET commit_siblings = 0")  # the delay needs fsync
    cluster.has_slow_commits = True
    time.sleep(1)
    disconnect(round, random)
    time.sleep(1)
    cluster.has_slow_commits = False
    alter("RESET fsync", "RESET commit_delay", "RESET commit_siblings")


def read_only(round, random):
    """The primary rejects writes for a while, and sometimes the brokers lose their sessions meanwhile."""
    dsn = round.cluster.primary.dsn
    harness.sql(dsn, "ALTER SYSTEM SET default_transaction_read_only = on; SELECT pg_reload_conf()")
    time.sleep(random.uniform(0.5, 3))
    if random.random() < 0.5:
        disconnect(round, random)
    harness.sql(dsn, "ALTER SYSTEM RESET default_transaction_read_only; SELECT pg_reload_conf()")


def crash(round, random):
    """An immediate stop of the primary, which recovers from its WAL."""
    round.cluster.primary.crash()
    time.sleep(random.uniform(0, 1))
    round.cluster.primary.start()


def power_loss(round, random):
    """The primary's disk stalls, and then it loses its unflushed WAL.

    Commits that wait for the disk soon hold the busy partitions, so the fault itself writes to quiet ones, with acks=1.
    """
    producer = Crs2Producer(round, f"power-loss-{len(round.history.operations)}")
    with power.lost_afterwards(round.cluster.primary, stalls_disk=True):
        for topic in "lasting", "trimmed", "state":
            write, payload = producer.new_write((topic, 0), b"probe", key="power-loss", acks="1")
            try:
                with crs2client.Client(random.choice(round.cluster.addresses), timeout=1) as producer.connection:
                    producer.perform(write, lambda: dict(offset=producer.send(write, payload)))
            except Exception as error:
                if not producer.is_expected(error):
                    raise


@contextlib.contextmanager
def standby_outage(round, random, seconds):
    """The standby is paused or cut off; the block runs at the end of that time.

    Sometimes clients lose their connections meanwhile, and SQL clients have their waits for the standby canceled. Sessions
    that have appended are left alone: docs/operations/high-availability.md says that the high watermark does not cover interrupting those.
    """
    cluster = round.cluster
    with cluster.standby.stopped_receiver():
        operation = Operation("OUTAGE", is_connected=random.random() < 0.5)
        if not operation.is_connected:
            cluster.disconnect_standby()
        time.sleep(seconds / 2)
        if random.random() < 0.5:
            cluster.query(
                "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
                " AND application_name = 'checker' AND pid NOT IN (SELECT pid FROM pgcursus.partition_holders)"
            )
            for _ in range(3):
                disconnect_clients(round, random)
        time.sleep(seconds / 2)
        yield
        round.history.end(operation, "OK")


def outage(round, random):
    """The synchronous standby confirms nothing until brokers have given up waiting and clients have retried."""
    with standby_outage(round, random, LONG_OUTAGE):
        pass


def failover(round, random):
    """The primary dies after an outage of the standby, which is promoted and gets a new standby."""
    with standby_outage(round, random, random.uniform(0.5, LONG_OUTAGE)):
        round.cluster.crash_primary_for_failover()
        operation = Operation("FAILOVER")
    round.cluster.standby.promote()
    round.history.end(operation, "OK")
    round.cluster.replace_primary()
    round.coverage["failovers"] += 1


def lost_notifications(round, random):
    """No notification announces a record, and unnotified_writes is emptied, so only the brokers' polls remain."""
    dsn = round.cluster.primary.dsn
    with round.cluster.connect() as session:
        [(original,)] = session.execute("SELECT pg_get_functiondef('pgcursus_internal.notify_brokers'::regproc)")
    deaf = original.replace(
        "BEGIN", "BEGIN IF _kind = 'append' OR _payload IN ('staged', 'listener') THEN RETURN; END IF;", 1
    )
    harness.sql(dsn, deaf)
    try:
        consumers = [consumer for consumer in round.consumers if consumer.group and consumer.is_steady]
        since = time.monotonic() + 2  # when the records that were announced have been read

        def all_get_records():
            harness.sql(dsn, "SET synchronous_commit = off; DELETE FROM pgcursus_internal.unnotified_writes")
            return not round.find_idle(consumers, since)

        harness.wait_until(all_get_records, TIMEOUT, 0.1, "records without notifications")
    finally:
        harness.sql(dsn, original)


def migration(round, random):
    """The repair of a view takes the locks of an upgrade, and replaces all functions and views."""
    dsn = round.cluster.primary.dsn
    harness.sql(dsn, "DROP VIEW pgcursus.help")
    subprocess.run([harness.BROKER, "migrate", "--database", dsn], check=True, capture_output=True, timeout=3 * TIMEOUT)
    round.coverage["migrations"] += 1


FAULTS = {
    fault.__name__: fault
    for fault in (
        kill,
        pause,
        freeze,
        disconnect,
        slow_commits,
        read_only,
        crash,
        power_loss,
        outage,
        failover,
        lost_notifications,
        migration,
    )
}
