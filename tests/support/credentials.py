"""SCRAM credentials (RFC 5802, RFC 5803) for users that tests create with SQL, and SASL logins."""

import base64
import hashlib
import hmac

import pytest

import kafka_wire
from harness import sql


def credential(password, bits=256, salt=b"0123456789abcdef", iterations=4096):
    kind = f"sha{bits}"
    salted = hashlib.pbkdf2_hmac(kind, password.encode(), salt, iterations)
    stored_key = hashlib.new(kind, hmac.digest(salted, b"Client Key", kind)).digest()
    fields = (
        base64.b64encode(field).decode() for field in (salt, stored_key, hmac.digest(salted, b"Server Key", kind))
    )
    return "SCRAM-SHA-{}${}:{}${}:{}".format(bits, iterations, *fields)


def set_user(dsn, principal, permissions, password):
    """Creates or replaces a user that has only a SCRAM-SHA-256 credential. `permissions` is comma-separated."""
    sql(dsn, f"SELECT pgcursus.set_user('{principal}', '{{{permissions}}}', '{credential(password)}', NULL, true)")


def begin_scram(client, mechanism, user, password):
    """Exchanges the first messages, and returns client-final and the expected server-final.

    A password of type bytes is used as SaltedPassword."""
    kind = mechanism.removeprefix("SCRAM-").replace("-", "").lower()
    first = f"n={user.replace('=', '=3D').replace(',', '=2C')},r=nonce"
    challenge = bytes.fromhex(
        client.call("sasl_authenticate", 2, auth_bytes=f"n,,{first}".encode().hex())["auth_bytes"]
    ).decode()
    nonce, salt, iterations = (part[2:] for part in challenge.split(","))
    salted = password
    if isinstance(password, str):
        salted = hashlib.pbkdf2_hmac(kind, password.encode(), base64.b64decode(salt), int(iterations))
    key = hmac.digest(salted, b"Client Key", kind)
    signed = f"{first},{challenge},c=biws,r={nonce}"
    signature = hmac.digest(hashlib.new(kind, key).digest(), signed.encode(), kind)
    proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature))).decode()
    server = hmac.digest(hmac.digest(salted, b"Server Key", kind), signed.encode(), kind)
    return f"c=biws,r={nonce},p={proof}", "v=" + base64.b64encode(server).decode()


def log_in(broker, mechanism, user, password, kind=kafka_wire.Client):
    """Returns an authenticated Kafka client, or None."""
    client = kind(broker.listen)
    assert client.call("sasl_handshake", 1, mechanism=mechanism)["error_code"] == 0
    is_plain = mechanism == "PLAIN"
    message, expected = (f"\0{user}\0{password}", "") if is_plain else begin_scram(client, mechanism, user, password)
    response = client.call("sasl_authenticate", 1 if is_plain else 2, auth_bytes=message.encode().hex())
    if response["error_code"] == 0:
        assert bytes.fromhex(response["auth_bytes"]).decode() == expected
        return client
    assert response["error_code"] == 58
    with pytest.raises((EOFError, ConnectionError)):
        client.call("metadata", 12, topics=[])
    client.close()
    return None
