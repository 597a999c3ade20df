"""Each invariant of combined_rules.py accepts a faultless history and rejects histories that were doctored against it."""

import pytest

import combined_rules as rules
from combined_resources import Sample, TableSize, explain_growth, find_growth
from combined_rules import COMMITTED, EXACTLY_ONCE_GROUP, INPUT, OUTPUT, QUEUE, UNCOMMITTED, Log, Mirror, Tiers
from test_rules import Story

IN, OUT, JOBS, STATE, BRIEF = (INPUT, 0), (OUTPUT, 0), (QUEUE, 0), ("state", 0), ("brief", 0)
OFFSET = ("readers", *IN)
ROWS, LEDGER = (rules.CONNECTED, 0), (rules.LEDGER, 0)
ENTRIES = {0: "direct", 1: "overtaking", 2: "queued", 3: "flushing"}


ORDERED, UNORDERED, LIMITED = ({"queue": queue} for queue in rules.JOB_QUEUES)
OFFSETS = {"a1": 0, "a2": 1, "a3": 2, "b1": 3, "run": 4}  # of jobs, whose first letter is their key


def tell_jobs(story):
    """In the ordered queue, a1 is retried, rejected and redriven, and b1 is discarded. In the unordered one, a3 is cancelled."""
    tell = story.tell

    def take(name, queue, *values, delivery=1):
        jobs, places = dict.fromkeys(values, delivery), [(value, (0, OFFSETS[value])) for value in values]
        ids = {value: OFFSETS[value] + 1 for value in values}
        return tell("TAKE", name, jobs=jobs, places=places, ids=ids, lease=30, **queue)

    def report(kind, name, take, *values):
        tell(kind, name, queue=take.queue, take=take, jobs={value: take.jobs[value] for value in values or take.jobs})

    for value, offset in OFFSETS.items():
        path = "schedule" if value == "run" else "outbox"
        tell("ENQUEUE", value, value=value, record_key=value[0], id=offset + 1, path=path)
    tell("ENQUEUE", outcome="failed", value="aborted", record_key="a", path="protocol")
    tell("STATUS", "waiting", value="a3", state="waiting", **UNORDERED)
    tell("CANCEL_JOB", "cancel a3", value="a3", **UNORDERED)
    tell("STATUS", "is cancelled", value="a3", state="cancelled", **UNORDERED)
    everything = take("take all", UNORDERED, "a1", "a2", "b1", "run")
    tell("STATUS", "running", value="a2", state="running", **UNORDERED)
    tell("CANCEL_JOB", "late cancel", outcome="failed", value="a1", **UNORDERED)
    report("ACK", "ack all", everything)
    tell("STATUS", "completed", value="a1", state="completed", **UNORDERED)

    first = take("first take", ORDERED, "a1", "b1", "run")
    report("ACK", "ack run", first, "run")
    report("RETRY", "retry a1", first, "a1")
    report("REJECT", "reject b1", first, "b1")
    report("REJECT", "reject a1", take("take a1", ORDERED, "a1", delivery=2))
    running = take("take a2", ORDERED, "a2")
    tell("REDRIVE", "redrive", jobs={"a1"}, **ORDERED)
    tell("DISCARD", "discard", jobs={"b1"}, **ORDERED)
    report("ACK", "ack a2", running)
    report("ACK", "ack a1", take("take a1 again", ORDERED, "a1"))
    report("ACK", "ack a3", take("take a3", ORDERED, "a3"))

    report("ACK", "ack within the limit", take("take within the limit", LIMITED, "a1", "a2", "b1", "run"))
    report("ACK", "ack the rest", take("take the rest", LIMITED, "a3"))
    for name, operation in story.named.items():
        if operation.kind == "TAKE":
            story.change(name, at=5000)


def attempt(queue, value, number, outcome):
    return queue["queue"], (0, OFFSETS[value]), OFFSETS[value] + 1, number, outcome


def attempts_of_jobs():
    failures = [attempt(ORDERED, value, number, "failed") for value, number in (("a1", 1), ("a1", 2), ("b1", 1))]
    completions = [
        attempt(queue, value, 1, "completed")
        for queue, omitted in ((ORDERED, "b1"), (UNORDERED, "a3"), (LIMITED, None))
        for value in OFFSETS
        if value != omitted
    ]
    return [*failures, *completions, attempt(UNORDERED, "a3", 1, "cancelled")]


