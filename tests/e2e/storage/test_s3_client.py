"""The S3 client (broker/s3/), through tests/support/s3_driver.c, against a server that verifies signatures."""

import base64
import datetime
import hashlib
import http.server
import itertools
import json
import os
import random
import re
import socket
import ssl
import subprocess
import sys
import threading
import urllib.parse

import pytest

import cli_command
import compiler
import harness
from certificates import CertificateAuthority
from fleet import HOUR_MS
from object_store import ObjectStore

pytestmark = pytest.mark.gate

MIB = 1 << 20
NO_KEYS = dict(AWS_ACCESS_KEY_ID="", AWS_SECRET_ACCESS_KEY="")
ATTEMPTS = 4
ROLE = "arn:aws:iam::123456789012:role/broker"


def isolated_environment(home):
    """Has no credentials, and keeps a client away from the instance metadata of the machine that runs the test."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    return dict(
        inherited, HOME=str(home), no_proxy="*", AWS_EC2_METADATA_DISABLED="true", AWS_METADATA_SERVICE_TIMEOUT="3600"
    )


class Driver:
    """One client. `greeting` is its canonical URL, or the reason for which it did not start."""

    def __init__(self, directory, arguments, environment):
        self.files = (directory / f"{id(self)}-{number}" for number in itertools.count())
        self.process = subprocess.Popen(
            [harness.BUILD / "s3-driver", *map(str, arguments)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=isolated_environment(directory) | environment,
            preexec_fn=harness.die_with_parent,
        )
        self.greeting = self.process.stdout.readline().strip()

    def submit(self, method, key, body=b"", **members):
        file = next(self.files)
        file.write_bytes(body)
        print(json.dumps(dict(members, method=method, key=key, file=str(file))), file=self.process.stdin, flush=True)

    def result(self):
        result = json.loads(self.process.stdout.readline())
        with open(result["file"], "rb") as file:
            return result | {"body": file.read()}

    def call(self, *arguments, **members):
        self.submit(*arguments, **members)
        return self.result()

    def status(self, *arguments, **members):
        return self.call(*arguments, **members)["status"]

    def failure(self, *arguments, **members):
        result = self.call(*arguments, **members)
        assert result["status"] == "failed"
        return result["reason"]

    def close(self):
        """Returns the remaining output."""
        self.process.stdin.close()
        output = self.process.stdout.read()
        assert self.process.wait() == 0
        return output


@pytest.fixture
def connect(bucket, tmp_path):
    """Starts a client of `bucket`. Further keyword arguments are environment variables."""
    drivers = []

    def start(url=bucket.url, endpoint=bucket.endpoint, addressing="auto", timeout_ms=HOUR_MS, **variables):
        environment = bucket.store.environment | {name: str(value) for name, value in variables.items()}
        drivers.append(Driver(tmp_path, [url, endpoint, addressing, timeout_ms], environment))
        return drivers[-1]

    yield start
    for driver in drivers:
        driver.close()


@pytest.fixture
def s3(connect):
    return connect()


def random_bytes(count):
    return random.Random(harness.SEED).randbytes(count)


def response(status, body=b"", header="Server: test"):
    head = f"HTTP/1.1 {status} Status\r\n{header}\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n"
    return head.encode() + body


def error_response(status, code):
    return response(status, f"<Error><Code>{code}</Code></Error>".encode())


def respond_with(bucket, *arguments):
    bucket.fault = lambda *_: response(*arguments)


def fail_once(bucket, fault):
    faults = [fault]
    bucket.fault = lambda *_: faults.pop() if faults else None


# ---- Requests ------------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [0, 65536])
def test_an_object_is_stored_read_and_deleted(s3, bucket, size):
    data = random_bytes(size)
    assert s3.status("PUT", "a", data) == "ok"
    assert bucket.get("a") == data
    result = s3.call("GET", "a")
    assert (result["status"], result["body"]) == ("ok", data)
    assert [s3.status(method, "a") for method in ("DELETE", "DELETE", "GET")] == ["ok", "ok", "not_found"]
    assert bucket.keys() == {}
    assert len(bucket.proxy.connections) == 1


def test_the_store_verifies_the_hash_that_the_caller_passes(s3, bucket):
    assert s3.status("PUT", "right", b"text", sha256="text") == "ok"
    assert s3.failure("PUT", "wrong", b"text", sha256="other").startswith("HTTP status 400")
    assert bucket.keys() == {"right": 4}


@pytest.mark.parametrize("members", [{}, dict(sha256="text")])
def test_a_put_has_the_checksum_that_object_lock_requires(s3, bucket, members):
    assert s3.status("PUT", "a", b"text", **members) == "ok"
    assert base64.b64decode(bucket.proxy.last_headers["Content-MD5"]) == hashlib.md5(b"text").digest()


def storage_headers(bucket):
    names = ["server-side-encryption", "server-side-encryption-aws-kms-key-id", "storage-class"]
    return [bucket.proxy.last_headers[f"x-amz-{name}"] for name in names]


@pytest.mark.parametrize(
    "encryption, headers",
    [
        ("", [None, None]),
        ("AES256", ["AES256", None]),
        ("aws:kms", ["aws:kms", None]),
        ("aws:kms:alias/logs", ["aws:kms", "alias/logs"]),
    ],
)
def test_every_put_is_encrypted_and_only_data_has_the_storage_class(connect, bucket, encryption, headers):
    """libcurl 7.88 would sign the two headers for a KMS key in the wrong order."""
    s3 = connect(DRIVER_ENCRYPTION=encryption, DRIVER_STORAGE_CLASS="STANDARD_IA", AWS_SESSION_TOKEN="token")
    assert s3.status("PUT", "data", b"x", has_storage_class=True) == "ok"
    assert storage_headers(bucket) == [*headers, "STANDARD_IA"]
    assert s3.status("PUT", "owner", b"x") == "ok"
    assert storage_headers(bucket) == [*headers, None]
    assert s3.status("GET", "data") == "ok"
    assert storage_headers(bucket) == [None] * 3


def test_a_range_is_returned_exactly_or_is_not_found(s3, bucket):
    bucket.put("a", b"0123456789")
    for position, length in [(0, 10), (3, 4), (9, 1)]:
        assert s3.call("GET", "a", position=position, length=length)["body"] == b"0123456789"[position:][:length]
    for position, length in [(9, 2), (10, 1), (1 << 40, 1)]:
        assert s3.status("GET", "a", position=position, length=length) == "not_found"
    assert s3.status("GET", "missing", length=1) == "not_found"


def test_keys_with_special_characters_are_signed_and_listed(s3, bucket):
    keys = ["a=b/c==", "a b+c", "100%2F", "?x&y#z", "<é>\"'", "~!$()*,;:@[]", "a/.../.b"]
    for key in keys:
        assert s3.status("PUT", key, key.encode()) == "ok"
        assert s3.call("GET", key)["body"] == key.encode()
        assert list(s3.call("LIST", key)["objects"]) == [key]
    assert bucket.keys() == {key: len(key.encode()) for key in keys}
    keys.sort()
    for index, key in enumerate(keys):
        assert list(s3.call("LIST", "", after=key)["objects"]) == keys[index + 1 :]


def test_a_key_that_could_name_something_else_is_rejected(s3, bucket):
    for key in ["", "../a", "a/./b", "a/..", "a//b", "/a", "a\n"]:
        assert s3.failure("DELETE", key) == "invalid key"
    assert bucket.requests == []


def test_a_listing_is_limited_to_the_prefix(connect, bucket):
    for key in ["p=1", "p=1/a", "p=10/b"]:
        bucket.put(key, b"xy")
    s3 = connect(url=bucket.url + "/p=1/")
    assert s3.greeting == bucket.url + "/p=1"
    result = s3.call("LIST", "")
    assert (result["objects"], result["is_valid"], result["is_truncated"]) == ({"a": 2}, True, False)
    assert connect(url="s3://pgcursus").call("LIST", bucket.prefix + "p=10")["objects"] == {bucket.prefix + "p=10/b": 2}


@pytest.mark.slow
def test_a_long_listing_continues_after_a_key(s3, bucket):
    keys = [f"{number:04}" for number in range(1001)]
    assert {s3.status("PUT", key) for key in keys} == {"ok"}
    first, second = s3.call("LIST", ""), s3.call("LIST", "", after=keys[999])
    assert (list(first["objects"]), first["is_truncated"]) == (keys[:1000], True)
    assert (list(second["objects"]), second["is_truncated"]) == (keys[1000:], False)
    assert list(bucket.keys()) == keys


@pytest.mark.slow
def test_large_transfers_run_concurrently_and_reuse_their_connections(s3, bucket):
    data = random_bytes(70 * MIB)
    assert s3.status("PUT", "a", data) == "ok"
    for total in (41, 81):
        bucket.fault = lambda *_: "stall" if len(bucket.requests) < total else None
        for number in range(40):
            s3.submit("GET", "a", position=number * MIB + total, length=MIB)
        for result in [s3.result() for _ in range(40)]:
            assert result["body"] == data[result["position"] : result["position"] + MIB]
    assert len(bucket.proxy.connections) == 40


def test_requests_are_counted(s3):
    s3.call("PUT", "a", b"12345")
    s3.call("GET", "a", length=3)
    s3.call("DELETE", "a")
    assert {
        'pgcursus_remote_requests_total{method="put",outcome="ok"} 1',
        'pgcursus_remote_request_seconds_count{method="delete"} 1',
        'pgcursus_remote_bytes_total{direction="sent"} 5',
        'pgcursus_remote_bytes_total{direction="received"} 3',
    } <= set(s3.close().splitlines())


# ---- Endpoints -----------------------------------------------------------------------------------


@pytest.mark.parametrize("addressing, host", [("auto", ""), ("path", ""), ("virtual", "pgcursus.")])
def test_the_bucket_is_named_in_the_path_or_the_host(connect, bucket, addressing, host):
    s3 = connect(endpoint=f"http://localhost:{bucket.proxy.port}/", addressing=addressing)
    assert s3.status("PUT", "a", b"x") == "ok"
    assert s3.call("LIST", "")["objects"] == bucket.keys() == {"a": 1}
    assert bucket.proxy.last_headers["Host"] == f"{host}localhost:{bucket.proxy.port}"


@pytest.mark.parametrize(
    "name, variables, host",
    [
        ("logs", {}, "logs.s3.us-east-1.amazonaws.com"),
        ("my.logs", dict(AWS_DEFAULT_REGION="eu-west-1"), "s3.eu-west-1.amazonaws.com"),
        ("logs", dict(AWS_REGION="cn-north-1", AWS_DEFAULT_REGION="eu-west-1"), "logs.s3.cn-north-1.amazonaws.com.cn"),
        ("logs", dict(AWS_ENDPOINT_URL="https://all.test"), "all.test"),
        ("logs", dict(AWS_ENDPOINT_URL="https://all.test", AWS_ENDPOINT_URL_S3="https://s3.test"), "s3.test"),
    ],
)
def test_the_endpoint_comes_from_the_environment_or_is_amazon_s3(connect, bucket, name, variables, host):
    respond_with(bucket, 403)
    variables = dict(AWS_REGION="", https_proxy=bucket.endpoint, no_proxy="") | variables
    connect(url=f"s3://{name}", endpoint="", **variables).failure("GET", "a")
    assert set(bucket.requests) == {("CONNECT", f"{host}:443", None)}


def test_tls_verifies_the_certificate_and_the_host_name(connect, object_store, tmp_path):
    authority, other = CertificateAuthority(tmp_path), CertificateAuthority(tmp_path, "other")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("store", alternative="IP:127.0.0.1"))
    bucket = object_store.new_bucket(tls=context)
    location = dict(url=bucket.url, endpoint=bucket.endpoint)
    assert "certificate" in connect(**location).failure("GET", "a")
    assert "certificate" in connect(**location, AWS_CA_BUNDLE=other.certificate).failure("GET", "a")
    by_name = connect(endpoint=f"https://localhost:{bucket.proxy.port}", AWS_CA_BUNDLE=authority.certificate)
    assert "subject name" in by_name.failure("GET", "a")
    assert bucket.requests == []

    s3, data = connect(**location, AWS_CA_BUNDLE=authority.certificate), random_bytes(MIB)
    assert s3.status("PUT", "a", data) == "ok"
    # A new connection does not load the bundle again.
    authority.certificate.unlink()
    bucket.fault = lambda *_: "drop" if len(bucket.requests) == 2 else None
    assert s3.call("GET", "a", length=MIB)["body"] == data
    assert len(bucket.requests) == 3


@pytest.mark.parametrize(
    "options, message",
    [
        (dict(url="https://bucket"), "invalid URL"),
        (dict(url="s3://"), "invalid URL"),
        (dict(url="s3://id:secret@bucket"), "invalid URL"),
        (dict(url="s3://bucket/a/../b"), 'invalid prefix "a/../b"'),
        (dict(url="s3://bucket//a"), 'invalid prefix "/a"'),
        (dict(endpoint="localhost:9000"), "invalid endpoint"),
        (dict(endpoint="http://"), "invalid endpoint"),
        (dict(endpoint="", AWS_ENDPOINT_URL="http://id:secret@host"), "invalid value for AWS_ENDPOINT_URL"),
        (dict(AWS_REGION="a:b"), 'invalid value "a:b" for AWS_REGION'),
        (dict(AWS_CA_BUNDLE="/nonexistent"), "could not read AWS_CA_BUNDLE"),
        (dict(AWS_SECRET_ACCESS_KEY=""), "must both be set"),
        (dict(AWS_SESSION_TOKEN="secret\r\nRange: 1"), "without line breaks"),
        (NO_KEYS, "no credentials"),
        (dict(NO_KEYS, AWS_PROFILE="missing", AWS_CONTAINER_CREDENTIALS_FULL_URI="http://[::1]"), "could not read"),
        (dict(NO_KEYS, AWS_CONTAINER_CREDENTIALS_RELATIVE_URI="@example.com/secret"), "RELATIVE_URI"),
        (dict(NO_KEYS, AWS_EC2_METADATA_DISABLED="", AWS_EC2_METADATA_SERVICE_ENDPOINT="host"), "SERVICE_ENDPOINT"),
        (dict(NO_KEYS, AWS_WEB_IDENTITY_TOKEN_FILE="/nonexistent"), "needs AWS_ROLE_ARN"),
        (dict(NO_KEYS, AWS_WEB_IDENTITY_TOKEN_FILE="/nonexistent", AWS_ROLE_ARN=ROLE), 'could not read "/nonexistent"'),
    ],
)
def test_an_invalid_configuration_is_rejected(connect, options, message):
    greeting = connect(**options).greeting
    assert message in greeting and "secret" not in greeting


def check_config(**variables):
    environment = isolated_environment("/nonexistent") | {"PGCURSUS_REMOTE_STORAGE_URL": "s3://bucket"} | variables
    command = [harness.BROKER, "check-config"]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=10 * harness.SLOWNESS)


@pytest.mark.parametrize(
    "name, value",
    [
        ("remote_storage_url", "ftp://host"),
        ("remote_storage_endpoint", "ftp://host"),
        *(("remote_storage_encryption", value) for value in ["aes256", "aws:kms:", "aws:kmsx", "aws:kms:a\nb"]),
        *(("remote_storage_class", value) for value in ["GLACIER", "DEEP_ARCHIVE", "glacier", "A\nB"]),
    ],
)
def test_the_broker_names_an_invalid_setting(name, value):
    result = check_config(**{f"PGCURSUS_{name.upper()}": value})
    assert result.returncode != 0 and f"{name}: invalid" in result.stderr


@pytest.mark.parametrize("variable", ["PGCURSUS_REMOTE_STORAGE_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])
def test_a_remote_endpoint_without_tls_causes_a_warning(variable):
    safe = ["https://store", "http://localhost:9000", "http://127.0.0.2/", "http://[::1]:9000"]
    for url in [*safe, "http://store:9000", "http://localhost.example.com", "http://127.0.0.1.example.com"]:
        result = check_config(**{variable: url})
        assert result.returncode == 0 and ("does not use TLS" in result.stdout) == (url not in safe), url


def test_a_remote_token_service_without_tls_causes_a_warning():
    result = check_config(AWS_WEB_IDENTITY_TOKEN_FILE="token", AWS_ENDPOINT_URL_STS="http://sts")
    assert "http://sts for remote storage does not use TLS" in result.stdout


# ---- Failures ------------------------------------------------------------------------------------


@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE", "LIST"])
def test_a_missing_bucket_or_another_server_is_a_failure(connect, bucket, method):
    assert connect(url="s3://missing").failure(method, "a") == "HTTP status 404: NoSuchBucket"
    respond_with(bucket, 404, b"<html><Code>NoSuchKey</Code></html>")
    assert connect().failure(method, "a") == "HTTP status 404"


def test_a_put_that_is_accepted_without_an_etag_is_a_failure(s3, bucket):
    respond_with(bucket, 200)
    assert "no ETag" in s3.failure("PUT", "a", b"x")


@pytest.mark.parametrize(
    "status, body, header",
    [
        (200, b"2345", "Content-Range: bytes 2-5/10"),
        (206, b"2345", "Server: test"),
        (206, b"0123", "Content-Range: bytes 0-3/10"),
        (206, b"23", "Content-Range: bytes 2-3/10"),
        (206, b"23", "Content-Range: bytes 2-5/10"),
        (206, b"23456", "Content-Range: bytes 2-6/7"),
        (416, b"", "Server: test"),
    ],
)
def test_another_range_than_the_requested_one_is_a_failure(s3, bucket, status, body, header):
    respond_with(bucket, status, body, header)
    assert s3.status("GET", "a", position=2, length=4) == "failed"


@pytest.mark.parametrize("method, size", [("GET", 65537), ("DELETE", 65537), ("LIST", 8 * MIB + 1)])
def test_the_size_of_a_response_is_limited(s3, bucket, method, size):
    respond_with(bucket, 200, bytes(size))
    assert "too large" in s3.failure(method, "a")


@pytest.mark.parametrize(
    "old, new",
    [
        ("</ListBucketResult>", ""),
        ("ListBucketResult", "html"),
        ("<ListBucketResult>", "<!DOCTYPE a><ListBucketResult>"),
        ("false", "no"),
        ("<Size>1</Size>", ""),
        ("<Size>1", "<Size>1x"),
        ("<Key>", "<Key>elsewhere/"),
    ],
)
def test_a_malformed_listing_is_rejected(s3, bucket, old, new):
    item = f"<Contents><Key>{bucket.prefix}a</Key><Size>1</Size></Contents>"
    listing = f"<ListBucketResult>{item}<IsTruncated>false</IsTruncated></ListBucketResult>"
    for text in (listing, listing.replace(old, new)):
        respond_with(bucket, 200, text.encode())
        assert s3.call("LIST", "")["is_valid"] == (text == listing)


def empty_page(token):
    more = f"<IsTruncated>true</IsTruncated><NextContinuationToken>{token}</NextContinuationToken>"
    return response(200, f"<ListBucketResult>{more}</ListBucketResult>".encode())


def test_a_listing_continues_after_empty_pages(s3, bucket):
    for key in "a", "b":
        bucket.put(key, b"x")
    parameters = {"list-type": 2, "prefix": bucket.prefix, "max-keys": 1}
    token = re.search(b"<NextContinuationToken>(.*?)<", bucket.store.request("GET", parameters=parameters))[1].decode()
    pages = [empty_page(token), empty_page("another")]
    bucket.fault = lambda *_: pages.pop() if pages else None
    assert list(dict(s3.call("LIST", "")["objects"])) == ["b"]


def test_a_listing_ends_if_the_store_repeats_its_token(s3, bucket):
    bucket.fault = lambda *_: empty_page("same")
    assert s3.call("LIST", "")["is_truncated"]


@pytest.mark.parametrize(
    "fault",
    [
        *("error", "drop", "lose_response", "truncate"),
        *(pytest.param(response(status), id=str(status), marks=pytest.mark.slow) for status in (429, 500, 502, 504)),
        pytest.param(error_response(400, "RequestTimeout"), id="RequestTimeout"),
    ],
)
def test_a_request_is_retried_after_a_transient_fault(connect, bucket, fault):
    def call(*arguments, **members):
        s3 = connect()  # on a reused connection, libcurl itself would repeat some requests
        fail_once(bucket, fault)
        result = s3.call(*arguments, **members)
        assert result["status"] == "ok", result["reason"]
        assert f'pgcursus_remote_retries_total{{method="{arguments[0].lower()}"}} 1' in s3.close().splitlines()
        return result

    call("PUT", "a", b"0123456789")
    assert call("GET", "a", position=2, length=4)["body"] == b"2345"
    assert call("LIST", "")["objects"] == {"a": 10}
    call("DELETE", "a")
    assert (len(bucket.requests), bucket.keys()) == (8, {})


@pytest.mark.parametrize(
    "fault, is_stored", [("error", False), ("drop", False), ("lose_response", True), ("truncate", True)]
)
def test_a_lasting_fault_fails_only_its_request(s3, bucket, fault, is_stored):
    bucket.put("old", b"0123456789")
    bucket.fault = lambda *_: fault
    s3.submit("GET", "old", length=10)
    s3.submit("PUT", "new", b"x")
    results = [s3.result(), s3.result()]
    assert {result["status"] for result in results} == {"failed"}
    assert fault != "error" or {result["reason"] for result in results} == {"HTTP status 503: SlowDown"}
    assert sorted(bucket.requests) == [("GET", "old", (0, 9))] * ATTEMPTS + [("PUT", "new", None)] * ATTEMPTS
    assert ("new" in bucket.keys()) == is_stored
    bucket.fault = lambda *_: 0.01
    assert s3.call("GET", "old")["body"] == b"0123456789"


@pytest.mark.parametrize("status, code", [(400, "InvalidRequest"), (403, "AccessDenied"), (501, "NotImplemented")])
def test_a_rejected_request_is_not_retried(s3, bucket, status, code):
    fail_once(bucket, error_response(status, code))
    assert s3.failure("PUT", "a") == f"HTTP status {status}: {code}"


def test_no_retry_begins_after_the_timeout(connect, bucket):
    fail_once(bucket, "error")
    assert connect(timeout_ms=99).status("PUT", "a") == "failed"


def test_closing_fails_the_requests_that_wait_for_a_retry(s3, bucket):
    bucket.fault = lambda _, key: key == "a" and ("error" if len(bucket.requests) == 1 else "stall") or None
    s3.submit("GET", "a", repeat=True)
    harness.wait_until(lambda: bucket.requests, every=0.005)
    s3.call("GET", "b")
    assert s3.close().count("the client is closing") == 2


def test_detecting_a_corrupt_body_is_left_to_the_caller(s3, bucket):
    bucket.put("a", bytes(3))
    bucket.fault = lambda *_: "corrupt"
    assert s3.call("GET", "a", length=3)["body"] == b"\0\xff\0"


def test_a_put_is_repeated_if_its_reused_connection_was_closed(s3, bucket):
    s3.call("GET", "a")
    bucket.fault = lambda *_: "drop" if len(bucket.requests) == 2 else None
    assert s3.status("PUT", "a", random_bytes(MIB)) == "ok"
    assert (len(bucket.requests), bucket.get("a")) == (3, random_bytes(MIB))


def test_a_stalled_request_does_not_delay_others(s3, bucket):
    bucket.fault = lambda _, key: "stall" if key == "slow" else None
    s3.submit("PUT", "slow")
    assert s3.call("PUT", "fast")["key"] == "fast"
    bucket.fault = None
    assert s3.result()["status"] == "ok"


@pytest.mark.parametrize("timeout_ms", [100, pytest.param(HOUR_MS, marks=pytest.mark.slow)])
def test_a_stalled_request_ends(connect, bucket, timeout_ms):
    bucket.fault = lambda *_: "stall"
    assert connect(timeout_ms=timeout_ms).status("GET", "a") == "failed"
    assert len(bucket.requests) <= 1


def test_closing_fails_the_requests_in_flight_and_those_that_their_callbacks_submit(s3, bucket):
    bucket.fault = lambda *_: "stall"
    for method in ("GET", "PUT", "DELETE", "LIST"):
        s3.submit(method, "a", b"x", repeat=True)
    harness.wait_until(lambda: len(bucket.requests) == 4)
    assert s3.close().count("the client is closing") == 8


# ---- Credentials ---------------------------------------------------------------------------------


def test_a_wrong_secret_is_a_failure(connect):
    assert connect(AWS_SECRET_ACCESS_KEY="wrong").failure("GET", "a") == "HTTP status 403: AccessDenied"


def test_the_session_token_is_sent_and_signed(connect, bucket):
    assert connect(AWS_SESSION_TOKEN="a/b+c=").status("PUT", "a") == "ok"
    assert bucket.proxy.last_headers["x-amz-security-token"] == "a/b+c="
    assert "x-amz-security-token" in bucket.proxy.last_headers["Authorization"]


@pytest.mark.parametrize("profile", ["default", "broker"])
def test_a_changed_credentials_file_applies_to_the_next_request(connect, bucket, tmp_path, profile):
    key_id, secret = (bucket.store.environment[name] for name in NO_KEYS)
    path = tmp_path / (".aws/credentials" if profile == "default" else "keys")
    path.parent.mkdir(exist_ok=True)
    text = (
        f"[before]\naws_session_token = other\n\n[{profile}]\r\naws_access_key_id={key_id}\r\n"
        f"aws_secret_access_key = {secret} \n# aws_secret_access_key = old\n[after]\naws_access_key_id = other\n"
    )
    path.write_text(text.replace(secret, "expired"))
    s3 = connect(
        **NO_KEYS, **({} if profile == "default" else dict(AWS_PROFILE=profile, AWS_SHARED_CREDENTIALS_FILE=path))
    )
    assert "403" in s3.failure("PUT", "a")
    assert "x-amz-security-token" not in bucket.proxy.last_headers
    path.write_text(text.replace("# ", "aws_session_token = new==\n# "))
    assert s3.status("PUT", "a") == "ok"
    assert bucket.proxy.last_headers["x-amz-security-token"] == "new=="
    path.write_text("")  # as during a replacement that is not atomic
    assert s3.status("PUT", "a") == "ok"


class TokenService(http.server.ThreadingHTTPServer):
    """Stands in for STS. It issues the store's keys for an hour, with the web identity token as the session token."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
            self.server.forms.append(form)
            self.server.is_responding.wait()
            status, body = self.server.response_to(form["WebIdentityToken"])
            self.wfile.write(f"HTTP/1.0 {status} Status\r\n\r\n{body}".encode())

    def __init__(self, keys, token_file):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.keys, self.token_file, self.forms, self.is_responding = keys, token_file, [], threading.Event()
        self.is_responding.set()
        self.clock = harness.MovableClock(token_file.with_suffix(".clock"))
        token_file.write_text("first+/=\n")
        self.environment = dict(
            NO_KEYS | self.clock.environment,
            AWS_WEB_IDENTITY_TOKEN_FILE=token_file,
            AWS_ROLE_ARN=ROLE,
            AWS_ENDPOINT_URL_STS=f"http://127.0.0.1:{self.server_port}",
        )

    def response_to(self, token):
        if token == "invalid":
            return 400, "<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>"
        seconds = self.clock.offset + (-60 if token == "expired" else 3600)
        expiration = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=seconds)
        return (
            200,
            f"""<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
              <AssumeRoleWithWebIdentityResult><Credentials>
                <SessionToken>{token}</SessionToken>
                <SecretAccessKey>{self.keys["AWS_SECRET_ACCESS_KEY"]}</SecretAccessKey>
                <Expiration>{expiration:%Y-%m-%dT%H:%M:%SZ}</Expiration>
                <AccessKeyId>{self.keys["AWS_ACCESS_KEY_ID"]}</AccessKeyId>
              </Credentials></AssumeRoleWithWebIdentityResult>
            </AssumeRoleWithWebIdentityResponse>""",
        )


