"""The invariants of combined.py (C1 to C53). Each is a function that raises AssertionError, with the evidence, for a history.

A history covers one round. The outcome of an operation is "OK", "failed" (it certainly had no effect) or None (unknown).
A partition is (topic, number). A value identifies a payload, and no two writes have the same one.

    WRITE       client, partition, serial, value, record_key, offset (None: not reported), acks ("all" or "1");
                in LEDGER also its path: "outbox", "sql" (a function that appends directly) or "protocol"
    CANCEL      value of a WRITE that has a deliver_at (Unix ms); OK: cancelled, failed: too late
    TRANSACTION values; OK: committed, failed: aborted. The value of an output is "LABEL<INPUT VALUE@INPUT OFFSET",
                followed by "/GROUP" for the transformers that use libpgcursus
    READ        client, group (None: no group), partition, start (None: not known), seen [(offset, value)]
    BOUNDS      source ("ListOffsets", or "view" for the primary's own log), bounds {partition: (log start, end)}
    TRIM        partition, offset: DeleteRecords
    SET, GET    register, value: a key of the bucket, or the committed offset of a group
    TAKE, ACK   jobs, as in queue_rules.py; queue (None, or RETRYING_QUEUE, whose dead letters are redriven).
                A TAKE `is_volatile` if it commits asynchronously
    RETRY       jobs, and the least `delay` in seconds before their next attempt
    ENQUEUE     value, record_key, path ("outbox", "protocol" or "schedule"), id, deliver_at: a job of TASKS.
                In its queues, jobs are named by their values, and a TAKE also has places [(value, (number, offset))],
                ids {value: ID}, its lease in seconds, the `limit` on its jobs, and the time `at` which it ended (Unix ms)
    RELEASE, REJECT   jobs, queue. In the queues of TASKS, these and ACK and RETRY also have their `take`
                and a `delay`. A RELEASE may be postpone(), and a REJECT isolate() or a retry() on the last attempt
    RUN_NOW     queue, jobs {value}: run_job_now()
    PAUSE       queue: it was paused from its beginning to its end
    CANCEL_JOB  queue, value; OK: cancelled, failed: too late
    REDRIVE, DISCARD  queue, jobs {value}; OK: all were dead letters, failed: none was
    STATUS      queue, value, state: the result of job_status()
    PROCESS     lifetime (group, first offset, number), path, seen: records of LEDGER whose offsets the group commits
    LOST        lifetime: a client was told that the group has no position
    EVENT       stream, version, offset
    STREAM      stream, version, versions (None: an error): a read from that version; the log_start afterwards
    OWN         member, tasks {active task: when it was assigned}: a heartbeat that reported them as owned
    HEARTBEAT   member, its session timeout in seconds; failed: the member had been removed
    COUNTS      totals [(word, occurrences, committed counts, greatest count)] of the Kafka Streams application
    EPOCHS      epochs {partition: leader epoch}, and ends {partition: end offset of the previously observed epoch}
    OUTAGE      from its beginning to its end the synchronous standby confirmed nothing
    FAILOVER, RESTORE, and other faults
    PROBE       a write through another broker while one is frozen
    ATTEMPT     text, is_denied: a request of an intruder
    RULES       ACL entries or a policy were replaced
    REPLAY      client, partition, isolation, start, seen, times {offset: timestamp}: a read of a tiered topic's history.
                One that must reach an `end` also has the log_start of its own database afterwards
    LOOKUP      partition, timestamp, offset (-1: none); witness: the offset of a record that matches
    RECYCLE     values: a read of a topic that was deleted or truncated, and has since been `written` those values
    TIERS       tiers {partition: Tiers}
    DELETE      object, due (when its deletion delay ends; None: not within the run): a request that the store received
    COPY        state, writes [request]: a copy of the database has used the store
    CORRUPTION  from its beginning to its end the store may have corrupted responses, or lacked objects
    DAMAGED     a client was told that an object is missing or corrupt
    INVENTORY   bucket {key: size}; the keys `named` by the table, its stored {key: size}, and those `discarded` by a restore
    LOSSES      lost [(key, (log ID, number), start, end)]: the offloaded ranges whose object is missing or changed, and the
                local_starts {(log ID, number): offset} when objects were destroyed, if the operator has not restored them yet
    TOTALS      counts {stage: objects, fault: the records that its copy of the database has read} of the whole run
    ERASE       record_key; the `traces` that the tables then had, and whether the record beside it stayed (keeps_neighbour)
    SEE_CUSTOMERS  keys that a worker or a broker's consumer has received; the second may come from a cache (is_cached),
                and the first has taken_at {key: PostgreSQL's time}
    EXTEND      record_key of a job whose lease was extended to lease_end, a time of PostgreSQL, while an erasure had locked its queue
    MODIFY      label, name, parameters: a statement on the mirrored table, which `returned` at that time (None: it did not).
                OK: committed, failed: rolled back. An insert has serials (the row's serial value, lastval() afterwards)
    MIRROR      mirror: a Mirror
    ERROR       a response that no fault explains
    BASELINE, AUDIT   the state before and after the round: logs {partition: Log}, registers {register: value},
                dead_letters {value}, append_times {value: Unix ms} of delayed records,
                sink_rows [(offset, value)] that the sink connector has stored, mirror (a Mirror),
                attempts [(queue, (partition number, offset), ID, attempt, outcome)] of TASKS,
                id_counts [(principal, stored number, real number)] of unexpired transactional ids,
                groups {group: topic}, and the time by which the groups had `drained` their topics

A WRITE or SET that `may_repeat` may have been resent by the client library, so it may take effect twice, or late.
An operation with a `change` must reach the standby before it is acknowledged. Attempts at the same change share its value.
"""

import bisect
import collections
import itertools
import math
import typing

import queue_rules
from history import History, Latest, by

INPUT, OUTPUT, QUEUE = "events", "results", "jobs"
DELAYED = "reminders"
PACKED = "clicks"
LEDGER = "ledger"
CONNECTED = "rows"  # between the source connector and the sink connector
EXACTLY_ONCE_GROUP = "sql-workers"
LIBRARY_TRANSFORMERS = "library-transformers"
PLAIN_QUEUE, RETRYING_QUEUE = "queue-workers", "retrying-workers"
TASKS = "tasks"
ORDERED_QUEUE, UNORDERED_QUEUE, LIMITED_QUEUE = JOB_QUEUES = "ordered-workers", "unordered-workers", "limited-workers"
MAX_RUNNING_PER_KEY = 2  # in LIMITED_QUEUE
COMMITTED, UNCOMMITTED = "read_committed", "read_uncommitted"


