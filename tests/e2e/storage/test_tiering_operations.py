"""The metrics of tiered storage, and what `doctor`, `topic` and `storage verify` say about it."""

import concurrent.futures
import json
import re
import subprocess
import sys

import pytest

import cli_command
import tiering
from api_client import Api
from harness import ROOT, SLOWNESS, free_port, metric_of, sql, wait_until

pytestmark = pytest.mark.slow

CHECKS = re.compile("remote_storage_|upload_lag|offloading_held|incomplete")


@pytest.fixture
def owner(start_broker, database, bucket):
    """A broker whose database owns the bucket."""
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT, remote_delete_delay_ms=0)
    wait_until(lambda: tiering.store_state(database) == "owner", what="ownership")
    return broker


def create(broker, topic="history", partitions=1):
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{topic}', {partitions}, '{json.dumps(tiering.OFFLOAD_ALL)}')")


def publish(broker, count, topic="history", partition=0):
    """Each record has 100 bytes."""
    lines = (b"x" * 100 + b"\n") * count
    assert cli_command.run(broker, "produce", topic, "--partition", partition, data=lines)[0] == 0


def offload(broker, count, topic="history", partition=0):
    publish(broker, count, topic, partition)
    tiering.wait_offloaded(broker.dsn, topic)


def run_json(broker, *arguments):
    status, output, _ = cli_command.run(broker, *arguments, "--json")
    return status, [json.loads(line) for line in output.splitlines()]


def doctor(broker):
    """The messages of the findings about tiered storage, by check."""
    findings = run_json(broker, "doctor")[1]
    assert findings
    return {each["check"]: each["message"] for each in findings if CHECKS.match(each["check"])}


def overview(broker):
    return {each["check"] for each in Api(broker).get("/overview")["warnings"]}


def verify(broker):
    status, findings = run_json(broker, "storage", "verify")
    return status, {each["key"]: each["problem"] for each in findings}


def cluster_id(broker):
    return sql(broker.dsn, "SELECT pgcursus_internal.cluster_id()")[0][0]


def make_foreign(broker, bucket):
    def is_foreign():
        bucket.put(f"{cluster_id(broker)}/owner", b"another token")
        return tiering.store_state(broker.dsn) == "foreign"

    wait_until(is_foreign, what="a foreign store")


def age_segments(broker):
    sql(broker.dsn, "UPDATE pgcursus_internal.log_segments SET last_appended_at = now() - interval '1 hour'")


def probes(bucket):
    return [(method, key) for method, key, _ in bucket.requests if "/probe-" in key]


def listings(bucket):
    return sum(method == "LIST" for method, _, _ in bucket.requests)


def invent_objects(broker, count, partition):
    """Adds the rows of stored objects with one record each, which are not in the bucket."""
    sql(
        broker.dsn,
        f"""INSERT INTO pgcursus_internal.remote_objects (key, state, log_id, partition, base_offset, end_offset, size, blocks)
            SELECT format('%s/history/%s/%s', pgcursus_internal.cluster_id(), {partition}, 10000 + i),
                   'stored', log_id, {partition}, i, i + 1, 1, '{{}}'
              FROM pgcursus.topics, generate_series(0, {count - 1}) i WHERE topic = 'history'""",
    )


# ---- metrics -------------------------------------------------------------------------------------


def wait_for_metric(broker, series, accepts):
    def is_accepted():
        Api(broker).get("/checks")  # collects new statistics
        value = metric_of(broker, series)
        return value is not None and accepts(value)

    wait_until(is_accepted, every=0.2, what=series)


def test_upload_lag_is_reported_until_the_store_recovers(owner, bucket):
    lag_bytes, lag_seconds = (f'pgcursus_remote_upload_lag_{unit}{{topic="history"}}' for unit in ("bytes", "seconds"))
    create(owner, partitions=2)
    sql(owner.dsn, "SELECT pgcursus.create_topic('plain', 1)")
    offload(owner, 5)
    bucket.fault = lambda method, key: "error" if key.endswith(".parquet") else None
    publish(owner, 3)
    publish(owner, 4, partition=1)
    wait_for_metric(owner, lag_bytes, lambda value: value == 700)
    assert doctor(owner) == {}
    age_segments(owner)
    assert "history (60 minutes" in doctor(owner)["upload_lag"]
    assert "upload_lag" in overview(owner)
    assert metric_of(owner, lag_seconds) >= 3600

    bucket.fault = None
    tiering.wait_offloaded(owner.dsn, "history")
    assert doctor(owner) == {}
    assert (metric_of(owner, lag_bytes), metric_of(owner, lag_seconds)) == (0, 0)
    stored = sum(size for key, size in bucket.keys().items() if key in tiering.object_keys(owner.dsn, "stored"))
    assert metric_of(owner, 'pgcursus_topic_remote_bytes{topic="history"}') == stored
    assert metric_of(owner, 'pgcursus_topic_remote_bytes{topic="plain"}') is None

    page = Api(owner).request("GET", "/metrics")[1].decode()
    used = "".join((ROOT / "deploy" / path).read_text() for path in ("grafana/pgcursus.json", "prometheus/alerts.yaml"))
    names = {name.removesuffix("_bucket") for name in re.findall(r"pgcursus\w*_remote_\w+", used)}
    assert names and {name for name in names if f"# TYPE {name} " not in page} == set()