@pytest.fixture
def sts(object_store, tmp_path):
    with TokenService(object_store.environment, tmp_path / "token") as service:
        threading.Thread(target=service.serve_forever, args=[0.02], daemon=True).start()
        yield service
        service.is_responding.set()
        service.shutdown()


def session_token(s3, bucket):
    assert s3.status("GET", "missing") == "not_found"
    return bucket.proxy.last_headers["x-amz-security-token"]


def test_requests_wait_for_one_exchange_of_the_web_identity_token(connect, bucket, sts):
    s3 = connect(**sts.environment, AWS_ROLE_SESSION_NAME="broker@1")
    for key in "abc":
        s3.submit("PUT", key)
    assert [s3.result()["status"] for _ in "abc"] == ["ok"] * 3
    assert session_token(s3, bucket) == "first+/="
    assert sts.forms == [
        dict(
            Action="AssumeRoleWithWebIdentity",
            Version="2011-06-15",
            RoleArn=ROLE,
            RoleSessionName="broker@1",
            WebIdentityToken="first+/=",
        )
    ]


def test_temporary_keys_are_renewed_while_requests_continue(connect, bucket, sts):
    s3 = connect(**sts.environment)
    assert session_token(s3, bucket) == "first+/="
    sts.token_file.write_text("second")
    sts.is_responding.clear()
    sts.clock.advance(1900)
    assert session_token(s3, bucket) == "first+/="
    harness.wait_until(lambda: len(sts.forms) == 2)
    assert session_token(s3, bucket) == "first+/="
    sts.is_responding.set()
    harness.wait_until(lambda: session_token(s3, bucket) == "second")
    assert len(sts.forms) == 2


