"""Runs every operation through every request that performs it, against the broker's table of rights.

The table comes from tools/list_operations.c and the requests from support/rights_cases.py. A trial is one request of
one principal. Trials that must be denied share their objects with one that must be allowed, which runs after them and
so shows that the request was valid. test_rights_matrix_sql.py does the same for SQL.
"""

import dataclasses
import itertools
import json

import psycopg
import pytest

import rights_table
from credentials import credential
from harness import wait_until
from rights_cases import CASES
from rights_clients import PASSWORD, leaves, send
from rights_table import Entry
from rights_world import NAME, SECRET, Administrator, World, resources_in

PERMISSIONS = {"admin", "topic.read", "topic.write", "group", "transaction"}
# A broker records 500 distinct denials a minute, so each batch of cases has its own broker.
BATCH_SIZE = 24
# Its cases need each of the permissions. The other protocols have static users, whose logins are much cheaper.
PROTOCOL_WITH_DATABASE_USERS = "crs2"
SETTINGS = dict(
    enable_sasl=True,
    require_metrics_auth=True,
    nack_max_retries=0,
    group_initial_rebalance_delay_ms=0,
    consumer_heartbeat_check_ms=600000,  # other types of groups have their own session timeouts
)
WITHOUT_CASE = {
    # These always perform one of their other operations too.
    ("srwv", "InitProducerId", "connect"),
    ("srwv", "SetCompatibilityConfig", "connect"),
    # These concern a second user: see test_kafka_tokens.py.
    ("kafka", "CreateDelegationToken", "create_user_tokens"),
    ("kafka", "DescribeDelegationToken", "describe_user_tokens"),
    ("kafka", "DescribeDelegationToken", "describe_token"),
    # These succeed without it: see test_only_a_writer_releases_an_idempotency_key.
    ("console", "POST /api/v1/queues/{group}/topics/{topic}/cancel", "produce"),
    ("console", "POST /api/v1/queues/{group}/topics/{topic}/discard", "produce"),
    # A reference concerns a second subject: see test_a_reference_needs_describe_on_its_subject.
    ("registry", "POST /subjects/{subject}/versions", "describe_subject"),
    ("console", "POST /api/v1/subjects/{subject}/versions", "describe_subject"),  # the registry's handler
    ("console", "GET /api/v1/topics/{topic}/records", "describe_subject"),  # see test_management_records.py
}
numbers = itertools.count()


@dataclasses.dataclass
class Trial:
    who: str  # describes the principal in a failure
    is_allowed: bool
    world: World
    permissions: set = frozenset()
    entries: list = ()
    principal: str = dataclasses.field(default_factory=lambda: f"user{next(numbers)}")  # None: unauthenticated


def listed_requests():
    """Yields (protocol, request, operation, is_main)."""
    for operation, row in rights_table.operations().items():
        for request in row["requests"]:
            yield request["protocol"], request["name"], operation, request["is_main"]


def operation_of(case):
    main = (row[2] for row in listed_requests() if row[:2] == (case.protocol, case.name) and row[3])
    return case.operation or next(main, None)


def test_every_operation_of_every_request_has_a_case():
    covered = {(case.protocol, case.name, operation_of(case)) for case in CASES}
    listed = {row[:3] for row in listed_requests()}
    assert covered - listed == set(), "these cases are not in the table"
    assert listed - covered - WITHOUT_CASE == set(), "add a case to rights_cases.py"


# ---- planning ------------------------------------------------------------------------------------


