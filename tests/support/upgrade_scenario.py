"""An upgrade to the release of later_release.py, under load and with faults, for any kind of deployment."""

import contextlib
import signal
import subprocess

from deployment import BEHIND_HAPROXY, HAProxy, Process
from harness import CLI, SLOWNESS, SqlSession, dsn_with, free_port, migrate, sql, status_of, wait_until
from later_release import PAUSE_LOCK
from steady_load import SteadyLoad

TIMEOUT = 30 * SLOWNESS  # seconds
MIGRATION_LOCK = "1885823843, 1"
EXCLUSIVE_LOCKS = """SELECT pid FROM pg_locks
                      WHERE relation = 'pgcursus_internal.schema_gate'::regclass AND mode = 'AccessExclusiveLock'"""
IS_PAUSED = """SELECT 1 FROM pg_stat_activity JOIN pg_locks USING (pid)
                WHERE relation = 'pgcursus_internal.schema_migrations'::regclass AND mode = 'RowExclusiveLock'
                  AND wait_event = 'PgSleep'"""
IS_UPGRADED = "SELECT 1 FROM pgcursus_internal.schema_migrations WHERE version = 9001"


def upgrade_with_faults(deployment, load):
    """Takes a deployment with the members of `LocalDeployment` through the upgrade, and prints the pauses.

    Kubernetes restarts a migrator by itself. The session therefore holds the migration lock between the steps.
    """

    def wait_for(condition, what):
        wait_until(condition, TIMEOUT, 0.1, what)

    def finish_step(name):
        print(f"longest pauses in seconds, {name}: {load.wait_for_progress()}", flush=True)

    def run(statement):
        output = session.run(statement)
        assert "ERROR" not in "".join(output), output
        return output

    def admit_migrator():
        deployment.start_migrator()
        run(f"SELECT pg_advisory_unlock({MIGRATION_LOCK})")

    def pause_migration():
        run(f"SELECT pg_advisory_lock({PAUSE_LOCK})")
        admit_migrator()
        wait_for(lambda: run(IS_PAUSED), "the middle of the migration")

    with SqlSession(deployment.superuser) as session:
        run(f"SELECT pg_advisory_lock({MIGRATION_LOCK})")
        deployment.start_new_brokers()
        finish_step("new brokers")

        run("CREATE TABLE public.blocker ()")
        pause_migration()
        run(f"SELECT pg_advisory_unlock({PAUSE_LOCK}); SELECT pg_advisory_lock({MIGRATION_LOCK})")
        wait_for(lambda: "assertion failed" in deployment.migrator_log(), "the migration's error")
        run("DROP TABLE public.blocker")
        finish_step("failed migration")

        pause_migration()
        deployment.kill_migrator()
        run(f"SELECT pg_advisory_lock({MIGRATION_LOCK}); SELECT pg_advisory_unlock({PAUSE_LOCK})")
        finish_step("killed migrator")

        with subprocess.Popen(["pg_dump", deployment.superuser], stdout=subprocess.PIPE) as dump:
            assert dump.stdout.read(1)  # it has its locks, and keeps them while the pipe is full
            admit_migrator()
            wait_for(lambda: "application pg_dump" in deployment.migrator_log(), "the migrator to name pg_dump")
            for _ in range(20):
                assert not any(run(f"SELECT pg_sleep(0.1); {EXCLUSIVE_LOCKS}")), "the migrator delays calls"
            finish_step("pg_dump")
            assert not run(IS_UPGRADED)

            with deployment.frozen_old_broker():
                if deployment.disconnects_frozen_brokers:
                    finish_step("frozen broker")
                dump.stdout.read()
                assert dump.wait() == 0
                wait_for(lambda: run(IS_UPGRADED), "the upgrade")
                if deployment.disconnects_frozen_brokers:
                    finish_step("upgrade")
        finish_step("thawed broker" if deployment.disconnects_frozen_brokers else "upgrade with a frozen broker")
        deployment.remove_old_brokers()
        finish_step("removal of the old brokers")


class LocalDeployment(contextlib.ExitStack):
    """Two brokers behind HAProxy, in a new cluster. They and the migrator have separate roles without attributes."""

    disconnects_frozen_brokers = True  # otherwise their clients wait for a timeout

    def __init__(self, cluster, start_broker, later_release, directory):
        super().__init__()
        self.start_broker, self.later_release, self.directory = start_broker, later_release, directory
        sql(
            cluster.dsn,
            """CREATE ROLE shop LOGIN IN ROLE pg_read_all_stats; CREATE DATABASE shop OWNER shop;
               CREATE ROLE pgcursus_shop_broker; CREATE ROLE broker LOGIN IN ROLE pgcursus_shop_broker""",
        )
        self.superuser = dsn_with(cluster.dsn, dbname="shop")
        self.owner = dsn_with(self.superuser, user="shop")
        migrate(self.owner)
        self.ports = [(free_port(), free_port()) for _ in range(4)]
        self.address = self.enter_context(HAProxy(self.ports, directory)).address
        self.old = [self._start(*ports) for ports in self.ports[:2]]

    def _start(self, port, http_port, **settings):
        settings |= dict(listen=f"127.0.0.1:{port}", http=f"127.0.0.1:{http_port}", advertise=self.address)
        login = dsn_with(self.superuser, user="broker")
        return self.start_broker(login, no_migrate=True, replace_brokers=True, **BEHIND_HAPROXY | settings)

    def load(self):
        return SteadyLoad("upgrade", {"bootstrap.servers": self.address}, f"{CLI} -b {self.address}", self.owner)

    def start_new_brokers(self):
        self.new = [self._start(*ports, program=self.later_release, wait=False) for ports in self.ports[2:]]
        wait_until(lambda: all("waiting for `pgcursusd migrate`" in broker.log_text() for broker in self.new))

    def start_migrator(self):
        command = [self.later_release, "migrate", "--replace-brokers", "--database", self.owner]
        self.migrator = self.enter_context(Process(command, self.directory / "migrator.log"))

    def migrator_log(self):
        return self.migrator.log_text()

    def kill_migrator(self):
        self.migrator.process.kill()

    @contextlib.contextmanager
    def frozen_old_broker(self):
        self.old[0].process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.old[0].process.send_signal(signal.SIGCONT)

    def remove_old_brokers(self):
        assert self.migrator.process.wait(TIMEOUT) == 0, self.migrator_log()
        for broker in self.new:
            broker.wait_ready()
        for broker in self.old:
            wait_until(lambda: status_of(broker, "/ready") == 503, what="the end of readiness")
            broker.stop()
