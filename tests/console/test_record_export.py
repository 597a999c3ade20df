"""Export and "Copy as SQL" on the records page."""

import csv
import io
import json
import subprocess

import pytest
from confluent_kafka import Producer

import kafka_codecs
import serialized_records
from api_client import Api
from harness import SqlSession, sql, wait_until
from record_pages import listed, offsets, open_records, orders, page_to_the_end, produce, produce_batch
from serialized_records import AVRO, BIG, PAYLOADS

pytestmark = pytest.mark.slow

FOR_PRODUCE = "JSON Lines for pgcursus produce"


@pytest.fixture
def export(browser, tmp_path):
    """export(format) downloads the current search, and returns the file's bytes."""
    browser.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})

    def download(form):
        browser.open_dialog("Export")
        browser.fill("Format", form)
        browser.click("Download")
        [path] = wait_until(lambda: [*tmp_path.glob("*.jsonl"), *tmp_path.glob("*.csv")], what="a file")
        data = wait_until(path.read_bytes, what="the file's contents")
        path.unlink()
        return data

    return download


def json_lines(data):
    return [json.loads(line) for line in data.splitlines()]


def csv_rows(data):
    return list(csv.DictReader(io.StringIO(data.decode("utf-8-sig"), newline="")))


def places(rows):
    return [(int(row["partition"]), int(row["offset"])) for row in rows]


def copied_query(browser):
    browser.click("Copy as SQL")
    if wait_until(lambda: browser.texts("dialog") or browser.run("return !!window.copied")) is not True:
        browser.click("Copy")
    return browser.copied()


def copied_places(browser, broker):
    return sorted((int(row[0]), int(row[1])) for row in sql(broker.dsn, copied_query(browser)))


@pytest.mark.parametrize("start", [{}, {"since": "2020-01-01T00:00:00Z"}], ids=["latest", "timestamp"])
@pytest.mark.parametrize("storage", ["", "packed"])
def test_the_list_the_files_and_the_query_have_every_match(browser, broker, new_name, export, storage, start):
    topic = new_name()
    configs = {"pgcursus.storage.format": storage} if storage else {}
    assert Api(broker).post("/topics", {"topic": topic, "partitions": 2, **configs})[0] < 300
    for partition in "01":
        produce(broker, topic, orders(1200), "-p", partition, "-z", "lz4")
    expected = [(partition, n) for partition in (0, 1) for n in range(0, 1200, 3) if n % 500 > 100]
    open_records(browser, broker, topic, contains="Zoë Müller", field="total>100", **start)
    browser.see("50 records")
    assert sorted(places(json_lines(export("JSON Lines")))) == expected
    assert sorted(places(csv_rows(export("CSV")))) == expected
    assert copied_places(browser, broker) == expected
    assert sorted(page_to_the_end(browser, "Newer" if start else "Older")) == expected


def test_the_query_says_where_it_differs(browser, broker, new_name, export):
    topic = new_name()
    assert Api(broker).post("/topics", {"topic": topic, "pgcursus.storage.format": "packed"})[0] < 300
    produce_batch(broker, topic, [("k", "one"), ("k", "two")], codec=kafka_codecs.ZSTD)
    open_records(browser, broker, topic)
    assert [row["payload"] for row in json_lines(export("JSON Lines"))] == ["two", "one"]
    browser.open_dialog("Copy as SQL")
    browser.see("SQL cannot read packed batches that are compressed with gzip, snappy or zstd")
    browser.check_page("records-sql")
    browser.click("Copy")
    with pytest.raises(RuntimeError, match="zstd"):
        sql(broker.dsn, browser.copied())