def tell_tiering(story):
    """Offset 0 of INPUT is deleted during these operations, and the first transaction of OUTPUT was aborted."""
    tell = story.tell

    def replay(name, partition, start, seen, isolation=COMMITTED, **facts):
        tell("REPLAY", name, partition=partition, isolation=isolation, start=start, seen=seen, **facts)

    replay("replay", IN, 0, [(0, "older"), (1, "old"), (2, "a")], times={0: 10, 1: 30, 2: 20})
    replay("uncommitted replay", OUT, 0, [(0, "t1<a"), (2, "t2<a")], UNCOMMITTED)
    replay("second uncommitted replay", OUT, 0, [(0, "t1<a")], UNCOMMITTED)
    replay("committed replay", OUT, 0, [(2, "t2<a"), (3, "t3<published")])
    tell("LOOKUP", "lookup", partition=IN, timestamp=20, witness=2, offset=1)
    tell("TIERS", tiers={IN: Tiers(0, 2, 4, 30, 1, [[0, 2, 10, 1], [2, 4, 20, 2]])})
    tell("BOUNDS", source="view", bounds=story.named["last"].bounds.copy())
    replay("trimmed replay", IN, 0, [(1, "old")])
    replay("backup", IN, 0, [(0, "older"), (1, "old")], end=2, log_start=0)
    tell("LOOKUP", partition=IN, timestamp=10, witness=0, offset=1)
    tell("TIERS", "tiers", tiers={IN: Tiers(1, 4, 5, 70, 3, [[0, 2, 10, 1], [2, 4, 20, 2], [4, 5, 40, 4]])})
    tell("FAULT", "crash").name = "crash"
    tell("TIERS", tiers={IN: Tiers(1, 2, 4, 30, 1, [[0, 2, 10, 1], [2, 4, 20, 2]])})
    tell("TIERS", "last tiers", tiers={IN: Tiers(1, 2, 4, 30, 1, [[0, 2, 10, 1], [2, 4, 20, 2]])})
    tell("RECYCLE", "recycle", written=["new"], values=["new"])
    tell("COPY", "copy", state="foreign", writes=[])
    tell("DELETE", "deletion", object="expired", due=story.now)
    tell("CORRUPTION")
    tell("DAMAGED", "damage", outcome="failed")
    bucket = {"stored": 10, "retired": 20, "lost": 30}
    named = {"stored", "retired", "uploading"}
    tell("INVENTORY", "inventory", bucket=bucket, named=named, stored={"stored": 10}, discarded={"lost"})
    tell("LOSSES", "losses", lost=[("offloaded", (7, 0), 0, 2)], local_starts={(7, 0): 2})
    tell("TOTALS", "totals", counts=dict(uploaded=3, deleted=1))


def row(label, id=1, version=1):
    return dict(label=label, id=id, version=version)


def tell_mirror(story):
    """Returns the final state, in which compaction has removed all records of the key `gone`."""

    def modify(label, outcome="OK", serials=None, duration=0.1):
        operation = story.tell("MODIFY", label, outcome, label=label, serials=serials)
        operation.returned = operation.began + duration

    modify("insert", serials=(1, 1))
    modify("undone", "failed", serials=(2, 2))
    modify("blocked insert", None, duration=5)  # until the row that it meets has been updated and deleted
    modify("update")
    rows = [row("last round", id=9), None, row("insert"), row("update", version=2), None, row("blocked insert", id=3)]
    records = [(0, offset, value) for offset, value in enumerate(rows)]
    gone = [(1, 0, row("last round", id=8)), (1, 1, None)]
    story.tell("MIRROR", "lagging", mirror=Mirror({"k": rows[-1]}, {"k": records[:3]}, unrelayed=3))
    story.tell("MIRROR", "mirror", mirror=Mirror({"k": rows[-1]}, {"k": records, "gone": gone}))
    return Mirror({"k": rows[-1]}, {"k": records[-1:]})


