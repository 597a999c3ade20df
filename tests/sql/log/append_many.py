#!/usr/bin/env python3
"""append_many() has the same results and writes the same rows as append() for each request in turn."""

import collections
import json
import random

from sessions import Session, equal, finish, ok, wait_until_blocked

ROUNDS = 60
PRODUCERS = [f"p{n}" for n in range(6)]
RESULT = "status, base_offset, last_offset, appended_count, current_value, expected_value, earliest_offset, log_epoch"
# Times and log IDs differ between the topics, and so do the timestamps that are an append time.
ROWS = """
SELECT to_jsonb(b) - '{log_id, appended_at}'::text[]
       || jsonb_build_object('max_timestamp', least(b.max_timestamp, 1000), 'peak_timestamp', least(b.peak_timestamp, 1000))
  FROM record_batches b JOIN topic_definitions t USING (log_id)
 WHERE t.name = '%s' ORDER BY b.partition, b.base_offset"""
# The statuses that append() never returns. The comparison must provoke every other value of append_status.
OF_TRANSACTIONS = (
    "no_transaction fenced not_open transaction_timed_out content_differs over_capacity transaction_locked"
)
OF_EVENT_STREAMS = (
    "stream_reserved other_partition version_conflict version_taken event_id_taken original_removed history_lost"
)
# The statements that begin and end a condition, which lasts for some rounds.
CONDITIONS = [
    ("UPDATE topic_definitions SET is_importing = true", "UPDATE topic_definitions SET is_importing = false"),
    ("SET pgcursus.standby_is_missing = on", "RESET pgcursus.standby_is_missing"),
    ("SELECT setval('storage_over_limit', 1)", "SELECT setval('storage_over_limit', 0)"),
]
LOCK_PARTITION = "BEGIN; SELECT pg_advisory_xact_lock(partition_lock_key(log_id, 1)) FROM topic_definitions"
FAR_FUTURE_MS = 1 << 45
MANY = "append_many({requests}, {runs})"
IN_TRANSACTIONS = "unnest(append_in_transactions({requests}, {runs}))"

chance = random.Random(1)
known = {}  # (partition, producer): the epoch and the last sequence that were sent in order


def numbering(partition, count):
    """Mostly the producer's next batch; otherwise a duplicate, an overlap, a gap, or another epoch."""
    producer = chance.choice(PRODUCERS)
    epoch, last = known.get((partition, producer), (1, 0))
    kind = chance.choices(["next", "duplicate", "overlap", "gap", "stale", "bump", "bad bump"], [40, 2, 1, 1, 1, 2, 1])[
        0
    ]
    if last == 0 or kind == "next":
        first = last + 1
    elif kind in ("stale", "bump", "bad bump"):
        epoch, first = {"stale": (epoch - 1, last + 1), "bump": (epoch + 1, 1), "bad bump": (epoch + 1, 5)}[kind]
    else:
        first = {"duplicate": max(last - count + 1, 1), "overlap": last, "gap": last + 3}[kind]
    if last == 0 or kind in ("next", "bump"):
        known[partition, producer] = epoch, first + count - 1
    return dict(producer_id=producer, producer_epoch=epoch, first_sequence=first, last_sequence=first + count - 1)


def request(partition):
    count = chance.choice([1, 1, 2, 3])
    times = [chance.randrange(1000) for _ in range(count)]
    fields = dict(partition=partition, record_count=count, byte_count=count, payloads=["v"] * count, timestamps=times)
    fields.update(
        max_timestamp=chance.choices([max(times), None], [30, 1])[0], keys=chance.choice([None, ["k"] * count])
    )
    fields.update(idempotent=chance.random() < 0.8, is_kafka_batch=chance.random() < 0.7, follows_failure=False)
    fields.update(
        require_isr=chance.random() < 0.97, min_insync=1, is_strict=False, compression=chance.choice([None, 3])
    )
    for name in ("event_types", "metadata", "event_ids", "payload_digests", "headers", "producer_ids"):
        fields[name] = chance.choice([None, [name] * count])
    for name in ("schema_versions", "aggregate_versions", "producer_epochs"):
        fields[name] = chance.choice([None, chance.sample(range(1, 1000), count)])
    fields.update(transaction_id=chance.choice([None, 7]), transactional_id=chance.choice([None, "ignored"]))
    fields.update(may_begin=chance.random() < 0.5)
    if chance.random() < 0.04:
        rare = chance.choice(rare_fields(count))
        if rare.get("timestamps", times) is not None or partition == 2:  # the append time hides all later peaks
            return {**fields, "idempotent": False, **rare}
    return {**fields, **(numbering(partition, count) if fields["idempotent"] else {})}


def rare_fields(count):
    return [
        {"revision": -1},
        {"revision": None},
        {"min_insync": 2},
        {"min_insync": 2, "require_isr": False},
        {"packed": "v", "payloads": None, "packed_timestamp": 5, "timestamps": [5], "timestamp_starts": [0]},
        {"follows_failure": True},
        {"timestamps": None, "max_timestamp": None},
        {"sequences": list(range(1, count + 1))},
        {"deliver_times": [1] * count},
        {"deliver_times": [FAR_FUTURE_MS] * count},
    ]


