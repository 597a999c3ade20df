"""Simulates a loss of power for a PostgreSQL cluster: the WAL that it has not flushed is lost.

With wal_sync_method = open_datasync, PostgreSQL flushes WAL by writing it. Unflushed WAL is then only in shared memory,
and killing all processes at once discards exactly that. Torn pages and lost writes of data files are not simulated.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import signal

from harness import SLOWNESS, SqlSession, dsn_with, sql, wait_until

# Only a commit that asks for it is flushed.
SETTINGS = dict(fsync="on", wal_sync_method="open_datasync", synchronous_commit="off", bgwriter_lru_maxpages=0)
# Process states, from proc_pid_stat(5).
SLEEPING, STOPPED, ZOMBIE, DEAD = "S", "T", "Z", "X"


@contextlib.contextmanager
def lost_afterwards(cluster, stalls_disk=False):
    """The cluster loses power at the end of the block, and recovers. SETTINGS apply within the block.

    A flush saves all earlier commits too, so under load it hides a missing one. `stalls_disk` therefore makes flushes
    wait from the start of the block.

    As a control, the last commit before the loss is asynchronous, and must have vanished after the recovery.
    """
    dsn = dsn_with(cluster.dsn, dbname="postgres")
    configuration = cluster.directory / "data" / "postgresql.auto.conf"
    original = configuration.read_text()
    with SqlSession(dsn) as session, SqlSession(dsn) as flusher:
        [backend] = session.run("SELECT pg_backend_pid()")
        assert not session.run("CREATE TABLE power_control (attempt int)")
        _configure(session)
        wal_writer = _stop_wal_writer(session)
        try:
            if stalls_disk:
                _stall_disk(session, flusher)
            yield
            attempt = _commit_control(cluster, session, {int(backend), wal_writer})
        finally:
            _kill(cluster)
    configuration.write_text(original)
    cluster.start()
    survivors = sql(dsn, f"SELECT attempt FROM power_control WHERE attempt = {attempt}; DROP TABLE power_control")
    assert not survivors, "no WAL was lost: an asynchronous commit has survived the loss of power"


def _configure(session):
    for name, value in SETTINGS.items():
        assert not session.run(f"ALTER SYSTEM SET {name} = {value}")
    [before] = session.run("SELECT pg_conf_load_time()")
    session.run("SELECT pg_reload_conf()")
    wait_until(lambda: session.run("SELECT pg_conf_load_time()") != [before], what="the new settings")


def _stop_wal_writer(session):
    """Stops it while it is idle, because it could otherwise hold a lock that commits need. Returns its process ID."""
    query = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'"
    pid = int(wait_until(lambda: session.run(query), what="the WAL writer")[0])

    def try_to_stop():
        _stop([pid])
        if session.run(f"{query} AND wait_event = 'WalWriterMain'"):
            return True
        _signal([pid], signal.SIGCONT)
        return False

    wait_until(try_to_stop, what="an idle WAL writer")
    return pid


def _stall_disk(session, flusher):
    """Stops a backend during its commit_delay, a sleep without a wait event in which it holds the lock for flushes."""
    flusher.run("SET synchronous_commit = local; SET commit_delay = 100000; SET commit_siblings = 0")
    pid = int(flusher.run("SELECT pg_backend_pid()")[0])
    flusher.send("DO 'BEGIN LOOP INSERT INTO power_control VALUES (0); COMMIT; END LOOP; END'")
    query = f"SELECT 1 FROM pg_stat_activity WHERE pid = {pid} AND wait_event IS NULL"
    wait_until(lambda: session.run(query) and _state_of(pid) == SLEEPING, what="a delayed commit")
    _stop([pid])


def _commit_control(cluster, session, spared):
    """Stops all processes except `spared`, and then commits a row, which none of them can flush. Returns its value.

    A stopped process may hold a lock that the commit needs. The processes then continue until the next attempt.
    """
    with concurrent.futures.ThreadPoolExecutor() as threads:
        for attempt in range(1, 2 * SLOWNESS):
            stopped = _stop_cluster(cluster, spared)
            commit = threads.submit(session.run, f"INSERT INTO power_control VALUES ({attempt})")
            try:
                assert not commit.result(timeout=attempt)
                return attempt
            except concurrent.futures.TimeoutError:
                _signal(stopped, signal.SIGCONT)
                commit.result()
    raise AssertionError("the control could not commit while the other processes were stopped")


def _kill(cluster):
    pids = _stop_cluster(cluster)
    _signal(pids, signal.SIGKILL)
    _wait_for_state(pids, ZOMBIE, DEAD)
    # PostgreSQL would take a zombie for the live owner of these lock files.
    sockets = pathlib.Path((cluster.directory / "sockets").read_text().strip())
    for path in [cluster.directory / "data" / "postmaster.pid", *sockets.glob(".s.PGSQL.*.lock")]:
        path.unlink()


def _stop_cluster(cluster, spared=()):
    """Returns the stopped processes. The postmaster comes first, so that it starts no others."""
    _stop(cluster.processes()[:1])
    pids = [pid for pid in cluster.processes() if pid not in spared]
    _stop(pids)
    return pids


def _stop(pids):
    """Waits for the effect, because a process first finishes a write to the disk."""
    _signal(pids, signal.SIGSTOP)
    _wait_for_state(pids, STOPPED, ZOMBIE, DEAD)


def _signal(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def _wait_for_state(pids, *states):
    wait_until(lambda: all(_state_of(pid) in states for pid in pids), every=0.001, what=f"the process states {states}")


def _state_of(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except OSError:
        return DEAD
