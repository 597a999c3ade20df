"""Delegation tokens (KIP-48)."""

import pytest

from comparison import boundary_values, scenario
from steps import MINUTES_MS

pytestmark = [pytest.mark.slow, pytest.mark.alone]


def renewers(s):
    return [{"principal_type": "User", "principal_name": s.name}]


def create(s):
    return s.call("create_delegation_token", owner_principal_name=None, renewers=renewers(s), max_lifetime_ms=-1)[
        "hmac"
    ]


def describe(s):
    s.call("describe_delegation_token", owners=renewers(s))


def expire(s, hmac):
    """A user may have only so many tokens."""
    s.peek("expire_delegation_token", hmac=hmac, expiry_time_period_ms=-1)


@boundary_values("create_delegation_token", secure=True)
def test_create_delegation_token(s):
    owner = {"owner_principal_type": "User", "owner_principal_name": None}
    created = s.vary("create_delegation_token", renewers=renewers(s), max_lifetime_ms=MINUTES_MS, **owner)
    describe(s)
    expire(s, created.get("hmac", ""))


@boundary_values("renew_delegation_token", secure=True)
def test_renew_delegation_token(s):
    hmac = create(s)
    s.vary("renew_delegation_token", hmac=hmac, renew_period_ms=MINUTES_MS)
    expire(s, hmac)


@boundary_values("expire_delegation_token", secure=True)
def test_expire_delegation_token(s):
    hmac = create(s)
    s.vary("expire_delegation_token", hmac=hmac, expiry_time_period_ms=MINUTES_MS)
    expire(s, hmac)


@boundary_values("describe_delegation_token", secure=True)
def test_describe_delegation_token(s):
    hmac = create(s)
    s.vary("describe_delegation_token", owners=renewers(s))
    expire(s, hmac)


@scenario
def test_tokens_without_authentication(s):
    create(s)
    describe(s)
    s.call("renew_delegation_token")
    s.call("expire_delegation_token")
