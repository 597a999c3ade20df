"""A broker built with the example protocol in tests/toy serves it on the same port as CRS2."""

import json
import signal
import socket

import pytest

import harness

pytestmark = pytest.mark.gate

USERS = [
    {"principal": "root", "token": "r", "permissions": ["*"]},
    {"principal": "reader", "token": "s", "permissions": ["topic.read"]},
    {"principal": "writer", "token": "t", "permissions": ["topic.write"]},
]
LOGIN_REJECTED, UNAUTHENTICATED, UNKNOWN_USER, NOT_PERMITTED = (f"ERROR {number}" for number in (1, 3, 4, 5))


@pytest.fixture(autouse=True)
def toy_daemon(monkeypatch):
    monkeypatch.setattr(harness, "BROKER", harness.BUILD / "pgcursusd-toy")


class Toy:
    def __init__(self, broker):
        host, port = broker.listen.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), 10 * harness.SLOWNESS)
        self.lines = self.socket.makefile("r")
        assert self.request("TOY1") == "OK"

    def request(self, *lines):
        """Sends the lines at once. Returns the response, or a list of responses for several lines."""
        self.socket.sendall("".join(line + "\n" for line in lines).encode())
        responses = [self.lines.readline().rstrip("\n") for _ in lines]
        return responses if len(lines) > 1 else responses[0]


def test_an_added_protocol_sees_topics_created_over_crs2(start_broker, database):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="a", partitions=1)
        client.call("CREATE", topic="b", partitions=1)
    toy = Toy(broker)
    assert toy.request("LIST", "NONSENSE", "LIST") == ["OK a b", "ERROR", "OK a b"]
    broker.terminate()
    assert toy.lines.readline() == "", "shutdown closes idle connections"


def test_an_added_protocol_enforces_the_same_permissions(start_broker, database, tmp_path):
    users = tmp_path / "users.yaml"
    users.write_text(json.dumps(USERS))
    broker = start_broker(database, enable_sasl=True, sasl_users=users)
    with broker.client() as client:
        client.call("AUTH", principal="root", token="r")
        client.call("CREATE", topic="open", partitions=1)
        client.call("CREATE", topic="closed", partitions=1, auth_policy="acl", read_acl="root", write_acl="root")
    toy = Toy(broker)
    assert toy.request("LIST", "LOGIN reader wrong", "LIST") == [UNAUTHENTICATED, LOGIN_REJECTED, UNAUTHENTICATED]
    assert toy.request("LOGIN writer t", "LIST") == ["OK", NOT_PERMITTED]
    assert toy.request("LOGIN root r", "LIST") == ["OK", "OK closed open"]
    assert toy.request("LOGIN reader s", "LIST") == ["OK", "OK open"]
    users.write_text(json.dumps(USERS[:1]))
    broker.process.send_signal(signal.SIGHUP)
    harness.wait_until(lambda: toy.request("LIST") == UNKNOWN_USER, what="a removed user's rejection")
