"""Reading a tiered topic's history, also while the store is slow, unavailable or damaged."""

import contextlib
import json
import os
import re
import subprocess
import sys
import threading

import pytest

import crs2client
import kafka_wire
import cli_command
import srwv_wire
import tiering
from api_client import Api
from cli_command import run
from harness import ROOT, SLOWNESS, sql, wait_until
from record_senders import Record, Senders
from rest_client import Rest
from tiering import create_topic, fill, offsets_of, wait_offloaded

pytestmark = pytest.mark.gate

OFFSET_OUT_OF_RANGE, STORAGE_ERROR = 1, 56
FOREVER_MS = 3600000


class Kafka(kafka_wire.Client):
    def fetch(self, offsets, **fields):
        self.begin_fetch(offsets, **fields)
        return self.fetched()

    def begin_fetch(self, offsets, wait_ms=FOREVER_MS, isolation=0, max_bytes=1 << 20):
        """`offsets` maps topics to the offset in their first partition."""
        topics = [
            dict(topic=topic, partitions=[dict(fetch_offset=offset, partition_max_bytes=max_bytes)])
            for topic, offset in offsets.items()
        ]
        self.begin("fetch", 11, dict(max_wait_ms=wait_ms, min_bytes=1, isolation_level=isolation, topics=topics))

    def fetched(self):
        return {topic["topic"]: topic["partitions"][0] for topic in self.finish()["responses"]}

    def batches(self, topic, offset, end, **fields):
        found = []
        while offset < end:
            row = self.fetch({topic: offset}, **fields)[topic]
            assert row["error_code"] == 0
            found += row["records"]
            offset = found[-1]["base_offset"] + found[-1]["last_offset_delta"] + 1
        return found

    def list_offset(self, topic, timestamp):
        wanted = [dict(name=topic, partitions=[dict(timestamp=timestamp)])]
        return self.call("list_offsets", 11, topics=wanted)["topics"][0]["partitions"][0]

    def delete_records(self, topic, offset):
        wanted = [dict(name=topic, partitions=[dict(offset=offset)])]
        row = self.call("delete_records", 2, timeout_ms=FOREVER_MS, topics=wanted)["topics"][0]["partitions"][0]
        assert (row["error_code"], row["low_watermark"]) == (0, offset)

    def produce(self, topic, *values, transactional_id=None, **header):
        batch = dict(records=[(None, value) for value in values], **header)
        row = self.produce_batch(topic, batch, version=12, transactional_id=transactional_id)
        assert row["error_code"] == 0
        return row

    def transaction(self, topic, *values, commits):
        fields = dict(transactional_id=topic, transaction_timeout_ms=600000)
        response = self.call("init_producer_id", 4, **fields)
        producer = {name: response[name] for name in ("producer_id", "producer_epoch")}
        self.produce(topic, *values, transactional_id=topic, attributes=16, base_sequence=0, **producer)
        return lambda: self.call("end_txn", 5, transactional_id=topic, committed=commits, **producer)


def offsets_in(batches):
    return [record["offset"] for batch in batches for record in batch["records"]]


def data_requests(bucket, method="GET"):
    return [(key, span) for each, key, span in bucket.requests if each == method and key.endswith(".parquet")]


def fail_objects(bucket, fault):
    bucket.fault = lambda method, key: fault if key.endswith(".parquet") else None


@pytest.fixture
def broker(start_broker, database, bucket):
    return start_broker(database, **bucket.settings, **tiering.PROMPT)


@pytest.fixture
def kafka(broker):
    with contextlib.closing(Kafka(broker.listen)) as client:
        yield client


@pytest.fixture
def history(broker, database):
    """The topic "old" has 300 offloaded records, and "new" is not tiered."""
    create_topic(database, "old")
    create_topic(database, "new", configs={})
    fill(database, "old", 300)
    wait_offloaded(database, "old")


