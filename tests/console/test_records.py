"""The records page with the output of Confluent's serializers, and publishing with schemas."""

import csv
import json
import re
import subprocess
import urllib.parse

import pytest

import serialized_records
from api_client import Api
from harness import ROOT, sql, wait_until
from serialized_records import AVRO, BIG, PAYLOADS

SQL_JS = ROOT / "console/assets/sql.js"


@pytest.fixture
def orders(broker, topic):
    serialized_records.write(broker, topic)
    others = [{"key": "gone", "value": None}, {"value_base64": "AH////8=", "headers": {"by": "hand"}}]
    assert Api(broker).post(f"/topics/{topic}/records", {"records": others})[0] == 200
    return topic


def download(browser, folder, name, form):
    browser.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(folder)})
    browser.click("Export")
    browser.fill("Format", form)
    browser.click("Download")
    return wait_until(lambda: (folder / name).exists() and (folder / name).read_text(), what=name).splitlines()


def copied_query(browser):
    return browser.run(
        "return [...document.querySelectorAll('button')].find((b) => b.textContent === 'Copy as SQL').title"
    )


def copied_offsets(browser, broker):
    return sorted(int(row[1]) for row in sql(broker.dsn, copied_query(browser)))


@pytest.mark.parametrize("name", ["partition", "at", "key", "contains", "header", "field"])
def test_a_link_cannot_add_a_statement_to_the_copied_query(browser, broker, topic, name):
    attack = "; SELECT 6 * 7 + 1000; --"
    start = "1 Jan 2020 (((" if name == "at" else ""  # a browser ignores the part of a date in parentheses
    for value in f"0{attack}", f"'){attack}", f"\\')){attack}", f"\\'{attack}", f"\x1b[201~\x03{attack}\r":
        browser.open(broker, "records?" + urllib.parse.urlencode({"topic": topic, name: start + value}))
        browser.see("Copy as SQL")
        query = copied_query(browser)
        assert query.replace("\n", "").isprintable(), "a terminal interprets control characters"
        for conforms in "on", "off":
            script = f"SET standard_conforming_strings = {conforms};\n{query}"
            done = subprocess.run(["psql", "-XAtq", broker.dsn], input=script, capture_output=True, text=True)
            assert "1042" not in done.stdout and "syntax error" not in done.stderr, query
    browser.logged_errors()  # the broker has rejected some of the values


def test_the_commands_to_copy_quote_their_values(broker):
    """The broker and PostgreSQL restrict these names, so the test calls the module directly."""
    value = "it's \\ $(echo a) `echo b`; \"ü😀"
    script = f"""import * as commands from 'data:text/javascript,{urllib.parse.quote(SQL_JS.read_text())}';
        const value = process.argv[1];
        console.log(JSON.stringify(['shellWord', 'dropSlot', 'vacuum', 'endSession'].map((f) => commands[f](value))));"""
    word, *statements = json.loads(subprocess.check_output(["node", "--input-type=module", "-e", script, value]))
    assert subprocess.check_output(["sh", "-c", f"printf %s {word}"], text=True) == value
    for statement in statements:
        with pytest.raises(RuntimeError, match=re.escape(value)):
            sql(broker.dsn, statement)


