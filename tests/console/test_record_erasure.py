"""Erasing records on the records page."""

import json

import pytest

from harness import sql, wait_until
from record_pages import allow, open_records, produce_batch, see_offsets
from registry_client import Registry

pytestmark = pytest.mark.slow

IS_READY = "return !document.querySelector('dialog button.main').disabled"


def publish(dsn, topic, *keys):
    """Each key is an SQL literal."""
    sql(dsn, ";".join(f"SELECT pgcursus.publish_now('{topic}', {key}::bytea, 'v')" for key in keys))


def stored(dsn, topic):
    return [int(n) for [n] in sql(dsn, f"""SELECT "offset" FROM pgcursus.records('{topic}') ORDER BY 1 DESC""")]


def open_erasure(browser, offset):
    browser.click(f"Record {offset}")
    browser.open_dialog(f"Erase record {offset}")


def see_remaining(browser, broker, topic, expected):
    see_offsets(browser, expected)
    assert stored(broker.dsn, topic) == expected


def test_one_record_or_all_of_its_key_are_erased(browser, broker, topic):
    publish(broker.dsn, topic, "'ann'", "'bob'", "'ann'", "'ann'", "NULL")
    sql(broker.dsn, f"SELECT pgcursus.publish('{topic}', 'ann', 'v', deliver_at => now() + '1 day')")
    open_records(browser, broker, topic)
    open_erasure(browser, 2)
    browser.click("All records with the key “ann”")
    browser.see(f"Erase from {topic}?", f"Topic {topic} loses 3 records, 1 delayed record and 0 dead letters")
    browser.check_page("records-erase")
    browser.click("Only this record")
    browser.see("loses 1 record, 0 delayed records")
    browser.click("Erase")
    see_remaining(browser, broker, topic, [4, 3, 1, 0])

    open_erasure(browser, 0)
    browser.click("All records")
    browser.click("Erase")
    browser.see("Erased 2 records, 1 delayed record")
    see_remaining(browser, broker, topic, [4, 1])
    assert not browser.requests("ann")

    open_erasure(browser, 4)
    browser.see("The record at offset 4 of partition 0 is erased.")
    browser.click("Erase")
    see_remaining(browser, broker, topic, [1])


@pytest.mark.parametrize("storage_format", ["arrays", "packed"])
def test_a_record_is_erased_from_the_middle_of_a_batch(browser, broker, new_name, storage_format):
    topic = new_name()
    sql(
        broker.dsn,
        f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"pgcursus.storage.format": "{storage_format}"}}')""",
    )
    produce_batch(broker, topic, [("k", "v")] * 3)
    open_records(browser, broker, topic)
    open_erasure(browser, 1)
    browser.click("Erase")
    see_remaining(browser, broker, topic, [2, 0])


def test_binary_long_and_empty_keys_select_only_their_records(browser, broker, topic):
    keys = r"'\x00ff'", "repeat('k', 5000)", "''"
    publish(broker.dsn, topic, *keys, *keys, "repeat('k', 4096)", "NULL")
    open_records(browser, broker, topic)
    for offset, remaining in enumerate([[7, 6, 5, 4, 2, 1], [7, 6, 5, 2], [7, 6]]):
        open_erasure(browser, offset)
        browser.click("All records")
        browser.click("Erase")
        see_remaining(browser, broker, topic, remaining)


def test_a_key_is_erased_under_all_versions_of_its_schema(browser, broker, topic):
    schema = {"type": "record", "name": "Key", "fields": [{"name": "id", "type": "string"}]}
    old, new = (
        Registry(broker).register(f"{topic}-key", json.dumps(schema | more))[1]["id"] for more in ({}, {"doc": "v2"})
    )
    assert old != new
    keys = [(old, b"ann"), (old, b"ann"), (old, b"bob"), (new, b"ann")]
    publish(broker.dsn, topic, *(rf"'\x00{schema_id:08x}06{name.hex()}'" for schema_id, name in keys))
    open_records(browser, broker, topic, key='{"id":"ann"}')
    see_offsets(browser, [3, 1, 0])
    open_erasure(browser, 3)
    browser.click("All records")
    browser.see("loses 3 records")
    browser.click("Erase")
    browser.see("Erased 3 records")
    assert stored(broker.dsn, topic) == [2]


def test_an_event_sourced_topic_offers_only_the_aggregate(browser, broker, make_topic):
    topic = make_topic(event_sourcing=True)
    for key, version in ("a", 1), ("b", 1), ("a", 2):
        sql(broker.dsn, f"SELECT pgcursus.append_stream('{topic}', '{key}', {version}, 'e', 'v')")
    open_records(browser, broker, topic)
    open_erasure(browser, 0)
    browser.see("the whole aggregate “a”", "loses 2 records")
    assert not browser.texts("dialog input")
    browser.click("Erase")
    see_remaining(browser, broker, topic, [1])


def test_records_that_arrive_after_the_preview_need_another_confirmation(browser, broker, topic):
    publish(broker.dsn, topic, "'ann'", "'ann'")
    open_records(browser, broker, topic)
    open_erasure(browser, 0)
    browser.click("All records")
    browser.see("loses 2 records")
    publish(broker.dsn, topic, "'ann'")
    browser.click("Erase")
    browser.see("the selection has 3 records now", "loses 3 records")
    assert stored(broker.dsn, topic) == [2, 1, 0]
    browser.click("Erase")
    browser.see("Erased 3 records")
    see_remaining(browser, broker, topic, [])


def test_another_record_at_the_same_offset_stays(browser, broker, client, topic):
    publish(broker.dsn, topic, "'old'")
    open_records(browser, broker, topic)
    open_erasure(browser, 0)
    browser.see("loses 1 record")
    client.call("TRUNCATE", topic=topic, expected_revision=1)
    publish(broker.dsn, topic, "'new'")
    browser.click("Erase")
    browser.see("The records no longer exist.")
    assert stored(broker.dsn, topic) == [0]


def test_a_refusal_shows_its_reason(browser, broker, topic):
    publish(broker.dsn, topic, "'ann'")
    sql(broker.dsn, f"SELECT pgcursus.schedule('{topic}', '{topic}', '0 0 1 1 *', key => 'ann', payload => 'v')")
    open_records(browser, broker, topic)
    open_erasure(browser, 0)
    browser.click("All records")
    browser.see("publishes records with this key. Remove it first.")
    assert not browser.run(IS_READY)
    assert stored(broker.dsn, topic) == [0]


def test_only_a_user_who_may_delete_records_gets_the_button(browser, start_broker, database):
    for name in "mine", "theirs":
        sql(database, f"SELECT pgcursus.create_topic('{name}', 1)")
        publish(database, name, "'k'")
    allow(database, "ann", mine="read,delete", theirs="read")
    broker = start_broker(database, enable_sasl=True)
    open_records(browser, broker, "theirs")
    browser.log_in("ann", "secret")
    browser.click("Record 0")
    browser.see("Export", "Partition and offset")
    assert "Erase" not in browser.text()
    open_records(browser, broker, "mine")
    open_erasure(browser, 0)
    browser.click("Erase")
    wait_until(lambda: not stored(database, "mine"), what="the erasure")


def test_every_control_is_used(controls):
    controls.check("records/erase.tsx")