class Plan:
    """Derives the trials of a case from the rights of its operations."""

    def __init__(self, case):
        self.case, self.operation = case, operation_of(case)
        table = rights_table.operations()
        self.rights = [right for name in (self.operation, *case.also) for right in table[name]["rights"]]
        # A right applies to the resources of its kind that the request concerns, of which there may be none.
        concerned = resources_in([case.fields, case.shows, case.uses]) | {"cluster"}
        self.checked = [right for right in self.rights if right["resource"] in concerned]
        self.permissions = {right["permissions"][-1] for right in self.rights}

    def trials(self):
        world = World(next(numbers))
        yield Trial("an unauthenticated client", self.operation == "public", world, principal=None)
        if self.operation == "public":
            return
        if not self.checked:
            yield Trial("a principal without ACLs", True, World(next(numbers)))
        else:
            yield from self._restricted_principals()
        if self.rights:
            yield from self._users(world)
        if any(right["resource"] in ("topic", "group", "subject") for right in self.checked):
            yield from self._users_of_closed_topic()

    def anonymous_trials(self):
        """For a cluster without authentication, in which only the resources with entries are closed."""
        rights = [right for right in self.checked if right["resource"] != "cluster" and right["acl_operation"]]
        for right in rights:
            world = World(next(numbers))
            denial = self._entry(world, right, pattern="prefixed", permission="deny")
            entries = [denial, *(self._entry(world, other, "all") for other in rights)]
            yield Trial(f"a client that is denied {denial}", False, world, entries=entries, principal=None)
        if rights:
            world = World(next(numbers))
            entries = [self._entry(world, right, "all") for right in rights]
            yield Trial("a client that is allowed everything", True, world, entries=entries, principal=None)

    @staticmethod
    def _entry(world, right, operation=None, pattern="literal", permission="allow"):
        if right["resource"] == "cluster":
            name, pattern = "kafka-cluster", "literal"
        else:
            name = world.name_of(right["resource"]) if pattern == "literal" else world.prefix
            name = right["acl_name_prefix"] + name
        return Entry(right["acl_resource"], name, pattern, operation or right["acl_operation"], permission)

    def _restricted_principals(self):
        world = World(next(numbers))
        yield Trial("a principal without ACLs", False, world)
        everything = [self._entry(world, right, "all") for right in self.rights]
        if any(right["acl_operation"] is None for right in self.checked):
            everything.append(Entry("cluster", "kafka-cluster", "literal", "all"))
            yield Trial("a principal with All, where no ACL suffices", False, world, entries=everything)
            yield Trial("an administrator", True, world, PERMISSIONS)
            return
        for right in self.checked:
            described = f"{right['acl_operation']} on the {right['resource']}"
            kept = [self._entry(world, other) for other in self.rights if other["resource"] != right["resource"]]
            others = rights_table.other_acl_operations(right["acl_operation"])
            if right["resource"] == "cluster" or not any(self._grants(other, right) for other in self.rights):
                kept += [self._entry(world, right, other) for other in others]
                yield Trial(f"a principal with all but {described}", False, world, entries=kept)
            denial = self._entry(world, right, pattern="prefixed", permission="deny")
            yield Trial(f"a principal that is denied {described}", False, world, entries=[*everything, denial])
        yield Trial("a principal with literal ACLs", True, world, entries=[self._entry(world, r) for r in self.checked])

        if any(right["resource"] != "cluster" for right in self.checked):
            world = World(next(numbers))
            entries = [self._entry(world, right, pattern="prefixed") for right in self.checked]
            elsewhere = [e._replace(name=e.name + "other") if e.pattern == "prefixed" else e for e in entries]
            yield Trial("a principal with ACLs for another prefix", False, world, entries=elsewhere)
            yield Trial("a principal with prefixed ACLs", True, world, entries=entries)

        for right in self.checked:
            world = World(next(numbers))
            entries = [self._entry(world, other) for other in self.checked if other is not right]
            if right["or_cluster"]:
                entries.append(Entry("cluster", "kafka-cluster", "literal", right["acl_operation"]))
                yield Trial("a principal with the ACL on the cluster", True, world, entries=entries)
            elif right["or_any_topic"]:
                entries.append(Entry("topic", world.name_of("topic"), "literal", "write"))
                yield Trial("a principal that may write a topic", True, world, entries=entries)

    @staticmethod
    def _grants(right, implied):
        """Whether another right of the case includes `implied`, which then cannot be missing alone."""
        is_related = right["resource"] == implied["resource"]
        return is_related and right["acl_operation"] in rights_table.IMPLIED_BY.get(implied["acl_operation"], ())

    def _users(self, world):
        for accepted in {frozenset(right["permissions"]) for right in self.rights}:
            yield Trial(f"a user without {sorted(accepted)}", False, world, PERMISSIONS - accepted)
        for choice in {frozenset(right["permissions"][i] for right in self.rights) for i in (0, -1)}:
            yield Trial(f"a user with {sorted(choice)}", True, world, choice)
            world = World(next(numbers))

    def _users_of_closed_topic(self):
        if "{new_topic}" in str(self.case.fields):
            return
        world, permissions = World(next(numbers), is_closed=True), self.permissions
        sides = {self._policy_side(right) for right in self.checked} - {None}
        if not sides:
            yield Trial("a user outside a policy that does not apply", True, world, permissions)
            return
        if len(sides) > 1:
            for principal in (world.reader, world.writer):
                yield Trial("a user that may only read or only write", False, world, permissions, principal=principal)
            yield Trial("a user that the policy lets read and write", True, world, permissions, principal=world.owner)
            return
        [side] = sides
        admitted, other = (world.reader, world.writer) if side == "read" else (world.writer, world.reader)
        yield Trial("a user outside the policy", False, world, permissions)
        yield Trial(f"a user that the policy does not let {side}", False, world, permissions, principal=other)
        yield Trial(f"a user that the policy lets {side}", True, world, permissions, principal=admitted)

    def _policy_side(self, right):
        is_admin = "admin" in self.permissions
        if right["resource"] == "group":
            is_admin = is_admin and "admin" in right["permissions"]
        # An administrator is exempt from the policies of a group's topics only if `admin` grants the operation.
        is_exempt = right["resource"] != "topic" and (right["resource"] != "group" or "admin" in right["permissions"])
        if right["policy"] == "none" or (is_admin and is_exempt):
            return None
        if right["policy"] == "either":
            return "read" if "topic.read" in self.permissions else "write"
        return "write" if right["policy"] == "write" else "read"


