"""The rules of volume.py accept a correct run, and reject an altered one."""

import dataclasses

import pytest

import volume_rules as rules
from volume_rules import MB

# ---- records ---------------------------------------------------------------------------------------


def record(offset, topic="brief"):
    return offset, rules.key_of(offset), rules.value_of(topic, 0, offset)


def check_records(consumed, acknowledged=(0, 1, 2)):
    ledger = rules.RecordLedger()
    for offset in acknowledged:
        ledger.acknowledge("brief", 0, offset)
    for offset, key, value in consumed:
        ledger.consume("brief", 0, offset, key, value)
    return ledger.find_violations({("brief", 0): 3})


WRONG_RECORDS = {
    "lost": [record(0), record(2)],
    "lost at the end": [record(0), record(1)],
    "repeated": [record(0), record(1), record(1), record(2)],
    "reordered": [record(1), record(0), record(2)],
    "another value": [record(0), record(1, topic="recent"), record(2)],
    "another key": [record(0), (1, b"other", rules.value_of("brief", 0, 1)), record(2)],
}


def test_correct_records_are_accepted():
    records = [record(0), record(1), record(2)]
    assert not check_records(records)
    assert not rules.check_replay("brief", 0, records, range(3))


@pytest.mark.parametrize("case", WRONG_RECORDS)
def test_a_wrong_record_is_detected(case):
    assert check_records(WRONG_RECORDS[case])
    assert rules.check_replay("brief", 0, WRONG_RECORDS[case], range(3))


def test_a_missing_acknowledgement_is_detected():
    assert check_records([record(0), record(1), record(2)], acknowledged=(0, 1))


def test_compaction_must_keep_the_last_values_and_remove_replaced_ones():
    end = rules.KEYS + 20

    def check(offsets):
        records = [record(offset, rules.COMPACTED.name) for offset in sorted(offsets)]
        return rules.check_compacted(0, records, end, cleaned_offset=rules.KEYS + 5)

    latest = {0, 10, *range(20, end)}  # the keys of 0 and 10 are written once
    assert not check(latest)
    assert not check(latest | {7})  # it was replaced only after cleaned_offset
    assert check(latest | {1})
    assert check(latest - {10})
    assert check(latest - {rules.KEYS + 7} | {7})


# ---- jobs ------------------------------------------------------------------------------------------

DEAD_JOB = 999


def finished_jobs(without=None):
    ledger = rules.JobLedger(1000)
    for number in set(range(1000)) - {without}:
        for delivery in range(1, rules.attempts_of(number) + 1):
            ledger.deliver(rules.payload_of(number), delivery)
        if number != DEAD_JOB:
            ledger.complete(number)
    return ledger


def check_jobs(ledger, dead_jobs=(DEAD_JOB,)):
    return ledger.find_violations([rules.payload_of(number) for number in dead_jobs])


def test_correct_jobs_are_accepted():
    assert not check_jobs(finished_jobs())


def test_a_lost_job_is_detected():
    assert check_jobs(finished_jobs(without=7))


def test_a_job_that_is_delivered_after_its_completion_is_detected():
    ledger = finished_jobs()
    ledger.deliver(rules.payload_of(7), 2)
    assert check_jobs(ledger)


@pytest.mark.parametrize("payload, delivery", [(b"7 altered", 1), (rules.payload_of(7), 2)], ids=["payload", "number"])
def test_an_altered_delivery_is_detected(payload, delivery):
    ledger = finished_jobs(without=7)
    ledger.complete(ledger.deliver(payload, delivery))
    assert check_jobs(ledger)


@pytest.mark.parametrize("dead_jobs", [[], [DEAD_JOB, DEAD_JOB], [DEAD_JOB, 7], [DEAD_JOB, 1000]])
def test_wrong_dead_letters_are_detected(dead_jobs):
    assert check_jobs(finished_jobs(), dead_jobs)


# ---- levels ----------------------------------------------------------------------------------------