def test_the_copied_query_returns_the_records_of_the_page(browser, broker, topic):
    avro, protobuf, json_schema = serialized_records.write(broker, topic)
    copy = f"{topic}.copy"
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{copy}', 1)")
    key = sql(broker.dsn, f"SELECT encode(key, 'hex') FROM pgcursus.read('{topic}', 0, max_records => 1)")[0][0]
    plain = [b'{"id": 7, "total": 1.25e1, "tags": ["b c"], "ok": true}', b'{"id": "9", "total": -0.5}', b"\xff 5% it's"]
    for number, value in enumerate([avro, protobuf, json_schema, *plain, json_schema[:5] + b'{"id": 1,  "a": 2}']):
        record_key = key if number == 0 else b"k2".hex()
        arguments = f"decode('{record_key}', 'hex'), decode('{value.hex()}', 'hex')"
        sql(broker.dsn, f"SELECT pgcursus.publish_now('{copy}', {arguments})")
    for filters, expected in [
        ({"key": "k1", "contains": '"name":"Ada"'}, [0]),
        ({"key": "k2", "contains": '"id": 7'}, [3]),
        ({"contains": '"id": 1,  "a"'}, [6]),
        ({"contains": "5% it's"}, [5]),
        ({"field": f"id>{BIG - 1}"}, [0, 1, 2]),
        ({"field": f"id > {BIG}"}, []),
        ({"field": "id<=9"}, [3, 6]),
        ({"field": "id==9"}, [4]),
        ({"field": "total=12.5"}, [0, 3]),
        ({"field": "total!=12.5"}, [4]),
        ({"field": "total<-4e-1"}, [4]),
        ({"field": "at>=2024-05"}, [0]),
        ({"field": "tags=b c"}, [3]),
        ({"field": 'tags="b c"'}, [3]),
        ({"field": "ok=true"}, [3]),
        ({"field": 'ok="true"'}, []),
        ({"field": "sizes>1"}, [1]),
        ({"partition": 0, "at": 5}, [5, 6]),
    ]:
        browser.open(broker, "records?" + urllib.parse.urlencode({"topic": copy, **filters}))
        browser.see(
            ("No newer records" if "at" in filters else "No older records") if expected else "No matching records"
        )
        labels = browser.run("return [...document.querySelectorAll('button.fold')].map((b) => b.ariaLabel)")
        assert sorted(int(label.split()[1]) for label in labels) == expected, filters
        assert copied_offsets(browser, broker) == expected, filters


def test_records_are_decoded_filtered_and_exported(browser, broker, orders, tmp_path):
    browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Kolkata"})
    browser.open(broker, f"records?topic={orders}")
    browser.see("Time (UTC+05:30)", "tombstone", "not decoded", "Protobuf", "JSON Schema")
    browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ""})
    browser.click("Record 6")
    browser.see("Not decoded: schema 2147483647 does not exist", "0000  00 7f ff ff ff", "by\nhand")
    browser.click("Record 0")
    browser.see(f'"id": {BIG},\n', '"total": 12.50,\n')
    browser.check_page("records")

    exported = [json.loads(line) for line in download(browser, tmp_path, f"{orders}.jsonl", "JSON")][::-1]
    assert [record["payload"] for record in exported[:6]] == [*map(json.loads, PAYLOADS), None]
    assert exported[6]["payload_base64"] == "AH////8="

    browser.fill("Field", "customer.name=Ada\n")
    browser.see("2 records, 7 records searched")
    browser.fill("Header", "__value_schema_id\n")
    browser.see("1 record, 7 records searched")
    assert [row["payload"] for row in csv.DictReader(download(browser, tmp_path, f"{orders}.csv", "CSV"))] == [AVRO]
    browser.fill("Header", " \n")
    browser.see("2 records, 7 records searched")
    assert copied_offsets(browser, broker) == [0]  # SQL does not find schemas in headers
    browser.click("Record 3")
    browser.click("schema ")
    browser.see(f"{orders}-value", '"name": "shop.Order"')


def test_a_record_is_published_with_schemas_and_then_deleted(browser, broker, orders):
    browser.open(broker, f"records?topic={orders}")
    browser.open_dialog("Publish a record")
    browser.fill("Payload", '{"id": "x"}')
    browser.fill("Key", '"k1"')
    browser.fill("Headers", "by: console")
    browser.click("Publish")
    browser.see("Payload: The value does not match schema", "id: expected an integer")
    browser.logged_errors()  # the rejected request
    browser.check_page("publish")
    browser.fill("Payload", AVRO)
    browser.click("Publish")
    browser.see("at offset 7")
    browser.open_dialog("Publish a record")
    browser.fill("Format of the payload", "tombstone")
    browser.fill("Format of the key", "hex")
    browser.fill("Key", "00 ff")
    browser.click("Publish")
    browser.see("at offset 8", "0x00ff")
    records = Api(broker).get(f"/topics/{orders}/records")["records"]
    assert (records[1]["key"], records[1]["payload"]) == (records[-1]["key"], records[-1]["payload"])
    assert records[1]["headers"] == {"by": "console"} and records[0]["payload"] is None
