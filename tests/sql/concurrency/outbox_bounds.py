#!/usr/bin/env python3
"""The bounds of searches in the outbox and among delayed records: they pass no dead rows, and they hide no record."""

# pytest: gate

from sessions import Session, create_topic, equal, finish, ok, pages, psql

psql(";".join(create_topic(name, "_partitions => 1") for name in ("t", "other", "busy", "late")))
psql("SELECT pgcursus.configure_queue('g', topic => 'busy')")
RELAY = "SELECT count(*) FROM relay_outbox_records()"
DELIVER = "SELECT record_count FROM deliver_due_records()"
DRAIN = "CALL drain_outbox()"
NOW = "SELECT count(publish_now('{}', 'k', 'now'))"
SOON = "clock_timestamp() + interval '200 ms'"
PASS = "SELECT advance_clock('201 ms')"  # the floor passes only earlier due times


def publish(payload, topic="t", count=1, at="NULL"):
    return f"SELECT count(publish('{topic}', 'k', '{payload}', deliver_at => {at})) FROM generate_series(1, {count})"


def log_ends(session, payloads, name, topic="t"):
    log = session.run(
        f"""SELECT string_agg(payload_text, ' ' ORDER BY "offset") FROM records WHERE topic = '{topic}'"""
    )
    ok(log.endswith(payloads), name, log[-100:])