def faultless_story():
    """A round with every kind of operation. A failover takes back an acks=1 record that no consumer had seen."""
    story = Story()
    tell = story.tell

    def write(value, partition, offset, acks="all", client="producer", **facts):
        tell(
            "WRITE",
            value,
            client=client,
            serial=story.now,
            partition=partition,
            value=value,
            offset=offset,
            acks=acks,
            change=value if acks == "all" else None,
            **{"record_key": None, **facts},
        )

    def bounds(name, source, end, brief=(0, 0)):
        tell(
            "BOUNDS",
            name,
            source=source,
            bounds={IN: (0, end), OUT: (0, 9), JOBS: (0, 9), STATE: (0, 9), ROWS: (0, 9), LEDGER: (0, 9), BRIEF: brief},
        )

    def read(name, group, partition, start, seen):
        tell("READ", name, client="consumer", group=group, partition=partition, start=start, seen=seen)

    empty = {partition: Log(0, 0, {}) for partition in (OUT, JOBS, STATE, BRIEF, ROWS, LEDGER)}
    tell("BASELINE", "baseline", logs={IN: Log(0, 2, {0: "older", 1: "old"}), **empty}, registers={"key": "initial"})
    tell("EPOCHS", epochs={IN: 5}, ends={IN: 2})
    tell("ATTEMPT", "attempt", text="publish", is_denied=True, at=story.now)
    write("a", IN, 2)
    write("published", IN, None, client="publisher")
    write("cancelled", IN, None, client="delayer", deliver_at=2000)
    tell("CANCEL", "cancel", value="cancelled")
    write("job", JOBS, 0)
    write("poison", JOBS, 1)
    write("first of k", STATE, 0, record_key="k")
    write("second of k", STATE, 1, record_key="k")
    write("only of l", STATE, 2, record_key="l")
    write("expiring", BRIEF, 0)
    bounds("early", "ListOffsets", 4, (0, 1))
    read("first read", "readers", IN, 2, [(2, "a"), (3, "published")])
    tell("SET", "commit", register=OFFSET, value=4, change=(OFFSET, 4))
    tell("GET", "committed", register=OFFSET, value=4)
    tell("SET", "lost put", outcome=None, register="key", value="late", change="late")
    tell("SET", "put", register="key", value="new", change="new")
    tell("GET", "get", register="key", value="new")
    tell("GET", "late get", register="key", value="late")
    tell("TAKE", jobs={(0, 0): 1})
    tell("TAKE", "second take", jobs={(0, 0): 2})
    tell("ACK", "late ack", outcome="failed", jobs={(0, 0): 1}, change="ack 1")
    tell("ACK", "ack", jobs={(0, 0): 2}, change="ack 2")
    retrying = dict(queue=rules.RETRYING_QUEUE)
    tell("TAKE", jobs={(0, 0): 1, (0, 1): 1}, **retrying)
    tell("RETRY", "retry", jobs={(0, 1): 1}, delay=0, **retrying)
    tell("TAKE", jobs={(0, 1): 2}, **retrying)
    tell("ACK", "ack after retry", jobs={(0, 0): 1, (0, 1): 2}, **retrying)
    tell("PROBE", "probe")
    tell("OWN", member="ann", tasks={("0", 0): 1}, at=27)
    tell("OWN", "second owner", member="bob", tasks={("0", 0): 27.5})
    tell("COUNTS", "counts", totals=[("tea", 3, 3, 3)])

    tell("OUTAGE", at=30, until=40)
    write("unreplicated", IN, 4, acks="1")
    write("timed out", IN, None, outcome=None)
    bounds("ahead", "view", 6, (0, 1))
    bounds("during", "ListOffsets", 4, (0, 1))
    tell("SET", "no-op commit", register=OFFSET, value=4, change=(OFFSET, 4))
    read("read during", None, IN, 3, [(3, "published")])
    tell("FAILOVER", at=39.9, until=41)
    story.now = 41

    bounds("after", "view", 4, (1, 1))
    write("b", IN, 4)
    write("c", IN, 5, acks="1")
    tell("EPOCHS", "new epochs", epochs={IN: 1000}, ends={IN: 4})
    bounds("late", "ListOffsets", 6, (1, 1))
    bounds("last", "view", 6, (1, 1))
    read("second read", "readers", IN, 4, [(4, "b"), (5, "c")])
    read("consume", EXACTLY_ONCE_GROUP, IN, None, [(2, "a"), (3, "published"), (4, "b"), (5, "c")])
    tell("TRANSACTION", "aborted", outcome="failed", values=["t1<a"], change="t1")
    outputs = {2: "t2<a", 3: "t3<published", 4: "t4<b", 5: "t5<c"}
    tell("TRANSACTION", "transaction", values=list(outputs.values()), change="t2")
    read("outputs", "auditors", OUT, 0, list(outputs.items()))
    write("row", ROWS, None, client="inserter")
    for value, path in ("direct", "sql"), ("queued", "outbox"), ("overtaking", "protocol"), ("flushing", "sql"):
        write(value, LEDGER, None, client=value, path=path)
    group = dict(lifetime=("billing", 0, 1))
    tell("LOST", **group)
    tell("PROCESS", seen=[(0, "direct")], path="sql", **group)
    tell("PROCESS", "unknown commit", outcome=None, seen=[(1, "overtaking")], path="protocol", **group)
    tell("PROCESS", "resume", seen=[(1, "overtaking"), (2, "queued")], path="sql", **group)
    tell("EVENT", stream="a", version=1, offset=0)
    tell("EVENT", "second event", stream="a", version=2, offset=1)
    tell("STREAM", "stream", stream="a", version=1, versions=[1, 2], log_start=0)
    tell("STREAM", "removed stream", stream="a", version=1, versions=None, log_start=1)
    tell("TRIM", "trim", partition=IN, offset=1)
    tell_jobs(story)
    tell_tiering(story)
    mirror = tell_mirror(story)
    groups = {"readers": INPUT, EXACTLY_ONCE_GROUP: INPUT, "auditors": OUTPUT}
    tell(
        "AUDIT",
        "audit",
        dead_letters={"poison"},
        append_times={"published": 1000},
        attempts=attempts_of_jobs(),
        id_counts=[("", 2, 2), ("ann", 0, 0)],
        sink_rows=[(0, "row")],
        mirror=mirror,
        groups=groups,
        drained=story.now,
        logs={
            IN: Log(1, 6, {1: "old", 2: "a", 3: "published", 4: "b", 5: "c"}),
            OUT: Log(0, 7, outputs),
            LEDGER: Log(0, 4, ENTRIES),
            ROWS: Log(0, 1, {0: "row"}),
            JOBS: Log(0, 2, {0: "job", 1: "poison"}),
            STATE: Log(0, 3, {1: "second of k", 2: "only of l"}, is_compacted=True),
            BRIEF: Log(1, 1, {}, retention=10),
        },
    )
    return story


