#!/usr/bin/env python3
"""The retention schedule: idle partitions are skipped until a change gives retention work to do."""

import json

from sessions import Session, append, create_topic, equal, finish, ok, pages, psql

LIMITS = "168, -1, 10, 604800000"


def log(topic):
    return f"(SELECT log_id FROM topic_definitions WHERE name = '{topic}')"


def retain(limits=LIMITS):
    """Runs two passes: the first does the work and the second finds none."""
    cleaner.run("SELECT advance_clock('1 ms')")
    assert not cleaner.run(f"DO $$ BEGIN WHILE (retain_logs({limits})).more LOOP COMMIT; END LOOP; END $$;" * 2)


def let_pass(time):
    for table, columns in {
        "record_batches": ["appended_at"],
        "log_segments": ["last_appended_at", "ahead_since"],
        "cleaner_states": ["active_since", "last_appended_at"],
        "retention_schedule": ["due_at"],
    }.items():
        changes = ", ".join(f"{column} = {column} - interval '{time}'" for column in columns)
        assert not cleaner.run(f"UPDATE {table} SET {changes}")
    retain()


def create_idle_topic(topic, *settings):
    """Creates a topic with two closed segments and the active one, of one record each."""
    assert client.run(create_topic(topic, "; ".join(["_partitions => 1", *settings]))) == "1"
    for key in "abc":
        client.run(f"SELECT publish_now('{topic}', '{key}', '123456789')")
    let_pass("2 minutes")
    assert due(topic) == "0"


def configure(topic, columns):
    client.run(f"SELECT save_topic('{topic}', 'alter', '{json.dumps(columns)}')")
    retain()


def due(topic):
    return cleaner.run(f"SELECT count(*) FROM retention_schedule WHERE log_id = {log(topic)} AND due_at <= now()")


def after_retention(column, topic):
    retain()
    return cleaner.run(
        f"SELECT {column} FROM cleaner_states JOIN partition_states USING (log_id) WHERE log_id = {log(topic)}"
    )


with Session() as cleaner, Session() as client:
    create_idle_topic("t")
    few = pages(cleaner, f"SELECT retain_logs({LIMITS})")
    psql(create_topic("many", "_partitions => 100"))
    client.run("SELECT publish_now('many', 'k', 'x', p) FROM generate_series(0, 99) p")
    let_pass("2 minutes")
    many = pages(cleaner, f"SELECT retain_logs({LIMITS})")
    ok(many <= few + 10, "idle_partitions_cost_nothing", f"{few} pages, then {many}")

    client.run(append("t", "x"))
    client.run(append("t", "x"))
    equal(due("t"), "1", "only_the_first_append_to_an_idle_partition_schedules_a_check")
    equal(after_retention("measured_offset", "t"), "5", "retention_measures_a_reactivated_partition")
    client.run(append("t", "x"))
    equal(after_retention("measured_offset", "t"), "6", "retention_keeps_measuring_an_active_partition")
    client.run("BEGIN; " + append("t", "x"))
    let_pass("2 minutes")
    client.run("COMMIT")
    equal(after_retention("measured_offset", "t"), "7", "a_late_commit_keeps_the_partition_active")

    create_idle_topic("transacted")
    producer = client.run(
        "SELECT format('%L, %L, %s', 'tx', producer_id, producer_epoch) FROM init_producer_id('tx', 100, 200)"
    )
    client.run(
        f"SELECT begin_transaction({producer}, 600000);"
        f" SELECT append_transactional({log('transacted')}, NULL, 0, 1, {producer}, 0, '{{1}}', '{{x}}', NULL, NULL, NULL, NULL, NULL)"
    )
    equal(after_retention("measured_offset", "transacted"), "4", "a_transactional_record_reactivates_a_partition")
    let_pass("2 minutes")
    client.run(f"SELECT end_transaction({producer}, true, NULL, 200)")
    equal(after_retention("measured_offset", "transacted"), "5", "a_transaction_marker_reactivates_a_partition")

    create_idle_topic("trimmed")
    client.run(f"SELECT trim_partition({log('trimmed')}, 0, 2)")
    equal(after_retention("removed_offset", "trimmed"), "2", "trimmed_records_are_removed")

    create_idle_topic("changed")
    client.run("BEGIN; " + create_topic("changed", "_partitions => 1; _retention_bytes => 10"))
    cleaner.run(f"SELECT advance_clock('1 ms'), schedule_retention({log('changed')}, 0)")
    equal(after_retention("earliest_offset", "changed"), "0", "a_topics_limit_is_being_changed")
    client.run("COMMIT")
    equal(after_retention("earliest_offset", "changed"), "2", "it_counts_although_retention_came_in_between")

    create_idle_topic("aged", "_retention_hours => 1", "_cleanup_policy => 'delete,compact'")
    let_pass("1 hour")
    equal(after_retention("earliest_offset", "aged"), "3", "segments_are_removed_when_they_expire")
    client.run(
        """DO $$ DECLARE _step record := compact_now(0, 0, 0, 10, 604800000); BEGIN
             WHILE _step.more LOOP _step := compact_now(_step.next_log_id, _step.next_partition, 0, 10, 604800000); END LOOP;
           END $$"""
    )
    equal(after_retention("earliest_offset", "aged"), "3", "a_segment_closed_for_compaction_expires")
    let_pass("7 days")
    equal(after_retention("earliest_offset", "t"), "7", "and_the_active_one_is_closed_in_its_time")
    equal(cleaner.run("SELECT count(*) FROM retention_schedule"), "0", "an_empty_partition_is_not_scheduled")

    create_idle_topic("limited")
    retain("168, 10, 10, 604800000")
    equal(after_retention("earliest_offset", "limited"), "2", "other_limits_of_the_broker_count_at_once")

    client.run(append("limited", "x") + "; DELETE FROM retention_schedule")
    equal(after_retention("measured_offset", "limited"), "3", "work_missed_by_the_schedule_is_done")
    client.run("UPDATE housekeeping_progress SET reviewed_at = reviewed_at - interval '1 day'")
    equal(after_retention("measured_offset", "limited"), "4", "is_found_by_the_daily_review")

    create_idle_topic("configured")
    configure("configured", {"retention.bytes": 15})
    equal(after_retention("earliest_offset", "configured"), "1", "retention_bytes_acts_on_a_quiet_topic")
    equal(due("configured"), "0", "a_partition_that_stays_above_retention_bytes_is_not_due")
    configure("configured", {"retention.ms": 3600000})
    let_pass("1 hour")
    equal(after_retention("earliest_offset", "configured"), "3", "retention_ms_acts_on_a_quiet_topic")
    client.run(append("configured", "x"))
    let_pass("2 minutes")
    let_pass("1 hour")
    equal(after_retention("earliest_offset", "configured"), "4", "the_expiry_of_the_active_segment_is_planned")
    for config in ("segment_ms", "max_compaction_lag_ms"):
        create_idle_topic(config, "_cleanup_policy => 'compact'")
        configure(config, {config: 3600000})
        let_pass("1 hour")
        equal(after_retention("active_base", config), "3", f"{config}_closes_the_segment_of_a_quiet_topic")

    create_idle_topic("stepped", "_retention_hours => 1")
    client.run("UPDATE housekeeping_progress SET reviewed_at = reviewed_at + interval '1 year'")
    let_pass("-1 year")
    equal(after_retention("earliest_offset", "stepped"), "0", "a_clock_that_steps_back_removes_nothing")
    let_pass("61 minutes")
    equal(after_retention("earliest_offset", "stepped"), "3", "a_clock_that_steps_back_does_not_stop_retention")
finish()