class Log(typing.NamedTuple):
    """A partition as the primary has it, without markers and without the records of aborted transactions."""

    start: int
    end: int
    records: dict  # offset -> value
    retention: float = math.inf  # seconds
    is_compacted: bool = False


class Tiers(typing.NamedTuple):
    """A tiered partition as the primary has it. The offsets are S, L and U of docs/internals/tiered-storage.md."""

    start: int
    local_start: int
    remote_end: int  # None: it has no objects
    remote_bytes: int
    offloaded_bytes: int
    objects: list  # (base offset, end offset, size, byte count) of the stored ones, in order


class Mirror(typing.NamedTuple):
    """A table with an outbox and its compacted topic, in one snapshot. combined_mirror.py describes the rows."""

    rows: dict  # key -> row
    records: dict  # key -> [(partition number, offset, row or None for a tombstone)], in order
    unrelayed: int = 0  # records of the topic that are still in the outbox


def baseline(history):
    return history.of("BASELINE")[0]


def audit(history):
    return history.of("AUDIT")[0]


def offsets_by_value(log):
    return {value: offset for offset, value in log.records.items()}


def must_survive(history):
    """The acknowledged writes, except those with acks=1 that a failover may have taken back, and cancelled ones."""
    last_failover = max((failover.ended for failover in history.of("FAILOVER")), default=-math.inf)
    cancelled = {cancel.value for cancel in history.of("CANCEL", outcome=None) if cancel.outcome != "failed"}
    writes = [write for write in history.of("WRITE") if write.value not in cancelled]
    return [write for write in writes if write.acks == "all" or write.began > last_failover]


# ---- invariants that hold at every moment -----------------------------------------------------------


def check_no_unexpected_errors(history):
    """C1: faults cause timeouts and retriable errors only"""
    errors = history.of("ERROR")
    assert not errors, errors[0]


def check_end_offsets(history):
    """C2: the end offset never falls, and is never below the log start offset or an acknowledged record"""
    failovers = history.of("FAILOVER")
    written = collections.defaultdict(list)
    for partition, log in baseline(history).logs.items():
        written[partition].append((-math.inf, log.end))
    for write in history.of("WRITE"):
        if write.acks == "all" and write.offset is not None:
            written[write.partition].append((write.ended, write.offset + 1))

    def check(observations):
        for partition, lengths in written.items():
            known = Latest(lengths + [(o.ended, o.bounds[partition][1]) for o in observations])
            for o in observations:
                start, end = o.bounds[partition]
                where = f"{o.source} at {o.began:.3f}: the end offset of {partition} is {end}"
                assert end >= start, f"{where}, below the log start offset {start}"
                assert end >= known.before(o.began), f"{where}, but it was {known.before(o.began)} before"

    sources = by("source", history.of("BOUNDS"))
    check(sources["ListOffsets"])
    # The view includes records that are not replicated, so each primary is checked by itself.
    primaries = collections.defaultdict(list)
    for o in sources["view"]:
        if not any(failover.began < o.ended and o.began < failover.ended for failover in failovers):
            primaries[sum(failover.began < o.began for failover in failovers)].append(o)
    for observations in primaries.values():
        check(observations)


def claims(history):
    """(partition, offset, value, operation) for everything that a client was told and may rely on."""
    for partition, log in baseline(history).logs.items():
        for offset, value in log.records.items():
            yield partition, offset, value, "the previous round"
    for read in history.of("READ", outcome=None):
        for offset, value in read.seen:
            yield read.partition, offset, value, read
    for write in must_survive(history):
        if write.offset is not None:
            yield write.partition, write.offset, write.value, write


def check_offsets_are_stable(history):
    """C3: an offset that was delivered or acknowledged never shows another record"""
    known = {}
    for partition, offset, value, operation in claims(history):
        first, witness = known.setdefault((partition, offset), (value, operation))
        assert first == value, f"offset {offset} of {partition} is {first} in {witness}\nand {value} in {operation}"


def check_acknowledged_means_replicated(history):
    """C4: nothing is acknowledged that the synchronous standby lacks"""
    changes = by("change", [o for o in history.operations if o.change])
    for outage in history.of("OUTAGE"):
        for attempts in changes.values():
            began = min(attempt.began for attempt in attempts)
            for attempt in attempts:
                assert not (
                    attempt.outcome == "OK" and outage.began < began and attempt.ended < outage.ended
                ), f"{attempt}\nwas acknowledged during {outage}"


def check_delivered_means_replicated(history):
    """C5: no consumer gets a record that the synchronous standby lacks"""
    writes = {write.value: write for write in history.of("WRITE", outcome=None)}
    for outage in history.of("OUTAGE"):
        for read in history.of("READ", outcome=None):
            if outage.began < read.ended < outage.ended:
                for offset, value in read.seen:
                    assert (
                        value not in writes or writes[value].began < outage.began
                    ), f"{read.client} got offset {offset} of {writes[value]}\nduring {outage}"


def check_no_aborted_reads(history):
    """C6: no consumer gets a record of a transaction that was aborted or had not begun to commit"""
    transactions = {value: o for o in history.of("TRANSACTION", outcome=None) for value in o.values}
    for read in history.of("READ", outcome=None):
        for _, value in read.seen:
            transaction = transactions.get(value)
            assert not transaction or (
                transaction.outcome != "failed" and transaction.began < read.ended
            ), f"{read.client} got {value} of {transaction}"


def check_truncation_is_visible(history):
    """C7: leader epochs never fall; after a failover or restore they rise, and the old one ends where the logs diverge"""
    observations = history.of("EPOCHS")
    for before, after in zip(observations, observations[1:]):
        cuts = [o for o in history.of("FAILOVER", "RESTORE") if before.ended < o.began and o.ended < after.began]
        for partition, epoch in before.epochs.items():
            change = f"the leader epoch of {partition} went from {epoch} to {after.epochs[partition]}"
            assert after.epochs[partition] >= epoch, change
            for cut in cuts:
                assert after.epochs[partition] > epoch, f"{change} across {cut}"
                # Records written after the cut belong to a later epoch.
                for write in history.of("WRITE"):
                    if write.partition == partition and write.began > cut.ended and write.offset is not None:
                        assert (
                            after.ends[partition] <= write.offset
                        ), f"{change}, and the old one ends at {after.ends[partition]}, but after {cut} came {write}"


def check_frozen_broker_blocks_nothing(history):
    """C8: partitions become writable while the broker that held them is still frozen"""
    for probe in history.of("PROBE", outcome=None):
        assert probe.outcome == "OK", probe