# ---- running -------------------------------------------------------------------------------------


def write_static_users(path, trials):
    """Returns a file for sasl_users. Unlike a user in the database, a static user logs in without PBKDF2."""
    users = {trial.principal: sorted(trial.permissions) for trial in trials if trial.principal}
    path.write_text(json.dumps([dict(principal=name, password=PASSWORD, permissions=users[name]) for name in users]))
    return path


def create_principals(connection, trials, are_static=False):
    """Stores root, the ACLs of the trials and, unless they are static, their users."""
    users = [("root", "*")]
    if not are_static:
        users += [(trial.principal, ",".join(trial.permissions)) for trial in trials if trial.principal]
    with connection.transaction():
        connection.execute(
            "SELECT pgcursus.set_user(name, string_to_array(permissions, ','), %s, NULL)"
            "  FROM unnest(%s::text[], %s::text[]) AS u (name, permissions)",
            [credential(PASSWORD), *map(list, zip(*users))],
        )
        rights_table.add_entries(connection, [(trial.principal, entry) for trial in trials for entry in trial.entries])


def text_of(body):
    """The values of a response, with Kafka's hexadecimal bytes also in plain text."""
    return " ".join(f"{key} {value}" for key, value in leaves(body)).replace(SECRET.encode().hex(), SECRET)


def judge(case, trial, fields, response):
    """Yields what is wrong with a response."""
    text, sent, shows = text_of(response.body), text_of(fields), trial.world.render(case.shows)
    unasked = set(NAME.findall(text)) - set(NAME.findall(sent))
    if trial.is_allowed:
        if response.errors != {case.ends_with} - {None} or (shows and shows not in text):
            yield "was not served"
    else:
        if not response.is_denied and response.errors != {case.denied_with} and (shows is None or shows in text):
            yield "was not denied"
        if SECRET in text and SECRET not in sent:
            yield "received content"
        if response.is_denied and unasked:
            yield f"learned the names {unasked}"
    is_confined = not trial.permissions and not any(entry.resource == "cluster" for entry in trial.entries)
    if is_confined and any(not name.startswith(trial.world.prefix) for name in unasked):
        yield "learned foreign names"


def is_audited(events, case, trial, fields):
    """Each principal sends one request. The events of unauthenticated clients are told apart by request and path."""
    names, path = {case.name.split()[0], *fields.get("after", [])[:1]}, fields.get("path", "").partition("?")[0]
    if trial.principal is None:
        names.add("API_REQUEST")  # a relayed request is denied before its route is known
    return any(
        principal == trial.principal and operation.split()[-1] in names and logged_path in (None, path)
        for principal, operation, logged_path in events
    )


def batches():
    groups = {}
    for case in CASES:
        groups.setdefault(case.protocol, []).append(case)
    groups["relay"] = [case for case in groups["console"] if operation_of(case) != "public"]
    for protocol, cases in groups.items():
        for start in range(0, len(cases), BATCH_SIZE):
            yield pytest.param(protocol, cases[start : start + BATCH_SIZE], id=f"{protocol}-{start // BATCH_SIZE}")


