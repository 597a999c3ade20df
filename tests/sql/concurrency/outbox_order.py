#!/usr/bin/env python3
"""A direct append from SQL never overtakes a record that publish() has accepted, and does not stop the relay."""

from sessions import Session, create_topic, equal, finish, psql, wait_until_blocked

psql(create_topic("t", "_partitions => 1; _event_sourcing => true") + ";" + create_topic("u", "_partitions => 1"))
RELAY = "SELECT coalesce(sum(record_count), 0), bool_or(is_held) FROM relay_outbox_records()"
HELD = "SELECT record_count, is_held FROM relay_held_records(0, 0)"


def publish(payload, topic="t", more=""):
    return f"SELECT count(publish('{topic}', 'k', '{payload}'{more}))"


def now(payload):
    return f"SELECT count(publish_now('t', 'k', '{payload}'))"


def appended():
    """The payloads that were appended since the last call."""
    return psql("SELECT string_agg(convert_from(payload, 'UTF8'), ' ') FROM pgcursus.consume('g', 't')")


with Session() as one, Session() as two, Session() as relay:
    one.run(
        ";".join([publish(1), now(2), publish(3), "SELECT publish_batch_now('t', '{k,k}'::text[], '{4,5}'::text[])"])
    )
    one.run(publish(6) + "; SELECT append_stream('t', 'k', 1, 'Paid', '7')")
    equal(appended(), "1 2 3 4 5 6 7", "each_direct_append_follows_the_committed_records")
    one.run(f"BEGIN; {publish(1)}; {now(2)}; {publish(3)}; COMMIT")
    relay.run(RELAY)
    equal(appended(), "1 2 3", "and_those_of_its_own_transaction")
    once = publish(1, more=", idempotency_key => 'once'")
    one.run(";".join([once, once, now(2), once]))
    relay.run(RELAY)
    equal(appended(), "1 2", "idempotency_keys_apply")

    for ending, expected in ("COMMIT", "1 2 3"), ("ROLLBACK", "1 3"):
        name = f"_before_a_{ending.lower()}"
        two.run(publish(1))
        one.run("BEGIN; " + now(2))
        two.run(publish("other", "u"))
        equal(relay.run(RELAY), "1|t", "the_relay_passes_a_flushed_record" + name)
        equal(relay.run("SELECT was_missed FROM check_outbox_delay()"), "f", "it_does_not_count_as_missed" + name)
        equal(relay.run(HELD), "0|t", "the_relay_waits_for_its_partition" + name)
        one.run(ending)
        two.run(publish(3))
        equal(relay.run(RELAY), "0|t", "a_later_record_is_held_behind_it" + name)
        relay.run(HELD)
        equal(appended(), expected, "the_records_are_appended_once_and_in_order" + name)
        equal(relay.run(HELD), "", "nothing_remains_held" + name)

    # The relay has taken the record, and has found the partition locked.
    one.run("BEGIN; " + now(1))
    two.run(publish(2))
    relay.run("BEGIN; " + RELAY)
    one.send(now(3))
    wait_until_blocked(two, one)
    relay.run("COMMIT")
    one.response()
    one.run("COMMIT")
    equal(appended(), "1 2 3", "a_record_that_the_relay_puts_back_is_not_overtaken")

    # A flush has used an idempotency key, and another session has published it again.
    for ending, expected in ("COMMIT", "1 2 4"), ("ROLLBACK", "3 4"):
        name, key = f"_before_a_{ending.lower()}", f", idempotency_key => '{ending}'"
        one.run(f"BEGIN; {publish(1, more=key)}; {now(2)}")
        two.run(";".join([publish(3, more=key), publish(4), publish("other", "u")]))
        equal(relay.run(RELAY), "1|t", "the_relay_does_not_wait_for_a_key" + name)
        equal(relay.run(HELD), "0|t", "its_partition_is_held" + name)
        one.run(ending)
        relay.run(HELD)
        equal(appended(), expected, "the_key_is_used_once" + name)

    psql(create_topic("two", "_partitions => 2"))
    keyed = "SELECT count(publish('two', 'k', 'v', {}, idempotency_key => 'key'))"
    one.run(f"BEGIN; {keyed.format(0)}; SELECT publish_now('two', 'k', 'v', 0)")
    two.run(keyed.format(1))
    equal([relay.run(RELAY), relay.run(HELD)], ["0|t", "0|t"], "nor_does_it_wait_for_a_key_in_a_free_partition")
    one.run("ROLLBACK")
    equal(relay.run(HELD), "1|f", "the_record_is_appended_when_the_key_is_free")

    # The outer statement's record has a lower ID than the trigger's, but arrives after the flush.
    psql(
        """CREATE TABLE public.drafts (id int PRIMARY KEY, v text);
           SELECT pgcursus.outbox('public.drafts', 't', payload => 'v', events => '{insert,update,delete}');
           CREATE FUNCTION public.finish() RETURNS trigger LANGUAGE plpgsql AS $$
             BEGIN UPDATE public.drafts SET v = 'final'; PERFORM pgcursus.publish_now('t', 'k', 'now'); RETURN NULL; END $$;
           CREATE TRIGGER a AFTER INSERT ON public.drafts FOR EACH ROW EXECUTE FUNCTION public.finish();
           INSERT INTO public.drafts VALUES (1, 'draft')"""
    )
    relay.run(RELAY)
    equal(appended(), "now draft final", "a_flush_in_a_trigger_keeps_the_order_of_a_rows_versions")
    one.run(f"BEGIN; UPDATE public.drafts SET v = '1'; {now(2)}; UPDATE public.drafts SET v = '3'; {now(4)}; COMMIT")
    equal(appended(), "1 2 3 4", "a_flush_after_the_statement_includes_its_rows")

finish()