# ---- invariants that hold once all requests have ended and the consumers have caught up -------------


def check_registers(history):
    """C9: a read of a key or of a committed offset returns the latest acknowledged write, or a concurrent one"""
    sets = by("register", history.of("SET", outcome=None))
    initial = baseline(history).registers
    for register, gets in by("register", history.of("GET")).items():
        # value -> (began, the last moment at which it may have taken effect) of each write
        spans = collections.defaultdict(list, {initial.get(register): [(-math.inf, -math.inf)]})
        for o in sets[register]:
            if o.outcome != "failed":
                spans[o.value].append((o.began, o.ended if o.outcome == "OK" and not o.may_repeat else math.inf))
        overwritten = Latest((o.ended, o.began) for o in sets[register] if o.outcome == "OK")
        for get in gets:
            latest = overwritten.before(get.began)
            assert any(
                began < get.ended and (latest is None or ended >= latest) for began, ended in spans[get.value]
            ), f"{get} is stale or was never written; the latest write was {[o for o in sets[register] if o.began == latest]}"


def check_nothing_is_lost(history):
    """C10: every record that was acknowledged or delivered is in the log, unless retention or compaction removed it"""
    logs = audit(history).logs
    for partition, offset, value, operation in claims(history):
        log = logs[partition]
        found = log.records.get(offset)
        is_removed = offset < log.start or (log.is_compacted and found is None and offset < log.end)
        assert (
            found == value or is_removed
        ), f"offset {offset} of {partition} has {found}, but had {value} in {operation}"
    for partition, writes in by("partition", must_survive(history)).items():
        log, stored = logs[partition], offsets_by_value(logs[partition])
        if log.is_compacted:
            # A write with an unknown outcome supersedes others too, if it was stored.
            keys = {write.value: write.record_key for write in history.of("WRITE", outcome=None)}
            newest = {keys.get(value): offset for offset, value in sorted(log.records.items())}
            for write in writes:
                assert newest.get(write.record_key, -1) >= write.offset, f"compaction lost {write}"
        elif log.start <= baseline(history).logs[partition].end:
            for write in writes:
                assert write.value in stored, f"the log lacks {write}"


def check_removal_is_justified(history):
    """C11: the log start offset passes only records that DeleteRecords named or whose retention has expired"""
    trims = by("partition", history.of("TRIM", outcome=None))
    writes = by("partition", must_survive(history))
    for partition, log in audit(history).logs.items():
        allowed = max([baseline(history).logs[partition].start] + [trim.offset for trim in trims[partition]])
        if log.retention == math.inf:
            assert log.start <= allowed, f"the log start offset of {partition} is {log.start}, beyond {allowed}"
            continue
        starts = Latest((o.ended, o.bounds[partition][0]) for o in history.of("BOUNDS"))
        for write in writes[partition]:
            start = starts.before(write.began + log.retention) or 0
            assert (
                write.offset >= start or write.offset < allowed
            ), f"the log start offset was {start} too soon after {write}"


def check_no_duplicates(history):
    """C12: the log has each record once, and only records that were written"""
    written = {write.value for write in history.of("WRITE", outcome=None) if write.outcome != "failed"}
    written.update(value for o in history.of("TRANSACTION", outcome=None) for value in o.values)
    repeatable = {write.value for write in history.of("WRITE", outcome=None) if write.may_repeat}
    stored = {}
    for partition, log in audit(history).logs.items():
        older = baseline(history).logs[partition].records
        for offset, value in sorted(log.records.items()):
            place = partition, offset
            first = stored.setdefault(value, place)
            if older.get(offset) != value:
                assert value in written, f"no client wrote {value}, which is at {place}"
                assert first == place or value in repeatable, f"{value} is at {first} and at {place}"


def check_order(history):
    """C13: a producer's records are stored in order, and a consumer gets them in order and without gaps"""
    logs = audit(history).logs
    for partition, writes in by("partition", [write for write in history.of("WRITE") if not write.deliver_at]).items():
        stored = offsets_by_value(logs[partition])
        for own in by("client", [write for write in writes if write.value in stored and not write.may_repeat]).values():
            own.sort(key=lambda write: write.serial)
            for first, second in zip(own, own[1:]):
                assert stored[first.value] < stored[second.value], f"{first}\nis stored after {second}"
    offsets = {partition: sorted(log.records) for partition, log in logs.items()}
    for read in history.of("READ", outcome=None):
        seen, stored = [offset for offset, _ in read.seen], offsets[read.partition]
        start = seen[0] if read.start is None else read.start
        assert seen == sorted(set(seen)) and seen[0] >= start, f"out of order: {read}"
        skipped = set(stored[bisect.bisect_left(stored, start) : bisect.bisect_left(stored, seen[-1])]) - set(seen)
        assert not skipped, f"offset {min(skipped)} was skipped by {read}"


def check_every_group_gets_everything(history):
    """C14: every acks=all record and every committed transaction reaches every live group; consume() gets it once"""
    due = collections.defaultdict(dict)  # topic -> value -> operation
    for write in must_survive(history):
        due[write.partition[0]][write.value] = write
    drained = audit(history).drained
    for transaction in history.of("TRANSACTION"):
        if transaction.began < drained:  # a later one transformed a write that arrived after its timeout
            due[OUTPUT].update(dict.fromkeys(transaction.values, transaction))
    reads = by("group", history.of("READ", outcome=None))
    for group, topic in audit(history).groups.items():
        missed = due[topic].keys() - {value for read in reads[group] for _, value in read.seen}
        assert not missed, f"group {group} never got {len(missed)} records, such as {due[topic][min(missed)]}"
    consumed = {}
    for read in reads[EXACTLY_ONCE_GROUP]:
        for record in read.seen if read.outcome == "OK" else ():
            assert (
                consumed.setdefault(record, read) is read
            ), f"{record} was consumed by {consumed[record]}\nand by {read}"


def check_transactions(history):
    """C15: a transaction is stored whole or not at all, as its client was told, and each input has exactly one output"""
    logs = audit(history).logs
    outputs = {value for (topic, _), log in logs.items() if topic == OUTPUT for value in log.records.values()}
    for transaction in history.of("TRANSACTION", outcome=None):
        count, size = len(outputs.intersection(transaction.values)), len(transaction.values)
        allowed = {"OK": [size], "failed": [0], None: [0, size]}[transaction.outcome]
        assert count in allowed, f"the log has {count} of the {size} records of {transaction}"
    inputs = collections.Counter(value.partition("<")[2] for value in outputs)
    for value, count in inputs.items():
        assert count == 1, f"input {value} has {count} outputs"
    transformed = {(value.partition("@")[0], value.partition("/")[2]) for value in inputs}
    groups = {"", *audit(history).groups.keys() & {LIBRARY_TRANSFORMERS}}
    for write, group in itertools.product(must_survive(history), groups):
        assert write.partition[0] != INPUT or (write.value, group) in transformed, f"no output/{group} for {write}"


