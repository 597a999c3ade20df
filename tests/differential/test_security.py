"""SASL, ACLs, client quotas and SCRAM credentials."""

import pytest

from comparison import boundary_values, scenario
from session import PLAIN_LOGIN

pytestmark = [pytest.mark.slow, pytest.mark.alone]

ANY, LITERAL, PREFIXED = 1, 3, 4
SHA_256 = 1


@boundary_values("sasl_handshake", secure=True)
def test_sasl_handshake(s):
    s.vary("sasl_handshake", connection="new", mechanism="PLAIN")
    s.close()


@boundary_values("sasl_authenticate", secure=True)
def test_sasl_authenticate(s):
    s.call("sasl_handshake", connection="new", mechanism="PLAIN")
    s.vary("sasl_authenticate", connection="new", auth_bytes=PLAIN_LOGIN)
    s.close()


@scenario
def test_without_authentication(s):
    for api, fields in {
        "sasl_handshake": {"mechanism": "PLAIN"},
        "sasl_authenticate": {"auth_bytes": PLAIN_LOGIN},
        "describe_acls": acl_filter(),
    }.items():
        s.case(api)
        s.call(api, **fields)


def acl(s, **fields):
    """Allows a user to read a topic."""
    resource = {"resource_type": 2, "resource_name": s.name, "resource_pattern_type": LITERAL}
    return resource | {"principal": f"User:{s.name}", "host": "*", "operation": 3, "permission_type": 3} | fields


def acl_filter(**fields):
    everything = dict.fromkeys(("resource_type_filter", "pattern_type_filter", "operation", "permission_type"), ANY)
    return everything | dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter")) | fields


def exact_filter(s):
    names = {"resource_name_filter": s.name, "principal_filter": f"User:{s.name}", "host_filter": "*"}
    return acl_filter(resource_type_filter=2, pattern_type_filter=LITERAL, operation=3, permission_type=3, **names)


def create_acls(s):
    s.call("create_acls", creations=[acl(s), acl(s, resource_name=s.name, resource_pattern_type=PREFIXED)])


@boundary_values("create_acls", secure=True)
def test_create_acls(s):
    s.vary("create_acls", creations=[acl(s)])
    s.call("describe_acls", **acl_filter())


@scenario(secure=True)
def test_acl_hosts(s):
    for host in ("192.0.2.1", "2001:db8::1", "192.0.2.0/24", "2001:db8::/32", "192.0.2.0/33", "192.0.2.1/24"):
        s.case(host)
        s.call("create_acls", creations=[acl(s, host=host)])
        s.call("describe_acls", **acl_filter(host_filter=host))


@boundary_values("describe_acls", secure=True)
def test_describe_acls(s):
    create_acls(s)
    s.vary("describe_acls", **exact_filter(s))


@boundary_values("delete_acls", secure=True)
def test_delete_acls(s):
    create_acls(s)
    s.vary("delete_acls", filters=[exact_filter(s)])
    s.call("describe_acls", **acl_filter(principal_filter=f"User:{s.name}"))


def quota(entity, key="producer_byte_rate"):
    entity = [{"entity_type": kind, "entity_name": name} for kind, name in entity.items()]
    return {"entity": entity, "ops": [{"key": key, "value": 1e9}]}


def describe_quotas(s):
    s.call("describe_client_quotas", components=[{"entity_type": "user", "match": s.name}])


@boundary_values("alter_client_quotas")
def test_alter_client_quotas(s):
    s.vary("alter_client_quotas", entries=[quota({"user": s.name})])
    describe_quotas(s)


@boundary_values("describe_client_quotas")
def test_describe_client_quotas(s):
    s.call("alter_client_quotas", entries=[quota({"user": s.name}), quota({"user": s.name, "client-id": s.name})])
    s.vary("describe_client_quotas", components=[{"entity_type": "user", "match": s.name}])


@scenario
def test_quota_keys(s):
    for key in ("consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"):
        s.case(key)
        s.call("alter_client_quotas", entries=[quota({"user": s.name}, key)])
        describe_quotas(s)
    s.case("ip")
    s.call("alter_client_quotas", entries=[quota({"ip": "192.0.2.1"}, "connection_creation_rate")])


def credential(s):
    return {"name": s.name, "mechanism": SHA_256, "iterations": 4096, "salt": "ab" * 16, "salted_password": "cd" * 32}


def describe_credentials(s):
    s.call("describe_user_scram_credentials", users=[{"name": s.name}])


@boundary_values("alter_user_scram_credentials", skip=r"deletions\..*")
def test_set_scram_credentials(s):
    s.vary("alter_user_scram_credentials", upsertions=[credential(s)])
    describe_credentials(s)


@boundary_values("alter_user_scram_credentials", skip=r"upsertions\..*")
def test_delete_scram_credentials(s):
    s.call("alter_user_scram_credentials", upsertions=[credential(s)])
    s.vary("alter_user_scram_credentials", deletions=[{"name": s.name, "mechanism": SHA_256}])
    describe_credentials(s)


@boundary_values("describe_user_scram_credentials")
def test_describe_user_scram_credentials(s):
    s.call("alter_user_scram_credentials", upsertions=[credential(s)])
    s.vary("describe_user_scram_credentials", users=[{"name": s.name}])
