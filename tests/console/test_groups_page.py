"""The pages of consumer groups."""

import contextlib
import json

import pytest

from api_client import Api
from connectors import SINK, Application
from credentials import set_user
from harness import sql, wait_until
from kafka_clients import Librdkafka

pytestmark = pytest.mark.slow


@pytest.fixture
def shop(start_broker, database):
    """A broker whose topic orders has 6 records in each of 2 partitions. The group billing has read 4 of each."""
    sql(database, "SELECT pgcursus.create_topic('orders', 2)")
    publish(database, "orders", 6, partitions=2)
    commit(database, "billing", "orders", 4)
    return start_broker(database, group_initial_rebalance_delay_ms=0)


def publish(dsn, topic, count, partitions=1, timestamp="NULL"):
    sql(
        dsn,
        f"""SELECT count(pgcursus.publish_now('{topic}', 'k', 'v' || n, p, created_at => {timestamp}))
              FROM generate_series(0, {partitions - 1}) p, generate_series(1, {count}) n""",
    )


def commit(dsn, group, topic, offset):
    sql(dsn, f"SELECT pgcursus.reset_offset('{group}', '{topic}', NULL, '{offset}', create_group => true)")


def committed(broker, group="billing"):
    query = f"SELECT committed FROM pgcursus.group_lag WHERE \"group\" = '{group}' ORDER BY topic, partition"
    return [int(offset) if offset else None for [offset] in sql(broker.dsn, query)]


def groups(broker):
    return [name for [name] in sql(broker.dsn, 'SELECT "group" FROM pgcursus.groups ORDER BY 1')]


def open_reset(browser, broker, group="billing"):
    browser.open(broker, f"groups/{group}")
    browser.open_dialog("Reset offsets")


def can_submit(browser):
    return browser.run("return !document.querySelector('dialog button.main').disabled")


def read(member, count):
    """Polls until the member has received `count` records, and returns their partitions and offsets."""
    records = []
    wait_until(lambda: records.extend(member.poll()) or len(records) >= count, what=f"{count} records")
    return sorted(record[:2] for record in records)


def test_the_empty_list_says_how_to_start(browser, start_broker, database):
    browser.open(start_broker(database), "groups")
    browser.see("No consumer groups yet")
    browser.check_page("groups-empty")


def test_a_kafka_consumer_is_shown_with_its_partitions(browser, shop):
    sql(shop.dsn, "SELECT pgcursus.create_topic('clicks', 12)")
    publish(shop.dsn, "clicks", 24, partitions=12)
    with contextlib.closing(Librdkafka.Member(shop.listen, "clicks", "reports")) as member:
        wait_until(member.poll, what="records")
        member.commit()
        wait_until(lambda: Api(shop).get("/groups/reports/history")["partitions"], within=120, every=0.2)
        browser.open(shop, "groups")
        browser.see("Classic", "Stable", "Empty")
        browser.check_page("groups")
        browser.click("reports")
        browser.see("all partitions assigned", "assignor: range", "127.0.0.1", "clicks: 0–11", "the highest 8 of 12")
        browser.see("Reset offsets")
        browser.check_page("group")
        browser.open_dialog("Delete")
        browser.see('Group "reports" has active members.', "Stop its consumers first.")
        assert not can_submit(browser)
    browser.open(shop, "groups/reports")
    browser.open_dialog("Delete")
    browser.see("Delete group reports?", "committed offsets in")
    browser.check_page("group-deletion")
    browser.click("Delete group")
    browser.see("Deleted group reports", "1 group")
    assert groups(shop) == ["billing"]


def test_offsets_are_reset_to_the_latest_and_the_earliest(browser, shop):
    open_reset(browser, shop)
    assert not can_submit(browser)
    browser.click("latest offset")
    browser.see("0\t4\t6\tup to 2 records skipped")
    assert committed(shop) == [4, 4]
    browser.click("Reset 2 partitions")
    browser.see("The offsets of billing have been reset in 2 partitions of orders.", "Consumer lag\n0")
    assert committed(shop) == [6, 6]
    browser.open_dialog("Reset offsets")
    browser.click("earliest offset")
    browser.see("1\t6\t0\tup to 6 records replayed")
    browser.click("Reset 2 partitions")
    browser.see("Consumer lag\n12")
    assert committed(shop) == [0, 0]