def check_queue(history):
    """C16: each job is acknowledged once or is a dead letter, and a worker that lost its lease is told (W1 to W4)"""
    has_crashed = any(fault.name not in ("kill", "pause", "freeze", "outage") for fault in history.of("FAULT"))
    history = History(o for o in history.operations if o.queue is None)
    queue_rules.check_acknowledged_once(history)
    queue_rules.check_no_redelivery_after_acknowledgement(history)
    durable = History(o for o in history.operations if not (o.is_volatile and has_crashed))
    queue_rules.check_late_acknowledgements_are_rejected(durable)
    dead_letters = audit(history).dead_letters
    jobs = {
        (write.partition[1], write.offset)
        for write in must_survive(history)
        if write.partition[0] == QUEUE and write.value not in dead_letters
    }
    queue_rules.check_nothing_is_lost(history, jobs, dead_letters=0)


def check_retries(history):
    """C17: a retried job waits for its backoff, and with redrive() every job is acknowledged exactly once"""
    own = History(o for o in history.operations if o.queue == RETRYING_QUEUE)
    queue_rules.check_acknowledged_once(own)
    queue_rules.check_no_redelivery_after_acknowledgement(own)
    jobs = {(write.partition[1], write.offset) for write in must_survive(history) if write.partition[0] == QUEUE}
    queue_rules.check_nothing_is_lost(own, jobs, dead_letters=0)
    takes = queue_rules.pairs_by_record(own.of("TAKE"), lambda take, _: take)
    for retry in own.of("RETRY"):
        for take in (take for job in retry.jobs for take in takes[job] if take.began > retry.ended):
            assert take.ended >= retry.began + retry.delay, f"{take} came too early after {retry}"


def check_delays(history):
    """C18: a delayed record does not enter the log before its time, nor at all if it was cancelled"""
    append_times = audit(history).append_times
    for cancel in history.of("CANCEL"):
        assert cancel.value not in append_times, f"the log has the record of {cancel}"
    for write in history.of("WRITE", outcome=None):
        if write.deliver_at:
            at = append_times.get(write.value, math.inf)
            assert at >= write.deliver_at, f"{write}\nentered the log at {at}"


def check_connectors(history):
    """C19: the source connector publishes each row once, and the sink connector stores each record once, in order"""
    records = sorted(audit(history).logs[CONNECTED, 0].records.items())
    copies = collections.Counter(value for _, value in records)
    for write in history.of("WRITE", outcome=None):
        if write.partition == (CONNECTED, 0):
            allowed = (1,) if write.outcome == "OK" else (0, 1)
            assert copies[write.value] in allowed, f"{write}\nwas published {copies[write.value]} times"
    for stored, record in itertools.zip_longest(audit(history).sink_rows, records):
        assert stored == record, f"the sink has stored {stored} where the log has {record}"


def check_tasks_have_one_owner(history):
    """C20: a partition of a consumer group or an active task of a streams group never has two owners"""
    # An accepted heartbeat shows that the member has not been fenced since the task was assigned.
    periods = collections.defaultdict(dict)
    for heartbeat in history.of("OWN"):
        for task, since in heartbeat.tasks.items():
            periods[task][since, heartbeat.member] = heartbeat
    for task, owners in periods.items():
        ordered = sorted(owners)
        for earlier, (since, member) in zip(ordered, ordered[1:]):
            assert owners[earlier].began < since, f"{member} got {task} at {since}, before {owners[earlier]}"


def check_streams_counts(history):
    """C21: a Kafka Streams application with exactly-once processing counts each record once"""
    for operation in history.of("COUNTS"):
        for word, occurrences, counts, greatest in operation.totals:
            assert (
                occurrences == counts == greatest
            ), f"{word} occurs {occurrences} times, but has {counts} counts, of which the greatest is {greatest}"


def check_key_order(history):
    """C22: a record follows those of its key that were acknowledged before, except that protocols may overtake the outbox"""
    writes = [write for write in history.of("WRITE", outcome=None) if write.path]
    stored = offsets_by_value(audit(history).logs[LEDGER, 0])
    acknowledged = [write for write in writes if write.outcome == "OK" and write.value in stored]
    latest = Latest((write.ended, stored[write.value]) for write in acknowledged)
    latest_direct = Latest((write.ended, stored[write.value]) for write in acknowledged if write.path != "outbox")
    for write in (write for write in writes if write.value in stored):
        earlier = (latest_direct if write.path == "protocol" else latest).before(write.began)
        assert earlier is None or earlier < stored[write.value], f"{write}\nhas overtaken the record at {earlier}"


def check_shared_groups(history):
    """C23: a group that consume() has used keeps its position, whichever client continues"""
    offsets = sorted(audit(history).logs[LEDGER, 0].records)
    for (_, first, _), operations in by("lifetime", history.of("PROCESS", "LOST", outcome=None)).items():
        least = greatest = first  # the bounds of the committed offset
        late, is_used_in_sql = math.inf, False  # a commit with an unknown outcome may arrive after later ones
        for o in operations:
            if o.kind == "LOST":
                assert not is_used_in_sql, f"the group has lost its position: {o}"
                continue
            start, end = o.seen[0][0], o.seen[-1][0] + 1
            assert start >= min(least, late), f"{o}\nstarts before the committed offset {least}"
            skipped = offsets[bisect.bisect_left(offsets, greatest) : bisect.bisect_left(offsets, start)]
            assert not skipped, f"{o}\nhas skipped offset {skipped[0]}"
            greatest = max(greatest, end)
            if o.outcome == "OK":
                least, is_used_in_sql = end, is_used_in_sql or o.path == "sql"
            elif o.path != "sql":
                late = min(late, end)


def check_event_streams(history):
    """C24: a stream is read without gaps up to its last event, and a read fails only if its first event was removed"""
    for stream, reads in by("stream", history.of("STREAM")).items():
        events = [event for event in history.of("EVENT") if event.stream == stream]
        offsets = {event.version: event.offset for event in events}
        assert len(offsets) == len(events), f"a version of stream {stream} was acknowledged twice"
        head = Latest((event.ended, event.version) for event in events)
        for read in reads:
            if read.versions is None:
                assert offsets[read.version] < read.log_start, f"{read}\nfailed, but the event is retained"
            else:
                last = max([head.before(read.began), *read.versions])
                assert read.versions == list(range(read.version, last + 1)), f"{read}\nlacks events up to {last}"