def random_requests():
    return [request(p) for p in sorted(chance.choices([0, 1, 2, 3], [9, 9, 9, 1], k=chance.randrange(1, 25)))]


def rare_requests():
    """Each case is a call of its own, because append_many() leaves the rest of a run to append() with it."""
    base = dict(
        partition=0, record_count=1, byte_count=1, payloads=["v"], timestamps=[1], max_timestamp=1, idempotent=False
    )
    base.update(require_isr=True, min_insync=1, is_strict=False, is_kafka_batch=True, follows_failure=False)
    late = dict(base, idempotent=True, producer_id="late", producer_epoch=1, first_sequence=9, last_sequence=9)
    cases = [{**base, **fields} for fields in [*rare_fields(1), {"log_id": 0}, {"is_strict": True}]]
    cases += [{**late, "follows_failure": True}, late]
    cases.append(dict(late, producer_id="unknown", is_kafka_batch=False, first_sequence=0, last_sequence=0))
    return [[case, base] for case in cases]


def is_plain(fields):
    """Whether a broker puts the request into a run; see append_runs.c."""
    has_some_timestamps = fields.get("max_timestamp") is None and fields.get("timestamps") is not None
    return not (
        fields.get("deliver_times") or (fields["idempotent"] and fields.get("sequences")) or has_some_timestamps
    )


def run_of(fields):
    run = {
        name: fields[name]
        for name in ("log_id", "revision", "partition", "require_isr", "min_insync")
        if name in fields
    }
    return run | {"is_packed": "packed" in fields}


def calls_of(requests):
    """Divides requests into calls as a broker does. Each is a list of requests with their places, and a list of runs."""
    calls, last = [], None
    for fields in requests:
        if not is_plain(fields):
            calls.append(([fields], []))
            last = None
            continue
        continues = last is not None and last["partition"] == fields["partition"]
        earlier = [f for f in calls[-1][0] if f["run_number"] == last["run_number"]] if continues else []
        own = [
            f for f in earlier if f["idempotent"] and fields["idempotent"] and f["producer_id"] == fields["producer_id"]
        ]
        is_next = not own or (own[-1]["producer_epoch"], own[-1]["last_sequence"] + 1) == (
            fields["producer_epoch"],
            fields["first_sequence"],
        )
        if last is None or not is_next or (continues and run_of(last) != run_of(fields)):
            calls.append(([], []))
            earlier, own = [], []
        placed, runs = calls[-1]
        if not earlier:
            runs.append(run_of(fields) | {"first_batches": []})
        timestamps = [f.get("max_timestamp") for f in [*earlier, fields]]
        last = fields | {
            "run_number": len(runs),
            "offset_delta": sum(f["record_count"] for f in earlier),
            "run_bytes": sum(f["byte_count"] for f in [*earlier, fields]),
            "run_timestamp": max((t for t in timestamps if t is not None), default=-1),
            "run_has_append_time": None in timestamps,
        }
        placed.append(last)
        runs[-1]["last_delta"] = last["offset_delta"]
        if fields["idempotent"] and not own:
            runs[-1]["first_batches"].append(len(placed))
    return calls


def array(topic, type_name, elements):
    return f"""ARRAY(SELECT jsonb_populate_record(NULL::{type_name}, to_jsonb(t) || e)
                       FROM (SELECT log_id, revision FROM topic_definitions WHERE name = '{topic}') t,
                            jsonb_array_elements('{json.dumps(elements)}') e)"""


def results(topic, requests, function):
    """`function` is the FROM clause of a call, with the fields `requests` and `runs`."""
    calls = [
        function.format(requests=array(topic, "append_request", placed), runs=array(topic, "append_run", runs))
        for placed, runs in calls_of(requests)
    ]
    return session.run("; ".join(f"SELECT {RESULT} FROM {call}" for call in calls)).splitlines()


def compare(requests):
    """Sends the requests both ways, and returns how many of them append_many() has left to append()."""
    singly.extend(results("one", requests, "unnest({requests}) r, append_requested(r)"))
    session.run("BEGIN")
    count = "SELECT coalesce(sum(calls), 0) FROM pg_stat_xact_user_functions WHERE funcname = 'append'"
    before = int(session.run(count))
    lines = results("many", requests, MANY)
    calls = int(session.run(count)) - before
    session.run("COMMIT")
    together.extend(lines)
    for fields, line in zip((f for placed, _ in calls_of(requests) for f in placed), lines, strict=True):
        for name in attributes:  # a value shows a difference only if it is stored, but there is no other log
            if line.startswith("appended|") or name == "log_id":
                values[name].add(json.dumps(fields.get(name, "default" if name in ("log_id", "revision") else None)))
    return calls