def steady_sample(seconds):
    """The snapshot has left its mark on the other tables."""
    ticks = seconds * rules.TICKS_PER_SECOND
    earliest_offsets, end_offsets = {}, {}
    for topic in rules.EXPIRING_TOPICS:
        end_offsets[topic.name] = [ticks * topic.per_tick]
        earliest_offsets[topic.name] = [(ticks - topic.retention_seconds * rules.TICKS_PER_SECOND) * topic.per_tick]
    return rules.Sample(
        seconds=seconds,
        records=ticks * rules.RECORDS_PER_TICK,
        jobs=ticks * rules.JOBS.per_tick,
        **{cost.used: seconds for cost in [*rules.CPU_COSTS, rules.CLIENT_CPU, *rules.BUFFER_COSTS]},
        broker_memory_bytes=0,
        table_bytes={
            rules.STORAGE_TABLES: (1500 if 600 < seconds <= 1260 else 400) * MB,
            "queue_deliveries": (100 if seconds > 600 else 10) * MB,
        },
        storage_states="",
        earliest_offsets=earliest_offsets,
        end_offsets=end_offsets,
    )


@pytest.fixture
def run():
    return rules.Run(1800, 1, [steady_sample(seconds) for seconds in range(0, 1801, 60)])


def raise_in_last_third(run, cost, factor):
    for sample in run.samples:
        setattr(sample, cost.used, sample.seconds + max(0, sample.seconds - 1200) * (factor - 1))


def failed_levels(run):
    return [level.name for level in rules.levels(run) if level.find_violations()]


def test_a_run_that_returns_to_its_levels_is_accepted(run):
    assert not failed_levels(run)
    assert not rules.check_pace(run) + rules.check_retention(run) + rules.check_snapshot_held_space(run)
    assert rules.kept_bytes(run) == {"queue_deliveries": 90 * MB}


@pytest.mark.parametrize("cost", rules.CPU_COSTS + rules.BUFFER_COSTS, ids=lambda cost: cost.used)
def test_a_cost_that_does_not_return_is_detected(run, cost):
    raise_in_last_third(run, cost, 1.3)
    assert failed_levels(run) == [cost.name]


def test_a_slower_machine_excuses_cpu_time_but_not_buffers(run):
    for cost in rules.CLIENT_CPU, rules.JOB_CPU, rules.JOB_BUFFERS:
        raise_in_last_third(run, cost, 1.3)
    assert failed_levels(run) == [rules.JOB_BUFFERS.name]


def test_storage_tables_that_do_not_shrink_are_detected(run):
    for sample in run.window(3):
        sample.table_bytes[rules.STORAGE_TABLES] = 520 * MB
    assert failed_levels(run) == [rules.storage_level(run).name]


def test_other_tables_that_keep_growing_are_detected(run):
    run.samples[-1].table_bytes["queue_deliveries"] += 10 * MB
    assert failed_levels(run) == [rules.other_tables_level(run).name]


def test_a_snapshot_without_an_effect_is_detected(run):
    run.sample_at(1200).table_bytes[rules.STORAGE_TABLES] = 400 * MB
    assert rules.check_snapshot_held_space(run)


def test_workers_that_fall_behind_are_detected(run):
    run.samples[15] = dataclasses.replace(run.samples[15], jobs=run.samples[14].jobs)
    assert rules.check_pace(run)


@pytest.mark.parametrize("retained_share", [0, 1])
def test_retention_that_is_early_or_late_is_detected(run, retained_share):
    for sample in run.window(3):
        sample.earliest_offsets["brief"] = [sample.end_offsets["brief"][0] * (1 - retained_share)]
    assert rules.check_retention(run)


def test_expired_records_that_stay_in_a_table_are_detected(run):
    def check(appended_at, record_count):
        [offset] = run.sample_at(appended_at).end_offsets["brief"]
        return rules.check_expired_rows(run, [("brief", 0, offset, record_count)])

    assert not check(1740, 100_000)
    assert not check(300, 100)
    assert check(300, 100_000)
    assert check(900, 1)