def check_intruders_are_denied(history):
    """C25: a client that the ACL entries or the policy exclude is always denied"""
    for attempt in history.of("ATTEMPT"):
        assert attempt.is_denied, attempt


# ---- the jobs of TASKS, after the drain -------------------------------------------------------------


def by_job(history, queue, *kinds):
    """value -> the operations on that job of a queue which have or may have taken effect"""
    found = collections.defaultdict(list)
    for o in history.of(*kinds, outcome=None):
        if o.queue == queue and o.outcome != "failed":
            for value in [o.value] if o.kind in ("CANCEL_JOB", "STATUS") else o.jobs:
                found[value].append(o)
    return found


def may_happen_between(operations, start, end):
    """Whether one of them may have taken effect in that period. One with an unknown outcome may have done so late."""
    return any(o.began < end and (o.outcome is None or o.ended > start) for o in operations)


def places_of_jobs(history):
    """value -> each (partition number, offset) from which it was delivered"""
    places = collections.defaultdict(set)
    for take in history.of("TAKE"):
        for value, place in take.places if take.queue in JOB_QUEUES else ():
            places[value].add(place)
    return places


def check_jobs(history):
    """C26: a job keeps its ID and due time, and each queue acknowledges it once unless it is cancelled or discarded"""
    jobs, places = history.of("ENQUEUE", outcome=None), places_of_jobs(history)
    for queue in JOB_QUEUES:
        own = History(o for o in history.operations if o.queue == queue)
        queue_rules.check_acknowledged_once(own)
        queue_rules.check_no_redelivery_after_acknowledgement(own)
        takes, ends = by_job(history, queue, "TAKE"), by_job(history, queue, "ACK", "CANCEL_JOB", "DISCARD")
        for job in jobs:
            assert job.outcome != "OK" or ends[job.value], f"{queue} has lost {job}"
            assert job.path == "schedule" or len(places[job.value]) <= 1, f"{job}\nis at {places[job.value]}"
            for take in takes[job.value]:
                assert job.outcome != "failed", f"{job}\nwas aborted, but delivered by {take}"
                assert take.at >= (job.deliver_at or 0), f"{job}\nwas delivered early by {take}"
                assert not job.id or take.ids.get(job.value, job.id) == job.id, f"{job}\nhas another ID in {take}"


def check_order_per_key(history):
    """C27: in an ordered queue, the jobs of a key run one at a time, and none before the earlier ones are settled"""
    places, takes = places_of_jobs(history), by_job(history, ORDERED_QUEUE, "TAKE")
    ends = by_job(history, ORDERED_QUEUE, "ACK", "REJECT", "CANCEL_JOB")
    redrives = by_job(history, ORDERED_QUEUE, "REDRIVE")
    for jobs in by("record_key", history.of("ENQUEUE", outcome=None)).values():
        values = sorted((job.value for job in jobs if places[job.value]), key=lambda value: min(places[value]))
        for earlier, later in itertools.combinations(values, 2):
            for take in takes[later]:
                # A redriven job regains its place, and must be settled again.
                returns = [o.began for o in redrives[earlier] if o.outcome == "OK" and o.ended < take.began]
                assert may_happen_between(
                    ends[earlier], max(returns, default=-math.inf), take.ended
                ), f"{later} has overtaken {earlier} in {take}"
    check_leases_per_key(history, ORDERED_QUEUE, 1)


def check_limit_per_key(history):
    """C54: no more jobs of one key are leased at once than max_running_per_key"""
    check_leases_per_key(history, LIMITED_QUEUE, MAX_RUNNING_PER_KEY)


def check_leases_per_key(history, queue, limit):
    reports = by_job(history, queue, "ACK", "REJECT", "RETRY", "RELEASE")
    for jobs in by("record_key", history.of("ENQUEUE", outcome=None)).values():
        # A report that succeeds shows that no crash or closed connection has taken the lease back.
        leases = sorted(
            (o.take.ended, min(o.began, o.take.began + o.take.lease), job.value)
            for job in jobs
            for o in reports[job.value]
            if o.outcome == "OK" and o.take.ended < o.take.began + o.take.lease
        )
        running = []
        for since, until, value in leases:
            running = [lease for lease in running if lease[0] > since] + [(until, value)]
            assert len(running) <= limit, f"at {since}, these jobs are leased, until: {running}"


def check_job_history(history):
    """C55: each attempt whose end a worker has seen is in the queue's history exactly once, and so is each cancellation"""
    places = places_of_jobs(history)
    by_place, by_id = collections.defaultdict(list), collections.defaultdict(list)
    for queue, place, job_id, attempt, outcome in audit(history).attempts:
        by_place[queue, place].append((attempt, outcome))
        by_id[queue, job_id].append(outcome)
    for queue in JOB_QUEUES:
        reports, redrives = by_job(history, queue, "ACK", "RETRY", "REJECT"), by_job(history, queue, "REDRIVE")
        cancels = by_job(history, queue, "CANCEL_JOB")
        for job in history.of("ENQUEUE"):
            if job.id:
                count = by_id[queue, job.id].count("cancelled")
                assert count <= min(len(cancels[job.value]), 1), f"{job}\nhas {count} cancellations in {queue}"
                # cancel_job() also succeeds for a job that was discarded.
                is_cancelled = any(o.outcome == "OK" for o in cancels[job.value])
                assert count or not is_cancelled or reports[job.value], f"{job}\nhas no cancellation in {queue}"
            rows = [row for place in places[job.value] for row in by_place[queue, place] if row[1] != "cancelled"]
            unmatched = list(rows)
            for o in (o for o in reports[job.value] if o.outcome == "OK"):
                outcomes = dict(ACK=["completed"], RETRY=["failed"], REJECT=["failed", "expired"])[o.kind]
                matches = [row for row in unmatched if row[0] == o.jobs[job.value] and row[1] in outcomes]
                assert matches, f"{o}\nis not in the history of {job.value}: {rows}"
                unmatched.remove(matches[0])
            for attempt, count in collections.Counter(attempt for attempt, _ in rows).items():
                assert count <= 1 + len(redrives[job.value]), f"{job.value} has attempt {attempt} twice in {queue}"
            completions = [outcome for _, outcome in rows].count("completed")
            may_be_completed = any(o.kind == "ACK" for o in reports[job.value])
            assert completions <= may_be_completed, f"{job.value} has {rows} in {queue}"