def test_every_interface_reads_across_both_tiers(history, broker, database, kafka):
    tiering.configure(database, "old", {"local.retention.ms": FOREVER_MS})
    fill(database, "old", 50)
    expected = [b"%010d" % offset for offset in range(350)]
    assert offsets_of(database, "old") == (0, 300, 300, 350)
    assert [kafka.list_offset("old", time)["offset"] for time in (-2, -4, -5, -6, -1)] == [0, 300, 299, 300, 350]
    assert [kafka.list_offset("new", time)["offset"] for time in (-4, -5, -6)] == [0, -1, -1]
    assert kafka.produce("old", "%010d" % 350)["log_start_offset"] == 0
    expected.append(b"%010d" % 350)

    batches = kafka.batches("old", 0, 351)
    assert [bytes.fromhex(record["value"]) for batch in batches for record in batch["records"]] == expected
    with broker.client() as client:
        assert [record.payload for record in client.consume_all("old", offset=120)] == expected[120:]
    with srwv_wire.Client(broker.listen) as client:
        client.call("subscribe", subscription_id="s", topic="old", partitions=[dict(partition=0, start_offset=-2)])
        pushed = []
        while len(pushed) < len(expected):
            pushed += [record["value"] for record in client.push()["records"]]
        assert pushed == expected
    assert [record["offset"] for record in Rest(broker).read("old", offset=298, max_records=2).records] == [298, 299]
    assert run(broker, "consume", "old", "--exit-at-end")[1].encode().split() == expected
    for backwards, at, offsets in ("true", "latest", range(350, 250, -1)), ("false", "250", range(250, 350)):
        page = Api(broker).full_page("/topics/old/records", limit=100, backwards=backwards, at=at)
        assert [record["offset"] for record in page["records"]] == list(offsets)


@pytest.mark.slow
def test_a_stalled_store_delays_only_the_partitions_that_need_it(history, broker, bucket, kafka):
    """KAFKA-14915, KAFKA-15776."""
    bucket.requests.clear()
    fail_objects(bucket, "stall")
    row = kafka.fetch({"old": 0}, wait_ms=1)["old"]
    assert (row["error_code"], row["records"], row["high_watermark"]) == (0, [], 300)
    kafka.begin_fetch({"old": 0, "new": 0})
    with contextlib.closing(Kafka(broker.listen)) as producer:
        producer.produce("new", "tail")
        producer.produce("old", "also")
        assert offsets_in(producer.batches("old", 300, 301)) == [300]
    rows = kafka.fetched()
    assert (offsets_in(rows["new"]["records"]), rows["old"]["records"], rows["old"]["error_code"]) == ([0], [], 0)

    waiting = Rest(broker).begin_read("old", offset=0, max_records=1)  # an empty page would mean the end
    bucket.fault = None
    assert [record["offset"] for record in waiting.finish().records] == [0]
    assert offsets_in(kafka.fetch({"old": 0, "new": 1})["old"]["records"])[0] == 0
    first = data_requests(bucket)[0]
    assert data_requests(bucket).count(first) == 1, "one request outlived the fetches, and served all of them"


def http_errors(broker):
    """The status and code with which the REST API and the management API fail to read the topic "old"."""
    paths = ["partitions/0/records?offset=0", "records?at=earliest&backwards=false"]
    responses = [Api(broker).request("GET", f"/api/v1/topics/old/{path}") for path in paths]
    return [(response[0], re.search(r"remote_\w+|postgresql_\w+|$", str(response[1:]))[0]) for response in responses]


@pytest.mark.slow
def test_every_interface_attributes_a_failure_to_the_store(history, broker, bucket, kafka):
    fail_objects(bucket, "error")
    assert http_errors(broker) == [(503, "remote_storage_unavailable")] * 2
    wait_until(lambda: kafka.fetch({"old": 0}, wait_ms=100)["old"]["error_code"] == STORAGE_ERROR, what="the error")
    assert kafka.list_offset("old", 0)["error_code"] == STORAGE_ERROR
    with broker.client() as client, pytest.raises(crs2client.BrokerError, match="remote storage"):
        client.consume("old")
    with srwv_wire.Client(broker.listen) as client, pytest.raises(srwv_wire.Rejected, match="remote storage"):
        client.fetch("old")
    assert "remote storage" in run(broker, "consume", "old", "--exit-at-end", "--retry-ms", 0)[2]


def test_objects_have_the_configured_encryption_and_storage_class(start_broker, database, bucket):
    seen = set()

    def record(method, key):
        headers = bucket.proxy.current.headers
        if method == "PUT":
            seen.add(
                (key.endswith(".parquet"), headers["x-amz-server-side-encryption"], headers["x-amz-storage-class"])
            )

    bucket.fault = record
    settings = dict(remote_storage_encryption="AES256", remote_storage_class="STANDARD_IA")
    start_broker(database, **bucket.settings, **tiering.PROMPT, **settings)
    create_topic(database, "t")
    fill(database, "t", 3)
    wait_offloaded(database, "t")
    assert seen == {(True, "AES256", "STANDARD_IA"), (False, "AES256", None)}