def test_the_query_for_a_field_filter_says_that_jsonb_differs(browser, broker, topic, export):
    plain, deep = '{"n":1}', '{"n":1,"s":' + "[" * 70 + "]" * 70 + "}"
    not_jsonb, nested = [r'{"n":1,"s":"a\u0000b"}', '{"n":1,"s":1e200000}'], '[[{"n":1}]]'
    produce(broker, topic, [plain, *not_jsonb, nested, deep, r'{"n":1,"s":"\ud800"}', '{"n":2,"n":1}', '{"n":1,"n":2}'])
    open_records(browser, broker, topic, field="n=1")
    assert sorted(row["offset"] for row in json_lines(export("JSON Lines"))) == [0, 1, 2, 3, 6]
    browser.open_dialog("Copy as SQL")
    browser.see(r"\u0000", "1e200000", "arrays within arrays")
    browser.click("Copy")
    assert sorted(int(row[1]) for row in sql(broker.dsn, browser.copied())) == [0, 4, 6]


def test_the_query_for_a_field_filter_on_ordinary_records_needs_no_warning(browser, broker, topic):
    produce(broker, topic, ['{"n": 1, "id": "4e123456"}', '{"n": 2}'])
    open_records(browser, broker, topic, field="n=1")
    browser.see("2 records searched")
    browser.click("Copy as SQL")
    browser.see("Copied a query")
    assert [row[1] for row in sql(broker.dsn, browser.copied())] == ["0"]


@pytest.mark.parametrize(
    "search, expected",
    [
        ({"key": "0x0000000000000007"}, [0]),
        ({"header": "id=0x00FF"}, [0]),
        ({"contains": "0xfe01"}, [0]),
        ({"contains": "Zoë"}, [1]),
        ({"contains": '"name": "Ada"'}, [2]),
        ({"field": "total>100"}, [1]),
        ({"field": 'total>"99"'}, [1]),
        ({"field": "total!=120.5"}, [2]),
    ],
    ids=str,
)
def test_a_search_finds_what_the_page_displays(browser, broker, topic, export, search, expected):
    header = '{"id": {"base64": "AP8="}}'
    sql(broker.dsn, rf"SELECT pgcursus.publish_now('{topic}', int8send(7), '\x00fe01'::bytea, headers => '{header}')")
    produce(broker, topic, [json.dumps({"name": "Zoë Müller", "total": "120.50"}), '{"name":"Ada","total":"20"}'])
    open_records(browser, broker, topic, **search)
    browser.see("3 records searched")
    assert offsets(browser) == [row["offset"] for row in json_lines(export("JSON Lines"))] == expected
    if search == {"contains": "Zoë"}:
        assert browser.texts("td.payload mark") == ["Zoë"]
    rows = sql(broker.dsn, copied_query(browser))
    assert [int(row[1]) for row in rows] == expected
    if expected == [0]:
        assert rows[0][3:] == ["0x0000000000000007", "0x00fe01"]


@pytest.mark.parametrize("search", [{}, {"contains": "v"}], ids=["all", "filtered"])
def test_every_result_ends_at_an_open_transaction_and_says_so(browser, broker, topic, export, search):
    produce(broker, topic, ["k|v"])
    producer = Producer(
        {"bootstrap.servers": broker.listen, "transactional.id": topic, "transaction.timeout.ms": 600000}
    )
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(topic, b"v")
    producer.flush()
    produce(broker, topic, ["k|v"])
    open_records(browser, broker, topic, **search)
    browser.see("An open transaction hides up to 2 records.")
    browser.check_page("records-open-transaction")
    assert places(json_lines(export("JSON Lines"))) == listed(browser) == [(0, 0)]
    browser.see("Exported 1 record. An open transaction hides up to 2 records.")
    assert copied_places(browser, broker) == [(0, 0)]
    browser.click("Live tail")
    producer.commit_transaction()
    wait_until(lambda: offsets(browser) == [2, 1, 0], what="the released records")
    assert not browser.texts("main .notice")


def test_the_query_is_shown_if_the_clipboard_is_unavailable(browser, broker, topic):
    """A browser has no clipboard for a page that it has loaded from another host without TLS."""
    produce(broker, topic, ["k|v"])
    open_records(browser, broker, topic)
    browser.run("Object.defineProperty(navigator, 'clipboard', { value: undefined })")
    browser.open_dialog("Copy as SQL")
    assert [row[-1] for row in sql(broker.dsn, *browser.texts("dialog pre"))] == ["v"]
    browser.click("Copy")
    browser.see("Select the text instead")


