"""The faults of combined.py that are an operator's mistakes with remote storage, and the repairs that the guide describes.

A mistake goes unnoticed for longer than any local retention. The operator then restores only the objects that were
offloaded when it was made, so all other records must have stayed in PostgreSQL.
"""

import contextlib
import time

from combined_cluster import TIMEOUT

import cli_command
import combined_tiering as tiering
import object_store
from combined_rules import INPUT, OUTPUT, PACKED
from combined_store import KEYS
from combined_store_faults import configure, wait_for_ownership
from combined_workloads import TOPICS
from history import Operation
from world import harness

UNNOTICED = 4  # seconds; also longer than the six check intervals after which a database may adopt a store
EXPOSED = [INPUT, OUTPUT, PACKED]  # the topics that have records in both tiers at a mistake

OBJECTS = """pgcursus_internal.remote_objects o
             JOIN pgcursus_internal.partition_states p USING (log_id, partition)
             JOIN pgcursus_internal.topic_definitions t USING (log_id)"""
# The newest objects of each partition.
NEWEST = f"""SELECT key FROM (SELECT o.key, rank() OVER (PARTITION BY log_id, partition ORDER BY o.end_offset DESC)
                                FROM {OBJECTS} WHERE o.state = 'stored' AND t.name = ANY (%s)) ranked
              WHERE rank <= %s ORDER BY key"""
LOCAL = f"SELECT o.key FROM {OBJECTS} WHERE o.base_offset >= p.earliest_offset"
LOCAL_STARTS = "SELECT log_id, partition, earliest_offset FROM pgcursus_internal.partition_states"
TRANSFERS = "SELECT FROM pgcursus_internal.cleaner_states WHERE transfer_began_at < %s AND transfer_until > now()"


def keys_of(cluster, query, parameters=None):
    return {key for [key] in cluster.query(query, parameters)}


def wait_until(condition, what):
    return harness.wait_until(condition, TIMEOUT, 0.2, what)


# ---- the steps of a mistake -------------------------------------------------------------------------


@contextlib.contextmanager
def offloading_delayed(cluster):
    """Enters the block once EXPOSED have new objects whose records are still local. Afterwards, these are due."""
    tiering.allow_small_objects(cluster)
    with cluster.connect() as session:
        for topic in EXPOSED:
            configure(session, topic, tiering.tiering_configs(3600))
        before = keys_of(cluster, KEYS)
        for topic in EXPOSED:
            wait_until(lambda: keys_of(cluster, NEWEST, [[topic], 1]) - before, f"an upload of {topic}")
        yield
        for topic in EXPOSED:
            configure(session, topic, tiering.tiering_configs(TOPICS[topic].local_retention))


def local_state(cluster):
    """The local start offsets, and the objects from there on, once no broker may still rely on an earlier read."""
    with cluster.connect() as session:
        [[now]] = session.execute("SELECT now()")
        wait_until(lambda: not session.execute(TRANSFERS, [now]).rowcount, "the end of the running transfers")
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        starts = {(log_id, number): offset for log_id, number, offset in session.execute(LOCAL_STARTS)}
        return starts, {key for [key] in session.execute(LOCAL)}


@contextlib.contextmanager
def objects_destroyed(round):
    """The block loses objects with Store.hidden or changes them with Store.change(). The offloaded ones return later."""
    cluster, operation = round.cluster, Operation("CORRUPTION")
    with offloading_delayed(cluster):
        yield
        local_starts, local = local_state(cluster)
    time.sleep(UNNOTICED)
    round.check_offloaded_objects(local_starts)
    round.coverage["objects destroyed with local records"] += cluster.store.restore_except(local)
    round.history.end(operation, "OK")


@contextlib.contextmanager
def misconfigured(round, random, **settings):
    """One broker or all have these settings, from before the block until the operator notices."""
    cluster, operation = round.cluster, Operation("CORRUPTION")
    candidates = range(len(cluster.brokers) - cluster.spares_last_broker)
    indexes = random.choice([candidates, [random.choice(candidates)]])
    with offloading_delayed(cluster):
        for index in indexes:
            cluster.kill_broker(index)
        for index in indexes:
            cluster.start_broker(index, **settings)
    yield
    time.sleep(UNNOTICED)
    round.check_offloaded_objects({})
    for index in indexes:
        cluster.kill_broker(index)
        cluster.start_broker(index)
    round.history.end(operation, "OK")