def check_cancellation(history):
    """C28: a job that cancel_job() has cancelled was not running, and is never delivered or completed afterwards"""
    for queue in JOB_QUEUES:
        operations = by_job(history, queue, "TAKE", "ACK", "REJECT", "RETRY", "RELEASE")
        for cancel in (o for o in history.of("CANCEL_JOB") if o.queue == queue):
            for o in operations[cancel.value]:
                assert o.outcome != "OK" or (o.kind != "ACK" and o.began < cancel.ended), f"{o}\ndespite {cancel}"


def check_dead_letters(history):
    """C29: a dead letter returns only if redrive() names it, and never after discard()"""
    known = {job.value for job in history.of("ENQUEUE", outcome=None)}
    for queue in JOB_QUEUES:
        takes, redrives = by_job(history, queue, "TAKE"), by_job(history, queue, "REDRIVE")
        rejections = by_job(history, queue, "REJECT")
        for o in (o for o in history.of("REJECT", "DISCARD", "REDRIVE") if o.queue == queue):
            for value in known.intersection(o.jobs):
                assert may_happen_between(rejections[value], -math.inf, o.ended), f"{value} was not dead in {o}"
                for take in (take for take in takes[value] if take.began > o.ended):
                    assert o.kind != "DISCARD", f"{take}\ndespite {o}"
                    assert may_happen_between(redrives[value], o.began, take.ended), f"{take}\ndespite {o}"


def check_schedules(history):
    """C30: a due schedule publishes exactly one run, also if it has missed others or is replaced meanwhile"""
    places, cancels = places_of_jobs(history), [by_job(history, queue, "CANCEL_JOB") for queue in JOB_QUEUES]
    for job in (o for o in history.of("ENQUEUE", outcome=None) if o.path == "schedule"):
        is_due = job.outcome == "OK" and not all(own[job.value] for own in cancels)
        assert is_due <= len(places[job.value]) <= 1, f"{job}\nhas published {places[job.value] or 'nothing'}"


def check_job_states(history):
    """C31: job_status() reports a job as settled or unknown only if it may have been settled, and always once it has been"""
    causes = dict(completed=["ACK"], dead=["REJECT"], cancelled=["CANCEL_JOB", "DISCARD"])
    causes["unknown"] = causes["completed"] + causes["cancelled"]  # retention has removed it
    known = {job.value for job in history.of("ENQUEUE")}
    for queue in JOB_QUEUES:
        operations = by_job(history, queue, "REJECT", *causes["unknown"])
        for status in (o for o in history.of("STATUS") if o.queue == queue and o.value in known):
            earlier = [o for o in operations[status.value] if o.began < status.ended]
            if status.state in causes:
                assert any(o.kind in causes[status.state] for o in earlier), f"nothing explains {status}"
            for o in earlier:
                if o.outcome == "OK" and o.kind != "REJECT" and o.ended < status.began:
                    assert o.kind in causes.get(status.state, ()), f"{status}\nafter {o}"


def reports_by_take(history, queue):
    """(a TAKE, value) -> the worker's reports on that job, whatever their outcome"""
    reports = collections.defaultdict(list)
    for o in history.of("ACK", "REJECT", "RETRY", "RELEASE", outcome=None):
        for value in o.jobs if o.queue == queue else ():
            reports[o.take, value].append(o)
    return reports


def check_leases(history):
    """C43: a job is running, and only its worker's, until it is returned or its lease ends; after that the receipt is stale"""
    for queue in JOB_QUEUES:
        reports, statuses = reports_by_take(history, queue), by_job(history, queue, "STATUS")
        for value, takes in by_job(history, queue, "TAKE").items():
            # A crash or a closed connection takes back a share consumer's lease.
            for take in (take for take in takes if not take.is_volatile):
                own, expiry = reports[take, value], take.began + take.lease
                until = min([expiry, *(o.began for o in own)])
                for o in takes + statuses[value]:
                    if take.ended < o.began and o.ended < until:
                        assert o.state == "running", f"{o}\nduring the lease of {take}"
                for o in own:
                    assert o.outcome != "failed" or o.ended > expiry, f"{o}\nwas rejected during its lease"
                for o in (o for earlier in takes if earlier.ended < take.began for o in reports[earlier, value]):
                    assert o.outcome != "OK" or o.began < take.ended, f"{o}\nwas accepted after {take}"


def check_attempts(history):
    """C44: each delivery counts as one attempt unless it is released or postponed, and the next waits for the delay"""
    for queue in JOB_QUEUES:
        reports, redrives = reports_by_take(history, queue), by_job(history, queue, "REDRIVE")
        unknown = [o for o in history.of("TAKE", outcome=None) if o.queue == queue and o.outcome is None]
        # A broker that loses PostgreSQL's response acquires records again, and does not tell the share consumer.
        unknown += [fault for fault in history.of("FAULT") if fault.name in ("disconnect", "slow_commits", "read_only")]
        shortcuts = by_job(history, queue, "RUN_NOW")
        for value, takes in by_job(history, queue, "TAKE").items():
            for take, following in zip(takes, takes[1:]):
                period = take.began, following.ended
                for o in reports[take, value]:
                    if o.outcome == "OK" and o.delay and o.ended < following.began:
                        is_due = following.ended >= o.began + o.delay
                        assert is_due or may_happen_between(
                            shortcuts[value], *period
                        ), f"{following}\nis early after {o}"
                others = [o for o in takes if o not in (take, following)]
                if (
                    take.is_volatile
                    or following.began < take.ended
                    or may_happen_between(others + redrives[value], *period)
                ):
                    continue
                releases = [o.outcome for o in reports[take, value] if o.kind == "RELEASE"]
                least = 0 if "OK" in releases or None in releases else 1
                most = math.inf if may_happen_between(unknown, *period) else 0 if "OK" in releases else 1
                assert (
                    least <= following.jobs[value] - take.jobs[value] <= most
                ), f"{value} in {following}\nafter {take}"


def check_deliveries_are_wanted(history):
    """C45: a delivery has no more jobs than the worker asked for, and a paused queue makes none"""
    takes = by("queue", history.of("TAKE"))
    for take in history.of("TAKE"):
        assert len(take.jobs) <= (take.limit or math.inf), f"too many jobs in {take}"
    for pause in history.of("PAUSE"):
        for take in takes[pause.queue]:
            assert take.began < pause.began or take.ended > pause.ended, f"{take}\nduring {pause}"


# ---- tiered storage, after the drain ----------------------------------------------------------------