def test_uncommitted_records_are_in_no_result(browser, broker, topic, export):
    produce(broker, topic, ["k|committed"])
    with SqlSession(broker.dsn) as session:
        session.run(f"BEGIN; SELECT pgcursus.publish_now('{topic}', 'k', 'open')")
        open_records(browser, broker, topic)
        assert places(json_lines(export("JSON Lines"))) == copied_places(browser, broker) == listed(browser) == [(0, 0)]


@pytest.mark.parametrize("name", ["partition", "at", "since", "key", "contains", "header", "field"])
def test_a_link_cannot_add_a_statement_to_the_copied_query(browser, broker, topic, name):
    attack = "; SELECT 6 * 7 + 1000; --"
    start = {"at": "1 Jan 2020 (((", "since": "1 Jan 2020 (((", "field": "a="}.get(name, "")
    copies = 0
    for value in f"0{attack}", f"'){attack}", f"\\')){attack}", f"\\'{attack}", f"\x1b[201~\x03{attack}\r":
        open_records(browser, broker, topic, **{name: start + value})
        titles = wait_until(lambda: browser.texts(".empty h2"), what="a result")
        if titles != ["No matching records"]:
            assert titles in (["Invalid start"], ["The broker rejected the request"])
            continue
        query = copied_query(browser)
        copies += 1
        assert query.replace("\n", "").isprintable(), "a terminal interprets control characters"
        is_always_on = int(sql(broker.dsn, "SHOW server_version_num")[0][0]) >= 190000
        for conforms in ["on"] if is_always_on else ["on", "off"]:
            script = f"SET standard_conforming_strings = {conforms};\n{query}"
            done = subprocess.run(["psql", "-XAtq", broker.dsn], input=script, capture_output=True, text=True)
            assert "1042" not in done.stdout and "ERROR" not in done.stderr, query
    assert bool(copies) == (name not in ("partition", "at", "since"))


def test_the_copied_query_returns_the_records_of_the_page(browser, broker, topic, make_topic):
    avro, protobuf, json_schema = serialized_records.write(broker, topic)
    copy = make_topic()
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
        ({"field": "id<=9"}, [3, 4, 6]),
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
        ({"field": "total=12.5 and ok or a=2", "key": "k2"}, [3, 6]),
        ({"partition": 0, "at": 5}, [5, 6]),
        ({"at": "2020-01-01T00:00:00Z", "contains": "total"}, [0, 3, 4]),
    ]:
        open_records(browser, broker, copy, **filters)
        browser.see(
            ("No newer records" if "at" in filters else "No older records") if expected else "No matching records"
        )
        assert sorted(offsets(browser)) == expected, filters
        assert copied_places(browser, broker) == [(0, offset) for offset in expected], filters


def test_a_repeated_header_is_exported_whole(browser, broker, topic, export):
    produce(broker, topic, ["k|v"], "-H", "dup=1", "-H", "dup=2")
    open_records(browser, broker, topic, header="dup=2")
    [record] = json_lines(export("JSON Lines"))
    assert record["header_list"] == [{"key": "dup", "value": "1"}, {"key": "dup", "value": "2"}]
    assert csv_rows(export("CSV"))[0]["headers"] == '{"dup":"1","dup":"2"}'
    assert copied_places(browser, broker) == [(0, 0)]


def test_the_page_and_the_query_compare_the_last_value_of_a_repeated_header(browser, broker, topic):
    produce(broker, topic, ["k|v"], "-H", "dup=1", "-H", "dup=2")
    open_records(browser, broker, topic, header="dup=1")
    browser.see("1 record searched")
    assert listed(browser) == copied_places(browser, broker) == []