def test_a_segment_that_is_not_due_has_no_lag_in_seconds(owner):
    configs = {"remote.storage.enable": "true", "segment.ms": "1", "remote.copy.lag.ms": "86400000"}
    sql(owner.dsn, f"SELECT pgcursus.create_topic('history', 1, '{json.dumps(configs)}')")
    publish(owner, 3)
    wait_for_metric(owner, 'pgcursus_remote_upload_lag_bytes{topic="history"}', lambda value: value == 300)
    assert metric_of(owner, 'pgcursus_remote_upload_lag_seconds{topic="history"}') == 0


def test_a_deletion_is_overdue_after_the_delay(start_broker, database, bucket):
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT)
    create(broker)
    offload(broker, 1)
    bucket.fault = lambda method, key: "error" if method == "DELETE" else None
    sql(database, "SELECT pgcursus.drop_topic('history')")
    wait_until(lambda: tiering.object_keys(database, "retired"), what="a retired object")
    wait_for_metric(broker, "pgcursus_remote_overdue_deletions", lambda value: value == 0)
    sql(database, "UPDATE pgcursus_internal.remote_objects SET retired_at = now() - interval '8 days'")
    wait_for_metric(broker, "pgcursus_remote_overdue_deletions", lambda value: value == 1)


# ---- doctor --------------------------------------------------------------------------------------


def test_doctor_writes_reads_and_deletes_a_new_object(owner, bucket):
    assert doctor(owner) == doctor(owner) == {}
    assert [method for method, _ in probes(bucket)] == ["PUT", "GET", "DELETE"] * 2
    assert len({key for _, key in probes(bucket)}) == 2

    for step, fault, problem in [
        ("PUT", "error", "could not write an object: HTTP status 503"),
        ("PUT", "lose_response", "could not write an object"),
        ("GET", "corrupt", "could not read an object: its contents differ"),
        ("DELETE", "error", "could not delete an object"),
    ]:
        bucket.fault = lambda method, key: fault if method == step and "/probe-" in key else None
        assert problem in doctor(owner)["remote_storage_access"]
        assert len(bucket.keys()) == 1 + (step == "DELETE")
    assert verify(owner) == (0, {})


@pytest.mark.parametrize("mistake, problem", [("secret", "403"), ("bucket", "NoSuchBucket"), ("endpoint", "onnect")])
def test_doctor_reports_a_wrong_setting(start_broker, database, bucket, mistake, problem):
    wrong = {
        "secret": dict(environment=bucket.settings["environment"] | {"AWS_SECRET_ACCESS_KEY": "0" * 64}),
        "bucket": dict(remote_storage_url="s3://misspelled"),
        "endpoint": dict(remote_storage_endpoint=f"http://127.0.0.1:{free_port()}"),
    }
    broker = start_broker(database, **bucket.settings | wrong[mistake])
    assert problem in doctor(broker)["remote_storage_access"]


def test_doctor_reports_credentials_that_could_never_write(start_broker, database, bucket):
    bucket.fault = lambda method, key: "error" if method == "PUT" else None
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT)
    wait_until(lambda: tiering.store_state(database) == "new", what="the first check")
    assert "could not write" in doctor(broker)["remote_storage_access"]


def test_doctors_share_one_probe_and_do_not_wait_for_a_stalled_store(owner, bucket):
    bucket.fault = lambda method, key: "stall" if "/probe-" in key else None
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for findings in pool.map(doctor, [owner] * 3):
            assert "could not write an object: timed out" in findings["remote_storage_access"]
    assert [method for method, _ in probes(bucket)].count("PUT") == 1
    owner.stop()  # with the probe still in flight


def test_doctor_only_reads_a_foreign_store(owner, bucket):
    make_foreign(owner, bucket)
    findings = doctor(owner)
    assert findings.keys() == {"remote_storage_foreign", "remote_storage_read_only"}
    assert "another copy of the database has written" in findings["remote_storage_foreign"]
    assert "remote_storage_foreign" in overview(owner) and probes(bucket) == []
    bucket.fault = lambda method, key: "error"
    assert "could not read an object" in doctor(owner)["remote_storage_access"]


