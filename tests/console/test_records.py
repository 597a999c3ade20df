"""The records page: searching, paging, live tail and the details of a record."""

import datetime
import json
import time

import pytest

import serialized_records
from api_client import Api
from harness import SqlSession, sql, wait_until
from record_pages import listed, offsets, open_records, orders, page_to_the_end, produce, produce_batch, see_offsets
from serialized_records import BIG

pytestmark = pytest.mark.slow


def newest_first(count):
    return range(count - 1, -1, -1)


def go_live(browser):
    browser.click("Live tail")
    wait_until(lambda: browser.requests("backwards=false"), what="a poll")


@pytest.fixture(scope="module")
def shop(shared):
    """A topic that one request cannot search to its end."""
    broker = shared.broker("first")
    sql(broker.dsn, "SELECT pgcursus.create_topic('shop', 1)")
    produce(broker, "shop", orders(60_000))
    return "shop"


@pytest.fixture
def zone(browser):
    with browser.time_zone("Asia/Kolkata"):
        yield datetime.timezone(datetime.timedelta(hours=5, minutes=30))


def test_a_topic_is_chosen_and_paged_in_both_directions(browser, broker, make_topic):
    topic = make_topic(2)
    for partition in "01":
        produce(broker, topic, orders(70), "-p", partition)
    everything = [(partition, offset) for partition in (0, 1) for offset in range(70)]
    browser.open(broker, "records")
    browser.fill("Find a topic", "nowhere")
    browser.see("No topic matches “nowhere”")
    browser.fill("Find a topic", topic[-12:])
    browser.see(topic)
    browser.check_page("records-chooser")
    browser.click(topic)
    browser.see("50 records, appended back to")
    browser.click("Older records")
    browser.see("100 records")
    assert page_to_the_end(browser) == everything[::-1]
    browser.fill("Start from", "earliest")
    browser.see("Newer records")
    assert page_to_the_end(browser, "Newer") == everything
    browser.fill("Partition", "1")
    browser.fill("Start from", "specific offset")
    browser.fill("Offset", "68\n")
    see_offsets(browser, [68, 69])
    browser.driver.refresh()
    see_offsets(browser, [68, 69])
    browser.fill("Start from", "latest")
    browser.see("Older records")
    assert page_to_the_end(browser) == everything[:69:-1]


def test_partitions_that_are_added_can_be_chosen(browser, broker, topic):
    open_records(browser, broker, topic)
    browser.see("No records", "Export")
    go_live(browser)
    sql(broker.dsn, f"SELECT pgcursus.alter_topic('{topic}', 3); SELECT pgcursus.publish_now('{topic}', 'k', 'v', 2)")
    wait_until(lambda: listed(browser) == [(2, 0)], what="the record of the new partition")
    browser.fill("Partition", "2")
    wait_until(lambda: browser.requests("partition=2") and listed(browser) == [(2, 0)], what="the new partition")


def test_each_filter_finds_its_records(browser, broker, topic):
    produce(broker, topic, ["ada|good morning"], "-H", "source=shop")
    produce(broker, topic, ["grace|good evening"], "-H", "source=mail")
    produce(broker, topic, ["ada|bye"])
    open_records(browser, broker, topic)
    for name, text, expected in [
        ("Key", " ada ", [2, 0]),
        ("Payload contains", "good", [1, 0]),
        ("Header", "source=mail", [1]),
        ("Header", "source", [1, 0]),
    ]:
        browser.fill(name, text + "\n")
        see_offsets(browser, expected)
        browser.see("3 records searched")
        browser.fill(name, "")
        see_offsets(browser, [2, 1, 0])
    browser.fill("Payload contains", "noon\n")
    browser.see("No matching records", "3 records searched")


def test_a_field_filter_takes_several_conditions_and_rejects_others(browser, broker, topic):
    produce(broker, topic, orders(500))
    open_records(browser, broker, topic)
    browser.fill("Field", "customer.name=Zoë Müller and total>450\n")
    see_offsets(browser, range(498, 450, -3))
    browser.fill("Field", "id=7 or total>497\n")
    see_offsets(browser, [499, 498, 7])
    placeholder = browser.run("return document.querySelector('.tools .wide input').placeholder")
    browser.fill("Field", placeholder + "\n")
    see_offsets(browser, range(499, 449, -1))
    for text in "total>5 and", "tags[0]=5", "id=7 && total>5":
        browser.fill("Field", text + "\n")
        browser.see("The broker rejected the request")
        browser.fill("Field", "")
        browser.see("Older records")


def test_a_search_can_be_repeated(browser, broker, topic):
    open_records(browser, broker, topic)
    browser.fill("Key", "late\n")
    browser.see("No matching records")
    produce(broker, topic, ["late|1"])
    browser.fill("Key", "late\n")
    see_offsets(browser, [0])
    produce(broker, topic, ["late|2"])
    browser.click("Refresh")
    see_offsets(browser, [1, 0])
    browser.see("as of")