@pytest.mark.parametrize("token, reason", [("invalid", "400: InvalidIdentityToken"), ("expired", "expiration time")])
def test_temporary_keys_outlast_failed_renewals_until_they_expire(connect, bucket, sts, token, reason):
    s3 = connect(**sts.environment)
    assert session_token(s3, bucket) == "first+/="
    sts.token_file.write_text(token)
    sts.clock.advance(1900)
    while len(sts.forms) < 3:
        sts.clock.advance(1)
        assert session_token(s3, bucket) == "first+/="
    sts.clock.advance(1700)
    # A renewal that is in flight while the clock moves fails with a timeout.
    harness.wait_until(lambda: sts.clock.advance(2) or reason in s3.failure("GET", "a"))
    sts.token_file.write_text("third")
    sts.clock.advance(2)
    assert session_token(s3, bucket) == "third"


def test_requests_that_wait_for_keys_end_at_their_timeout_and_on_closing(connect, sts):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        environment = sts.environment | dict(AWS_ENDPOINT_URL_STS=f"http://127.0.0.1:{silent.getsockname()[1]}")
        s3 = connect(**environment)
        s3.submit("GET", "a", repeat=True)
        with silent.accept()[0]:
            assert s3.close().count("the client is closing") == 2
        assert "could not assume role" in connect(**environment, timeout_ms=100).failure("GET", "a")