DAMAGE_REMEMBERED = 10  # seconds; a broker remembers it for one, after it has decoded the response


def rollbacks(history):
    """The operations that may take back a step of retention, which commits asynchronously."""
    crashes = [fault for fault in history.of("FAULT") if fault.name in ("crash", "power_loss")]
    return history.of("FAILOVER", "RESTORE") + crashes


def log_start_finder(history):
    """A function that returns an upper bound on the log start offset of an operation's partition during it."""
    views = sorted(by("source", history.of("BOUNDS"))["view"], key=lambda o: o.began)
    beginnings, cuts, logs = [o.began for o in views], rollbacks(history), audit(history).logs

    def find(o):
        if o.log_start is not None:
            return o.log_start
        for view in views[bisect.bisect_right(beginnings, o.ended) :][:1]:
            if not any(cut.began < view.ended and o.began < cut.ended for cut in cuts):
                return view.bounds[o.partition][0]
        return logs[o.partition].start

    return find


def check_replays(history):
    """C32: a replay, a clone and a restored backup get exactly what was first read at those offsets, and never a gap"""
    replays, log_start_during = history.of("REPLAY"), log_start_finder(history)
    committed = collections.defaultdict(dict)
    for partition, offset, value, _ in claims(history):
        committed[partition].setdefault(offset, value)
    for partition, own in by("partition", replays).items():
        logs = audit(history).logs[partition], baseline(history).logs[partition]
        values = logs[0].records | committed[partition]
        visible = {COMMITTED: set(values)}
        for replay in own:
            for offset, value in replay.seen:
                first = values.setdefault(offset, value)
                assert value == first, f"offset {offset} was {first}, but is {value} in {replay}"
                if replay.isolation == COMMITTED and offset not in visible[COMMITTED]:
                    assert not any(
                        log.start <= offset < log.end and offset not in log.records for log in logs
                    ), f"{value} at offset {offset} is not committed, but is in {replay}"
                    visible[COMMITTED].add(offset)
        visible = {COMMITTED: sorted(visible[COMMITTED]), UNCOMMITTED: sorted(values)}
        for replay in own:
            seen, offsets = [offset for offset, _ in replay.seen], visible[replay.isolation]
            assert seen == sorted(set(seen)) and min(seen, default=math.inf) >= replay.start, f"out of order: {replay}"
            start, end = max(replay.start, log_start_during(replay)), seen[-1] if replay.end is None else replay.end
            skipped = set(offsets[bisect.bisect_left(offsets, start) : bisect.bisect_left(offsets, end)]) - set(seen)
            assert not skipped, f"offset {min(skipped)} was skipped by {replay}"


def check_timestamp_lookups(history):
    """C33: a lookup by timestamp finds the first record at or after that time, in whichever tier"""
    times, log_start_during = collections.defaultdict(dict), log_start_finder(history)
    for replay in history.of("REPLAY"):
        times[replay.partition].update(replay.times)
    for lookup in history.of("LOOKUP"):
        start, known = log_start_during(lookup), times[lookup.partition]
        if lookup.witness >= start:
            first = min(offset for offset, at in known.items() if offset >= start and at >= lookup.timestamp)
            assert 0 <= lookup.offset <= first, f"{lookup}\nhas missed offset {first} with the timestamp {known[first]}"
            at = known.get(lookup.offset, math.inf)
            assert at >= lookup.timestamp, f"{lookup}\nhas found a record with the timestamp {at}"


def check_recycled_topics(history):
    """C34: a tiered topic that was deleted or truncated has only the records written since"""
    for read in history.of("RECYCLE"):
        assert read.values == read.written, read


def check_objects_cover_the_log(history):
    """C35: the stored objects cover [S, U) exactly, and the partition's counters equal their sums"""
    for observation in history.of("TIERS"):
        for partition, tiers in observation.tiers.items():
            where, objects = f"{partition} at {observation.began:.3f}: {tiers}", tiers.objects
            assert tiers.start == tiers.local_start or (
                tiers.start < tiers.local_start <= (tiers.remote_end or 0)
            ), f"records are in neither tier in {where}"
            assert tiers.remote_end == (objects[-1][1] if objects else None), f"U is not the objects' end in {where}"
            assert not objects or objects[0][0] <= tiers.start < objects[0][1], f"the first object lacks S in {where}"
            assert all(a[1] == b[0] for a, b in zip(objects, objects[1:])), f"a gap or an overlap in {where}"
            assert tiers.remote_bytes == sum(size for _, _, size, _ in objects), f"remote_bytes is wrong in {where}"
            offloaded = sum(count for _, end, _, count in objects if end <= tiers.local_start)
            assert tiers.offloaded_bytes == offloaded, f"offloaded_bytes is not {offloaded} in {where}"


def check_start_offsets(history):
    """C36: the log start offset and the local one never fall, except in a crash, a failover or a restore"""
    observations, cuts = history.of("TIERS"), rollbacks(history)
    for before, after in zip(observations, observations[1:]):
        if not any(cut.began < after.ended and before.began < cut.ended for cut in cuts):
            for partition, old in before.tiers.items():
                new = after.tiers[partition]
                assert (
                    new.start >= old.start and new.local_start >= old.local_start
                ), f"S and L of {partition} went from {old[:2]} to {new[:2]} at {after.began:.3f}"


def check_copies_write_nothing(history):
    """C37: a copy of the database that runs beside the original never owns the store, and never writes to it"""
    for copy in history.of("COPY"):
        assert not copy.writes and copy.state != "owner", copy


def check_deletion_delay(history):
    """C38: an object is deleted only after it was retired and its delay has ended"""
    for deletion in history.of("DELETE"):
        assert deletion.due is not None and deletion.began >= deletion.due, deletion


def check_bucket(history):
    """C39: the bucket has every stored object, and none that the table lacks unless a restore has discarded it"""
    for inventory in history.of("INVENTORY"):
        for key, size in inventory.stored.items():
            assert inventory.bucket.get(key) == size, f"{key} has {inventory.bucket.get(key)} bytes instead of {size}"
        orphans = inventory.bucket.keys() - inventory.named - inventory.discarded
        assert not orphans, f"the table lacks {len(orphans)} objects, such as {min(orphans)}"


def check_damage_is_explained(history):
    """C40: a client is told that an object is missing or corrupt only after a corrupted response or an operator's mistake"""
    for error in history.of("DAMAGED", outcome=None):
        assert any(o.began < error.ended < o.ended + DAMAGE_REMEMBERED for o in history.of("CORRUPTION")), error