@pytest.mark.gate
@pytest.mark.parametrize("protocol, cases", list(batches()))
def test_requests_need_exactly_the_rights_in_the_table(database, start_broker, tmp_path, protocol, cases):
    trials = [(case, trial) for case in cases for trial in Plan(case).trials()]
    faults, denials = [], []

    def run(case, trial, fields):
        response = send(broker, trial.principal, protocol, case.name, fields)
        for fault in judge(case, trial, fields, response):
            faults.append(f"{case.name} ({operation_of(case)}): {trial.who} {fault}: {response!s:.200}")
        if response.is_denied:
            denials.append((case, trial, fields))

    with psycopg.connect(database, autocommit=True) as connection:
        planned, are_static = [trial for _, trial in trials], protocol != PROTOCOL_WITH_DATABASE_USERS
        create_principals(connection, planned, are_static)
        users = write_static_users(tmp_path / "users.yaml", planned) if are_static else None
        broker = start_broker(database, sasl_users=users, **SETTINGS)
        with Administrator(broker) as root:
            requests = []
            for case, trial in trials:
                trial.world.root = root
                requests.append((case, trial, trial.world.render([case.fields, case.shows, list(case.uses)])[0]))

        stored = "SELECT FROM pgcursus_internal.housekeeping_settings WHERE consumer_heartbeat_check_ms = %s"
        wait_until(
            lambda: connection.execute(stored, [SETTINGS["consumer_heartbeat_check_ms"]]).rowcount,
            what="the housekeeping leader's settings",
        )
        before = rights_table.read_state(connection)
        for request in requests:
            if not request[1].is_allowed:
                run(*request)
        faults += [f"a denied request changed {row!s:.200}" for row in before ^ rights_table.read_state(connection)]
        for request in requests:
            if request[1].is_allowed:
                run(*request)

        broker.stop()  # writes the remaining audit events
        events = connection.execute(
            "SELECT principal, operation, CASE object_type WHEN 'path' THEN object_name END"
            "  FROM pgcursus.audit_log WHERE outcome IN ('denied', 'unauthenticated')"
        ).fetchall()
    for case, trial, fields in denials:
        if not is_audited(events, case, trial, fields):
            faults.append(f"{case.name} ({operation_of(case)}): the denial of {trial.who} is not in the audit log")
    assert not faults, "\n".join(faults)


@pytest.mark.gate
@pytest.mark.parametrize("protocol, cases", list(batches()))
def test_entries_apply_to_clients_without_a_login(database, start_broker, protocol, cases):
    trials = [(case, trial) for case in cases for trial in Plan(case).anonymous_trials()]
    with psycopg.connect(database, autocommit=True) as connection:
        create_principals(connection, [])
        broker = start_broker(database, **SETTINGS)
        with Administrator(broker) as root:
            requests = []
            for case, trial in trials:
                trial.world.root = root
                requests.append((case, trial, trial.world.render([case.fields, case.shows, list(case.uses)])[0]))
        broker.stop()
        rights_table.add_entries(connection, [("ANONYMOUS", entry) for _, trial in trials for entry in trial.entries])
        connection.execute("SELECT pgcursus.waive_authentication()")
    broker = start_broker(database, **SETTINGS | dict(enable_sasl=False, require_metrics_auth=False))
    faults = []
    for case, trial, fields in requests:
        response = send(broker, None, protocol, case.name, fields)
        for fault in set(judge(case, trial, fields, response)) & {
            "was not served",
            "was not denied",
            "received content",
        }:
            faults.append(f"{case.name} ({operation_of(case)}): {trial.who} {fault}: {response!s:.200}")
    assert not faults, "\n".join(faults)


@pytest.mark.gate
def test_a_reference_needs_describe_on_its_subject(database, start_broker):
    world = World(next(numbers))
    write = Entry("topic", "_schema_referrer", "literal", "write")
    describe = Entry("topic", "_schema_" + world.name_of("subject"), "literal", "describe")
    trials = [Trial("", False, world, entries=[write]), Trial("", True, world, entries=[write, describe])]
    with psycopg.connect(database, autocommit=True) as connection:
        create_principals(connection, trials)
    broker = start_broker(database, **SETTINGS)
    with Administrator(broker) as world.root:
        references = [{"name": SECRET, "subject": world.subject, "version": 1}]
    fields = dict(path="/subjects/referrer/versions", schema=f'["null", "{SECRET}"]', references=references)
    denied, allowed = (send(broker, trial.principal, "registry", "POST", fields) for trial in trials)
    assert denied.errors and "not authorized" in denied.body
    assert not allowed.errors, allowed