@pytest.mark.parametrize(
    "damage", ["missing", *(pytest.param(each, marks=pytest.mark.slow) for each in ("corrupt", "short"))]
)
def test_a_damaged_object_is_an_error_and_never_a_gap(history, broker, database, bucket, kafka, damage):
    key = tiering.object_keys(database, "stored")[0]
    content = bucket.get(key)
    if damage == "missing":
        bucket.delete(key)
    else:
        bucket.put(key, content[:20] if damage == "short" else content[:30] + bytes([content[30] ^ 1]) + content[31:])
    wait_until(lambda: kafka.fetch({"old": 0}, wait_ms=100)["old"]["error_code"] == STORAGE_ERROR, what="the error")
    kafka.produce("new", "tail")
    rows = kafka.fetch({"old": 0, "new": 0})
    assert (rows["old"]["records"], offsets_in(rows["new"]["records"])) == ([], [0])
    assert kafka.list_offset("old", 0)["error_code"] == STORAGE_ERROR
    with broker.client() as client, pytest.raises(crs2client.BrokerError, match="missing or corrupt"):
        client.consume("old")
    with srwv_wire.Client(broker.listen) as client, pytest.raises(srwv_wire.Rejected, match="missing or corrupt"):
        client.fetch("old")
    assert http_errors(broker) == [(500, "remote_object_damaged")] * 2
    assert broker.metric('pgcursus_remote_block_loads_total{outcome="damaged"}') > 0

    bucket.put(key, content)
    wait_until(lambda: kafka.fetch({"old": 0}, wait_ms=100)["old"]["records"], what="the repaired object")


@pytest.mark.slow
def test_a_subscription_survives_an_outage_of_the_store(history, broker, bucket):
    fail_objects(bucket, "error")
    with srwv_wire.Client(broker.listen) as client:
        client.call("subscribe", subscription_id="s", topic="old", partitions=[dict(partition=0, start_offset=0)])
        wait_until(lambda: broker.metric('pgcursus_remote_block_loads_total{outcome="unavailable"}') >= 3)
        bucket.fault = None
        assert client.push()["records"][0]["offset"] == 0


@pytest.mark.slow
def test_a_broker_without_the_store_reports_an_error(history, start_broker, database):
    with contextlib.closing(Kafka(start_broker(database).listen)) as kafka:
        assert kafka.list_offset("old", -2)["offset"] == 0
        assert kafka.fetch({"old": 0}, wait_ms=1)["old"]["error_code"] == STORAGE_ERROR


@pytest.mark.slow
def test_a_new_queue_asks_where_to_start_instead_of_skipping_the_history(broker, database):
    create_topic(database, "t")
    fill(database, "t", 3)
    wait_offloaded(database, "t")
    refusal = Rest(broker).take("t", "q")
    assert refusal.status == 409 and "offsets 0 to 2 are only in remote storage" in str(refusal.body)
    sql(
        database,
        "SELECT pgcursus.configure_queue('q', topic => 't'); SELECT pgcursus.reset_offset('q', 't', NULL, 'earliest')",
    )
    sql(database, "SELECT pgcursus.publish_now('t', payload => 'new')")
    assert sql(database, """SELECT "offset" FROM pgcursus.take('q', 't')""") == [["3"]]


def test_records_that_are_deleted_during_a_read_are_not_delivered(history, broker, database, bucket, kafka):
    """Redpanda 15422."""
    fail_objects(bucket, "stall")
    kafka.begin_fetch({"old": 0})
    wait_until(lambda: data_requests(bucket))
    with contextlib.closing(Kafka(broker.listen)) as admin:
        admin.delete_records("old", 150)
    bucket.fault = None
    assert kafka.fetched()["old"]["error_code"] == OFFSET_OUT_OF_RANGE
    assert offsets_in(kafka.batches("old", 150, 300)) == list(range(150, 300))


