"""A queue worker with retries, lease renewal and graceful shutdown. It needs psycopg 3.

Run any number of copies: DATABASE_URL=postgresql:///shop python3 worker.py
"""

import contextlib
import datetime
import json
import logging
import os
import signal
import threading
import time

import psycopg
from psycopg.errors import ObjectNotInPrerequisiteState as StaleReceipt

log = logging.getLogger("worker")


class PermanentError(Exception):
    """A handler raises this if another attempt cannot succeed."""


class Worker:
    """Calls handler(db, payload) for each job. The handler's writes commit together with the acknowledgement."""

    def __init__(self, dsn, group, topic, handler, lease_seconds=30, poll_seconds=1):
        self.dsn, self.group, self.topic, self.handler = dsn, group, topic, handler
        self.lease = datetime.timedelta(seconds=lease_seconds)
        self.poll_seconds = poll_seconds
        self.is_stopping = False

    def run(self):
        """Processes jobs until SIGTERM or SIGINT, and finishes the current job before it returns."""
        for number in signal.SIGTERM, signal.SIGINT:
            signal.signal(number, self.stop)
        while not self.is_stopping:
            try:
                with psycopg.connect(self.dsn, autocommit=True, connect_timeout=5) as db:
                    while not self.is_stopping:
                        if not self.run_once(db):
                            time.sleep(self.poll_seconds)
            except psycopg.OperationalError as error:  # an interrupted job returns when its lease expires
                log.warning("database error, reconnecting: %s", error)
                time.sleep(self.poll_seconds)

    def stop(self, *_):
        self.is_stopping = True

    def run_once(self, db):
        """Processes one job. Returns False if none is available."""
        job = db.execute(
            "SELECT receipt, payload FROM pgcursus.take(%s, %s, lease => %s)", [self.group, self.topic, self.lease]
        ).fetchone()
        if job is None:
            return False
        try:
            self.process(db, *job)
        except StaleReceipt:
            log.warning("lease lost: the result was rolled back, and another worker has the job")
        return True

    def process(self, db, receipt, payload):
        try:
            with db.transaction():
                with self.renewing(receipt):
                    self.handler(db, payload)
                db.execute("SELECT pgcursus.acknowledge(%s)", [receipt])
        except PermanentError as error:
            db.execute("SELECT pgcursus.reject(%s, reason => %s)", [receipt, repr(error)])
            log.error("job rejected: %r", error)
        except Exception as error:  # with a stale receipt or a lost connection, retry() fails too
            db.execute("SELECT pgcursus.retry(%s, error => %s)", [receipt, repr(error)])
            log.warning("job failed: %r", error)

    @contextlib.contextmanager
    def renewing(self, receipt):
        """Extends the lease in the background. That needs its own connection, because each renewal must commit."""
        finished = threading.Event()

        def renew():
            while not finished.wait(self.lease.total_seconds() / 3):
                try:
                    with psycopg.connect(self.dsn, autocommit=True, connect_timeout=5) as db:
                        db.execute("SELECT pgcursus.extend(%s, %s)", [self.lease, receipt])
                except StaleReceipt:
                    return
                except psycopg.OperationalError as error:
                    log.warning("could not renew the lease: %s", error)

        thread = threading.Thread(target=renew)
        thread.start()
        try:
            yield
        finally:
            finished.set()
            thread.join()


def send_mail(db, payload):
    try:
        address = json.loads(payload)["to"]
    except (KeyError, TypeError, ValueError) as error:
        raise PermanentError(f"invalid job: {error!r}") from error
    log.info("sending mail to %s", address)  # an external effect can happen more than once
    db.execute("INSERT INTO sent_mails (address) VALUES (%s)", [address])


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    Worker(os.environ["DATABASE_URL"], "mailers", "mails", send_mail).run()