def test_a_comparison_that_cannot_be_made_is_rejected_or_counted(browser, broker, topic):
    produce(broker, topic, ['{"total": 120.50}', '{"total": "120 EUR"}', '{"total": null}'])
    for value in "$100", "100,5", "100 EUR", "+5":
        open_records(browser, broker, topic, field=f"total>{value}")
        browser.see(f"{value} is neither a number")
    for field, expected in ("total>100", [0]), ("total=$120.50", []):
        open_records(browser, broker, topic, field=field)
        browser.see("The field filter could not be applied to 1 record.")
        see_offsets(browser, expected)


def test_a_start_compares_the_timestamp_or_the_append_time(browser, broker, topic, zone):
    for days in 5, 4, 0, 3, 2, 1:
        at = int(time.time() - days * 86400) * 1000
        produce_batch(broker, topic, [("k", f"{days} days old")], base_timestamp=at, max_timestamp=at)
    open_records(browser, broker, topic)
    browser.see("Timestamp (UTC+05:30)")
    browser.fill("Start from", "timestamp")  # an hour ago
    see_offsets(browser, [2])
    browser.check_page("records-timestamp")
    now = datetime.datetime.now(zone)
    browser.fill("Timestamp from (UTC+05:30)", f"{now - datetime.timedelta(hours=49):%FT%T}")
    see_offsets(browser, [2, 4, 5])
    browser.fill("Start from", "append time")
    see_offsets(browser, range(6))
    browser.fill("Appended from (UTC+05:30)", f"{now + datetime.timedelta(hours=1):%FT%T}")
    browser.see("No records from here on")


def test_a_start_past_the_end_or_an_invalid_one_is_named(browser, broker, shop):
    for search in {"at": "60000"}, {"since": "2099-01-01T00:00:00Z"}, {"at": "2099-01-01T00:00:00Z"}:
        open_records(browser, broker, shop, **search)
        browser.see("No records from here on")
    open_records(browser, broker, shop, since="yesterday")
    browser.see("“yesterday” is not a time")
    open_records(browser, broker, shop, at="yesterday")
    browser.see("“yesterday” is not an offset")
    for text in "-5", "1.5", "1e3":
        browser.fill("Offset", text + "\n")
        browser.see(f"“{text}” is not an offset")
    browser.check_page("records-invalid")
    browser.fill("Offset", "59999\n")
    see_offsets(browser, [59999])


def test_a_stopped_search_says_so_and_can_continue(browser, broker, shop):
    open_records(browser, broker, shop)
    browser.see("Older records")
    browser.disturb("hold", "cursor=")
    browser.fill("Key", "k0\n")
    browser.wait_until_held()
    browser.click("Stop")
    browser.see("Stopped: 0 records")
    browser.check_page("records-stopped")
    assert "No matching records" not in browser.text()
    browser.click("Continue the search")
    browser.restore()
    browser.see("1 record, 60,000 records searched", "No older records")
    assert offsets(browser) == [0]


def test_a_search_survives_an_outage_of_postgresql(browser, make_cluster, start_broker):
    cluster = make_cluster()
    broker = start_broker(cluster.create_database())
    sql(broker.dsn, "SELECT pgcursus.create_topic('shop', 1)")
    produce(broker, "shop", orders(60_000))
    open_records(browser, broker, "shop")
    browser.see("Older records")
    browser.disturb("hold", "key=k0")
    browser.fill("Key", "k0\n")
    browser.wait_until_held()
    cluster.stop()
    browser.restore()
    browser.see("Interrupted: 0 records", "Retrying automatically")
    browser.check_page("records-outage")
    cluster.start()
    browser.see("1 record, 60,000 records searched")
    assert "Retrying" not in browser.text()

    cluster.stop()
    open_records(browser, broker, "shop", at=59999)
    browser.see("Retrying automatically")
    [notice] = browser.texts("main .notice")
    assert notice.count("PostgreSQL") == 1
    cluster.start()
    see_offsets(browser, [59999])
    browser.see("Publish a record", "Export")


@pytest.mark.parametrize("before, during", [(0, 700), (700, 600)])
def test_the_records_that_live_tail_drops_are_found_by_paging(browser, broker, topic, before, during):
    produce(broker, topic, range(before))
    open_records(browser, broker, topic)
    browser.see("Older records" if before else "No records")
    go_live(browser)
    for first in range(before, before + during, 350):
        end = min(first + 350, before + during)
        produce(broker, topic, range(first, end))
        wait_until(lambda: offsets(browser)[:1] == [end - 1], what="the latest record")
    produce(broker, topic, range(200))
    total = before + during + 200
    wait_until(lambda: offsets(browser)[0] == total - 1, what="the latest record")
    browser.see("Live tail keeps about the latest 500")
    assert len(offsets(browser)) < total and "No older records" not in browser.text()
    browser.click("Live")
    assert [offset for _, offset in page_to_the_end(browser)] == list(newest_first(total))


