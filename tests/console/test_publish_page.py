"""The dialog that publishes a record."""

import json
import subprocess

import pytest

import serialized_records
from api_client import Api
from harness import sql
from record_pages import allow, open_records, see_actions, see_offsets
from registry_client import Registry
from serialized_records import AVRO, PROTOBUF

pytestmark = pytest.mark.slow

IS_IN_VIEW = """
const { x, y, width, height } = document.querySelector(arguments[0]).getBoundingClientRect();
return document.elementFromPoint(x + width / 2, y + height - 2)?.matches(arguments[0]);
"""


def open_dialog(browser, broker, topic):
    open_records(browser, broker, topic)
    browser.open_dialog("Publish a record")


def stored(broker, topic):
    query = (
        f"SELECT partition, encode(key, 'hex'), encode(payload, 'hex') FROM pgcursus.records WHERE topic = '{topic}'"
    )
    rows = sql(broker.dsn, query + ' ORDER BY 1, "offset"')
    return [(int(partition), bytes.fromhex(key), bytes.fromhex(payload)) for partition, key, payload in rows]


def test_text_is_published_exactly_and_listed(browser, broker, make_topic):
    topic, payload = make_topic(3), '{"step":  {"number": 9007199254740993}, "name": "Zoë"}'
    for partition in 2, 0:
        open_dialog(browser, broker, topic)
        browser.fill("Payload", payload)
        browser.fill("Key", "k")
        browser.fill("Partition", str(partition))
        browser.click("Publish")
        browser.see(f"Published to partition {partition} at offset 0")
    see_offsets(browser, [0, 0])
    browser.click("Record 0")
    browser.see('"number": 9007199254740993\n')
    assert stored(broker, topic) == [(partition, b"k", payload.encode()) for partition in (0, 2)]


def test_a_header_without_a_space_keeps_the_equals_sign_of_its_value(browser, broker, topic):
    open_dialog(browser, broker, topic)
    browser.fill("Headers", "link:http://x/?a=b\nnote=see: this")
    browser.click("Publish")
    browser.see("at offset 0")
    [[headers]] = sql(broker.dsn, f"SELECT headers FROM pgcursus.records('{topic}')")
    assert headers == '{"link": "http://x/?a=b", "note": "see: this"}'


def test_headers_keep_their_repetitions_in_both_spellings(browser, broker, topic):
    open_dialog(browser, broker, topic)
    browser.fill("Headers", "tag: a\nnonsense")
    browser.click("Publish")
    browser.see("Invalid header “nonsense”")
    browser.fill("Headers", "urn:id=7")
    browser.click("Publish")
    browser.see("“urn:id=7” is ambiguous")
    browser.fill("Headers", "tag: a\ntag: b\n\nsource=shop\nurl: http://shop/?a=b\nurn:id: 7\nempty=\nshort:1")
    browser.click("Publish")
    browser.see("at offset 0")
    output = subprocess.check_output(["kcat", "-b", broker.listen, "-Cqe", "-t", topic, "-f", "%h"], text=True)
    assert output == "tag=a,tag=b,source=shop,url=http://shop/?a=b,urn:id=7,empty=,short=1"
    browser.click("Record 0")
    browser.see("tag\na\ntag\nb")


def test_bytes_and_a_tombstone_are_published(browser, broker, topic):
    open_dialog(browser, broker, topic)
    browser.fill("Format of the payload", "hex")
    browser.fill("Payload", "0ff")
    browser.click("Publish")
    browser.see("Payload: Expected pairs of hexadecimal digits")
    browser.fill("Payload", "0xFE 01")
    browser.click("Publish")
    browser.see("at offset 0")
    browser.open_dialog("Publish a record")
    browser.fill("Payload", "ignored")
    browser.fill("Format of the payload", "tombstone")
    browser.fill("Format of the key", "hex")
    browser.fill("Key", "00 ff")
    browser.click("Publish")
    browser.see("at offset 1", "0x00ff")
    assert stored(broker, topic) == [(0, b"", b"\xfe\x01"), (0, b"\x00\xff", b"")]
    nulls = f"SELECT key IS NULL, payload IS NULL FROM pgcursus.records WHERE topic = '{topic}' ORDER BY \"offset\""
    assert sql(broker.dsn, nulls) == [["t", "f"], ["f", "t"]]