def test_keys_that_the_store_reports_as_expired_are_renewed(connect, bucket, sts):
    s3 = connect(**sts.environment)
    assert session_token(s3, bucket) == "first+/="
    sts.token_file.write_text("second")
    fail_once(bucket, error_response(400, "ExpiredToken"))
    assert session_token(s3, bucket) == "second"


class MetadataService(http.server.ThreadingHTTPServer):
    """Stands in for the agents of ECS and EKS and for IMDSv2. It issues the store's keys for an hour.

    The session token names the path and the request's token. `responses` replaces the response for a path.
    """

    ROLES = "/latest/meta-data/iam/security-credentials/"

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.requests.append((self.command, self.headers["Host"], self.path))
            self.wfile.write(self.server.responses.get(self.path) or self.server.response_to(self))

        do_PUT = do_GET

    def __init__(self, keys, directory):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.keys, self.requests, self.responses = keys, [], {}
        self.clock = harness.MovableClock(directory / "metadata.clock")
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.instance = dict(NO_KEYS, AWS_EC2_METADATA_DISABLED="false", AWS_EC2_METADATA_SERVICE_ENDPOINT=self.url)
        self.container = dict(NO_KEYS, AWS_CONTAINER_CREDENTIALS_FULL_URI=self.url + "/v1/credentials")

    def response_to(self, request):
        token = request.headers["Authorization"]
        if request.path == "/latest/api/token":
            seconds = int(request.headers.get("X-aws-ec2-metadata-token-ttl-seconds", 0))
            return response(200, b"imds==") if request.command == "PUT" and 1 <= seconds <= 21600 else response(400)
        if request.path.startswith(self.ROLES):
            token = request.headers["X-aws-ec2-metadata-token"]
            if token != "imds==":
                return response(401)
            if request.path == self.ROLES:
                return response(200, b"broker+role")
        expiration = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=self.clock.offset + 3600)
        document = dict(
            AccessKeyId=self.keys["AWS_ACCESS_KEY_ID"],
            SecretAccessKey=self.keys["AWS_SECRET_ACCESS_KEY"],
            Token=f"{request.path},{token}",
            Expiration=f"{expiration:%Y-%m-%dT%H:%M:%SZ}",
        )
        return response(200, json.dumps(document, indent=2).encode())