def claim(cluster):
    """A claim needs force if objects are lost for good."""
    force = bool(cluster.store.destroyed & keys_of(cluster, f"{KEYS} WHERE state = 'stored'"))
    cluster.query("SELECT pgcursus.claim_remote_storage(force => %s)", [force])


def verify(cluster):
    """`storage verify` has the missing objects uploaded again, after which it finds no problem."""
    wait_for_ownership(cluster)
    wait_until(lambda: cli_command.run(cluster.brokers[-1], "storage", "verify")[0] == 0, "a complete bucket")


# ---- faults -----------------------------------------------------------------------------------------


def emptied_bucket(round, random):
    """All objects are lost. Sometimes `owner` survives, as under a lifecycle rule, and the store seems to be intact."""
    cluster, spares_owner = round.cluster, random.random() < 0.5
    with objects_destroyed(round):
        cluster.store.hidden = keys_of(cluster, KEYS)
        if not spares_owner:
            cluster.store.bucket.delete(cluster.store.owner_key)
    if not spares_owner:
        claim(cluster)
    verify(cluster)


def damaged_objects(round, random):
    """Some recent objects are lost, and others get one wrong byte in one of their blocks."""
    cluster = round.cluster
    blocks = "SELECT b.position, b.length FROM pgcursus_internal.remote_objects o, unnest(o.blocks) b WHERE o.key = %s"
    with objects_destroyed(round):
        keys = sorted(keys_of(cluster, NEWEST, [EXPOSED, 3]))
        keys = random.sample(keys, len(keys) * 2 // 3)
        cluster.store.hidden = set(keys[::2])
        for key in keys[1::2]:
            position, length = random.choice(cluster.query(blocks, [key]))
            cluster.store.change(key, position + random.randrange(length))
    verify(cluster)


def stale_bucket(round, random):
    """A replica that is some seconds old replaces the bucket, behind the same endpoint."""
    cluster, store = round.cluster, round.cluster.store
    replicated, token = keys_of(cluster, KEYS), store.bucket.get(store.owner_key)
    with objects_destroyed(round):
        store.hidden = keys_of(cluster, KEYS) - replicated
        store.bucket.put(store.owner_key, token)
    claim(cluster)
    verify(cluster)


def stale_endpoint(round, random):
    """Brokers use another server, with a replica of `owner` and of the recent objects. The operator then discards it."""
    cluster, store = round.cluster, round.cluster.store
    replica = store.start_replica()
    for key in [*keys_of(cluster, NEWEST, [tiering.TIERED, 1]) - store.destroyed, store.owner_key]:
        replica.put(key, store.bucket.get(key))
    with misconfigured(round, random, **replica.settings):
        pass
    store.stop_replica()
    verify(cluster)


def wrong_prefix(round, random):
    """Brokers use an empty prefix, and the operator claims it. The operator then corrects it and claims again."""
    cluster = round.cluster
    with misconfigured(round, random, remote_storage_url=f"s3://{object_store.BUCKET}/mistyped-{random.random()}"):
        cluster.query("SELECT pgcursus.claim_remote_storage()")
    claim(cluster)
    verify(cluster)


def different_settings(round, random):
    """From now on, one broker reaches the same store through another endpoint, and has no deletion delay."""
    cluster = round.cluster
    index = random.randrange(len(cluster.brokers) - cluster.spares_last_broker)
    cluster.own_settings[index] = dict(remote_storage_endpoint=cluster.store.new_endpoint(), remote_delete_delay_ms=0)
    cluster.kill_broker(index)
    cluster.start_broker(index)
    wait_until(lambda: cluster.brokers[index].metric("pgcursus_remote_store_owned"), "the use of the new endpoint")


FAULTS = {
    fault.__name__: fault
    for fault in (emptied_bucket, damaged_objects, stale_bucket, stale_endpoint, wrong_prefix, different_settings)
}
