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
OFFLOADED = """SELECT o.key, log_id, partition, greatest(o.base_offset, p.log_start_offset), least(o.end_offset, p.earliest_offset)
                 FROM pgcursus_internal.remote_objects o
                 JOIN pgcursus_internal.partition_states p USING (log_id, partition)
                WHERE o.state = 'stored' AND greatest(o.base_offset, p.log_start_offset) < p.earliest_offset"""
NO_SUCH_KEY = b"<Error><Code>NoSuchKey</Code></Error>"
NOT_FOUND = b"HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (
    len(NO_SUCH_KEY),
    NO_SUCH_KEY,
)


def is_owner_object(key):
    return key.endswith("/owner")


class Store:
    """`fault` is as in object_store.Bucket."""

    def __init__(self, directory):
        self.directory, self.server, self.replica = directory, object_store.ObjectStore(directory), None
        self.bucket = self.server.new_bucket()
        self.bucket.fault, self.fault = self._on_request, None
        self.settings = self.bucket.settings | SETTINGS
        self.deletions, self.counts = collections.deque(), collections.Counter()
        self.due = {}  # key -> when its delay ends
        self.backups = {}  # name -> Unix time, of those that may still be restored
        self.discarded = set()  # the keys that a restore has removed from the table
        self.owner_key = None
        # The proxy hides lost objects, because deleting thousands and restoring them would take minutes.
        self.hidden, self.originals = set(), {}  # until restore_except(); originals: key -> data before change()
        self.destroyed = set()  # the keys that are lost or changed for good

    def stop(self):
        self.stop_replica()
        self.server.stop()

    def new_endpoint(self):
        """Starts another proxy with the same faults."""
        bucket = object_store.Bucket(self.server, self.bucket.prefix.removesuffix("/"), None)
        bucket.fault, bucket.requests = self._on_request, self.bucket.requests
        self.server.buckets.append(bucket)
        return bucket.endpoint

    def start_replica(self):
        """Returns an empty Bucket with the same URL on another server."""
        self.replica = object_store.ObjectStore(self.directory.with_name("s3-replica"))
        return self.replica.new_bucket()

    def stop_replica(self):
        if self.replica:
            self.replica.stop()
            self.replica = None
            disposable.remove_directory(self.directory.with_name("s3-replica"))

    def _on_request(self, method, key):
        if is_owner_object(key):
            self.owner_key = key
        if method == "GET" and key in self.hidden:
            return NOT_FOUND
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
            history.add(self.deletions.popleft())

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

    def change(self, key, position):
        self.originals[key] = self.bucket.get(key)
        data = bytearray(self.originals[key])
        data[position] ^= 0xFF
        self.bucket.put(key, bytes(data))

    def restore_except(self, keys):
        """Restores the hidden and changed objects, except those with these keys. Returns the number of the exceptions."""
        destroyed = (self.hidden | self.originals.keys()) & keys
        for key in self.hidden & keys:
            self.bucket.delete(key)
        for key in self.originals.keys() - keys:
            self.bucket.put(key, self.originals[key])
        self.destroyed |= destroyed
        self.hidden, self.originals = set(), {}
        return len(destroyed)

    def find_losses(self, cluster, local_starts):
        """A LOSSES operation."""
        operation, offloaded = Operation("LOSSES", local_starts=local_starts), cluster.query(OFFLOADED)
        intact = self.bucket.keys().keys() - self.hidden - self.originals.keys() - self.destroyed
        operation.lost = [
            (key, (log_id, number), *span) for key, log_id, number, *span in offloaded if key not in intact
        ]
        return operation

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