with Session() as one, Session() as two, Session() as relay:
    # A direct append first appends every record that its transaction can see.
    relay.run(DRAIN)
    one.run("BEGIN; " + publish("slow"))
    two.run(publish("quick") + ";" + DRAIN)
    one.run("COMMIT;" + NOW.format("t"))
    log_ends(one, "quick slow now", "a_flush_finds_a_transaction_that_committed_late")

    one.run("BEGIN; SELECT pg_current_xact_id()")
    two.run(publish("quick") + ";" + DRAIN)
    one.run(publish("own") + ";" + NOW.format("t") + "; COMMIT")
    log_ends(one, "quick own now", "a_flush_finds_the_callers_own_records")

    two.run(publish("before"))
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    relay.run(DRAIN)
    unrelayed = "SELECT count(*) FROM topic_definition('t') t, unrelayed_records(t.log_id, 0)"
    equal(one.run(unrelayed + "; COMMIT"), "1", "an_old_snapshot_has_the_position_of_its_time")

    two.run(publish("x", "other", 2500) + ";" + publish("behind"))
    relay.run(RELAY)
    one.run(NOW.format("t"))
    log_ends(one, "behind now", "a_flush_finds_the_rest_of_a_backlog")
    relay.run(DRAIN)

    for restarts in False, True:
        one.run("BEGIN; " + NOW.format("t"))
        two.run(publish("held"))
        relay.run(RELAY)
        two.run(publish("x", "other"))
        relay.run(RELAY)
        if restarts:
            relay.run("UPDATE outbox_progress SET (server_started_at, holds) = ('epoch', '{}');" + RELAY)
        equal(two.run(unrelayed), "1", f"a_held_record_is_listed_once: restart {restarts}")
        one.run(NOW.format("t") + "; COMMIT")
        log_ends(one, "now held now", f"a_flush_finds_held_records: restart {restarts}")
        relay.run(DRAIN)
    equal(relay.run("SELECT holds FROM outbox_progress"), "{}", "a_hold_without_records_ends")

    two.run(publish("skipped"))
    one.run("BEGIN; " + NOW.format("t"))
    relay.run(RELAY)
    one.run("ROLLBACK;" + NOW.format("t"))
    log_ends(one, "skipped now", "a_flush_finds_records_that_the_relay_has_skipped")
    relay.run(DRAIN)

    # A dump has the transaction IDs and the positions of its server.
    for xid in "3", "9000000000":
        one.run(publish("restored") + ";" + publish("due", at=SOON) + ";" + PASS)
        one.run(
            f"""UPDATE outbox_records SET xid = '{xid}'; UPDATE delayed_count_changes SET xid = '{xid}';
                UPDATE outbox_progress SET server_started_at = 'epoch';
                UPDATE delivery_progress SET horizon.server_started_at = 'epoch', floor_at = now()"""
        )
        equal(one.run("SELECT count(*) FROM delayed"), "1", f"a_restored_delayed_record_is_listed: xid {xid}")
        one.run(NOW.format("t") + ";" + DRAIN)
        log_ends(one, "restored now due", f"restored_records_are_found: xid {xid}")
        equal(one.run("SELECT count(*) FROM delayed_count_changes WHERE change > 0"), "0", f"and_counted: xid {xid}")

    one.run(publish("loaded") + ";" + publish("due", at=SOON) + ";" + PASS)
    one.run("UPDATE outbox_records SET xid = '3'; UPDATE delayed_count_changes SET xid = '3'")
    one.run("UPDATE delivery_progress SET floor_at = now(); SELECT after_restore();" + DRAIN)
    log_ends(one, "loaded due", "after_restore_finds_records_that_were_loaded_behind_the_relay")

    one.run(publish("loaded") + "; UPDATE outbox_records SET xid = '3'")
    one.run(publish("later") + ";" + publish("x", "other") + ";" + RELAY + ";" + DRAIN)
    log_ends(one, "later loaded", "the_check_finds_a_loaded_record_that_others_have_overtaken")

    # The floor passes a due time while the record or schedule is not visible.
    one.run("BEGIN; " + publish("slow", "late", at=SOON))
    two.run(publish("quick", "late", at=SOON) + ";" + PASS + ";" + DRAIN)
    equal(one.run("SELECT count(*) FROM delayed"), "1", "a_transaction_sees_its_own_record_below_the_floor")
    one.run("COMMIT")
    equal(two.run("SELECT count(*) FROM delayed"), "1", "a_record_below_the_floor_is_listed")
    equal(two.run("BEGIN; SELECT cancel_delayed('late', key => 'k'); ROLLBACK"), "t", "and_can_be_cancelled")
    relay.run(DRAIN)
    log_ends(one, "quick slow", "and_another_relay_delivers_it", "late")

    one.run(publish("kept", "late", at=SOON))
    one.run("BEGIN; SELECT cancel_delayed('late', key => 'k')")
    two.run(publish("next", "late", at=SOON) + ";" + PASS + ";" + DRAIN + ";" + DRAIN)
    one.run("ROLLBACK")
    relay.run(DRAIN)
    log_ends(one, "next kept", "the_floor_does_not_pass_a_record_whose_cancellation_is_open", "late")

    one.run("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT cancel_delayed('late', key => 'k')")
    locked = (
        "SELECT count(*) FROM pg_locks WHERE relation = 'delayed_count_changes_xid'::regclass AND mode = 'SIReadLock'"
    )
    equal(one.run(locked + "; COMMIT"), "0", "serializable_cancellations_do_not_conflict_over_the_floor")

    one.run("UPDATE delivery_progress SET floor_at = now() + interval '1 day'")
    one.run(publish("stepped", "late", at=SOON) + ";" + PASS + ";" + DRAIN)
    log_ends(one, "stepped", "a_clock_that_was_set_back_hides_no_record", "late")
    one.run("UPDATE delivery_progress SET floor_at = now() + interval '2 years'")
    one.run("SELECT schedule('s', 'late', '@yearly');" + DELIVER)
    equal(
        one.run("SELECT p.floor_at <= s.due_at FROM delivery_progress p, schedule_definitions s"), "t", "nor_a_schedule"
    )

    # More changes than a step counts, while an older transaction is open.
    one.run("BEGIN; " + publish("x", "other", at="'3000-01-01'"))
    two.run(publish("x", "other", 6000, "'3000-01-01'") + ";" + DELIVER)
    one.run("COMMIT;" + DELIVER)
    count = "SELECT c.record_count FROM delayed_counts c JOIN topic_definition('other') t USING (log_id)"
    equal(one.run(count), "6001", "every_change_is_counted_once")
    one.run("SELECT cancel_delayed('other', key => 'k');" + DELIVER)

    # Cost, with plans that were made for empty tables.
    tables = "outbox_records, outbox_progress, skipped_outbox_records, delayed_records, delayed_count_changes"
    one.run(f"VACUUM (FULL, ANALYZE) {tables}, schedule_definitions")
    log_id = one.run("SELECT log_id FROM topic_definition('busy')")
    group_id = one.run("SELECT group_id FROM group_definitions WHERE name = 'g'")
    relay.run("SET enable_seqscan = off; SET enable_bitmapscan = off; SET jit = off")
    calls = {
        "publish_now": NOW.format("busy"),
        "poll": RELAY,
        "step": f"SELECT count(*) FROM ({publish('x', 'busy')}) p, LATERAL ({RELAY} WHERE p.count > 0) r",
        "held": "SELECT count(*) FROM relay_held_records(0, 0)",
        "check": "SELECT check_outbox_delay()",
        "deliver": DELIVER,
        "delayed": "SELECT count(*) FROM delayed WHERE topic = 'busy'",
        "cancel_by_key": "SELECT cancel_delayed('busy', key => 'k')",
        "scheduled_jobs": f"SELECT count(*) FROM unsettled_jobs({group_id}, {log_id}) WHERE state = 'scheduled'",
    }

    def costs():
        for _ in range(3):
            relay.run(DRAIN)
        return {name: pages(relay, call) for name, call in calls.items()}

    def compare(situation, after):
        for name, cost in after.items():
            ok(cost <= young[name] + 25, f"{situation}: {name}", young[name], cost)

    young = costs()
    two.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    for _ in range(5):
        relay.run(publish("x", "busy", 1000, SOON))
        one.run("BEGIN; " + NOW.format("busy"))
        relay.run(publish("held", "busy", 1000) + ";" + RELAY)
        one.run("COMMIT;" + DRAIN)
    relay.run(
        """DO $$ BEGIN FOR n IN 1 .. 3000 LOOP
             UPDATE schedule_definitions SET due_at = '2000-01-01'::timestamptz + n * interval '1 s';
           END LOOP; END $$;
           UPDATE schedule_definitions SET due_at = next_run_at;"""
        + PASS
    )
    # A search passes the rows that the last step has held. Their number depends on timing,
    # so end with a step that holds none.
    relay.run(publish("x", "busy"))
    compare("an_old_snapshot_adds_no_cost", costs())
    one.run(publish("flushed", "busy", 5000) + ";" + NOW.format("busy"))
    compare("nor_do_records_that_the_relay_has_never_seen", costs())
    one.run(publish("x", "other", 5000))
    compare("nor_does_the_backlog_of_another_topic", {"publish_now": pages(relay, calls["publish_now"])})

    def check_steps(step, index, name):
        """Each step takes a turn of one backlog, and must not pass the dead rows of the earlier ones."""
        entries = f"SELECT pg_stat_get_xact_tuples_returned('{index}'::regclass)"
        counts = [relay.run(f"BEGIN; {entries}; {step}; {entries}; COMMIT").split() for _ in range(5)]
        read = [int(after) - int(before) for before, _, after in counts]
        ok(min(read) >= 1000 and max(read) <= min(read) + 10, name, read)

    one.run(f"SELECT publish_batch('other', NULL::text[], array_agg(n)) FROM generate_series(1, 20000) n; {RELAY}")
    for _ in range(3):
        one.run(publish("x", "busy", 1000) + ";" + RELAY)
    beside = {name: pages(relay, calls[name]) for name in ("publish_now", "check")}
    compare("nor_do_the_records_that_were_relayed_during_that_backlog", beside)
    check_steps(RELAY, "outbox_records_pkey", "the_steps_of_a_backlog_do_not_get_slower")
    one.run(
        f"""SELECT cardinality(publish_many('other', NULL::text[], array_agg(n), deliver_at => array_agg(now() + interval '1 ms')))
              FROM generate_series(1, 10000) n; {PASS}; {DELIVER}"""
    )
    check_steps(DELIVER, "delayed_records_log", "nor_do_those_of_records_with_one_due_time")
    two.run("COMMIT")
finish()
