#!/usr/bin/env python3
"""append_stream_batch() has the effect of one append_stream() per event, also with conflicts, rollbacks and races."""

import os
import random
import re

from sessions import Session, create_topic, equal, finish, ok, psql, wait_until_blocked

choice = random.Random(int(os.environ.get("PGCURSUS_TEST_SEED", 1)))
KEYS = ["a", "b", "c"]
READERS = [
    """SELECT version, event_type, schema_version, md5(payload), metadata, partition, "offset", event_id
         FROM read_stream('{topic}', '{key}', {version})""",
    """SELECT p.head_version, expand_run(p.versions, p.event_count), expand_run(p.offsets, p.event_count),
              md5(p.payloads::text), p.event_types, p.schema_versions, p.metadata, array_remove(p.sequences, NULL),
              array_remove(p.event_ids, NULL), array_remove(p.payload_digests, NULL)
         FROM topic_definition('{topic}') t,
              read_stream_page(t.log_id, '{key}', {version}, {version} + {count}, false, 500, 10000000, 10) p""",
    """SELECT p.* FROM topic_definition('{topic}') t, aggregate_proof(t.log_id, 0, '{key}', NULL) p""",
    """SELECT "offset", key, md5(payload), event_type, metadata FROM records WHERE topic = '{topic}' ORDER BY 1""",
]


def random_event(event_id):
    """The SQL of an event's type, payload, metadata, schema version and ID."""
    payload = f"repeat('{event_id}', {choice.choice([1, 1, 20, 300, 3000])})"
    texts = ["NULL", "''", "'x'", "'é\"{'"]
    return choice.choice(texts), payload, choice.choice(texts), str(choice.randrange(3)), f"'{event_id}'"


def batch_call(topic, key, version, events, sequence):
    types = ["text", "text", "text", "bigint", "text"]
    arrays = ", ".join(f"ARRAY[{', '.join(column)}]::{type}[]" for column, type in zip(zip(*events), types))
    return f"PERFORM append_stream_batch('{topic}', '{key}', {version}, {arrays}, 'p', {sequence});"


def single_calls(topic, key, version, events, sequence):
    return " ".join(
        f"PERFORM append_stream('{topic}', '{key}', {version + n}, {', '.join(event)}, 'p', {sequence + n});"
        for n, event in enumerate(events)
    )


def outcome(session, calls, ending):
    """Runs the calls in one transaction, and returns their error, if any."""
    session.run("BEGIN")
    response = session.run(f"DO $$ BEGIN {calls} END $$")
    session.run(ending)
    return re.findall(r"ERROR: .*", response)


def compare(session, name, options):
    batch, single = f"{name}-batch", f"{name}-single"
    for topic in batch, single:
        psql(create_topic(topic, f"_partitions => 1; _event_sourcing => true{options}"))
    stored = {key: [] for key in KEYS}
    last_key, last_count, sequence = None, 0, 1
    differences = []
    for step in range(30):
        key = choice.choice(KEYS)
        events = [random_event(f"{step}-{n}") for n in range(choice.choice([1, 2, 5, 12]))]
        repeated = choice.randint(0, last_count) if key == last_key else 0  # a retry, followed by new events
        version = len(stored[key]) + 1 - repeated + choice.choice([0, 0, 0, 0, 0, 0, -1, 1])
        arguments = key, version, stored[key][len(stored[key]) - repeated :] + events, sequence - repeated
        ending = choice.choice(["COMMIT"] * 5 + ["ROLLBACK"])
        errors = outcome(session, single_calls(single, *arguments), ending)
        batch_errors = outcome(session, batch_call(batch, *arguments), ending)
        if errors != batch_errors:
            differences.append(f"step {step}: {errors} and {batch_errors}")
        if not errors and ending == "COMMIT":
            stored[key] += events
            last_key, last_count, sequence = key, len(events), sequence + len(events)
    ok(not differences, f"{name}_batches_fail_as_single_calls_do", *differences)
    for key in KEYS:
        for version, count in (1, 499), (choice.randint(1, len(stored[key]) + 1), choice.randrange(4)):
            queries = [
                ";".join(READERS).format(topic=topic, key=key, version=version, count=count)
                for topic in (batch, single)
            ]
            rows, expected = map(session.run, queries)
            ok(rows == expected and "ERROR" not in rows, f"{name}_{key}_reads_the_same_from_{version}", rows, expected)


with Session() as first, Session() as second, Session() as observer:
    compare(first, "plain", "")
    compare(first, "replay", "; _aggregate_replay => true; _idempotent => true")

    psql(create_topic("t", "_event_sourcing => true"))
    append = "SELECT append_stream_batch('t', 'k', {}, NULL, array_fill('{}'::text, '{{300}}'))"
    for version, ending, response in (1, "COMMIT", "the stream is at version 300"), (301, "ROLLBACK", "600"):
        first.run("BEGIN; " + append.format(version, "first"))
        second.send(append.format(version, "second"))
        ok(wait_until_blocked(observer, second), f"the_second_batch_waits_for_the_{ending}")
        first.run(ending)
        ok(response in second.response(), f"the_second_batch_sees_the_{ending}")
    writers = "SELECT text_of(payload), min(version), max(version) FROM read_stream('t', 'k') GROUP BY 1 ORDER BY 1"
    equal(observer.run(writers).split(), ["first|1|300", "second|301|600"], "batches_are_not_interleaved")
finish()