def change(name, **facts):
    return lambda story: story.change(name, **facts)


def observe(name, partition, start, end):
    return lambda story: story.named[name].bounds.update({partition: (start, end)})


def store(partition, records):
    """Changes the audited log; None removes a record."""

    def doctor(story):
        logs = story.named["audit"].logs
        merged = {**logs[partition].records, **records}
        logs[partition] = logs[partition]._replace(records={offset: value for offset, value in merged.items() if value})

    return doctor


def forget_attempt(*facts):
    return lambda story: story.named["audit"].attempts.remove(attempt(*facts))


def invent_attempt(*facts):
    return lambda story: story.named["audit"].attempts.append(attempt(*facts))


def mirrored(name, key, *rows):
    """Replaces the records of a key in a snapshot of the mirror; None is a tombstone."""
    records = [(0, offset, value) for offset, value in enumerate(rows)]
    return lambda story: story.named[name].mirror.records.update({key: records})


def tier(name, **fields):
    return lambda story: story.change(name, tiers={IN: story.named[name].tiers[IN]._replace(**fields)})


def tell(kind, **facts):
    return lambda story: story.tell(kind, **facts)


def move(name, before):
    """Makes an operation happen just before another."""
    return lambda story: story.change(
        name, began=story.named[before].began - 0.2, ended=story.named[before].began - 0.1
    )


def both(*doctors):
    return lambda story: [doctor(story) for doctor in doctors]


