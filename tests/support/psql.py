"""Runs SQL through psql, so that a test's statements behave as those of a user's script."""

import contextlib
import queue
import re
import subprocess
import tempfile
import threading

TIMEOUT = 600  # seconds; ends a statement that hangs
DONE = "--done--"
# A script can change what a new session inherits, need a database without sessions, or change psql's own state.
NEEDS_NEW_SESSIONS = re.compile(r"\b(ALTER|CREATE|DROP|ON) (DATABASE|ROLE|USER|SYSTEM)\b|^\s*\\", re.MULTILINE)


class SqlSession:
    """An open session, for transactions and locks that span statements. Errors are part of the output."""

    def __init__(self, dsn, *options, stderr=subprocess.STDOUT):
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr, text=True)
        self.process = subprocess.Popen(["psql", "-XAtq", *options, "-d", dsn], **pipes)
        self.responses = queue.SimpleQueue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        lines = []
        try:
            for line in self.process.stdout:
                if line == f"{DONE}\n":
                    self.responses.put(lines)
                    lines = []
                else:
                    lines.append(line.removesuffix("\n"))
        finally:
            self.process.stdout.close()
            self.responses.put(RuntimeError("psql ended: " + " ".join(lines)))

    def write(self, text):
        with contextlib.suppress(BrokenPipeError):  # response() reports it
            print(text, f"\\echo {DONE}", sep="\n", file=self.process.stdin, flush=True)

    def send(self, statements):
        """Does not wait, so a statement can be left waiting for a lock."""
        self.write(statements.rstrip(" ") + ";")

    def response(self):
        """Returns the lines of the oldest call of send() whose response has not been read."""
        lines = self.responses.get(timeout=TIMEOUT)
        if isinstance(lines, RuntimeError):
            self.responses.put(lines)
            raise lines
        return lines

    def run(self, statements):
        self.send(statements)
        return self.response()

    def close(self):
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.wait(TIMEOUT)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class ScriptSession(SqlSession):
    """Runs one script after another. The first error ends it."""

    def __init__(self, dsn):
        self.errors = tempfile.TemporaryFile("a+", errors="replace")
        super().__init__(dsn, "-F", "\x1f", "-v", "ON_ERROR_STOP=1", stderr=self.errors)

    def execute(self, text):
        self.errors.truncate(0)
        with tempfile.NamedTemporaryFile("w", suffix=".sql") as script:
            print(text, file=script, flush=True)
            self.write(f"\\i '{script.name}'")
            try:
                return self.response()
            except RuntimeError:
                self.errors.seek(0)
                raise RuntimeError(self.errors.read().replace(script.name, "<stdin>").strip()) from None

    def responds_to(self, statements):
        try:
            return self.run(statements) is not None
        except RuntimeError:
            return False

    def close(self):
        super().close()
        self.errors.close()


kept_databases = set()  # the connection strings for which sql() keeps its session
_idle_sessions = {}


def close_kept_sessions():
    for dsn in list(_idle_sessions):
        if session := _idle_sessions.pop(dsn, None):
            session.close()


def sql(dsn, text):
    """Runs a script, and returns its rows as lists of strings (NULL is the empty string).

    A new session costs ten times as much as a typical statement, so those of `kept_databases` are reset and used again.
    Other connection strings can have a proxy, a login or a choice of servers under test.
    """
    needs_new_sessions = NEEDS_NEW_SESSIONS.search(text)
    if needs_new_sessions:
        close_kept_sessions()
    session = _idle_sessions.pop(dsn, None)
    if session and not session.responds_to("SELECT"):  # a test may have terminated it
        session.close()
        session = None
    session = session or ScriptSession(dsn)
    try:
        lines = session.execute(text)
    except BaseException:
        session.process.kill()
        session.close()
        raise
    # A session that ends also releases its locks and reports its statistics. DISCARD fails in an open transaction.
    is_reset = (
        dsn in kept_databases
        and not needs_new_sessions
        and session.responds_to("DISCARD ALL; SELECT pg_stat_force_next_flush()")
    )
    if not is_reset or _idle_sessions.setdefault(dsn, session) is not session:  # another thread's may be there
        session.close()
    return [line.split("\x1f") for line in lines]