def test_a_schema_gives_the_bytes_of_a_serializer(browser, broker, topic):
    serialized_records.write(broker, topic)
    open_dialog(browser, broker, topic)
    browser.see("As JSON")
    browser.fill("Payload", '{"id": "x"}')
    browser.fill("Key", '"k1"')
    browser.click("Publish")
    browser.see("Payload: The value does not match schema", "id: expected an integer")
    browser.paste("Payload", AVRO)
    browser.click("Publish")
    browser.see("at offset 5")
    browser.open_dialog("Publish a record")
    browser.fill("Format of the payload", f"{topic}.p-value (Protobuf")
    browser.paste("Payload", PROTOBUF)
    browser.fill("Key", '"k1"')
    browser.fill("Message type of the payload", "Nothing\n")
    browser.see("Payload: ")
    browser.check_page("publish")
    browser.fill("Message type of the payload", "shop.Outer.Parcel\n")
    browser.see("at offset 6")
    records = stored(broker, topic)
    assert records[5:] == records[:2]


def test_the_error_is_in_view_on_a_low_screen(browser, broker, topic):
    browser.resize(1366, 650)
    open_dialog(browser, broker, topic)
    browser.see("The record is delivered")
    browser.fill("Format of the key", "hex")
    browser.fill("Key", "x\n")
    browser.see("Key: Expected pairs")
    assert browser.run(IS_IN_VIEW, "dialog .complaint")


def test_a_slow_or_lost_response_publishes_once(browser, broker, topic):
    open_dialog(browser, broker, topic)
    browser.see("The record is delivered")
    browser.disturb("hold", "POST")
    browser.fill("Key", "slow\n\n")
    browser.wait_until_held()
    browser.fill("Key", "slow\n")
    browser.restore()
    browser.see("at offset 0")
    browser.open_dialog("Publish a record")
    browser.see("The record is delivered")
    browser.disturb("lose", "POST")
    browser.fill("Key", "lost\n")
    browser.see("The change may or may not have been made")
    assert [key for _, key, _ in stored(broker, topic)] == [b"slow", b"lost"]
    browser.click("Cancel")
    see_offsets(browser, [1, 0])  # the user is told to check


def test_a_record_is_not_published_as_text_while_the_schemas_are_unknown(browser, broker, topic):
    assert Registry(broker).register(f"{topic}-value", json.dumps("int"))[0] == 200
    open_records(browser, broker, topic)
    browser.disturb("refuse", "/subjects")
    browser.open_dialog("Publish a record")
    browser.see("The broker is not responding")
    browser.fill("Payload", "1")
    browser.fill("Key", "k\n")
    browser.restore()
    browser.click("Try again")
    browser.click("Publish")
    browser.see("at offset 0")
    assert Api(broker).get(f"/topics/{topic}/records")["records"][0]["payload_decoded"]["json"] == "1"


def test_a_user_with_only_acl_entries_gets_the_buttons_that_work(browser, start_broker, database):
    broker = start_broker(database, enable_sasl=True)
    sql(database, "SELECT pgcursus.create_topic(name, 1) FROM unnest('{invoices,news,drop,hr}'::text[]) name")
    allow(database, "billing", invoices="read,write", news="read", drop="write")
    open_records(browser, broker, "invoices")
    browser.log_in("billing", "secret")
    see_actions(browser, "Publish a record", "Export", "Copy as SQL")
    browser.open_dialog("Publish a record")
    browser.fill("Payload", "paid")
    browser.click("Publish")
    see_offsets(browser, [0])
    open_records(browser, broker, "news")
    see_actions(browser, "Export", "Copy as SQL")
    open_records(browser, broker, "drop")
    browser.see("You do not have access to this")
    see_actions(browser, "Publish a record")
    browser.open_dialog("Publish a record")
    browser.click("Publish")
    browser.see("at offset 0")
    open_records(browser, broker, "hr")
    browser.see("You do not have access to this")
    see_actions(browser)
    assert sql(database, "SELECT topic FROM pgcursus.records ORDER BY 1") == [["drop"], ["invoices"]]


def test_every_control_is_used(controls):
    controls.check("records/publish.tsx")