DOCTORED = {
    rules.check_mirror_equals_table: {
        "an old version is last": mirrored("mirror", "k", row("insert")),
        "a row ends in a tombstone": mirrored("mirror", "k", row("blocked insert", id=3), None),
        "a row has no record": lambda story: story.named["audit"].mirror.records.clear(),
        "a tombstone is compacted before its value": mirrored("audit", "gone", row("last round", id=8)),
        "a record is never relayed": change("audit", mirror=Mirror({"k": row("insert")}, {}, unrelayed=1)),
    },
    rules.check_mirror_order: {
        "a trigger's change overtakes its cause": mirrored("lagging", "k", row("insert", version=2), row("insert")),
        "a record is repeated": mirrored("audit", "k", row("insert"), row("insert")),
        "a later statement overtakes": mirrored("mirror", "k", row("update", id=3), None, row("insert")),
        "a record of the last round is late": mirrored("mirror", "k", row("insert"), row("last round", id=9)),
        "a tombstone in another partition": lambda story: story.named["mirror"]
        .mirror.records["k"]
        .append((1, 2, None)),
    },
    rules.check_mirror_omits_rollbacks: {
        "a superseded record": mirrored("lagging", "k", row("undone", id=2), None),
        "the last record": change("blocked insert", outcome="failed"),
    },
    rules.check_lastval: {
        "the ID of the record": change("insert", serials=(1, 700)),
        "before a rollback": change("undone", serials=(2, 701)),
    },
    rules.check_erasures: {
        "a trace": tell("ERASE", record_key="k", traces=[("k", 7)], keeps_neighbour=True),
        "a lost neighbour": tell("ERASE", record_key="k", traces=[], keeps_neighbour=False),
        "an erased job runs": lambda story: [
            story.tell("ERASE", record_key="k", traces=[], keeps_neighbour=True),
            story.tell("SEE_CUSTOMERS", keys=["k"], is_cached=False),
        ],
        "a cache keeps the key": lambda story: [
            story.tell("ERASE", record_key="k", traces=[], keeps_neighbour=True),
            story.tell("SEE_CUSTOMERS", at=story.now + 60, keys=["k"], is_cached=True),
        ],
    },
    rules.check_extended_leases: {
        "an early delivery": lambda story: [
            story.tell("EXTEND", record_key="k", lease_end=30),
            story.tell("SEE_CUSTOMERS", keys=["k"], taken_at={"k": 29}, is_cached=False),
        ]
    },
    rules.check_members_do_not_expire_early: {
        "a live member": lambda story: [
            story.tell("HEARTBEAT", member="m", timeout=6, outcome=outcome) for outcome in ("OK", "failed")
        ]
    },
    rules.check_intruders_are_denied: {"an intruder is admitted": change("attempt", is_denied=False)},
    rules.check_no_unexpected_errors: {"an error": tell("ERROR", text="offset 1 is below the log start offset")},
    rules.check_end_offsets: {
        "ListOffsets falls in a failover": observe("during", IN, 0, 7),
        "the view falls without a failover": observe("last", OUT, 0, 8),
        "the end is below the log start": observe("late", BRIEF, 2, 1),
        "the end is below an acknowledged record": observe("early", IN, 0, 2),
        "the end is below that of the previous round": lambda story: story.named["baseline"].logs.update(
            {OUT: Log(0, 10, {})}
        ),
    },
    rules.check_offsets_are_stable: {
        "a delivered offset is reused": change("read during", seen=[(3, "published"), (4, "unreplicated")]),
        "an offset is acknowledged twice": change("b", offset=2),
        "a record of the previous round changes": change("read during", seen=[(1, "a")]),
    },
    rules.check_acknowledged_means_replicated: {
        "a write": change("timed out", outcome="OK"),
        "a transaction": change("transaction", began=31, ended=39),
        "the retry of a commit": change("commit", outcome=None, began=31, ended=33),
    },
    rules.check_delivered_means_replicated: {"an acks=1 record": change("read during", seen=[(4, "unreplicated")])},
    rules.check_no_aborted_reads: {
        "aborted": change("outputs", seen=[(0, "t1<a")]),
        "still open": change("transaction", began=90, ended=91),
    },
    rules.check_registers: {
        "a stale value": change("get", value="initial"),
        "an overwritten value returns": change("lost put", outcome="OK"),
        "a rejected write is visible": change("lost put", outcome="failed"),
        "a value from the future": change("put", began=90, ended=91),
        "a lost offset commit": change("committed", value=2),
    },
    rules.check_truncation_is_visible: {
        "the epoch stays": change("new epochs", epochs={IN: 5}),
        "the epoch falls": tell("EPOCHS", epochs={IN: 999}, ends={IN: 6}),
        "the old epoch ends too late": change("new epochs", ends={IN: 5}),
        "the epoch stays in a restore": both(tell("RESTORE"), tell("EPOCHS", epochs={IN: 1000}, ends={IN: 6})),
    },
    rules.check_frozen_broker_blocks_nothing: {"the probe fails": change("probe", outcome="failed")},
    rules.check_nothing_is_lost: {
        "an acknowledged record": store(JOBS, {0: None}),
        "a record of the previous round": store(IN, {1: None}),
        "a record whose offset was not reported": both(
            store(IN, {3: None}), *(change(name, seen=[(2, "a")]) for name in ("first read", "read during", "consume"))
        ),
        "an acks=1 record without a failover": change("unreplicated", began=42, ended=43),
        "the latest record of a key": store(STATE, {2: None}),
        "the latest of two records of a key": store(STATE, {0: "first of k", 1: None}),
    },
    rules.check_removal_is_justified: {
        "DeleteRecords removes too much": change("trim", offset=0),
        "retention comes too soon": observe("early", BRIEF, 1, 1),
    },
    rules.check_no_duplicates: {
        "a duplicate": store(IN, {6: "b"}),
        "an older one again": store(IN, {6: "old"}),
        "a record from nowhere": store(IN, {6: "ghost"}),
    },
    rules.check_order: {
        "stored out of order": store(IN, {2: "b", 4: "a"}),
        "delivered out of order": change("second read", seen=[(5, "c"), (4, "b")]),
        "delivered again": change("second read", start=5),
        "a gap at the beginning": change("second read", seen=[(5, "c")]),
        "a gap in the middle": change("consume", seen=[(2, "a"), (4, "b")]),
    },
    rules.check_every_group_gets_everything: {
        "a record is missed": change("second read", start=5, seen=[(5, "c")]),
        "a transaction is missed": change("outputs", group=None),
        "consume() repeats a record": change("read during", group=EXACTLY_ONCE_GROUP),
    },
    rules.check_transactions: {
        "a committed one is lost": store(OUT, dict.fromkeys(range(6))),
        "one with an unknown outcome is torn": tell("TRANSACTION", outcome=None, values=["t5<c", "t6<d"]),
        "an aborted one is stored": store(OUT, {0: "t1<a"}),
        "an input has two outputs": both(store(OUT, {0: "t1<a"}), change("aborted", outcome="OK")),
        "an input has no output": both(store(OUT, {5: None}), change("transaction", values=["t2<a"])),
    },
    rules.check_delays: {
        "a record is early": change("published", deliver_at=1001),
        "a cancelled record is delivered": change("audit", append_times={"cancelled": 2000}),
    },
    rules.check_connectors: {
        "a row is lost": both(store(ROWS, {0: None}), change("audit", sink_rows=[])),
        "a row is published twice": both(store(ROWS, {1: "row"}), change("audit", sink_rows=[(0, "row"), (1, "row")])),
        "a record is not stored": change("audit", sink_rows=[]),
        "a record is stored twice": change("audit", sink_rows=[(0, "row")] * 2),
    },
    rules.check_tasks_have_one_owner: {
        "a task is assigned before it is released": change("second owner", tasks={("0", 0): 26})
    },
    rules.check_streams_counts: {
        "a record is not counted": change("counts", totals=[("tea", 3, 2, 2)]),
        "state is lost": change("counts", totals=[("tea", 3, 3, 2)]),
        "a count is repeated": change("counts", totals=[("tea", 3, 4, 3)]),
    },
    rules.check_queue: {
        "a record is acknowledged twice": change("late ack", outcome="OK"),
        "a job comes back": tell("TAKE", jobs={(0, 0): 3}),
        "a late worker succeeds": both(change("late ack", outcome="OK"), change("ack", outcome="failed")),
        "a job is lost": change("audit", dead_letters=set()),
    },
    rules.check_key_order: {
        "a direct append overtakes the outbox": change("overtaking", path="sql"),
        "a protocol overtakes a direct append": store(LEDGER, {0: "overtaking", 1: "direct"}),
    },
    rules.check_shared_groups: {
        "the group starts again": change("resume", seen=[(0, "direct")]),
        "the group skips a record": change("resume", seen=[(3, "flushing")]),
        "the group loses its position": tell("LOST", lifetime=("billing", 0, 1)),
    },
    rules.check_event_streams: {
        "the first event is missing": change("stream", versions=[2]),
        "the last event is missing": change("stream", versions=[1]),
        "a retained event cannot be read": change("removed stream", log_start=0),
        "a version is taken twice": change("second event", version=1),
    },
    rules.check_retries: {
        "a backoff is cut short": change("retry", delay=60),
        "a job is redriven twice": tell("ACK", jobs={(0, 1): 1}, queue=rules.RETRYING_QUEUE),
        "a dead letter is never redriven": change("ack after retry", jobs={(0, 0): 1}),
    },
    rules.check_jobs: {
        "a job is lost": change("ack a3", outcome="failed"),
        "a job is cancelled in both queues": change("ack a3", kind="CANCEL_JOB", value="a3", **UNORDERED),
        "a job is acknowledged twice": change("retry a1", kind="ACK"),
        "a job comes back": move("ack a1", before="take a1 again"),
        "a job is published twice": change("take a3", places=[("a3", (0, 2)), ("a3", (0, 9))]),
        "an aborted job is delivered": change("a2", outcome="failed"),
        "a delayed job is early": change("a2", deliver_at=5001),
        "a job has another ID": change("take a1 again", ids={"a1": -1}),
    },
    rules.check_order_per_key: {
        "a job overtakes a retry": both(move("take a2", before="take a1"), change("ack a2", outcome=None)),
        "a job overtakes a redriven one": both(move("take a3", before="take a1 again"), change("ack a3", outcome=None)),
        "a redriven job joins a running one": move("take a1 again", before="ack a2"),
    },
    rules.check_limit_per_key: {"a third job of a key is leased": move("take the rest", before="ack within the limit")},
    rules.check_job_history: {
        "a completion is missing": forget_attempt(LIMITED, "a1", 1, "completed"),
        "a failure is missing": forget_attempt(ORDERED, "a1", 2, "failed"),
        "a cancellation is missing": forget_attempt(UNORDERED, "a3", 1, "cancelled"),
        "an attempt has two ends": invent_attempt(UNORDERED, "a2", 1, "expired"),
        "a dead job is completed": invent_attempt(ORDERED, "b1", 2, "completed"),
        "a job that ran is cancelled": invent_attempt(LIMITED, "b1", 1, "cancelled"),
    },
    rules.check_cancellation: {
        "a cancelled job is delivered": change("take all", jobs={"a3": 1}),
        "a running job is cancelled": change("late cancel", outcome="OK"),
        "a completed job is cancelled": tell("CANCEL_JOB", value="a2", **ORDERED),
    },
    rules.check_dead_letters: {
        "another job is redriven": change("redrive", jobs={"b1"}),
        "a discarded job returns": change("discard", jobs={"a1"}),
        "a job that is not dead is discarded": change("discard", jobs={"b1", "a2"}),
    },
    rules.check_schedules: {
        "a run is repeated": change("take a3", places=[("run", (1, 0))]),
        "a run is lost": both(
            *(change(name, places=[]) for name in ("take all", "first take", "take within the limit"))
        ),
    },
    rules.check_job_states: {
        "a waiting job is completed": change("waiting", state="completed"),
        "a waiting job is unknown": change("waiting", state="unknown"),
        "a cancelled job is waiting": change("is cancelled", state="waiting"),
        "a completed job is dead": change("completed", state="dead"),
    },
    rules.check_leases: {
        "a leased job is delivered": move("take a1", before="retry a1"),
        "a leased job is waiting": change("running", state="waiting"),
        "a valid receipt is rejected": change("ack all", outcome="failed"),
        "a stale receipt is accepted": both(change("first take", lease=0), move("take a1", before="retry a1")),
    },
    rules.check_attempts: {
        "an attempt is not counted": change("take a1", jobs={"a1": 1}),
        "an attempt is counted twice": change("take a1", jobs={"a1": 3}),
        "a release is counted": change("retry a1", kind="RELEASE"),
        "a delay is cut short": change("retry a1", delay=60),
    },
    rules.check_deliveries_are_wanted: {
        "a batch is too large": change("take all", limit=3),
        "a paused queue delivers": lambda story: story.tell("PAUSE", at=0, until=story.now, **ORDERED),
    },
    rules.check_replays: {
        "another record": change("replay", seen=[(0, "older"), (1, "a")]),
        "another aborted record": change("second uncommitted replay", seen=[(0, "t2<a")]),
        "a gap": change("replay", seen=[(0, "older"), (2, "a")]),
        "a gap at the log start offset": change("replay", seen=[(1, "old")]),
        "a gap after the log start offset": change("trimmed replay", seen=[(2, "a")]),
        "an aborted record is skipped": change("second uncommitted replay", seen=[(2, "t2<a")]),
        "an aborted record is delivered": change("uncommitted replay", isolation=COMMITTED),
        "a record is repeated": change("trimmed replay", seen=[(1, "old"), (1, "old")]),
        "a backup lacks its oldest record": change("backup", seen=[(1, "old")]),
        "a backup reads nothing": change("backup", seen=[]),
    },
    rules.check_timestamp_lookups: {
        "a later match": change("lookup", offset=2),
        "no match": change("lookup", offset=-1),
        "an earlier timestamp": change("lookup", offset=0),
    },
    rules.check_recycled_topics: {
        "a deleted record returns": change("recycle", values=["deleted", "new"]),
        "a new record is missing": change("recycle", values=[]),
    },
    rules.check_objects_cover_the_log: {
        "a gap": tier("tiers", objects=[[0, 2, 10, 1], [3, 4, 20, 2], [4, 5, 40, 4]]),
        "an overlap": tier("tiers", objects=[[0, 2, 10, 1], [1, 4, 20, 2], [4, 5, 40, 4]]),
        "the first object is missing": tier("tiers", objects=[[2, 4, 30, 3], [4, 5, 40, 4]]),
        "an object below S is kept": tier("tiers", start=2),
        "U is beyond the objects": tier("tiers", remote_end=6),
        "L is beyond U": tier("tiers", local_start=6, offloaded_bytes=7),
        "remote_bytes": tier("tiers", remote_bytes=30),
        "offloaded_bytes": tier("tiers", offloaded_bytes=7),
    },
    rules.check_start_offsets: {
        "S falls": tier("last tiers", start=0),
        "L falls": tier("last tiers", local_start=1),
        "L falls when a broker is killed": lambda story: setattr(story.named["crash"], "name", "kill"),
    },
    rules.check_copies_write_nothing: {
        "a deletion": change("copy", writes=[("DELETE", "stored", None)]),
        "it becomes the owner": change("copy", state="owner"),
    },
    rules.check_deletion_delay: {
        "too early": change("deletion", due=1000),
        "an object that is still needed": change("deletion", due=None),
    },
    rules.check_bucket: {
        "a stored object is missing": change("inventory", bucket={}),
        "an object has another size": change("inventory", stored={"stored": 11}),
        "an object is forgotten": change("inventory", named={"stored"}),
        "no restore explains an object": change("inventory", discarded=set()),
    },
    rules.check_damage_is_explained: {
        "before the corruption": change("damage", began=1, ended=2),
        "long after it": change("damage", began=1000, ended=1001),
    },
    rules.check_last_copy_is_kept: {
        "offloaded after the mistake": change("losses", lost=[("local", (7, 0), 2, 4)]),
        "offloaded in part after the mistake": change("losses", local_starts={(7, 0): 1}),
        "offloaded to another store": change("losses", local_starts={}),
    },
    rules.check_transactional_id_counts: {"an expiry was not counted": change("audit", id_counts=[("", 2, 1)])},
    rules.check_tiering_happened: {"nothing was deleted": change("totals", counts=dict(uploaded=3, deleted=0))},
}


