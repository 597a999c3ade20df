"""Random changes of users and ACL entries: rights are monotonic, and each preview is what real requests then find."""

import json
import random

import pytest

import releases
import rights_model
from credentials import credential
from harness import SEED, dsn_with, sql
from rights_model import EXISTING, FUTURE, PERMISSIONS, ROLES, USERS, Access, api_of, observe, random_entry

pytestmark = pytest.mark.gate

CREDENTIAL = credential("secret")


@pytest.fixture
def settings(tmp_path):
    (tmp_path / "users.yaml").write_text(json.dumps(rights_model.ROOT))
    return {"enable_sasl": True, "sasl_users": tmp_path / "users.yaml"}


class Administrator:
    """Makes changes through the API. Each method for a change returns its preview, and a rule about who gains or loses."""

    def __init__(self, broker, generator):
        self.api, self.generator = api_of(broker, "root"), generator

    def send(self, method, path, body=None):
        status, response, _ = self.api.request(method, f"/api/v1{path}", body)
        assert status < 300, (method, path, body, response)
        return response

    def create_user(self, user, permissions):
        self.send("PUT", f"/users/{user}", {"permissions": ",".join(permissions), "scram_sha256": CREDENTIAL})

    def entries(self):
        return [{name: entry[name] for name in list(entry)[:7]} for entry in self.api.get("/acls")["acls"]]

    def change_entries(self, method, entry):
        preview = self.send(method, "/acls", entry | {"preview": True})
        done = self.send(method, "/acls", entry)
        assert done["effects"] == preview["effects"]
        return preview

    def add_entry(self):
        entry = random_entry(self.generator)
        return entry, self.change_entries("POST", entry), (entry["principal"], entry["permission"] == "allow")

    def add_entry_and_keep_access(self):
        entry = random_entry(self.generator) | {"keep_access": True}
        return entry, self.change_entries("POST", entry), None

    def delete_entry(self):
        entry = self.generator.choice(self.entries())
        rule = None if self.is_legacy(entry) else (entry["principal"], entry["permission"] == "deny")
        return entry, self.change_entries("DELETE", entry), rule

    def is_legacy(self, entry):
        return self.api.get("/acls", **entry)["acls"][0]["is_legacy"]

    def change_user(self):
        user, generator = self.generator.choice(USERS), self.generator
        path, chance = f"/users/{user}", generator.random()
        if user not in [each["principal"] for each in self.api.get("/users")["users"]]:
            change = {"permissions": ",".join(rights_model.random_permissions(generator) if chance < 0.7 else [])}
            preview = self.api.get(f"{path}/effects/change", **change)
            self.send("PUT", path, change | {"scram_sha256": CREDENTIAL})
            return (user, change), preview, (f"User:{user}", True)
        if chance < 0.08:
            preview = self.api.get(f"{path}/effects/delete")
            self.send("DELETE", path)
            return (user, "delete"), preview, (f"User:{user}", False)
        if chance < 0.2:
            change = {"kind": generator.choice(["acl", "permissions"])}
        elif chance < 0.3:
            change = {"revoke": ",".join(PERMISSIONS)}
        else:
            change = {generator.choice(["grant", "grant", "revoke"]): generator.choice(PERMISSIONS)}
        preview = self.api.get(f"{path}/effects/change", **change)
        self.send("PATCH", path, change)
        return (user, change), preview, (f"User:{user}", "grant" in change or change.get("kind") == "acl")

    def make_random_change(self):
        count = len(self.entries())
        changes = [self.add_entry, self.add_entry_and_keep_access, self.delete_entry, self.change_user]
        return self.generator.choices(changes, [4, 2 if count < 12 else 0, count, 4])[0]()


def is_named(principal, entry_principal):
    names = {"User:*", f"User:{principal}"} | ({f"User:role:{ROLES[1]}"} if principal.startswith("role:") else set())
    return entry_principal in names