def test_one_partition_of_one_topic_is_reset_to_an_offset(browser, shop):
    sql(shop.dsn, "SELECT pgcursus.create_topic('refunds', 3)")
    publish(shop.dsn, "refunds", 5, partitions=3)
    commit(shop.dsn, "billing", "refunds", 5)
    open_reset(browser, shop)
    browser.fill("Topic", "refunds")
    browser.fill("Partitions", "2")
    browser.click("earliest offset")
    browser.see("5 records replayed")
    browser.click("specific offset")
    browser.see_no("replayed")
    assert not can_submit(browser)
    browser.fill("Offset", "3")
    browser.see("2\t5\t3\tup to 2 records replayed")
    browser.click("Reset 1 partition")
    browser.see("have been reset")
    assert committed(shop) == [4, 4, 5, 5, 3]


def test_an_offset_must_be_a_whole_number_within_the_partition(browser, shop):
    open_reset(browser, shop)
    browser.click("specific offset")
    for text in "-5", "1.5", "+1", "1e3":
        browser.fill("Offset", "1")
        browser.see("3 records replayed")
        browser.fill("Offset", text + "\n")
        browser.see("An offset is a whole number from 0.")
        assert not can_submit(browser) and "replayed" not in browser.text()
    browser.fill("Offset", "1,000")
    browser.see("The broker rejected the request")
    browser.check_page("reset-rejected")
    assert not can_submit(browser)
    assert committed(shop) == [4, 4]


def test_offsets_are_reset_to_an_append_time_in_the_zone_of_the_browser(browser, shop):
    [[time, _]] = sql(
        shop.dsn,
        """SELECT to_char(t AT TIME ZONE 'Asia/Kolkata', 'YYYY-MM-DD"T"HH24:MI:SS'), pg_sleep_until(t)
              FROM (SELECT date_trunc('second', now()) + '1 second' AS t) s""",
    )
    publish(shop.dsn, "orders", 3, partitions=2, timestamp="now() - interval '5 days'")
    with browser.time_zone("Asia/Kolkata"):
        open_reset(browser, shop)
        browser.click("append time")
        browser.see("(UTC+05:30)", "not the record’s timestamp")
        browser.fill("First record appended", time)
        browser.see("0\t4\t6\tup to 2 records skipped")
        browser.check_page("reset-time")
        browser.click("Reset 2 partitions")
        browser.see("have been reset")
    assert committed(shop) == [6, 6]


def test_a_late_preview_is_not_shown_under_another_choice(browser, shop):
    open_reset(browser, shop)
    browser.disturb("hold", "POST .*/offsets")
    browser.click("earliest offset")
    browser.wait_until_held()
    assert not can_submit(browser)
    browser.restore(releases=False)
    browser.click("latest offset")
    browser.see("2 records skipped")
    browser.restore()
    browser.check_page("reset")
    assert "replayed" not in browser.text()
    browser.click("Reset 2 partitions")
    browser.see("have been reset")
    assert committed(shop) == [6, 6]


def test_a_reset_whose_response_is_lost_says_that_it_may_have_been_made(browser, shop):
    open_reset(browser, shop)
    browser.click("latest offset")
    browser.see("2 records skipped")
    # The previews use the same address, and a failed one would disable the button.
    browser.run("document.querySelector('dialog form').onsubmit = () => { network.rules.push(['POST', 'lose']) }")
    browser.click("Reset 2 partitions")
    browser.see("may or may not have been made")
    browser.restore()
    browser.see("unchanged")
    assert committed(shop) == [6, 6]


def test_a_group_without_commits_has_no_known_position(browser, shop):
    with contextlib.closing(Librdkafka.Member(shop.listen, "orders", "tailer")) as member:
        read(member, 12)
        browser.open(shop, "topics/orders")
        browser.see("Max consumer lag\nup to 12")
        browser.open(shop, "groups")
        browser.see("up to 12", "never committed")
        browser.click("tailer")
        browser.see("up to 12", "no commit in 2 partitions", "not committed", "Last commit\nnever")
        browser.open_dialog("Reset offsets")
        browser.click("latest offset")
        browser.see("skips up to 6 records, and reads up to 0 records")
        browser.click("earliest offset")
        browser.see("reads up to 6 records; its current position is unknown")
        assert "unchanged" not in browser.text()
        browser.click("The group has 1 member")
        browser.click("Reset 2 partitions")
        browser.see("have been reset")
        assert committed(shop, "tailer") == [0, 0]
        assert len(read(member, 12)) == 12