with Session() as session, Session() as other:
    for name in ("one", "many"):
        session.run(f"SELECT pgcursus.create_topic('{name}', 3)")
    # Partition 1 crosses a block of peak timestamps.
    session.run("UPDATE partition_states SET earliest_offset = 65400, end_offset = 65400 WHERE partition = 1")
    session.run("SET pgcursus.busy_partition = 'none'; SET track_functions = 'pl'")
    attributes = session.run(
        "SELECT json_object_keys(to_json(json_populate_record(NULL::append_request, '{}')))"
    ).split()
    singly, together, values, slow_calls = [], [], collections.defaultdict(set), 0
    for number in range(ROUNDS):
        slow_calls += compare(random_requests())
        if number == ROUNDS // 2:  # the producers' state must then be found in an older table
            view = "CREATE OR REPLACE VIEW newest_batches AS TABLE record_batches_2"
            assert session.run(view) == ""
    ok(0 < slow_calls < len(together) / 2, "most_batches_need_no_call_of_append", slow_calls, len(together))

    for begin, end in CONDITIONS:
        session.run(begin)
        for _ in range(3):
            compare(random_requests())
        session.run(end)
    # The first pass has no packed topics. The second has no room for delayed records.
    for change in (
        "",
        "UPDATE topic_definitions SET is_packed = true; UPDATE broker_limits SET max_delayed_records_per_topic = 1",
    ):
        assert session.run(change) == ""
        for requests in rare_requests():
            compare(requests)
    other.run(LOCK_PARTITION)
    compare([request(partition) for partition in (0, 1, 1, 2)])

    equal([pair for pair in zip(singly, together, strict=True) if pair[0] != pair[1]], [], "the_results_are_the_same")
    ok(session.run(ROWS % "one") == session.run(ROWS % "many") != "", "the_rows_are_the_same")
    statuses = set(session.run("SELECT unnest(enum_range(NULL::append_status))").split())
    equal(
        sorted(statuses - {line.split("|")[0] for line in together}),
        sorted(f"{OF_TRANSACTIONS} {OF_EVENT_STREAMS}".split()),
        "every_status_has_occurred_or_is_excluded",
    )
    equal([name for name in attributes if len(values[name]) < 2], [], "every_attribute_of_a_request_has_varied")

    plain = [dict(partition=p, record_count=1, byte_count=1, payloads=["v"], idempotent=False) for p in (0, 1, 1, 2)]
    equal(
        [line.split("|")[0] for line in results("many", plain, MANY)],
        ["appended", "partition_locked", "partition_locked", "appended"],
        "a_locked_partition_is_skipped",
    )

    # The first request may be the last row of a client's batch, whose other rows an earlier call has appended.
    other.run("ROLLBACK; BEGIN; SELECT pg_advisory_xact_lock(transaction_lock_key('ending'))")
    requests = [plain[0], {**plain[0], "transactional_id": "ending"}]
    session.run("BEGIN")
    equal(
        [line.split("|")[0] for line in results("many", requests, IN_TRANSACTIONS)],
        ["appended", "transaction_locked"],
        "a_locked_transaction_does_not_skip_earlier_requests",
    )
    later = results("many", plain[:1], MANY)
    equal(later[0].split("|")[0], "partition_locked", "a_locked_transaction_skips_the_requests_of_later_calls")
    session.run("ROLLBACK")
    other.run("ROLLBACK")

    # The rows of a large batch begin a transaction and then join it, while TxnOffsetCommit waits for its lock.
    identity = "SELECT producer_id FROM init_producer_epoch('large', NULL, NULL, 3600000, 100, 200)"
    row = {**plain[0], "transactional_id": "large", "may_begin": True, "producer_epoch": 0}
    row["producer_id"] = session.run(identity)
    session.run("BEGIN")
    lines = results("many", [row], IN_TRANSACTIONS)
    other.send("SELECT pg_advisory_xact_lock(transaction_lock_key('large'))")
    assert wait_until_blocked(session, other)
    lines += results("many", [row], IN_TRANSACTIONS)
    equal([line.split("|")[0] for line in lines], ["appended"] * 2, "a_waiter_cannot_split_the_first_batch")
    session.run("COMMIT")

# A sequence ignores snapshots. This function hides PostgreSQL's, and lifts the storage limit once it has been read.
LIFT_LIMIT = """
CREATE FUNCTION pgcursus_internal.pg_sequence_last_value(regclass) RETURNS bigint LANGUAGE sql AS $$
  SELECT v FROM pg_catalog.pg_sequence_last_value($1) v WHERE setval('storage_over_limit', 0) = 0 $$"""
with Session() as session:
    session.run(f"BEGIN; SELECT setval('storage_over_limit', 1); {LIFT_LIMIT}")
    lines = results("many", plain[1:3], MANY)
    equal([line.split("|")[0] for line in lines], ["appended"] * 2, "the_storage_limit_may_be_lifted_during_a_call")
finish()
