"""Events after which PostgreSQL lacks its latest commits, and assigns their offsets again.

Each has a database `dsn` and a `broker`, whose address stays. `mark()` chooses the last commit that survives, and
`with event.recovery():` loses the later ones. Its body can write to the recovered database before any client sees it.
"""

import contextlib
import subprocess
import tempfile

import deployment
from harness import free_port, migrate, sql, wait_for_database


class AsynchronousFailover:
    """The broker keeps running, and so do its clients' connections."""

    def __init__(self, make_cluster, start_broker, scratch, **settings):
        self.pair = deployment.Pair(make_cluster, tempfile.mkdtemp(prefix="standby-", dir=scratch))
        self.dsn = self.pair.create_database()
        self.broker = start_broker(self.dsn, **settings)

    def mark(self):
        sql(self.dsn, "CREATE TABLE mark ()")  # the standby confirms this commit, and so all earlier ones
        self.pair.lose_standby()

    @contextlib.contextmanager
    def recovery(self):
        deployment.freeze(self.broker)
        try:
            self.pair.promote_stopped_standby()
            yield
        finally:
            deployment.thaw(self.broker)
        wait_for_database(self.broker)

    def close(self):
        self.broker.stop()
        self.pair.end()


class Restore:
    """The steps of docs/operations/backup.md. Clients get new connections."""

    def __init__(self, make_cluster, start_broker, scratch, **settings):
        self.dsn = make_cluster().create_database()
        self.dump = tempfile.mkdtemp(prefix="dump-", dir=scratch) + "/backup"
        address = f"127.0.0.1:{free_port()}"
        self._start_broker = lambda: start_broker(self.dsn, listen=address, **settings)
        self.broker = self._start_broker()

    def mark(self):
        subprocess.run(["pg_dump", "-Fc", "-Z0", "-f", self.dump, self.dsn], check=True)

    @contextlib.contextmanager
    def recovery(self):
        self.broker.stop()
        options = "--clean", "--if-exists", "--single-transaction"
        subprocess.run(["pg_restore", *options, "-d", self.dsn, self.dump], check=True)
        migrate(self.dsn)
        sql(self.dsn, "SELECT pgcursus.after_restore()")
        yield
        self.broker = self._start_broker()

    def close(self):
        self.broker.stop()