def test_a_consumer_that_joins_during_a_reset_needs_a_confirmation_that_stays(browser, shop):
    commit(shop.dsn, "late", "orders", 0)
    open_reset(browser, shop, "late")
    browser.click("earliest offset")
    browser.see("unchanged")
    with contextlib.closing(Librdkafka.Member(shop.listen, "orders", "late")) as member:
        read(member, 12)
        browser.see("The group has 1 member")
        assert not can_submit(browser)
        browser.click("The group has 1 member")
        browser.click("latest offset")
        browser.see("6 records skipped")
        browser.click("Reset 2 partitions")
        browser.see("have been reset")
        assert committed(shop, "late") == [6, 6]


def test_a_group_is_not_deleted_if_a_consumer_has_joined_since_the_dialog_opened(browser, shop):
    browser.open(shop, "groups/billing")
    browser.open_dialog("Delete")
    browser.see("loses its committed offsets")
    browser.disturb("hold", "/effects/")
    with contextlib.closing(Librdkafka.Member(shop.listen, "orders", "billing")) as member:
        read(member, 4)
        browser.click("Delete group")
        assert "member" in wait_until(lambda: browser.texts("dialog .complaint"), what="an error")[0]
    assert committed(shop) == [4, 4]


def test_a_phone_shows_the_effect_of_a_reset(browser, shop):
    browser.resize(360, 700)
    open_reset(browser, shop)
    browser.click("earliest offset")
    browser.see("4 records replayed")
    assert browser.run(
        "const box = document.querySelector('dialog .scroll'); return box.scrollWidth <= box.clientWidth"
    )


def test_a_long_list_says_what_it_lacks_and_its_search_survives_back(browser, shop):
    sql(
        shop.dsn,
        """SELECT count(*) FROM generate_series(100, 309) n,
                  pgcursus.reset_offset('team-' || n, 'orders', NULL, 'latest', create_group => true)""",
    )
    browser.open(shop, "groups")
    browser.see("211 groups", "Showing 200 of 211", "billing")
    browser.fill("Find a group", "nothing")
    browser.see("No group matches “nothing”")
    browser.fill("Find a group", "TEAM-30")
    browser.see("10 groups found")
    browser.click("team-309")
    browser.see("Consumer lag")
    browser.driver.back()
    browser.see("10 groups found")
    assert browser.run("return document.querySelector('input[type=search]').value") == "TEAM-30"


@pytest.mark.parametrize("name", [".", "..", "a/b ?#%"])
def test_a_group_whose_name_is_special_in_an_address_is_opened_and_deleted(browser, shop, name):
    commit(shop.dsn, name, "orders", 1)
    browser.open(shop, "groups")
    browser.click(name)
    browser.see("Consumer lag\n10")
    browser.driver.refresh()
    browser.open_dialog("Delete")
    browser.click("Delete group")
    browser.see(f"Deleted group {name}.")
    assert groups(shop) == ["billing"]


def test_a_partition_links_to_the_next_record_of_the_group(browser, shop):
    browser.open(shop, "groups/billing")
    browser.click("orders / 1")
    browser.see("v5", "v6")
    assert "v4" not in browser.text()


def test_a_user_with_only_acl_entries_gets_the_buttons_that_work(browser, shop, start_broker):
    sql(shop.dsn, "SELECT pgcursus.create_topic('audit', 1)")
    for group, topic in ("billing", "audit"), ("watched", "orders"), ("old", "orders"), ("secret", "orders"):
        commit(shop.dsn, group, topic, 0)
    set_user(shop.dsn, "ann", "", "password")
    sql(
        shop.dsn,
        """SELECT pgcursus.add_acl_entry(kind, name, 'User:ann', operation)
             FROM (VALUES ('topic', 'orders', 'read'), ('topic', 'audit', 'describe'), ('group', 'billing', 'read'),
                          ('group', 'watched', 'describe'), ('group', 'old', 'delete')) e (kind, name, operation)""",
    )
    browser.open(start_broker(shop.dsn, enable_sasl=True), "groups")
    browser.log_in("ann", "password")
    browser.see("3 groups", "watched")
    assert "secret" not in browser.text()
    browser.click("watched")
    browser.see("Consumer lag")
    assert browser.texts(".head button") == []

    browser.click("Groups")
    browser.click("billing")
    browser.open_dialog("Reset offsets")
    assert browser.texts(".head button") == ["Reset offsets"]
    assert browser.texts("dialog select")[0] == "orders"
    browser.click("latest offset")
    browser.click("Reset 2 partitions")
    browser.see("have been reset")
    assert committed(shop) == [0, 6, 6]

    browser.click("Groups")
    browser.click("old")
    browser.open_dialog("Delete")
    assert browser.texts(".head button") == ["Delete"]
    browser.click("Delete group")
    browser.see("Deleted group old")
    assert groups(shop) == ["billing", "secret", "watched"]


