"""`pgcursus-bench` against a live broker."""

import json

import pytest


@pytest.fixture
def bench(cli):
    def run(*arguments):
        status, out, errors = cli(*arguments, "--json", program="pgcursus-bench")
        assert status == 0, errors
        return json.loads(out)

    return run


@pytest.mark.parametrize("how", ["--end-to-end", "--stream"])
def test_latency_ignores_earlier_records(bench, topic, how):
    bench("publish", "-t", topic, "-n", 400, "--batch", 100, "--verify")
    for _ in range(2):  # the second run must ignore the records of the first
        report = bench("latency", "-t", topic, "-r", 200, "-n", 20, how)
        assert (report["records"], report["end_to_end_ms"]["count"]) == (20, 20), report


def test_append_stream_reports_its_records(bench, new_name):
    assert bench("append-stream", "-t", new_name(), "-c", 4, "-n", 100)["records"] >= 100


@pytest.mark.slow
def test_read_stream_reports_its_records(bench, cli, new_name):
    topic = new_name()
    for _ in range(2):  # the second run finds the stream of the first
        assert bench("read-stream", "-t", topic, "--events", 700, "-n", 1400)["records"] == 1400
    assert cli("stream", "version", topic, "bench-read-700-100")[1] == b"700\n"


def test_transactions_reports_its_records(bench, new_name):
    assert bench("transactions", "-t", new_name(), "-c", 2, "-n", 40)["records"] >= 40


def test_srwv_consumes_the_published_records(bench, new_name):
    topic = new_name()
    assert bench("srwv", "publish", "-t", topic, "--batch", 10, "-n", 50)["records"] == 50
    assert bench("srwv", "consume", "-t", topic)["records"] == 50
    assert bench("srwv", "latency", "-t", topic, "-n", 3)["end_to_end_ms"]["count"] == 3


@pytest.mark.slow
def test_kv_gets_keys(bench, new_name):
    assert bench("kv", "get", "--bucket", new_name(), "-s", 1)["records"] > 0
