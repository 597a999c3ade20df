"""A client of the REST API that checks every exchange against the OpenAPI file."""

import base64
import contextlib
import http.client
import json
import re
import urllib.parse

import jsonschema
import yaml

from harness import ROOT, SLOWNESS

SPECIFICATION_TEXT = (ROOT / "broker/http/rest/openapi.yaml").read_text()
SPECIFICATION = yaml.load(SPECIFICATION_TEXT, yaml.CSafeLoader)
ERROR_TABLE = SPECIFICATION["components"]["responses"]["Error"]["description"]


def expand(node):
    """Replaces references, and translates OpenAPI's `nullable` to JSON Schema."""
    if isinstance(node, list):
        return [expand(item) for item in node]
    if not isinstance(node, dict):
        return node
    if "$ref" in node:
        _, _, kind, name = node["$ref"].split("/")
        return expand(SPECIFICATION["components"][kind][name])
    node = {name: expand(value) for name, value in node.items()}
    if node.get("nullable") and "type" in node:
        node["type"] = [node["type"], "null"]
    return node


PATHS = expand(SPECIFICATION["paths"])


def validate(instance, described):
    jsonschema.Draft4Validator(described["content"]["application/json"]["schema"]).validate(instance)


class Call:
    """A request that has been sent. finish() sets `status`, `headers`, `text` and `body`."""

    def __init__(self, client, method, path, body):
        self.sent = body
        [self.operation] = [
            item[method.lower()]
            for template, item in PATHS.items()
            if re.fullmatch(re.sub(r"{\w+}", "[^/]+", template), path.partition("?")[0])
        ]
        if client.tls:
            self.connection = http.client.HTTPSConnection(client.address, timeout=30 * SLOWNESS, context=client.tls)
        else:
            self.connection = http.client.HTTPConnection(client.address, timeout=30 * SLOWNESS)
        text = body if body is None or isinstance(body, bytes) else json.dumps(body)
        self.connection.request(method, "/api/v1" + path, text, client.headers)

    def finish(self):
        with contextlib.closing(self.connection):
            response = self.connection.getresponse()
            self.status, self.headers, self.text = response.status, response.headers, response.read().decode()
        responses = self.operation["responses"]
        described = responses[str(self.status)] if self.status < 400 else responses.get(str(self.status))
        described = described or responses["default"]
        assert self.headers["Content-Type"] in described.get("content", [None]), self.text
        self.body = json.loads(self.text) if self.headers["Content-Type"] == "application/json" else None
        if self.body is not None:
            validate(self.body, described)
        if self.status >= 400 and described is responses["default"]:
            assert re.search(rf"^\| {self.status} .*`{self.body['error']}`", ERROR_TABLE, re.MULTILINE), self.text
            assert self.status != 429 or int(self.headers["Retry-After"]) > 0
        if self.status < 400 and isinstance(self.sent, dict):
            validate(self.sent, self.operation["requestBody"])
        return self

    @property
    def error(self):
        return self.status, self.body and self.body.get("error")

    @property
    def records(self):
        assert self.status == 200, self.text
        return self.body["records"]


class Rest:
    def __init__(self, broker, user=None, tls=None, **headers):
        """A user's password is its name."""
        self.address, self.tls = broker.http, tls
        self.headers = {"Content-Type": "application/json"} | {k.replace("_", "-"): v for k, v in headers.items()}
        if user:
            self.headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{user}".encode()).decode()

    def begin(self, method, path, body=None):
        return Call(self, method, path, body)

    def produce(self, topic, *records):
        return self.begin("POST", f"/topics/{topic}/records", {"records": list(records)}).finish()

    def begin_read(self, topic, partition=0, **query):
        return self.begin("GET", f"/topics/{topic}/partitions/{partition}/records?{urllib.parse.urlencode(query)}")

    def read(self, *arguments, **query):
        return self.begin_read(*arguments, **query).finish()

    def begin_take(self, topic, group, **body):
        return self.begin("POST", f"/topics/{topic}/queues/{group}/take", body)

    def take(self, *arguments, **body):
        return self.begin_take(*arguments, **body).finish()

    def settle(self, verb, topic, group, *records, **body):
        body["receipts"] = [record["receipt"] for record in records]
        return self.begin("POST", f"/topics/{topic}/queues/{group}/{verb}", body).finish()