def test_a_group_with_a_hidden_topic_is_listed_with_the_lag_of_its_other_topics(browser, shop, start_broker):
    sql(shop.dsn, "SELECT pgcursus.create_topic('audit', 1)")
    publish(shop.dsn, "audit", 50)
    commit(shop.dsn, "billing", "audit", 0)
    assert sql(shop.dsn, "SELECT sum(lag) FROM pgcursus.group_lag") == [["54"]]
    set_user(shop.dsn, "ann", "", "password")
    sql(shop.dsn, "SELECT pgcursus.add_acl_entry('topic', 'orders', 'User:*', 'all')")
    sql(shop.dsn, "SELECT pgcursus.add_acl_entry('group', 'billing', 'User:*', 'all')")
    browser.open(start_broker(shop.dsn, enable_sasl=True), "groups")
    browser.log_in("ann", "password")
    browser.see("1 group", "billing")
    for query in "", "?by_name=true":
        [row] = browser.run(f"return fetch('/api/v1/groups{query}').then((response) => response.json())")["groups"]
        assert (row["topics"], row["partitions"], row["lag"]) == (["orders"], 2, 4)


def test_a_queue_with_jobs_is_deleted_only_after_a_confirmation(browser, shop):
    sql(shop.dsn, "SELECT pgcursus.retry(receipt, '1 hour') FROM pgcursus.take('packers', 'orders', 2)")
    browser.open(shop, "groups")
    browser.click("packers")
    browser.see("Retrying jobs")
    browser.click("Offsets")
    browser.see("Start offset")
    assert "Empty" not in browser.text()  # the state of a group without members
    browser.check_page("queue-offsets")
    browser.click("Jobs")
    browser.see("Retrying jobs")
    browser.driver.back()
    browser.open_dialog("Delete")
    browser.see('Queue "packers" loses 12 jobs', "10 waiting", "2 retrying")
    assert not can_submit(browser)
    browser.check_page("queue-deletion")
    browser.click("Delete it anyway")
    browser.click("Delete queue")
    browser.see("Deleted queue packers", "No work queues yet")
    assert groups(shop) == ["billing"]


def test_a_reset_does_not_call_markers_and_aborted_records_records(browser, shop):
    from confluent_kafka import Producer

    sql(shop.dsn, "SELECT pgcursus.create_topic('payments', 1)")
    producer = Producer({"bootstrap.servers": shop.listen, "transactional.id": "payer"})
    producer.init_transactions()
    for end in producer.commit_transaction, producer.abort_transaction, producer.commit_transaction:
        producer.begin_transaction()
        producer.produce("payments", b"paid")
        producer.flush()
        end()
    ends = "SELECT stable_offset FROM pgcursus.partitions WHERE topic = 'payments'"
    wait_until(lambda: sql(shop.dsn, ends) == [["6"]], what="the markers")
    commit(shop.dsn, "ledger", "payments", "latest")
    open_reset(browser, shop, "ledger")
    browser.click("earliest offset")
    browser.see("up to 6 records replayed")
    browser.click("Reset 1 partition")
    browser.see("have been reset")
    assert sql(shop.dsn, "SELECT count(*) FROM pgcursus.consume('ledger', 'payments')") == [["2"]]


def test_a_reset_skips_no_more_than_it_has_shown_unless_the_user_includes_later_records(browser, shop):
    open_reset(browser, shop)
    browser.click("latest offset")
    browser.see("2 records skipped")
    browser.disturb("hold", "POST .*/offsets")
    browser.wait_until_held()
    browser.restore(releases=False)  # the preview stays as it is, and the reset gets through
    publish(shop.dsn, "orders", 1, partitions=2)
    browser.click("Reset 2 partitions")
    browser.see("Nothing was changed", "skips up to 6 records")
    assert committed(shop) == [4, 4]
    browser.restore()
    browser.see("up to 3 records skipped")
    browser.click("Include whatever arrives")
    publish(shop.dsn, "orders", 1, partitions=2)
    browser.click("Reset 2 partitions")
    browser.see("have been reset")
    assert committed(shop) == [8, 8]


def test_a_reset_to_the_current_offsets_reports_no_change(browser, shop):
    open_reset(browser, shop)
    browser.click("specific offset")
    browser.fill("Offset", "4")
    browser.click("Reset 2 partitions")
    browser.see("The offsets of billing are unchanged.")
    assert committed(shop) == [4, 4]