def observable_rows(rows, entries):
    """Expands the rows of a preview to the names and operations that observe() tries."""
    tried = {
        "topic": {"read", "write", "describe", "create", "describe_configs"},
        "group": {"read", "describe"},
        "transactional_id": {"write", "describe"},
        "subject": {"describe", "write"},
        "bucket": {"read"},
    }
    tried_by_roles = {"topic": {"read", "write"}, "bucket": {"read", "write"}}
    for row in rows:
        principal, resource = row["principal"].removeprefix("User:"), row["resource"]
        is_role = principal.startswith("role:")
        if not is_role and principal not in USERS:
            continue
        if (
            row["operation"] not in (tried_by_roles if is_role else tried).get(resource, ())
            or row["host"] == "10.0.0.0/8"
        ):
            continue
        patterns = {(e["pattern_type"], e["resource_name"]) for e in entries if e["resource_type"] == resource}
        names = [name for name in EXISTING.get(resource, []) if name in row["names"]]
        for name in [] if is_role else FUTURE.get(resource, []):
            prefixes = [prefix for kind, prefix in patterns if kind == "prefixed" and name.startswith(prefix)]
            if name in row["future_names"] or (
                ("literal", name) not in patterns and max(["", *prefixes], key=len) in row["future_prefixes"]
            ):
                names.append(name)
        yield from (Access(principal, resource, name, row["operation"]) for name in names)


def check_kept_access(entry, gained, lost):
    """Only the entry's own principal may gain, or lose an existing resource by a deny entry."""
    for access in gained:
        assert entry["permission"] == "allow" and is_named(access.principal, entry["principal"]), access
    for access in lost:
        if access.operation in ("read", "write") and access.name in EXISTING.get(access.resource, ()):
            assert entry["permission"] == "deny" and is_named(access.principal, entry["principal"]), access


def run_changes(broker, generator, count):
    administrator = Administrator(broker, generator)
    for user, permissions in zip(USERS, [rights_model.random_permissions(generator), [], PERMISSIONS[1:]]):
        administrator.create_user(user, permissions)
    before, changed = observe(broker), 0
    for _ in range(count):
        entries = administrator.entries()
        change, preview, rule = administrator.make_random_change()
        entries += administrator.entries()
        after = observe(broker)
        gained, lost = after - before, before - after
        print(change, *(effect["message"] for effect in preview["effects"]), sep="\n    ")
        if rule:
            principal, may_gain = rule
            users = {user for user in USERS if principal == f"User:{user}"}
            assert not {access for access in (lost if may_gain else gained) if access.principal in users}
        elif change.get("keep_access"):
            check_kept_access(change, gained, lost)
        # For a user with entries for this address, a preview also has what changes at the other addresses.
        local = {entry["principal"].removeprefix("User:") for entry in entries if entry["host"] == "127.0.0.1"}
        for real, rows in (gained, preview["gains"]), (lost, preview["losses"]):
            shown = set(observable_rows(rows, entries))
            assert (
                real - shown == set() and {access for access in shown - real if access.principal not in local} == set()
            )
        before, changed = after, changed + bool(gained or lost)
    assert changed > count // 10


def start_world(make_cluster, start_broker, settings, **more):
    """The cluster is its own, because it gets roles."""
    server = make_cluster(is_new=True)
    sql(server.dsn, "CREATE DATABASE shop")
    broker = start_broker(dsn_with(server.dsn, dbname="shop"), **settings, **more)
    rights_model.create_resources(broker)
    return broker


@pytest.mark.parametrize(
    "requires_acls, count",
    [
        (False, 40),
        (True, 15),
        pytest.param(False, 1000, marks=pytest.mark.slow),
        pytest.param(True, 300, marks=pytest.mark.slow),
    ],
)
def test_rights_are_monotonic_and_previews_are_exact(make_cluster, start_broker, settings, requires_acls, count):
    broker = start_world(make_cluster, start_broker, settings, allow_everyone_if_no_acl_found=not requires_acls)
    run_changes(broker, random.Random(SEED), count)


@pytest.mark.slow
@pytest.mark.parametrize("number", range(6))
def test_the_upgrade_changes_no_access(make_cluster, start_broker, settings, number):
    generator = random.Random(f"{SEED} {number}")
    settings |= {"allow_everyone_if_no_acl_found": number % 3 > 0}
    old = start_world(make_cluster, start_broker, settings, program=releases.build("0.6.0") / "pgcursusd")
    administrator = Administrator(old, generator)
    for user, permissions in zip(USERS, [["admin", *rights_model.random_permissions(generator)], [], PERMISSIONS[1:]]):
        administrator.create_user(user, permissions)
    for _ in range(generator.randrange(2, 25)):
        administrator.send("POST", "/acls", random_entry(generator))
    before = observe(old)
    old.stop()
    assert observe(start_broker(old.dsn, **settings)) == before