def test_decoded_records_are_exported_as_json(browser, broker, topic, export):
    serialized_records.write(broker, topic)
    others = [{"key": "gone", "value": None}, {"value_base64": "AH////8="}]
    assert Api(broker).post(f"/topics/{topic}/records", {"records": others})[0] == 200
    open_records(browser, broker, topic, at="earliest")
    exported = json_lines(export("JSON Lines"))
    assert [record["payload"] for record in exported[:6]] == [*map(json.loads, PAYLOADS), None]
    assert exported[6]["payload_base64"] == "AH////8="
    open_records(browser, broker, topic, field="customer.name=Ada")
    assert [row["payload"] for row in csv_rows(export("CSV"))] == [AVRO, AVRO]
    browser.open_dialog("Copy as SQL")
    browser.see("SQL does not decode a key or payload whose schema ID is in a header")


def test_an_export_is_published_again_by_the_cli(browser, broker, topic, make_topic, export, cli):
    serialized_records.write(broker, topic)
    produce(broker, topic, ["k|" + "é" * 100_000], "-H", "dup=1", "-H", "dup=2", "-H", "null")
    produce(broker, topic, ["k|versioned"], "-H", "cursus-schema-version=3", "-H", "cursus-event-type=Paid")
    others = [{"key": "gone", "value": None}, {"value_base64": "AH////8="}, {"value_text": ""}]
    assert Api(broker).post(f"/topics/{topic}/records", {"records": others})[0] == 200
    sql(
        broker.dsn,
        f"""SELECT pgcursus.publish_now('{topic}', 'k', 'v', 0, 'Sent', 'meta', headers => '{{"a": "b"}}')""",
    )
    open_records(browser, broker, topic)
    copy = make_topic()
    status, _, errors = cli("produce", copy, "--json", data=export(FOR_PRODUCE))
    assert status == 0, errors
    columns = '"offset", "timestamp", key, md5(payload), headers, event_type, metadata, schema_version'
    query = f"SELECT {columns} FROM pgcursus.records WHERE topic = '%s' ORDER BY 1"
    original = sql(broker.dsn, query.replace('"timestamp"', "date_trunc('milliseconds', \"timestamp\")") % topic)
    assert len(original) == 11 and sql(broker.dsn, query % copy) == original


def test_text_stays_text_in_a_csv_file(browser, broker, topic, export):
    guarded = ["0025193", "1234567890123456789", "+4915112345678", "12E3", "-1", ".5", " 7", "1/2", "2027-01-05"]
    guarded += ["=1+1", "@SUM(A1)", "\t=1", "'quoted", "TRUE", "false", "Mar 3", "$5", "(5)", "50%"]
    plain = ["Zoë", '{"a": "x, y"}', "[1]", '"q"', "two\r\nlines", "march of time"]
    produce_batch(broker, topic, [(text, text) for text in guarded + plain] + [(None, ""), ("k", None)])
    open_records(browser, broker, topic, at="earliest")
    browser.open_dialog("Export")
    browser.fill("Format", "CSV")
    browser.see("gets a leading apostrophe")
    browser.check_page("records-export")
    browser.click("Cancel")
    data = export("CSV")
    assert data.startswith(b"\xef\xbb\xbf"), "Excel needs the byte order mark"
    expected = [f"'{text}" for text in guarded] + plain
    assert [(row["key"], row["payload"]) for row in csv_rows(data)[:-2]] == list(zip(expected, expected))
    assert [line.split(b"Z,")[-1] for line in data.splitlines()[-2:]] == [b',"",', b'"k",,']


def test_an_export_that_fails_or_is_closed_saves_no_file(browser, broker, topic, export, tmp_path):
    produce(broker, topic, range(600))
    open_records(browser, broker, topic)
    browser.open_dialog("Export")
    browser.disturb("lose", "cursor=")
    browser.click("Download")
    browser.see("The broker is not responding")
    assert "so far" not in browser.text()
    browser.restore()
    browser.disturb("stall", "cursor=")
    browser.click("Download")
    browser.wait_until_held()
    browser.see("500 records so far")
    browser.click("Close")
    browser.see("The request was stopped")
    browser.restore()
    assert not list(tmp_path.iterdir())
    assert len(json_lines(export("JSON Lines"))) == 600


def test_every_control_is_used(controls):
    controls.check("records/export.tsx", "records/copy_as_sql.tsx")
