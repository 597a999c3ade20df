"""PostgreSQL clusters for tests: quick to create, and not durable.

Running initdb and installing the schema take two seconds of CPU, so both happen once, in a template cluster. Tests get
copies of that cluster and of its migrated database. The template has the counters of an old installation.
"""

import atexit
import contextlib
import fcntl
import functools
import mmap
import os
import pathlib
import shutil
import subprocess
import tempfile

import compiler
import harness
import line_coverage
import psql
from harness import dsn_with, sql
from programs import output_of

MIGRATED = "template_migrated"

# The template's transaction IDs wrap around after a few tests. An ID must advance by less than 2^31 between two freezes.
FIRST_XID = 2**32 - 300
XID_HOPS = (FIRST_XID // 3, 2 * FIRST_XID // 3, FIRST_XID)
# Epoch 5 of transaction IDs, OIDs that do not fit a signed integer, and a WAL position of 20 TB.
OLD_COUNTERS = ("--epoch=5", "--next-oid=3000000000", "--next-wal-file=000000010000140000000001")
# Each kind of ID gets its own range, above 2^32 or near its maximum. The planner learns that the tables are empty.
AGE_SCHEMA = """
SELECT setval(c.oid, least(2 ^ 32 + 1e8 * row_number() OVER (ORDER BY c.relname), s.seqmax - 1e7)::bigint)
  FROM pg_class c JOIN pg_sequence s ON s.seqrelid = c.oid
 WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relname ~ '_(ids|seq)$';
VACUUM ANALYZE;
"""
# The values that an installation of the schema chooses at random, or takes from its server.
NEW_IDENTITY = """
UPDATE pgcursus_internal.cluster_identity SET id = DEFAULT;
UPDATE pgcursus_internal.cluster_settings SET channel = DEFAULT, salt_secret = DEFAULT, dead_letter_secret = DEFAULT;
UPDATE pgcursus_internal.log_epoch_marker SET written_by = DEFAULT, server_started_at = DEFAULT;
"""
# Lets a database use the plain role names, although others do. See docs/operations/installing.md#several-installations-in-one-cluster.
SHARE_ROLES = r"""
SELECT format('ALTER ROLE %I IN DATABASE %I SET application_name = %L', r.rolname, d.datname, d.oid)
  FROM pg_roles r, pg_database d WHERE r.rolname = 'pgcursus_owner' AND d.datname = '{}' \gexec
"""
DROP_DATABASES = r"""
SELECT format('DROP DATABASE %I WITH (FORCE)', datname) FROM pg_database
 WHERE NOT datistemplate AND datname NOT IN ('postgres', 'pgcursus') \gexec
"""
# The state that survives DROP_DATABASES, including the objects in the database that a cluster's `dsn` names.
REMAINING_STATE = """
TABLE pg_authid ORDER BY oid;
TABLE pg_auth_members ORDER BY roleid, member;
TABLE pg_db_role_setting ORDER BY setdatabase, setrole;
TABLE pg_parameter_acl ORDER BY oid;
TABLE pg_tablespace ORDER BY oid;
TABLE pg_replication_slots;
TABLE pg_file_settings;
TABLE pg_hba_file_rules;
SELECT pg_postmaster_start_time(), pg_conf_load_time();
SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid();
SELECT (SELECT count(*) FROM pg_namespace), (SELECT count(*) FROM pg_class), (SELECT count(*) FROM pg_proc);
"""


class ServerClock:
    """The time of a PostgreSQL server that has `environment` is `offset` seconds ahead; see server_clock.c."""

    def __init__(self, directory):
        library, path = directory / "server_clock.so", directory / "clock"
        source = harness.ROOT / "tests/support/server_clock.c"
        compiler.run("-shared", "-fPIC", "-o", library, source)
        path.write_bytes(bytes(8))
        with open(path, "r+b") as file:
            self._shift_us = memoryview(mmap.mmap(file.fileno(), 8)).cast("q")
        self.offset = 0
        self.environment = {"LD_PRELOAD": str(library), "SERVER_CLOCK_FILE": str(path)}

    def advance(self, seconds):
        """A negative number steps back."""
        self.offset += seconds
        self._shift_us[0] = round(self.offset * 1e6)


class Cluster(harness.Cluster):
    """A cluster without fsync, because the page cache survives a crash of PostgreSQL. power.py turns it on.

    It is a copy of `template`, by default that of template_data(), unless `directory` has data. With `is_new` it comes from initdb instead, and so has
    its own system identifier, no roles of pgcursus, and only empty databases. With `movable_clock`, the server
    reads the time from `clock`, a ServerClock. Other arguments are PostgreSQL settings.
    """

    def __init__(self, directory, is_new=False, movable_clock=False, template=None, **settings):
        self.is_new, self.discarded = is_new, []
        for name, value in {"fsync": "off", **settings}.items():
            self.settings += ("--conf", f"{name}={value}")
        data = pathlib.Path(directory) / "data"
        if not is_new and not data.exists():
            data.parent.mkdir(parents=True, exist_ok=True)
            subprocess.run(["cp", "--archive", template or template_data(), data], check=True)
        if movable_clock:
            self.clock = ServerClock(data.parent)
            self.environment = self.clock.environment
        super().__init__(directory)

    def create_database(self, template=MIGRATED, setup=""):
        """Returns the connection string of a new database with the schema, or of an empty one for template=None."""
        name, script = self.next_database_name(), ""
        while self.discarded:
            line_coverage.collect(self.directory, self.discarded[-1])
            script += f"DROP DATABASE IF EXISTS {self.discarded.pop()} WITH (FORCE);"
        if self.is_new or template is None:
            script += f"CREATE DATABASE {name};"
        else:
            script += (
                f"CREATE DATABASE {name} TEMPLATE {template} STRATEGY file_copy;\n\\c {name}\n{NEW_IDENTITY}{setup}"
            )
        sql(self.dsn, script + ("" if self.is_new else SHARE_ROLES.format(name)))
        dsn = dsn_with(self.dsn, dbname=name)
        psql.kept_databases.add(dsn)
        return dsn

    def install_template(self, dsn, name, additions=""):
        """Installs the schema in an empty database, and makes that the template `name`."""
        database = dsn.rpartition("dbname=")[2]
        harness.migrate(dsn)
        sql(dsn, AGE_SCHEMA + additions)
        line_coverage.collect(self.directory, database)
        # Autovacuum skips a database without activity, and nothing else may connect while it is copied.
        sql(self.dsn, f"ALTER DATABASE {database} IS_TEMPLATE true ALLOW_CONNECTIONS false")
        sql(self.dsn, f"ALTER DATABASE {database} RENAME TO {name}")

    def save_log(self, directory):
        """Copies the server's log to a directory that is kept if a test fails."""
        port = (self.directory / "port").read_text().strip()
        shutil.copy(self.directory / "data" / "server.log", pathlib.Path(directory) / f"postgres-{port}.log")

    def discard_database(self, dsn):
        """The next create_database() drops it: after its brokers have stopped, but before it is written to the disk."""
        self.discarded.append(dsn.rpartition("dbname=")[2])


_released = {}  # the running clusters that no file uses, by template, each with its first REMAINING_STATE


@contextlib.contextmanager
def reused_cluster(log_directory, template=None, **settings):
    """A cluster that serves one test file of this process after another. A file finds no trace of the last.

    Afterwards its databases are dropped. If the file has changed anything else, the whole cluster is removed.
    """
    cluster, first_state = _released.pop(template, (None, None))
    if not cluster:
        directory = tempfile.mkdtemp(prefix="cluster-", dir=run_directory())
        cluster = Cluster(directory, template=template, **settings)
        first_state = sql(cluster.dsn, REMAINING_STATE)
    try:
        yield cluster
    finally:
        line_coverage.collect(cluster.directory)
        cluster.save_log(log_directory)
        cluster.discarded.clear()
        try:
            is_unchanged = sql(cluster.dsn, DROP_DATABASES + REMAINING_STATE) == first_state
        except RuntimeError:  # the file has stopped or broken the cluster
            is_unchanged = False
        if is_unchanged:
            os.truncate(cluster.directory / "data" / "server.log", 0)
            _released[template] = cluster, first_state
        else:
            cluster.crash()
            remove_directory(cluster.directory)


@functools.cache
def run_directory():
    """The directory that all processes of a test run share. Without pytest, this process is the whole run."""
    if directory := os.environ.get("PGCURSUS_TEST_RUN"):
        return pathlib.Path(directory)
    directory = pathlib.Path(tempfile.mkdtemp(prefix="pgcursus-test-"))
    directory.chmod(0o755)
    atexit.register(end_run)
    return directory


def end_run():
    """Removes the run's directory, unless it belongs to pytest."""
    if "PGCURSUS_TEST_RUN" not in os.environ:
        subprocess.run(["rm", "-rf", run_directory()])


def age_cluster(cluster):
    """Restarts a new cluster with the transaction IDs, OIDs and WAL position of an old one."""
    data = cluster.directory / "data"
    databases = sql(cluster.dsn, "SELECT datname FROM pg_database")
    programs = subprocess.check_output([cluster.tool, "programs", cluster.directory], text=True).strip()

    def create_segment(xid):
        """The server expects the ID's segment of pg_xact, which has two bits for each of 2^20 transactions."""
        output_of(cluster.tool, "exec", "truncate", "--size=256K", data / "pg_xact" / f"{xid >> 20:04X}")

    cluster.stop()
    for xid in XID_HOPS:
        output_of(cluster.tool, "exec", f"{programs}/pg_resetwal", *OLD_COUNTERS, f"--next-transaction-id={xid}", data)
        create_segment(xid)
        for [name] in databases:  # single-user mode can open template0
            single_user = [f"{programs}/postgres", "--single", "-D", data, "-c", "exit_on_error=on", name]
            output_of(cluster.tool, "exec", *single_user, input="VACUUM FREEZE")
    # PostgreSQL creates the first segment only when it assigns the first ID after the wraparound. But it reads the
    # segment at a start or a promotion just before that, and exits if it is missing.
    create_segment(0)
    cluster.start()


def add_migrated_database(cluster):
    age_cluster(cluster)
    cluster.install_template(cluster.create_database(), MIGRATED)
    sql(cluster.dsn, SHARE_ROLES.format("pgcursus"))


def template_data(name="migrated", prepare=add_migrated_database):
    """Returns the data directory of a template cluster, which the first caller of a run creates with prepare(cluster).

    The default template comes from initdb, and the others begin as copies of it.
    """
    template = run_directory() / f"template-{name}"
    unfinished = template.with_suffix(".unfinished")
    with open(f"{template}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not template.exists():
            shutil.rmtree(unfinished, ignore_errors=True)
            cluster = Cluster(unfinished, is_new=name == "migrated")
            try:
                prepare(cluster)
            finally:
                cluster.stop()
            (unfinished / "data" / "server.log").unlink()
            unfinished.rename(template)
    return template / "data"


def stop_clusters(directory):
    """Stops every cluster below `directory`."""
    for folder, folders, files in os.walk(directory):
        if "PG_VERSION" in files:
            folders.clear()
            if "postmaster.pid" in files:
                stop = [harness.Cluster.tool, "stop", os.path.dirname(folder), "--mode", "immediate"]
                subprocess.run(stop, capture_output=True)


def remove_directory(directory):
    """Stops the clusters below `directory`, and removes it in the background.

    A cluster has thousands of files. On a file system that is mounted with `discard`, each removal can wait for the
    disk, which adds up to tens of seconds on a busy machine.
    """
    stop_clusters(directory)
    removed = tempfile.mkdtemp(prefix="removed-", dir=run_directory())
    os.rename(directory, removed)
    subprocess.run(["setsid", "--fork", "rm", "-rf", removed], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