def test_doctor_reports_brokers_without_the_store(owner, start_broker, database, object_store):
    without = start_broker(database, broker_id="without")
    assert doctor(owner) == {}
    assert "no remote_storage_url" in cli_command.run(without, "storage", "verify")[2]
    without.stop()
    create(owner)
    offload(owner, 1)
    without = start_broker(database, broker_id="without")
    assert "without has none" in doctor(without)["remote_storage_differs"]
    without.stop()

    second = object_store.new_bucket()
    other = start_broker(database, broker_id="other", **second.settings)
    assert f"other has {second.url}" in doctor(owner)["remote_storage_differs"]
    owner.stop()
    wait_until(lambda: "remote_storage_differs" not in doctor(other), every=0.2, what="the owner to leave")
    wait_until(lambda: "remote_storage_foreign" in doctor(other), every=0.2, what="the first check of the other store")
    assert "the database uses the store" in doctor(other)["remote_storage_foreign"]
    assert probes(second) == []


def test_doctor_names_the_queue_that_holds_back_offloading(owner):
    create(owner)
    sql(owner.dsn, "SELECT pgcursus.configure_queue('idle', topic => 'history')")
    publish(owner, 3)
    wait_until(lambda: tiering.offsets_of(owner.dsn, "history").remote_end == 3, what="the upload")
    assert doctor(owner) == {}
    age_segments(owner)
    assert doctor(owner) == {"offloading_held": "Group idle holds back the offloading of topic history."}
    tiering.configure(owner.dsn, "history", {"local.retention.ms": "86400000"})
    assert doctor(owner) == {}


# ---- topic ---------------------------------------------------------------------------------------


def test_describe_and_list_show_both_tiers(owner, bucket):
    sql(owner.dsn, "SELECT pgcursus.create_topic('plain', 1)")
    for command in ("describe", "plain"), ("list", "--long"):
        assert "REMOTE" not in cli_command.run(owner, "topic", *command)[1].upper()
    create(owner)
    offload(owner, 5)
    tiering.configure(owner.dsn, "history", {"local.retention.ms": "3600000"})
    publish(owner, 2)
    size = sum(size for key, size in bucket.keys().items() if key.endswith(".parquet"))
    described = cli_command.run(owner, "topic", "describe", "history")[1]
    assert re.search(rf"local bytes\W+200\nremote bytes\W+{size}\n", described, re.I), described
    assert re.search(rf"LOCAL START +REMOTE BYTES\n +0 +0 +7 +7 +\S+ +5 +{size}\n", described), described
    listed = cli_command.run(owner, "topic", "list", "--long")[1]
    assert re.search(rf"LOCAL BYTES +REMOTE BYTES\nhistory .* 200 +{size}\nplain .* - +-\n", listed), listed


def test_duckdb_reads_exactly_the_valid_records_of_the_listed_files(owner, bucket, tmp_path):
    topic = "key=value"
    create(owner, topic, partitions=2)
    status, _, errors = cli_command.run(owner, "topic", "files", topic, "--duckdb")
    assert status == 1 and "has no files" in errors
    for partition, count in (0, 5), (0, 3), (1, 4):
        offload(owner, count, topic, partition)
    sql(owner.dsn, "SELECT pgcursus_internal.trim_partition(log_id, 0, 2) FROM pgcursus.topics")

    status, files = run_json(owner, "topic", "files", topic)
    ranges = [(file["partition"], file["start_offset"], file["end_offset"]) for file in files]
    assert (status, ranges) == (0, [(0, 2, 5), (0, 5, 8), (1, 0, 4)])
    table = cli_command.run(owner, "topic", "files", topic)[1].splitlines()[1:]
    for file, line in zip(files, table, strict=True):
        assert line.split() == [str(file[name]) for name in ("partition", "start_offset", "end_offset", "bytes", "url")]
        key = file["url"].removeprefix(bucket.url + "/")
        (tmp_path / key).parent.mkdir(parents=True, exist_ok=True)
        assert (tmp_path / key).write_bytes(bucket.get(key)) == file["bytes"]

    # DuckDB would have to download its extension for S3, so it reads the copies.
    view = cli_command.run(owner, "topic", "files", topic, "--duckdb")[1].replace(bucket.url, str(tmp_path))
    query = f'{view} SELECT "partition", "offset" FROM "{topic}" WHERE key IS NULL ORDER BY ALL'
    program = "import duckdb, sys; print(duckdb.sql(sys.argv[1]).fetchall())"
    output = subprocess.check_output([sys.executable, "-c", program, query], timeout=60 * SLOWNESS)
    assert output.decode().strip() == str([(0, n) for n in range(2, 8)] + [(1, n) for n in range(4)])


