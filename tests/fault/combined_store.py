"""The remote storage of combined.py's system: an S3 server behind a proxy, and physical copies of the database.

The deletion delay is a day, and expire() ends it for chosen objects by moving their stored time. So the checker knows
exactly which deletions are permitted, and keeps the objects of a backup for as long as it needs them.
"""

import collections
import math
import time

from world import harness  # first: it makes the modules of tests/support importable

import deployment
import disposable
import object_store
from history import History, Operation

STORE_TIMEOUT = 2  # seconds
SETTINGS = dict(
    remote_storage_check_interval_ms=400,
    remote_storage_timeout_ms=STORE_TIMEOUT * 1000,
    remote_delete_delay_ms=86400000,
    remote_cache_bytes=8 << 20,
)
# Seconds for which a retired object is really kept. It exceeds an outage of the standby.
KEPT = 15
NOTICE = 0.3  # the seconds of its delay that expire() leaves to an object
RETIRED = "retired_at BETWEEN now() - interval '12 hours' AND to_timestamp(%(before)s)"
KEYS = "SELECT key FROM pgcursus_internal.remote_objects"


def is_owner_object(key):
    return key.endswith("/owner")


class Store:
    """`fault` is as in object_store.Bucket."""

    def __init__(self, directory):
        self.server = object_store.ObjectStore(directory)
        self.bucket = self.server.new_bucket()
        self.bucket.fault, self.fault = self._on_request, None
        self.settings = self.bucket.settings | SETTINGS
        self.deletions, self.counts = collections.deque(), collections.Counter()
        self.due = {}  # key -> when its delay ends
        self.backups = {}  # name -> Unix time, of those that may still be restored
        self.discarded = set()  # the keys that a restore has removed from the table

    def _on_request(self, method, key):
        if method == "PUT" and key in self.due:  # expire() has skipped a day, and no request is that late
            return "drop"
        fault = self.fault and self.fault(method, key)
        if fault != "stall" and not is_owner_object(key):
            self.counts[method] += 1
        if method == "DELETE":
            self.deletions.append(History().end(Operation("DELETE", object=key, due=self.due.get(key)), "OK"))
        return fault

    def observe(self, history):
        """Adds the DELETE requests since the previous call to the history."""
        self.bucket.requests.clear()
        while self.deletions:
            history.operations.append(self.deletions.popleft())

    def expire(self, session, kept=KEPT):
        """Ends the delay of the objects that were retired `kept` seconds before now, and before every backup."""
        before = min(time.time(), min(self.backups.copy().values(), default=math.inf)) - kept
        keys = [key for [key] in session.execute(f"{KEYS} WHERE {RETIRED}", dict(before=before))]
        for key in keys:
            self.due.setdefault(key, time.monotonic() + NOTICE)
        session.execute(
            f"""UPDATE pgcursus_internal.remote_objects
                   SET retired_at = clock_timestamp() - interval '24 hours' + interval '{NOTICE} s'
                 WHERE key = ANY (%(keys)s) AND {RETIRED}""",
            dict(before=before, keys=keys),
        )

    def note_restore(self, lost_keys):
        """A claim restarts the delay of every object."""
        self.discarded |= lost_keys
        self.due.clear()
        del self.backups["dump"]

    def take_inventory(self, session):
        """An INVENTORY operation. Uploads and deletions continue, so the table is read before and after the bucket."""
        operation, query = Operation("INVENTORY"), "SELECT key, state, size FROM pgcursus_internal.remote_objects"
        before = session.execute(query).fetchall()
        operation.bucket = {key: size for key, size in self.bucket.keys().items() if not is_owner_object(key)}
        operation.named = {key for key, _, _ in before + session.execute(query).fetchall()}
        operation.stored = {key: size for key, state, size in before if state == "stored"}
        operation.discarded = set(self.discarded)
        return operation


class Copy:
    """A physical backup of the primary. start() makes it a server of its own, which reaches the store through `bucket`."""

    def __init__(self, cluster, name):
        self.name, self.folder, self.store = name, cluster.folder, cluster.store
        self.bucket = self.broker = None
        self.store.backups[name] = time.time()
        self.server = deployment.Standby(self.folder / name, cluster.primary, name)
        self.server.stop()

    def start(self):
        data = self.server.directory / "data"
        (data / "standby.signal").unlink()
        with open(data / "postgresql.auto.conf", "a") as settings:
            settings.write("synchronous_standby_names = ''\n")
        self.server.start()

    def start_broker(self, **settings):
        self.bucket = object_store.Bucket(self.store.server, self.store.bucket.prefix.removesuffix("/"), None)
        settings = self.store.settings | settings | dict(remote_storage_endpoint=self.bucket.endpoint)
        self.broker = harness.Broker(self.server.dsn, self.folder / f"{self.name}-broker.log", **settings)

    def stop(self):
        if self.broker:
            self.broker.kill()
        if self.bucket:
            self.bucket.close()
        self.server.crash()

    def remove(self):
        self.stop()
        disposable.remove_directory(self.server.directory)
        del self.store.backups[self.name]