@pytest.mark.parametrize("check", rules.ALWAYS + rules.AFTER_DRAIN)
def test_a_valid_history_is_accepted(check):
    assert DOCTORED[check], "every invariant needs a history that it rejects"
    check(faultless_story().history())


@pytest.mark.parametrize(
    "check, doctor",
    [
        pytest.param(check, doctor, id=f"{check.__name__}: {name}")
        for check, doctors in DOCTORED.items()
        for name, doctor in doctors.items()
    ],
)
def test_a_corrupted_history_is_rejected(check, doctor):
    story = faultless_story()
    doctor(story)
    with pytest.raises(AssertionError):
        check(story.history())


def test_growth_is_explained_by_kind_of_space_and_by_table():
    sizes = [
        {
            "flat": TableSize(50, 0, 0),
            "leaking": TableSize(number, 0, number),
            "shrinking": TableSize(0, 0, 9 - number),
            "bloating": TableSize(0, number / 10, 0),
        }
        for number in range(9)
    ]
    assert explain_growth(sizes) == [
        "growth of all tables: live rows from 54.0 to 57.0 MiB, unused space from 0.4 to 0.7 MiB,"
        " indexes from 9.0 to 9.0 MiB",
        "tables that grew most: leaking from 8.0 to 14.0 MiB, bloating from 0.4 to 0.7 MiB, flat from 50.0 to 50.0 MiB",
    ]


def test_steady_growth_of_a_resource_is_reported_but_a_filling_cache_and_a_spike_are_not():
    flat = [Sample(min(20 + 10 * number, 80), 40, 300 if number == 28 else 30) for number in range(30)]
    assert find_growth(flat) == []
    leaking = [sample._replace(broker_memory=20 + number) for number, sample in enumerate(flat)]
    assert find_growth(leaking) == ["broker_memory grew from 34.5 to 44.5"]
