"""Sends a request as a principal in any protocol, and reduces the response to one form."""

import base64
import collections
import contextlib
import http.client
import json
import re
import urllib.parse

import crs2client
import kafka_wire
import srwv_wire
from credentials import log_in
from harness import SLOWNESS

PASSWORD = "password"

# `errors` is a set of the protocol's error codes. `is_denied` is true if one is about authentication or authorization.
Response = collections.namedtuple("Response", "errors is_denied body")

KAFKA_DENIALS = {29, 30, 31, 53}
SRWV_DENIALS = {6, 7, 19}
CRS2_DENIAL = re.compile("NOT_AUTHORIZED|authentication_required")


def leaves(value, key=None):
    """Yields (key, value) for each scalar in nested dictionaries and lists."""
    if isinstance(value, dict):
        for inner, item in value.items():
            yield from leaves(item, inner)
    elif isinstance(value, (list, tuple)):
        for item in value:
            yield from leaves(item, key)
    else:
        yield key, value


def error_codes(body):
    """Omits topic_config_error_code, with which a successful CreateTopics withholds the configs (KIP-525)."""
    codes = ((key, value) for key, value in leaves(body) if key and key.endswith("error_code"))
    return {value for key, value in codes if value and key != "topic_config_error_code"}


def snake_case(name):
    return re.sub("(?<=.)([A-Z])", r"_\1", name).lower()


def send_kafka(broker, principal, name, fields):
    api, fields = snake_case(name), dict(fields)
    first = fields.pop("after", None)
    version = fields.pop("version", kafka_wire.MESSAGES["request", api][1][-1])
    client = log_in(broker, "PLAIN", principal, PASSWORD) if principal else kafka_wire.Client(broker.listen)
    with contextlib.closing(client):
        try:
            body = first and client.call(snake_case(first[0]), version, **first[1])
            if not error_codes(body):
                body = client.call(api, version, **fields)
        except (EOFError, ConnectionResetError):  # Kafka has no error code for a missing login
            return Response({"closed"}, principal is None, None)
    errors = error_codes(body)
    return Response(errors, bool(errors & KAFKA_DENIALS), body)


def send_srwv(broker, principal, name, fields):
    fields = dict(fields)
    first = fields.pop("after", None)
    with srwv_wire.Client(broker.listen) as client:
        if principal:
            client.call("authenticate", principal=principal, token=PASSWORD)
        try:
            body = first and client.call(snake_case(first[0]), **first[1])
            if not error_codes(body):
                body = client.call(snake_case(name), **fields)
        except srwv_wire.Rejected as rejected:
            body = dict(error_code=rejected.code, text=rejected.text, fields=rejected.fields)
    errors = error_codes(body)
    return Response(errors, bool(errors & SRWV_DENIALS), body)


def send_crs2(broker, principal, name, fields):
    with broker.client() as client:
        if principal:
            client.call("AUTH", principal=principal, token=PASSWORD)
        try:
            return Response(set(), False, client.call(name, **fields).payload)
        except crs2client.BrokerError as error:
            return Response({error.code}, bool(CRS2_DENIAL.match(error.code)), str(error))


def send_http(broker, principal, name, fields):
    """`fields` has the `path`, and the members of the JSON body."""
    method, body = name.split()[0], dict(fields)
    path, headers = body.pop("path"), {"Content-Type": "application/json"}
    if principal:
        headers["Authorization"] = "Basic " + base64.b64encode(f"{principal}:{PASSWORD}".encode()).decode()
    with contextlib.closing(http.client.HTTPConnection(broker.http, timeout=30 * SLOWNESS)) as connection:
        connection.request(method, path, json.dumps(body) if body else None, headers)
        response = connection.getresponse()
        errors = {response.status} if response.status >= 300 else set()
        return Response(errors, response.status in (401, 403), response.read().decode())


def send_relayed(broker, principal, name, fields):
    """Sends a request of the management API as the CLI does, in the CRS2 command API_REQUEST."""
    body = dict(fields)
    path, _, query = body.pop("path").removeprefix("/api/v1").partition("?")
    body |= urllib.parse.parse_qsl(query)
    response = send_crs2(
        broker, principal, "API_REQUEST", dict(method=name.split()[0], path=path, body=json.dumps(body))
    )
    if response.errors:
        return response
    envelope = json.loads(response.body)
    status = envelope["status"]
    return Response({status} if status >= 300 else set(), status in (401, 403), json.dumps(envelope["body"]))


def send(broker, principal, protocol, name, fields):
    """Uses a new connection, which does not authenticate if `principal` is None.

    For Kafka and SRWV, `fields` may have `after`: the name and the fields of a request that must succeed first.
    """
    sender = {"kafka": send_kafka, "srwv": send_srwv, "crs2": send_crs2, "relay": send_relayed}.get(protocol, send_http)
    return sender(broker, principal, name, fields)
