"""The faults of combined.py that need remote storage: failures of the store, and copies of the database that share it."""

import contextlib
import json
import time

from combined_cluster import SETTINGS, TIMEOUT

import combined_tiering as tiering
import psycopg
from combined_store import STORE_TIMEOUT, is_owner_object
from history import Operation
from world import harness

FAILURES = "error", "drop", "lose_response", "truncate", "corrupt"
# A copy waits six intervals for a token of the original. Its interval is longer, so that a slow original is in time.
COPY_INTERVAL = 1
COPY_SETTINGS = SETTINGS | dict(
    broker_id="copy",
    read_from_standbys=False,
    remote_storage_check_interval_ms=COPY_INTERVAL * 1000,
    remote_delete_delay_ms=0,
)


@contextlib.contextmanager
def failing(round, fault):
    round.cluster.store.fault = fault
    try:
        yield
    finally:
        round.cluster.store.fault = None


def store_outage(round, random):
    """All requests fail, in each way in turn. Mostly the object `owner` is spared, because uploads stop without it."""
    operation = Operation("CORRUPTION")
    for failure in random.sample([*FAILURES, "stall"], len(FAILURES) + 1):
        spares_owner = random.random() < 0.7
        with failing(round, lambda _, key: None if spares_owner and is_owner_object(key) else failure):
            time.sleep(STORE_TIMEOUT * (1.5 if failure == "stall" else 0.5))
    round.history.end(operation, "OK")


def store_errors(round, random):
    """A third of the requests fail in any way, or arrive before or after the broker has given up."""

    def choose(*_):
        if random.random() < 1 / 3:
            return random.choice([*FAILURES, random.uniform(0, 1.5 * STORE_TIMEOUT)])

    operation = Operation("CORRUPTION")
    with failing(round, choose):
        time.sleep(3 * STORE_TIMEOUT)
    round.history.end(operation, "OK")


def clone(round, random):
    """A new copy of the database. The original writes no token until the copy has found one that it knows."""
    cluster = round.cluster
    wait_for_ownership(cluster)
    with failing(round, lambda method, key: "error" if method == "PUT" and is_owner_object(key) else None):
        start_copy(cluster.copy("clone"))
    run_copy(round, random, "clone")


def backup(round, random):
    """A copy from before the round, since when the original has retired many of its objects."""
    wait_for_ownership(round.cluster)
    start_copy(round.cluster.copies["backup"])
    run_copy(round, random, "backup")


def store_state(session):
    """None until a broker has checked the store since the server's last start or promotion."""
    session.execute("SET search_path = pgcursus_internal")
    rows = session.execute("SELECT state FROM remote_store JOIN server_identity() USING (run_identity)")
    return next((state for [state] in rows), None)


def wait_for_ownership(cluster):
    with cluster.connect() as session:
        harness.wait_until(lambda: store_state(session) == "owner", TIMEOUT, 0.1, "the ownership of the store")


def configure(session, topic, configs):
    session.execute("SELECT pgcursus.alter_topic(%s, settings => %s::jsonb)", [topic, json.dumps(configs)])


def start_copy(copy):
    """Returns when the copy's broker has checked the store. Its history does not expire."""
    copy.start()
    with psycopg.connect(copy.server.dsn, autocommit=True) as session:
        session.execute("SELECT pgcursus.after_restore()")
        session.execute("SELECT pgcursus.set_remote_delete_delay('0') FROM pgcursus_internal.remote_store")
        for topic in tiering.TIERED:
            configure(session, topic, {"retention.ms": "-1"})
        copy.start_broker(**COPY_SETTINGS)
        harness.wait_until(lambda: store_state(session), TIMEOUT, 0.1, "the copy's check of the store")


def run_copy(round, random, name):
    """The copy reads its history and removes most of it. It runs for longer than it would wait to become the owner."""
    copy, operation = round.cluster.copies[name], Operation("COPY", name=name)
    retired = "SELECT count(*) FROM pgcursus_internal.remote_objects WHERE state = 'retired'"
    with psycopg.connect(copy.server.dsn, autocommit=True) as session:
        for replay in tiering.replay_history(name, session, copy.broker.listen):
            round.history.end(replay, "OK")
            round.coverage[f"records read by a {name}"] += len(replay.seen)
        for topic in random.sample(tiering.TIERED, len(tiering.TIERED) - 1):  # the last one has segments to upload
            if random.random() < 0.5:
                configure(session, topic, {"retention.ms": "1", "local.retention.ms": "0"})
            else:
                with contextlib.suppress(psycopg.errors.ObjectInUse):
                    session.execute("SELECT pgcursus.drop_topic(%s)", [topic])
        time.sleep(max(operation.began + 8 * COPY_INTERVAL - time.monotonic(), 2 * COPY_INTERVAL))
        round.coverage[f"objects retired by a {name}"] += session.execute(retired).fetchone()[0]
        state = store_state(session)
    copy.broker.check()
    writes = [request for request in copy.bucket.requests if request[0] in ("PUT", "DELETE")]
    round.history.end(operation, "OK", state=state, writes=writes)
    round.cluster.copies.pop(name).remove()


FAULTS = {fault.__name__: fault for fault in (store_outage, store_errors, clone, backup)}