def check_tiering_happened(history):
    """C41: by the end of a run, objects have been uploaded, offloaded, read, retired and deleted, and copies have read some"""
    for totals in history.of("TOTALS"):
        assert all(totals.counts.values()), totals


def check_last_copy_is_kept(history):
    """C42: a record that was in PostgreSQL when an operator made a mistake is never lost"""
    for found in history.of("LOSSES"):
        losses = [
            f"offsets {max(start, local_start)} to {end - 1} are only in {key}, which is missing or changed"
            for key, partition, start, end in found.lost
            if end > (local_start := found.local_starts.get(partition, 0))
        ]
        assert not losses, f"{losses[0]} (and {len(losses) - 1} more)"


def check_transactional_id_counts(history):
    """C46: the stored numbers of transactional ids, of the cluster and of each principal, are the real ones"""
    for found in history.of("AUDIT"):
        for principal, stored, real in found.id_counts:
            assert stored == real, f"{principal or 'the cluster'} has {real} transactional ids, but a count of {stored}"


def check_members_do_not_expire_early(history):
    """C47: a member is not removed within its session timeout, apart from the heartbeats that a dying broker had accepted"""
    unwritten_seconds = 2
    for heartbeats in by("member", history.of("HEARTBEAT", outcome=None)).values():
        for last, rejected in zip(heartbeats, heartbeats[1:]):
            is_early = rejected.ended < last.began + last.timeout - unwritten_seconds
            assert not (rejected.outcome == "failed" and is_early), f"{rejected}\nwas rejected soon after {last}"


def check_erasures(history):
    """C48: an erased key is in no table, runs as no job, and leaves the brokers' caches; the records beside it stay"""
    notification_delay = 5  # seconds, without a fault
    erased = {}
    for erasure in history.of("ERASE"):
        assert erasure.keeps_neighbour and not erasure.traces, erasure
        erased[erasure.record_key] = erasure.ended
    for read in history.of("SEE_CUSTOMERS"):
        since = read.began - notification_delay * read.is_cached
        if read.is_cached and any(fault.began < read.ended and fault.ended > since for fault in history.of("FAULT")):
            continue
        assert not [key for key in read.keys if erased.get(key, math.inf) < since], read


def check_mirror_equals_table(history):
    """C49: a key's last record is the row of the mirrored table; a key without a row ends in a tombstone or has no record"""
    for o in history.of("MIRROR", "AUDIT"):
        if o.mirror.unrelayed and o.kind != "AUDIT":
            continue
        for key in o.mirror.rows.keys() | o.mirror.records.keys():
            row, records = o.mirror.rows.get(key), o.mirror.records.get(key, [])
            last = records[-1][2] if records else None
            assert last == row, f"{o.kind} at {o.began:.3f}: key {key} has the row {row}, but ends in {records[-3:]}"


def mirrored_keys(history):
    """(key, records) for each key in each snapshot of the mirror."""
    return [pair for o in history.of("MIRROR", "AUDIT") for pair in o.mirror.records.items()]


def check_mirror_order(history):
    """C50: the records of a mirrored key are in one partition and in the order of its changes, each once"""
    # The statements of earlier rounds are not in the history, and precede all that are.
    spans = collections.defaultdict(lambda: (-math.inf, -math.inf))
    spans.update((o.label, (o.began, o.returned or math.inf)) for o in history.of("MODIFY", outcome=None))
    for key, records in mirrored_keys(history):
        assert len({number for number, _, _ in records}) == 1, f"key {key} is in several partitions: {records}"
        versions, latest_begin = {}, -math.inf
        for number, offset, row in records:
            if row is None:
                continue
            began, returned = spans[row["label"]]
            where = f"{row} at offset {offset} of partition {number}"
            assert row["version"] > versions.get(row["id"], 0), f"{where} follows version {versions[row['id']]}"
            assert returned >= latest_begin, f"{where} follows the record of a later statement: {records}"
            versions[row["id"]], latest_begin = row["version"], max(latest_begin, began)


def check_mirror_omits_rollbacks(history):
    """C51: no record of the mirror is of a statement that was rolled back"""
    rolled_back = {o.label: o for o in history.of("MODIFY", outcome="failed")}
    for _, records in mirrored_keys(history):
        for number, offset, row in records:
            statement = row and rolled_back.get(row["label"])
            assert not statement, f"offset {offset} of partition {number} has {row} of {statement}"


def check_lastval(history):
    """C52: after an insert into a table with an outbox, lastval() is the row's serial value"""
    for o in history.of("MODIFY", outcome=None):
        if o.serials:
            serial, lastval = o.serials
            assert lastval == serial, f"lastval() is {lastval} instead of {serial} after {o}"


def check_extended_leases(history):
    """C53: a lease that was extended during an erasure lasts until its new end"""
    extensions = by("record_key", history.of("EXTEND"))
    for take in (read for read in history.of("SEE_CUSTOMERS") if not read.is_cached):
        for key, taken_at in take.taken_at.items():
            for extension in extensions.get(key, []):
                assert take.began < extension.ended or taken_at >= extension.lease_end, f"{take}\nfollows {extension}"


ALWAYS = [
    check_last_copy_is_kept,
    check_intruders_are_denied,
    check_no_unexpected_errors,
    check_end_offsets,
    check_offsets_are_stable,
    check_acknowledged_means_replicated,
    check_delivered_means_replicated,
    check_no_aborted_reads,
    check_truncation_is_visible,
    check_frozen_broker_blocks_nothing,
    check_tasks_have_one_owner,
    check_members_do_not_expire_early,
]
AFTER_DRAIN = [
    check_erasures,
    check_extended_leases,
    check_registers,
    check_nothing_is_lost,
    check_removal_is_justified,
    check_no_duplicates,
    check_order,
    check_every_group_gets_everything,
    check_transactions,
    check_transactional_id_counts,
    check_queue,
    check_retries,
    check_delays,
    check_connectors,
    check_mirror_equals_table,
    check_mirror_order,
    check_mirror_omits_rollbacks,
    check_lastval,
    check_streams_counts,
    check_key_order,
    check_shared_groups,
    check_event_streams,
    check_jobs,
    check_order_per_key,
    check_limit_per_key,
    check_job_history,
    check_cancellation,
    check_dead_letters,
    check_schedules,
    check_job_states,
    check_leases,
    check_attempts,
    check_deliveries_are_wanted,
    check_replays,
    check_timestamp_lookups,
    check_recycled_topics,
    check_objects_cover_the_log,
    check_start_offsets,
    check_copies_write_nothing,
    check_deletion_delay,
    check_bucket,
    check_damage_is_explained,
    check_tiering_happened,
]
