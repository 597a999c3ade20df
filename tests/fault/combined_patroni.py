"""combined.py --patroni: the shipped production topology as the system under test, and the faults of its network.

Clients reach the brokers through HAProxy. etcd and each PostgreSQL server have a network namespace. Patroni decides
about every failover; the faults only observe it.
"""

import collections
import contextlib
import statistics
import threading
import time

from combined_cluster import DATABASE, TIMEOUT, Cluster

import combined_faults
import deployment
import network
import patroni
import psycopg
from history import History, Operation
from world import Proxy, harness

# Longer than Patroni's ttl, so that the leader key expires.
ETCD_OUTAGE = 24
# The producers whose recovery is timed. All use acks=all.
PRODUCERS = {"Kafka": "kafka-idempotent", "CRS2": "crs2-idempotent", "SRWV": "srwv"}


class PatroniCluster(Cluster):
    slowdown = 5  # on a saturated machine, Patroni misses its deadlines and the timings mean nothing

    def __init__(self, folder, broker_count):
        super().__init__(folder, broker_count)
        self.http_addresses = [f"127.0.0.1:{harness.free_port()}" for _ in self.brokers]
        self.hosts, self.database, self.watcher, self.haproxy = {}, None, None, None
        self.timings = collections.defaultdict(list)  # (fault, interval) -> seconds

    def start(self):
        network.enter_hub()
        self.hosts = {name: network.Host(number) for number, name in enumerate(("etcd", *patroni.NAMES), 10)}
        self.database = patroni.PatroniCluster(self.folder, self.hosts)
        self.database.start()
        self.watcher = Watcher(self.database)
        ports = [[address.split(":")[1] for address in pair] for pair in zip(self.addresses, self.http_addresses)]
        self.haproxy = deployment.HAProxy(ports, self.folder, balance="leastconn")  # so that all brokers have clients
        self.proxies = [Proxy(lambda: self.haproxy.address)]
        self.start_store()
        self.start_brokers()

    def close(self):
        super().close()
        if self.haproxy:
            self.haproxy.__exit__()
        if self.database:
            self.database.stop()
        for host in self.hosts.values():
            host.close()

    def broker_dsn(self):
        return self.database.dsn()

    def broker_addresses(self, index):
        return dict(advertise=self.proxies[0].address, http=self.http_addresses[index], **deployment.BEHIND_HAPROXY)

    def admin_dsn(self):
        return self.database.admin_dsn(database=DATABASE)

    def wait_for_standby(self):
        self.database.wait_until_healthy()
        super().wait_for_standby()

    def observe(self, history):
        """Adds the failovers that no fault has recorded, now and from now on."""
        self.watcher.history = history
        self.watcher.poll()

    def summary(self):
        return [
            f"{fault}: {interval}: median {statistics.median(seconds):.1f} s, maximum {max(seconds):.1f} s of {len(seconds)}"
            for (fault, interval), seconds in sorted(self.timings.items())
        ]

    def standbys_of(self, primary):
        return [member for member in self.database.members if member is not primary]


class Watcher:
    """Follows the role of each member, and records a FAILOVER whenever another one has become the primary.

    That includes failovers which no fault intended, as on a machine so slow that Patroni misses its ttl.
    """

    def __init__(self, database):
        self.database, self.sessions, self.lock = database, {}, threading.Lock()
        self.primary, self.last_seen = database.primary(), time.monotonic()
        self.history, self.failovers = History(), []
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self):
        while True:
            self.poll()
            time.sleep(0.1)

    def _accepts_writes(self, member):
        try:
            if member not in self.sessions:
                self.sessions[member] = psycopg.connect(self.database.admin_dsn(member), autocommit=True)
            return not self.sessions[member].execute("SELECT pg_is_in_recovery()").fetchone()[0]
        except psycopg.OperationalError:
            self.sessions.pop(member, None)
            return False

    def writable_members(self):
        with self.lock:
            return list(filter(self._accepts_writes, self.database.members))

    def poll(self):
        """Returns the member that accepts writes, or None.

        A standby can be promoted before an isolated primary has stopped. The failover ends only then, because
        that primary still acknowledges records with acks=1.
        """
        with self.lock:
            now = time.monotonic()
            members = sorted(self.database.members, key=lambda member: member is not self.primary)
            primary = next(filter(self._accepts_writes, members), None)
            if primary and primary is not self.primary:
                self.failovers.append(self.history.end(Operation("FAILOVER", began=self.last_seen), "OK"))
            if primary:
                self.primary, self.last_seen = primary, now
            return primary