@pytest.mark.slow
def test_timestamps_are_found_in_both_tiers(broker, database, kafka):
    """KAFKA-17552; Redpanda 9815, 16479, 18097, 18112."""
    create_topic(database, "t")
    times = [900, 100, 500, 300, 700, 200, 600, 800]
    for number, time in enumerate(times):
        if number == 6:
            tiering.configure(database, "t", {"local.retention.ms": FOREVER_MS})
        kafka.produce("t", "a", "b", base_timestamp=time, max_timestamp=time)
        if number in (2, 5):
            wait_offloaded(database, "t")

    def check(start):
        records = [(offset, times[offset // 2]) for offset in range(start, 16)]
        for wanted in [-3, *range(0, 1001, 50)]:
            row = kafka.list_offset("t", wanted)
            matches = [max(records, key=lambda each: each[1])] if wanted < 0 else [r for r in records if r[1] >= wanted]
            assert (row["error_code"], row["offset"], row["timestamp"]) == (0, *[*matches, (-1, -1)][0]), (
                start,
                wanted,
            )

    check(0)
    for start in 1, 2, 5, 9, 12:
        kafka.delete_records("t", start)
        check(start)


@pytest.mark.slow
def test_an_aborted_transaction_is_hidden_after_its_state_is_gone(start_broker, database, bucket):
    """Redpanda 7043, 7955; KAFKA-16780. The first transaction's records are remote, and its marker is local."""
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT, transaction_cleanup_interval_ms=100)
    create_topic(database, "t", configs=tiering.OFFLOAD_ALL | {"segment.bytes": 14})
    sql(database, "SELECT pgcursus.commit_offset('holds', 't', 0, 0)")
    with contextlib.closing(Kafka(broker.listen)) as kafka, broker.client() as crs2:
        abort = kafka.transaction("t", "x" * 20, commits=False)
        sql(database, "SELECT pgcursus.commit_offset('holds', 't', 0, 1)")
        kafka.produce("t", "p" * 20)
        abort()
        kafka.transaction("t", "c" * 20, commits=True)()
        wait_until(lambda: offsets_of(database, "t").local_start == 1)

        def check():
            row = kafka.fetch({"t": 0}, isolation=1)["t"]
            assert row["aborted_transactions"] == [dict(producer_id=row["records"][0]["producer_id"], first_offset=0)]
            assert [record.offset for record in crs2.consume_all("t", isolation="read_committed")] == [1, 3]
            assert [record.offset for record in crs2.consume_all("t", isolation="read_uncommitted")] == [0, 1, 2, 3, 4]

        check()
        sql(database, "SELECT pgcursus.commit_offset('holds', 't', 0, 5)")
        wait_offloaded(database, "t")
        sql(database, "TRUNCATE pgcursus_internal.transaction_states CASCADE")
        check()
    assert len(data_requests(bucket)) == len(set(data_requests(bucket))), "each block is requested once"


@pytest.mark.slow
def test_gaps_at_the_end_of_an_object_are_passed(start_broker, database, bucket):
    """KAFKA-15388. Compaction leaves whole segments without records."""
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT, log_compaction_check_interval_ms=100)
    create_topic(
        database, "t", configs={"cleanup.policy": "compact", "segment.bytes": 50, "min.cleanable.dirty.ratio": 0}
    )
    for key in "abbbbbbbcdddde":
        sql(database, f"SELECT pgcursus.publish_now('t', key => '{key}', payload => repeat('x', 20))")
    count = """SELECT count(*) FROM pgcursus.records WHERE topic = 't'"""
    wait_until(lambda: int(sql(database, count)[0][0]) <= 6, what="compaction")
    tiering.configure(database, "t", {"cleanup.policy": "delete"})
    with broker.client() as client, contextlib.closing(Kafka(broker.listen)) as kafka:
        left = [record.offset for record in client.consume_all("t")]
        tiering.configure(database, "t", tiering.OFFLOAD_ALL)
        wait_offloaded(database, "t")
        for start in range(14):
            expected = [offset for offset in left if offset >= start]
            assert [record.offset for record in client.consume_all("t", offset=start)] == expected
            assert offsets_in(kafka.batches("t", start, 14)) == expected


@pytest.mark.slow
def test_many_replays_share_a_small_cache(start_broker, database, bucket):
    limit = 8 << 20
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT, remote_cache_bytes=limit)
    create_topic(database, "t")
    fill(database, "t", 3000, size=10000)
    wait_offloaded(database, "t")
    found, used = {}, []

    def replay(start):
        with broker.client() as client:
            found[start] = [int(record.payload[-10:]) for record in client.consume_all("t", offset=start)]

    threads = [threading.Thread(target=replay, args=[start]) for start in range(0, 3000, 250)]
    for thread in threads:
        thread.start()
    while any(thread.is_alive() for thread in threads):
        used.append(broker.metric("pgcursus_remote_cache_bytes"))
        threads[0].join(0.05)
    assert found == {start: list(range(start, 3000)) for start in range(0, 3000, 250)}
    assert 0 < max(used) <= limit