@pytest.fixture
def metadata(object_store, tmp_path):
    with MetadataService(object_store.environment, tmp_path) as service:
        threading.Thread(target=service.serve_forever, args=[0.02], daemon=True).start()
        yield service
        service.shutdown()


def run_sdk(home, program, variables):
    environment = isolated_environment(home) | {name: str(value) for name, value in variables.items() if value}
    return subprocess.check_output([sys.executable, "-I", "-c", program], env=environment, text=True).strip()


@pytest.mark.slow
@pytest.mark.parametrize("source", ["file", "ecs", "token_file", "token", "instance"])
def test_the_source_of_credentials_and_its_requests_are_those_of_botocore(connect, bucket, metadata, tmp_path, source):
    """Each source is configured together with all that it takes precedence over."""
    library = tmp_path / "link_local.so"
    compiler.run("-shared", "-fPIC", "-o", library, harness.ROOT / "tests/support/link_local.c")
    (tmp_path / "token").write_text("from-file")
    keys = [f"{name.lower()} = {metadata.keys[name]}" for name in NO_KEYS]
    (tmp_path / "keys").write_text("\n".join(["[default]", *keys, "aws_session_token = file"]))
    sources = dict(
        file=dict(AWS_SHARED_CREDENTIALS_FILE=tmp_path / "keys"),
        ecs=dict(AWS_CONTAINER_CREDENTIALS_RELATIVE_URI="/v2/credentials/id"),
        token_file=dict(AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=tmp_path / "token"),
        token=dict(
            AWS_CONTAINER_CREDENTIALS_FULL_URI="http://169.254.170.23/v1/credentials",
            AWS_CONTAINER_AUTHORIZATION_TOKEN="from-variable",
        ),
        instance=dict(AWS_EC2_METADATA_DISABLED="false"),
    )
    variables = dict(NO_KEYS, LD_PRELOAD=library, LINK_LOCAL_PORT=metadata.server_port)
    variables["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    for name in itertools.dropwhile(source.__ne__, sources):
        variables |= sources[name]
    program = "import botocore.session; print(botocore.session.Session().get_credentials().token)"
    token = run_sdk(tmp_path, program, variables)
    requests, metadata.requests = metadata.requests, []
    assert session_token(connect(**variables), bucket) == token
    assert metadata.requests == requests and bool(requests) == (source != "file")


def test_container_credentials_are_renewed_with_the_current_token(connect, bucket, metadata, tmp_path):
    path = tmp_path / "token"
    path.write_text("first\n")
    s3 = connect(**metadata.container, **metadata.clock.environment, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=path)
    assert [session_token(s3, bucket) for _ in range(2)] == ["/v1/credentials,first"] * 2
    assert len(metadata.requests) == 1
    path.write_text("second")
    metadata.clock.advance(1900)
    harness.wait_until(lambda: session_token(s3, bucket) == "/v1/credentials,second")


def test_instance_credentials_are_renewed_with_a_new_token(connect, bucket, metadata):
    s3 = connect(**metadata.instance, **metadata.clock.environment)
    assert session_token(s3, bucket) == metadata.ROLES + "broker+role,imds=="
    metadata.responses[metadata.ROLES] = response(200, b"other")
    metadata.clock.advance(1900)
    harness.wait_until(lambda: session_token(s3, bucket) == metadata.ROLES + "other,imds==")
    assert [method for method, _, _ in metadata.requests] == ["PUT", "GET", "GET"] * 2


@pytest.mark.parametrize("source", ["container", "instance"])
def test_credentials_are_not_requested_through_a_proxy(connect, bucket, metadata, source):
    variables = getattr(metadata, source) | dict(http_proxy=bucket.endpoint, no_proxy="localhost")
    s3 = connect(endpoint=f"http://localhost:{bucket.proxy.port}", **variables)
    assert s3.status("GET", "a") == "not_found"
    assert bucket.requests == [("GET", "a", None)]


def test_container_credentials_need_tls_unless_the_host_is_local(connect, bucket):
    local = ["localhost", "127.1.2.3:80", "[::1]", "169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"]
    remote = ["example.com", "169.254.170.24", "127.0.0.1.example.com", "localhost:80@example.com", "[::2]"]
    for url in ["https://example.com/", *(f"http://{host}/secret" for host in local + remote), "ftp://localhost/"]:
        greeting = connect(**NO_KEYS, AWS_CONTAINER_CREDENTIALS_FULL_URI=url).greeting
        is_allowed = url.startswith("https") or url.startswith("http") and url.split("/")[2] in local
        assert greeting == bucket.url if is_allowed else "FULL_URI" in greeting and "secret" not in greeting, url


@pytest.mark.parametrize(
    "path, body",
    [
        ("/latest/api/token", b"secret\r\nHeader: x"),
        (MetadataService.ROLES, b""),
        *((MetadataService.ROLES + "broker+role", body) for body in [b"secret", b'["secret"]', b'{"Token": "secret']),
        (MetadataService.ROLES + "broker+role", b'{"Expiration": "2999-01-01T00:00:00Z", "SecretAccessKey": "secret"}'),
    ],
)
def test_an_unusable_response_with_credentials_is_a_failure(connect, metadata, path, body):
    metadata.responses[path] = response(200, body)
    reason = connect(**metadata.instance).failure("GET", "a")
    assert "instance metadata" in reason and "secret" not in reason


@pytest.mark.slow
def test_a_broker_without_credentials_says_so(start_broker, database, bucket, metadata):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        endpoint = dict(AWS_EC2_METADATA_SERVICE_ENDPOINT=f"http://127.0.0.1:{silent.getsockname()[1]}")
        environment = metadata.instance | endpoint | dict(HOME="/nonexistent")
        broker = start_broker(database, **bucket.settings | dict(environment=environment))
        assert "no credentials: AWS_ACCESS_KEY_ID" in cli_command.run(broker, "doctor")[1]


@pytest.fixture(scope="module")
def moto():
    port = harness.free_port()
    command = [sys.executable, "-I", "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL, preexec_fn=harness.die_with_parent) as server:
        url = f"http://127.0.0.1:{port}"
        retries = ["--retry", "120", "--retry-delay", "1", "--retry-connrefused"]
        subprocess.run(["curl", "-sf", "--noproxy", "*", *retries, "-X", "PUT", url + "/pgcursus"], check=True)
        yield url
        server.kill()


@pytest.mark.slow
@pytest.mark.parametrize("source", ["instance", "container", "web_identity"])
def test_moto_issues_credentials_and_stores_an_encrypted_object(connect, moto, tmp_path, source):
    (tmp_path / "token").write_text("token")
    variables = dict(
        instance=dict(AWS_EC2_METADATA_DISABLED="false", AWS_EC2_METADATA_SERVICE_ENDPOINT=moto + "/"),
        container=dict(AWS_CONTAINER_CREDENTIALS_FULL_URI=moto + MetadataService.ROLES + "default-role"),
        web_identity=dict(AWS_WEB_IDENTITY_TOKEN_FILE=tmp_path / "token", AWS_ROLE_ARN=ROLE),
    )[source] | dict(NO_KEYS, AWS_ENDPOINT_URL=moto)
    options = dict(DRIVER_ENCRYPTION="aws:kms:alias/logs", DRIVER_STORAGE_CLASS="GLACIER_IR")
    s3 = connect(url="s3://pgcursus", endpoint="", **variables, **options)
    assert s3.status("PUT", source, b"text", has_storage_class=True) == "ok"
    assert s3.call("GET", source, position=1, length=2)["body"] == b"ex"
    program = f"""import boto3
head = boto3.client("s3").head_object(Bucket="pgcursus", Key="{source}")
print(head["ServerSideEncryption"], head["SSEKMSKeyId"], head["StorageClass"])"""
    assert run_sdk(tmp_path, program, variables).split() == ["aws:kms", "alias/logs", "GLACIER_IR"]


@pytest.mark.slow
def test_the_private_server_avoids_a_port_that_is_taken(object_store, tmp_path):
    port = harness.free_port()
    (tmp_path / "port").write_text(str(port))
    with socket.create_server(("127.0.0.1", port)):
        store = ObjectStore(tmp_path)
    try:
        assert store.port != port and store.request("GET")
    finally:
        store.stop()
