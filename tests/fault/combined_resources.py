"""The resource use of combined.py's system: the samples of --check-growth, and the rows that remain at the end of a run."""

import statistics
import typing

import psycopg

MIB = 1 << 20
MIN_SAMPLES = 9
MAX_GROWTH = 1.15


class Sample(typing.NamedTuple):
    broker_memory: float  # resident, in MiB
    broker_descriptors: int
    database_size: float  # MiB, without the WAL

    def __str__(self):
        return "broker memory {:.1f} MiB, broker descriptors {:.0f}, database size {:.1f} MiB".format(*self)


# The variation between rounds that is allowed in addition to MAX_GROWTH.
NOISE = Sample(broker_memory=2, broker_descriptors=10, database_size=4)


def measure(cluster):
    broker = cluster.brokers[-1]
    [(size,)] = cluster.query("SELECT pg_database_size(current_database())")
    return Sample(broker.resident_bytes() / MIB, broker.descriptors(), size / MIB)


class TableSize(typing.NamedTuple):
    """In MiB, with TOAST."""

    live_rows: float
    unused_space: float  # dead rows, free space and page headers
    indexes: float  # with the free space and visibility maps


# The storage tables count as one, and wholly as live rows, because reading them would delay their TRUNCATE.
TABLE_SIZES = """
    SELECT name, sum(live), sum(heap - live), sum(total - heap)
      FROM pg_class c, regexp_replace(c.relname, '_[0-9]+$', '') name, pg_total_relation_size(c.oid) total,
           LATERAL (SELECT sum(pg_relation_size(part)) AS heap,
                           sum(CASE name WHEN 'record_batches' THEN pg_relation_size(part)
                                         ELSE (pgstattuple(part::regclass)).tuple_len END) AS live
                      FROM unnest(array_remove(ARRAY[c.oid, c.reltoastrelid], 0::oid)) part) parts
     WHERE c.relkind = 'r' AND c.relpersistence <> 't' AND NOT c.relisshared AND total IS NOT NULL
     GROUP BY name"""


def table_sizes(cluster):
    """A TableSize for each table's name."""
    with cluster.connect() as session:
        session.execute("CREATE EXTENSION IF NOT EXISTS pgstattuple")
        rows = session.execute(TABLE_SIZES).fetchall()
    return {table: TableSize(*(int(size or 0) / MIB for size in sizes)) for table, *sizes in rows}


def thirds_of(samples):
    return [samples[len(samples) * number // 3 : len(samples) * (number + 1) // 3] for number in range(3)]


def explain_growth(sizes):
    """Two lines on the growth from the second third of the run to the last: by kind of space, and by table."""

    def medians(value_of):
        return [statistics.median(map(value_of, third)) for third in thirds_of(sizes)[1:]]

    def describe(changes):
        return ", ".join(f"{name} from {before:.1f} to {after:.1f} MiB" for name, (before, after) in changes)

    kinds = {
        kind.replace("_", " "): medians(lambda tables: sum(getattr(size, kind) for size in tables.values()))
        for kind in TableSize._fields
    }
    tables = {table: medians(lambda tables: sum(tables.get(table, ()))) for table in sizes[-1]}
    grew_most = sorted(tables.items(), key=lambda table: table[1][0] - table[1][1])[:3]
    return [f"growth of all tables: {describe(kinds.items())}", f"tables that grew most: {describe(grew_most)}"]


def cpu_ticks():
    """The machine's idle time and its total time since it started. See proc_stat(5)."""
    with open("/proc/stat") as file:
        ticks = [int(word) for word in file.readline().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


def medians_of_thirds(samples):
    """Three samples, or none if the run was too short."""
    if len(samples) < MIN_SAMPLES:
        return []
    return [Sample(*map(statistics.median, zip(*third))) for third in thirds_of(samples)]


def find_growth(samples):
    """Describes each resource that grew from the second third of the run to the last. Caches fill in the first."""
    if not (medians := medians_of_thirds(samples)):
        return []
    return [
        f"{name} grew from {before:.1f} to {after:.1f}"
        for name, before, after, noise in zip(Sample._fields, *medians[1:], NOISE)
        if after > MAX_GROWTH * before + noise
    ]


def summary(samples, sizes, first_ticks):
    idle, total = (after - before for before, after in zip(first_ticks, cpu_ticks()))
    lines = [f"the machine's CPUs were {100 - 100 * idle // total} % busy"]
    if not (medians := medians_of_thirds(samples)):  # the run has failed
        return lines
    lines += [f"median of the {name} third: {median}" for name, median in zip(("first", "second", "last"), medians)]
    return lines + explain_growth(sizes[-len(samples) :])


# ---- after all data has been deleted ----------------------------------------------------------------

MAX_ROWS = 40  # for the settings, and for the brokers and groups that the workloads have named
ROW_COUNTS = """
    SELECT c.relname, (xpath('//n/text()', query_to_xml(format('SELECT count(*) AS n FROM ONLY %s', c.oid::regclass),
                                                        false, true, '')))[1]::text::int,
           EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attname = 'log_id')
           AND c.relname NOT IN ('storage_tables', 'housekeeping_progress', 'offset_trim_progress')
      FROM pg_class c
     WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r'
       AND c.relname NOT IN ('schema_files', 'schema_migrations', 'limit_locks', 'log_epochs', 'audit_events',
                             'remote_owner_tokens', 'producers', 'schema_objects')
     UNION ALL  -- an expired transactional ID keeps its epoch, and each start of Kafka Streams uses a new one
    SELECT 'producers', count(*), false FROM pgcursus_internal.unexpired_producers()"""


def drop_topics(cluster):
    """Returns the topics that still have group members or open transactions."""
    in_use = []
    for [topic] in cluster.query("SELECT topic FROM pgcursus.topics"):
        try:
            cluster.query("SELECT pgcursus.drop_topic(%s)", [topic])
        except psycopg.errors.ObjectInUse:
            in_use.append(topic)
    with cluster.connect() as session:  # finished transactions are kept for a minute
        session.execute("UPDATE pgcursus_internal.transaction_states SET begun_at = begun_at - interval '1 minute'")
    return in_use


def find_leftovers(cluster):
    """The tables that have rows of a deleted log, or more than MAX_ROWS other rows."""
    return {
        table: rows for table, rows, is_by_log in cluster.query(ROW_COUNTS) if rows > (0 if is_by_log else MAX_ROWS)
    }