@pytest.mark.slow
def test_a_broker_stops_cleanly_while_requests_wait_for_the_store(start_broker, database, bucket):
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT, drain_timeout_ms=200)
    create_topic(database, "t")
    fill(database, "t", 10)
    wait_offloaded(database, "t")
    fail_objects(bucket, "stall")
    fill(database, "t", 10)
    with contextlib.closing(Kafka(broker.listen)) as first, contextlib.closing(Kafka(broker.listen)) as second:
        first.begin_fetch({"t": 0})
        second.begin("list_offsets", 7, dict(topics=[dict(name="t", partitions=[dict(timestamp=0)])]))
        calls = [Rest(broker).begin_read("t", offset=0)]
        wait_until(lambda: data_requests(bucket) and len(data_requests(bucket, "PUT")) == 2)
        broker.stop()
        calls[0].connection.close()


QUERY_FILES = """
import json, sys, duckdb, pyarrow.parquet
files = json.load(sys.stdin)
arrow = [row for path, start in files for row in pyarrow.parquet.read_table(path).to_pylist() if row["offset"] >= start]
duck = [row for path, start in files
        for row in duckdb.execute('SELECT "offset", key, payload FROM read_parquet(?) WHERE "offset" >= ?', [path, start]).fetchall()]
assert [(row["offset"], row["key"], row["payload"]) for row in arrow] == duck
json.dump([[offset, payload.decode()] for offset, _, payload in duck], sys.stdout)
"""


@pytest.mark.slow
def test_query_engines_agree_with_a_consumer(broker, database, bucket, kafka, tmp_path):
    python = sys.executable
    create_topic(database, "t")
    fill(database, "t", 5000, size=1000)
    for commits in False, True:
        kafka.transaction("t", "one", "two", commits=commits)()
        kafka.produce("t", "plain", codec=3)
    wait_offloaded(database, "t")
    kafka.delete_records("t", 42)
    files = []
    for url, start in sql(database, "SELECT url, start_offset FROM pgcursus.remote_files ORDER BY start_offset"):
        files.append((str(tmp_path / f"{start}.parquet"), int(start)))
        with open(files[-1][0], "wb") as file:
            file.write(bucket.get(url.removeprefix(bucket.url + "/")))
    done = subprocess.run(
        [python, "-c", QUERY_FILES], input=json.dumps(files), capture_output=True, text=True, timeout=60 * SLOWNESS
    )
    assert done.returncode == 0, done.stderr
    with broker.client() as client:
        consumed = client.consume_all("t", offset=42, isolation="read_committed")
    assert len(consumed) == 5000 - 42 + 4
    assert json.loads(done.stdout) == [[record.offset, record.payload.decode()] for record in consumed]


def guide_block(language):
    guide = (ROOT / "docs/operations/tiered-storage.md").read_text()
    section = guide.split("\n## Querying the history\n")[1].split("\n## ")[0]
    return re.search(rf"```{language}\n(.*?)```", section, re.S)[1]


def test_the_guide_s_command_creates_a_tiered_topic(broker):
    guide = (ROOT / "docs/operations/tiered-storage.md").read_text()
    [arguments] = re.findall(r"(?m)^    pgcursus (topic create .*)", guide)
    assert cli_command.run(broker, *arguments.split())[0] == 0
    assert re.search(r"remote.storage.enable +true", cli_command.run(broker, "topic", "configs", "clicks")[1])


def export_as_in_the_guide(database, folder):
    """Returns the exit status."""
    script = guide_block("sh").replace("psql ", 'psql "$DSN" ', 1)
    return subprocess.run(["sh", "-c", script], cwd=folder, env=os.environ | {"DSN": database}).returncode