def test_a_deleted_sql_group_starts_again_as_the_dialog_says(browser, shop):
    consume = "SELECT count(*) FROM pgcursus.consume('reports', 'orders')"
    wait_until(lambda: sql(shop.dsn, consume) == [["0"]], what="all records")
    browser.open(shop, "groups/reports")
    browser.open_dialog("Delete")
    browser.see("consume() then fails until the offsets are set again", "reset_offset()")
    browser.click("Delete group")
    browser.see("Deleted group reports")
    with pytest.raises(Exception, match="cannot continue"):
        sql(shop.dsn, consume)
    sql(shop.dsn, "SELECT pgcursus.reset_offset('reports', 'orders', NULL, 'latest')")
    publish(shop.dsn, "orders", 1)
    assert sql(shop.dsn, consume) == [["1"]]


def test_the_group_of_a_sink_names_its_connector(browser, shop):
    application = Application(shop)
    application.define_sink()
    config = {"connector.class": SINK, "topics": "orders", "function": f"{application.name}.store"}
    sql(shop.dsn, f"SELECT pgcursus.create_connector('out', '{json.dumps(config)}')")
    wait_until(lambda: len(application.received()) == 12, what="the records")
    browser.open(shop, "groups/connect-out")
    browser.see("used by the sink connector out", "keeps its offsets in this group")
    assert "no consumer is connected" not in browser.text().lower()
    browser.open_dialog("Delete")
    browser.see('the running sink connector "out"', "Pause or delete the connector first.")
    assert not can_submit(browser)
    browser.click("Cancel")
    browser.click("out")
    browser.see("Pause")
    sql(shop.dsn, "SELECT pgcursus.pause_connector('out')")
    browser.driver.back()
    browser.open_dialog("Delete")
    browser.see('Sink connector "out" then fails until the offsets are set again', "receives all records again")
    browser.click("Delete group")
    browser.see("Deleted group connect-out")
    sql(shop.dsn, "SELECT pgcursus.reset_offset('connect-out', 'orders', NULL, 'latest')")
    sql(shop.dsn, "SELECT pgcursus.resume_connector('out')")
    publish(shop.dsn, "orders", 1)
    wait_until(lambda: len(application.received()) > 12, what="the new record")
    assert len(application.received()) == 13


def test_all_pages_show_the_same_lag(browser, start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('orders', 2), pgcursus.create_topic('mails', 1)")
    publish(database, "orders", 6, partitions=2)
    publish(database, "mails", 2)
    sql(
        database,
        """SELECT pgcursus.reset_offset('half', 'orders', 0, '5', create_group => true);
           SELECT CASE "offset" WHEN 0 THEN pgcursus.retry(receipt, '1 hour') ELSE pgcursus.postpone(receipt, '1 hour') END
             FROM pgcursus.take('mailers', 'mails', 2);
           UPDATE pgcursus_internal.record_batches SET appended_at = appended_at - interval '50 hours'""",
    )
    broker = start_broker(database, group_initial_rebalance_delay_ms=0)
    with contextlib.closing(Librdkafka.Member(broker.listen, "orders", "tailer")) as member:
        read(member, 12)
        lags = {"mailers": ("2", "–"), "half": ("up to 7", "up to 2 days 2 hours")}
        lags["tailer"] = "up to 12", "up to 2 days 2 hours"
        query = 'SELECT "group", sum(lag) FROM pgcursus.group_lag GROUP BY 1 ORDER BY 1'
        assert sql(database, query) == [["half", "7"], ["mailers", "2"], ["tailer", "12"]]
        rows = [f"\t{lag}\t{time}" for lag, time in lags.values()]
        for page, table in ("groups", "Consumer groups"), ("", "Groups with the highest lag"):
            browser.open(broker, page)
            browser.see(*rows)
            assert browser.texts(f"table[aria-label='{table}'] a") == list(lags)
        wait_until(lambda: Api(broker).get("/overview")["totals"]["groups"] == 3, what="new statistics")
        browser.see("Consumer lag\nup to 21", "Lagging groups: half on topic orders (3000 minutes).")
        for group, (lag, time) in lags.items():
            browser.open(broker, f"groups/{group}")
            browser.see(f"Consumer lag\n{lag}\n", f"Time lag\n{time}")
        browser.open(broker, "queues")
        browser.see("Time lag", "\t0\t–")


def test_every_control_is_used(controls):
    controls.check("groups/*.tsx")