@contextlib.contextmanager
def expect_failover(round, name):
    """The block must bring the primary down. Afterwards, waits for a promotion and for the producers.

    Yields an ExitStack that is closed last, so that the old primary returns only then.
    """
    watcher, began = round.cluster.watcher, time.monotonic()
    with contextlib.ExitStack() as repairs:
        yield repairs
        failover = harness.wait_until(
            lambda: next((o for o in watcher.failovers if o.ended > began), None), TIMEOUT, 0.2, "a promotion"
        )
        time_recovery(round, name, "promotion", failover.ended)
    round.cluster.timings[name, "no primary"].append(failover.ended - failover.began)
    round.coverage["failovers"] += 1


def first_write_after(round, moment, client):
    """Waits until a broker acknowledges a record of this client, and returns the time of that."""

    def acknowledged():
        ends = [write.ended for write in round.history.of("WRITE") if write.client == client and write.ended > moment]
        return min(ends, default=None)

    return harness.wait_until(acknowledged, TIMEOUT, 0.5, f"an acknowledgement for {client}")


def time_recovery(round, fault, event, moment, in_flight=0):
    """Waits until each producer has resumed. Acknowledgements in the first `in_flight` seconds do not count."""
    for protocol, client in PRODUCERS.items():
        if any(producer.name == client for producer in round.producers):
            resumed = first_write_after(round, moment + in_flight, client)
            round.cluster.timings[fault, f"{event} until {protocol} writes"].append(resumed - moment)


def any_standby(round, random):
    database = round.cluster.database
    return random.choice(harness.wait_until(database.synchronous_standbys, TIMEOUT, 0.2, "a synchronous standby"))


def current_primary(round):
    return harness.wait_until(round.cluster.watcher.poll, TIMEOUT, 0.2, "a primary")


def addresses_of(members):
    return [member.host.address for member in members]


# ---- faults ------------------------------------------------------------------------------------------


def primary_killed(round, random):
    """The primary's machine loses power, so its connections hang. It returns after the promotion and is rewound."""
    primary = current_primary(round)
    with expect_failover(round, "primary_killed") as repairs:
        repairs.callback(primary.start)
        repairs.enter_context(primary.host.cut_off_from(network.EVERY_HOST))
        primary.kill()


def switchover(round, random):
    """`patronictl switchover` to a synchronous standby."""
    database, candidate = round.cluster.database, any_standby(round, random)
    with expect_failover(round, "switchover"):
        database.patronictl("switchover", "--force", "--candidate", candidate.name).wait(TIMEOUT)


def primary_isolated(round, random):
    """The primary reaches neither etcd nor its standbys, but the brokers still reach it. It must acknowledge nothing."""
    cluster, primary = round.cluster, current_primary(round)
    others = [cluster.hosts["etcd"].address, *addresses_of(cluster.standbys_of(primary))]
    with expect_failover(round, "primary_isolated") as repairs:
        repairs.enter_context(primary.host.cut_off_from(*others))
        outage = Operation("OUTAGE")
        harness.wait_until(lambda: cluster.watcher.writable_members() != [primary], TIMEOUT, 0.2, "a change of roles")
        round.history.end(outage, "OK")


def standby_killed(round, random):
    """A standby's machine loses power. Writes must resume with the other standby alone."""
    standby = any_standby(round, random)
    with standby.host.cut_off_from(network.EVERY_HOST):
        standby.kill()
        time_recovery(round, "standby_killed", "failure", time.monotonic(), in_flight=1)
    standby.start()


def cut_from_standbys(round, random):
    """The primary keeps the leader key but reaches no standby. In strict mode it must acknowledge nothing."""
    cluster, primary = round.cluster, current_primary(round)
    with primary.host.cut_off_from(*addresses_of(cluster.standbys_of(primary))):
        outage = Operation("OUTAGE")
        time.sleep(random.uniform(1, 1.5) * combined_faults.LONG_OUTAGE)
        round.history.end(outage, "OK")


def cut_from_brokers(round, random):
    """Patroni sees no failure, but the brokers' sessions hang with whatever locks they hold."""
    with current_primary(round).host.cut_off_from(network.HUB):
        time.sleep(random.uniform(1, 1.5) * combined_faults.LONG_OUTAGE)


def outlive_leader_key(round):
    """In failsafe mode, writes continue although the leader key has expired."""
    time.sleep(ETCD_OUTAGE)
    first_write_after(round, time.monotonic(), PRODUCERS["CRS2"])


def cut_from_etcd(round, random):
    """Only the primary loses etcd."""
    with current_primary(round).host.cut_off_from(round.cluster.hosts["etcd"].address):
        outlive_leader_key(round)


def etcd_lost(round, random):
    """All members lose etcd."""
    with round.cluster.hosts["etcd"].cut_off_from(network.EVERY_HOST):
        outlive_leader_key(round)


FAULTS = {
    fault.__name__: fault
    for fault in (
        *(primary_killed, switchover, primary_isolated, standby_killed),
        *(cut_from_standbys, cut_from_brokers, cut_from_etcd, etcd_lost),
        *(combined_faults.kill, combined_faults.pause, combined_faults.disconnect),
    )
}