def query_as_in_the_guide(database, bucket, folder):
    """DuckDB downloads its S3 client on first use, so it reads copies of the files here."""
    python = sys.executable
    assert export_as_in_the_guide(database, folder) == 0
    for key in tiering.object_keys(database, "stored"):
        (folder / key).parent.mkdir(parents=True, exist_ok=True)
        (folder / key).write_bytes(bucket.get(key))
    files = folder / "files.csv"
    files.write_text(files.read_text().replace(bucket.url, str(folder)))
    program = "import duckdb, json, sys; json.dump(dict(duckdb.execute(sys.argv[1]).fetchall()), open('result', 'w'))"
    subprocess.run([python, "-c", program, guide_block("sql")], cwd=folder, check=True)
    return json.loads((folder / "result").read_text())


CLICK = """SELECT pgcursus.publish_now('clicks', payload => '{"page": "%s"}'::jsonb, partition => %d);"""


@pytest.mark.slow
def test_the_query_in_the_guide_counts_both_tiers_once(broker, database, bucket, tmp_path):
    create_topic(database, "clicks", 2)
    sql(database, CLICK % ("deleted", 0) + CLICK % ("home", 0) + CLICK % ("cart", 1))
    wait_offloaded(database, "clicks")
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        kafka.delete_records("clicks", 1)
    assert query_as_in_the_guide(database, bucket, tmp_path) == {"cart": 1, "home": 1}
    tiering.configure(database, "clicks", {"local.retention.ms": FOREVER_MS, "segment.bytes": 14})
    sql(database, CLICK % ("home", 0) + CLICK % ("home", 0))
    wait_until(lambda: offsets_of(database, "clicks") == (1, 2, 3, 4), what="a record in both tiers")
    assert query_as_in_the_guide(database, bucket, tmp_path) == {"cart": 1, "home": 3}


@pytest.mark.slow
def test_the_query_in_the_guide_counts_only_committed_records(broker, kafka, database, bucket, tmp_path):
    def click_in_transactions():
        kafka.transaction("clicks", '{"page": "aborted"}', commits=False)()
        kafka.transaction("clicks", '{"page": "committed"}', commits=True)()

    create_topic(database, "clicks")
    click_in_transactions()
    wait_offloaded(database, "clicks")
    configs = {"local.retention.ms": FOREVER_MS, "remote.copy.lag.ms": -1, "segment.bytes": 1 << 30}
    tiering.configure(database, "clicks", configs)
    click_in_transactions()
    kafka.transaction("clicks", '{"page": "open"}', commits=True)
    sql(database, CLICK % ("home", 0))
    assert query_as_in_the_guide(database, bucket, tmp_path) == {"committed": 2, "home": 1}


@pytest.mark.slow
def test_the_query_in_the_guide_counts_the_largest_record(broker, database, bucket, tmp_path):
    create_topic(database, "clicks")
    sql(database, CLICK % ("home", 0))
    wait_offloaded(database, "clicks")
    size = 64 << 20
    configs = {"local.retention.ms": FOREVER_MS, "remote.copy.lag.ms": -1, "segment.bytes": 1 << 30}
    tiering.configure(database, "clicks", configs | {"max.message.bytes": 2 * size})
    sql(database, CLICK % ("home", 0))
    with Senders(broker) as senders:
        senders.crs2_batch("clicks", [Record(None, b'{"page": "large"}'.ljust(size - 1024))])
    sql(database, CLICK % ("home", 0))
    assert query_as_in_the_guide(database, bucket, tmp_path) == {"home": 3, "large": 1}
    assert (tmp_path / "recent.csv").stat().st_size > size


def test_a_failed_export_in_the_guide_leaves_no_file_to_query(broker, database, tmp_path):
    def export():
        return export_as_in_the_guide(database, tmp_path) == 0, sorted(path.name for path in tmp_path.glob("*.csv"))

    assert export() == (False, [])  # the topic does not exist
    create_topic(database, "clicks", configs={"pgcursus.storage.format": "packed"})
    sql(database, CLICK % ("home", 0))
    assert export() == (True, ["files.csv", "recent.csv"])
    with Senders(broker) as senders:
        senders.kafka_compressed("clicks", [Record(value=b'{"page": "home"}')] * 10)
    assert export() == (False, [])