def test_live_tail_says_that_it_has_skipped_a_burst(browser, broker, topic):
    open_records(browser, broker, topic)
    go_live(browser)
    browser.disturb("hold", "cursor=")
    browser.wait_until_held()
    produce(broker, topic, range(5000))
    browser.restore()
    browser.see("Live tail has skipped ahead")
    see_offsets(browser, range(4999, 4949, -1))
    browser.click("Older records")
    see_offsets(browser, range(4999, 4899, -1))


def test_live_tail_begins_again_in_a_topic_that_was_created_again(browser, broker, topic):
    produce(broker, topic, ["old"] * 15)
    open_records(browser, broker, topic)
    go_live(browser)
    browser.disturb("hold", "cursor=")
    browser.wait_until_held()
    api = Api(broker)
    assert api.request("DELETE", f"/api/v1/topics/{topic}")[0] < 300 > api.post("/topics", {"topic": topic})[0]
    produce(broker, topic, ["new"] * 30)
    browser.restore()
    browser.see("The list has begun again")
    see_offsets(browser, newest_first(30))
    assert set(browser.texts("td.payload")) == {"new"}


def test_live_tail_lists_a_record_once_despite_publishing_and_lost_responses(browser, broker, topic):
    open_records(browser, broker, topic)
    go_live(browser)
    for number, how in enumerate(["hold", "hold", "lose"]):
        browser.disturb(how, "GET .*cursor=")
        browser.open_dialog("Publish a record")
        browser.fill("Payload", f"number {number}")
        browser.click("Publish")
        browser.see(f"at offset {number}", *["Showing old data"] * (how == "lose"))
        browser.restore()
        see_offsets(browser, newest_first(number + 1))
    browser.see("3 records, appended")


def test_a_late_poll_does_not_add_to_another_search(browser, broker, topic, tmp_path):
    browser.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    open_records(browser, broker, topic)
    go_live(browser)
    browser.disturb("refuse", "cursor=")
    browser.see("The broker is not responding")
    produce(broker, topic, [json.dumps({"odd": n % 2}) for n in range(10)])
    browser.run("network.rules = [['cursor=', 'hold']]")
    browser.click("Try again")
    browser.wait_until_held()
    browser.fill("Field", "odd=1\n")
    see_offsets(browser, [9, 7, 5, 3, 1])
    browser.restore()
    produce(broker, topic, ['{"odd": 0}', '{"odd": 1}'])
    see_offsets(browser, [11, 9, 7, 5, 3, 1])
    browser.see("6 records, 12 records searched")
    browser.open_dialog("Export")
    browser.click("Download")
    browser.see("Exported 6 records")


def test_live_tail_shows_a_record_once_its_transaction_commits(browser, broker, topic):
    open_records(browser, broker, topic)
    go_live(browser)
    with SqlSession(broker.dsn) as session:
        session.run(f"BEGIN; SELECT pgcursus.publish_now('{topic}', 'k', 'late')")
        polls = len(browser.requests("cursor="))
        wait_until(lambda: len(browser.requests("cursor=")) > polls, what="a poll")
        assert not listed(browser)
        session.run("COMMIT")
    see_offsets(browser, [0])


def test_a_match_deep_in_a_payload_is_shown_and_the_record_can_be_loaded(browser, broker, topic):
    payload = "a" * 150_000 + " needle " + "b" * 50_000
    produce(broker, topic, [f"k|{payload}"])
    open_records(browser, broker, topic, contains="needle")
    browser.see("1 record searched")
    assert browser.texts("td.payload mark") == ["needle"]
    browser.click("Record 0")
    browser.click("Load the whole record")
    browser.see("b" * 50_000)
    browser.run("[...document.querySelectorAll('.inspect button')].find((b) => b.textContent === 'Copy').click()")
    assert browser.copied() == payload


def test_records_are_decoded_and_shown_in_each_form(browser, broker, topic):
    serialized_records.write(broker, topic)
    others = [{"key": "gone", "value": None}, {"value_base64": "AH////8=", "headers": {"by": "hand"}}]
    assert Api(broker).post(f"/topics/{topic}/records", {"records": others})[0] == 200
    open_records(browser, broker, topic)
    browser.see("tombstone", "not decoded", "Protobuf", "JSON Schema")
    browser.click("Record 6")
    browser.see("Not decoded: schema 2147483647 does not exist", "0000  00 7f ff ff ff", "by\nhand")
    browser.click("Base64")
    browser.see("AH////8=")
    browser.click("Record 6")
    browser.click("Record 0")
    browser.see(f'"id": {BIG},\n', '"total": 12.50,\n')
    browser.check_page("records")
    browser.click("Hex")
    browser.see("0000  00 00 00 00")
    browser.fill("Field", "customer.name=Ada\n")
    see_offsets(browser, [3, 0])
    browser.fill("Header", "__value_schema_id\n")
    see_offsets(browser, [3])
    browser.click("Record 3")
    browser.click("schema ")
    browser.see(f"{topic}-value", '"name": "shop.Order"')


def test_every_control_is_used(controls):
    controls.check("records/record*.tsx")