def test_files_are_paged_and_need_read_access(owner):
    create(owner, partitions=3)
    invent_objects(owner, 1500, partition=0)
    invent_objects(owner, 1500, partition=2)
    files = run_json(owner, "topic", "files", "history")[1]
    assert [(file["partition"], file["start_offset"]) for file in files] == [
        (p, n) for p in (0, 2) for n in range(1500)
    ]
    assert "does not exist" in cli_command.run(owner, "topic", "files", "absent")[2]
    assert cli_command.run(owner, "topic", "alter", "history", "--auth-policy", "deny_read")[0] == 0
    assert run_json(owner, "topic", "files", "history") == (1, [])


# ---- storage verify ------------------------------------------------------------------------------


def test_verify_reports_damaged_and_unknown_objects(owner, bucket):
    create(owner)
    for _ in range(3):
        offload(owner, 2)
    bucket.put("another-cluster/object", b"x")
    status, output, errors = cli_command.run(owner, "storage", "verify")
    assert (status, output) == (0, "") and "compared 3 stored objects" in errors

    stray = f"{cluster_id(owner)}/history/lost timeline.parquet"
    bucket.put(stray, b"x")
    status, [finding] = run_json(owner, "storage", "verify")
    assert (status, finding["problem"], finding["url"]) == (0, "unknown", f"{bucket.url}/{stray}")

    missing, _, short = tiering.object_keys(owner.dsn, "stored")
    bucket.delete(missing)
    bucket.put(short, b"x")
    assert verify(owner) == (1, {missing: "missing", short: "wrong_size", stray: "unknown"})
    assert re.search(r"^missing +history +0 +0 +2 ", cli_command.run(owner, "storage", "verify")[1], re.M)

    make_foreign(owner, bucket)  # the stray object may now be the owner's
    assert verify(owner) == (1, {missing: "missing", short: "wrong_size"})


def test_verify_pages_through_the_bucket_and_the_table(owner, bucket):
    create(owner, partitions=3)
    invent_objects(owner, 1100, partition=0)
    invent_objects(owner, 20, partition=2)
    expected = dict.fromkeys(tiering.object_keys(owner.dsn), "missing")
    present = list(expected)[995:1005] + list(expected)[-10:]
    unknown = [f"{cluster_id(owner)}/history/1/{number}" for number in range(1100)]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda key: bucket.put(key, b"x"), present + unknown))
    expected = {key: "missing" for key in expected if key not in present} | dict.fromkeys(unknown, "unknown")
    status, findings = run_json(owner, "storage", "verify")
    assert (status, [(each["key"], each["problem"]) for each in findings]) == (1, sorted(expected.items()))


def test_verify_ignores_objects_that_are_uploaded_or_deleted_meanwhile(owner, bucket):
    create(owner)
    create(owner, "dropped")
    offload(owner, 1, "dropped")
    listing = bucket.store.request("GET", parameters={"list-type": 2, "prefix": bucket.prefix})
    outdated = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + listing
    bucket.fault = lambda method, key: outdated if method == "LIST" and listings(bucket) == 1 else None
    sql(owner.dsn, "SELECT pgcursus.drop_topic('dropped')")
    wait_until(lambda: tiering.object_keys(owner.dsn) == [], what="the deletion")
    offload(owner, 1)
    assert verify(owner) == (0, {}) and listings(bucket) == 2

    # An upload whose object exists before it has finished.
    bucket.fault = lambda method, key: "stall" if key.endswith(".parquet") else None
    publish(owner, 1)
    [key] = wait_until(lambda: tiering.object_keys(owner.dsn, "uploading"), what="an upload")
    bucket.put(key, b"x")
    assert verify(owner) == (0, {})


def test_verifications_are_limited_and_report_a_failing_store(owner, bucket):
    bucket.fault = lambda method, key: "stall" if method == "LIST" else None
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = [pool.submit(cli_command.run, owner, "storage", "verify") for _ in range(2)]
        wait_until(lambda: listings(bucket) == 2, what="two listings")
        assert "too many concurrent verifications" in cli_command.run(owner, "storage", "verify")[2]
        bucket.fault = lambda method, key: "error" if method == "LIST" else None
        for status, _, errors in (each.result() for each in running):
            assert status == 1 and "could not list the objects" in errors and "503" in errors
    bucket.fault = None
    assert verify(owner) == (0, {})
