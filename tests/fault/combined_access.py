"""The access rules of combined.py, a workload that keeps changing them, and the intruders that they must always deny."""

import contextlib
import json

import crs2client as crs2
import psycopg
from combined_erasure import CUSTOMERS
from combined_rules import (
    DELAYED,
    EXACTLY_ONCE_GROUP,
    INPUT,
    LEDGER,
    ORDERED_QUEUE,
    PLAIN_QUEUE,
    QUEUE,
    RETRYING_QUEUE,
    TASKS,
)
from combined_workloads import APPLICATION, BUCKET, Crs2, Sql

INTRUDER = "intruder"
GUARDED = [("topic", name) for name in (INPUT, QUEUE, LEDGER, DELAYED, TASKS, CUSTOMERS, f"_kv_{BUCKET}")]
GUARDED += [("group", name) for name in (EXACTLY_ONCE_GROUP, PLAIN_QUEUE, RETRYING_QUEUE)]
# Either set of entries admits the application and the brokers' clients, and excludes the intruder.
ENTRIES = [
    [(f"User:role:{APPLICATION}", "allow"), ("User:ANONYMOUS", "allow")],
    [("User:*", "allow"), (f"User:role:{INTRUDER}", "deny")],
]
# The brokers do not authenticate, so a rule excludes all of their clients from a topic, or none.
VAULT = "vault"
POLICIES = [
    {"auth_policy": "acl", "read_acl": [name], "write_acl": [name]} for name in (f"role:{APPLICATION}", "auditor")
]

# A statement is denied if it fails or returns no rows.
ATTEMPTS = [
    *(
        attempt
        for topic in (INPUT, QUEUE, LEDGER, VAULT)
        for attempt in (
            f"SELECT count(*) FROM pgcursus.read('{topic}', 0, 0, 1)",
            f"SELECT 1 FROM pgcursus.records WHERE topic = '{topic}' LIMIT 1",
            f"SELECT pgcursus.publish('{topic}', 'k'::text, 'forged'::bytea)",
            f"SELECT pgcursus.publish_now('{topic}', 'k'::text, 'forged'::bytea)",
            f"SELECT count(*) FROM pgcursus.consume('{INTRUDER}', '{topic}', 1)",
        )
    ),
    f"SELECT count(*) FROM pgcursus.take('{PLAIN_QUEUE}', '{QUEUE}', 1)",
    f"SELECT pgcursus.redrive('{RETRYING_QUEUE}', '{QUEUE}')",
    f"SELECT pgcursus.commit_offset('{EXACTLY_ONCE_GROUP}', 'state', 0, 0)",  # the topic is open
    f"SELECT count(*) FROM pgcursus.read('{QUEUE}.dlq', 0, 0, 1)",
    f"SELECT 1 FROM pgcursus.records WHERE topic = '{QUEUE}.dlq' LIMIT 1",
    "SELECT 1 FROM pgcursus.dead_letters LIMIT 1",
    "SELECT 1 FROM pgcursus.delayed LIMIT 1",
    "SELECT 1 FROM pgcursus.jobs LIMIT 1",
    *(
        f"SELECT pgcursus.{name}('{ORDERED_QUEUE}', '{TASKS}', 1)"
        for name in ("job_status", "cancel_job", "run_job_now")
    ),
    f"SELECT pgcursus.discard('{ORDERED_QUEUE}', '{TASKS}', '{{1}}')",
    f"SELECT pgcursus.publish_status('{TASKS}', 1)",
    f"SELECT pgcursus.schedule('forged', '{TASKS}', '@daily')",
    f"SELECT pgcursus.kv_get('{BUCKET}', 'a')",
    f"SELECT pgcursus.kv_put('{BUCKET}', 'a', 'forged'::bytea)",
]


def set_entries(execute, resource, wanted):
    add = "SELECT pgcursus.add_acl_entry(%s, %s, %s, 'all', %s)"
    drop = """SELECT pgcursus.drop_acl_entry(resource_type, resource_name, principal, operation, permission)
                FROM pgcursus.list_acl_entries()
               WHERE (resource_type, resource_name, principal, operation, permission) = (%s, %s, %s, 'all', %s)"""
    for entries in ENTRIES:
        for principal, permission in entries:
            execute(add if entries is wanted else drop, *resource, principal, permission)


def create(cluster, resources):
    with cluster.connect() as session, session.transaction():
        session.execute(
            f"""CREATE ROLE {APPLICATION} IN ROLE pgcursus_reader, pgcursus_writer;
                CREATE ROLE {INTRUDER} IN ROLE pgcursus_reader, pgcursus_writer;
                GRANT EXECUTE ON FUNCTION pgcursus.create_topic, pgcursus.drop_topic TO {APPLICATION};
                SELECT pgcursus.create_topic('{VAULT}', 1, settings => '{json.dumps(POLICIES[0])}')"""
        )
        for resource in resources:
            set_entries(lambda text, *parameters: session.execute(text, parameters), resource, ENTRIES[0])


class Administrator(Sql):
    """Replaces the ACL entries of one resource, or the policy of VAULT, in one transaction."""

    pause, is_steady, role = 0.5, False, None

    def step(self):
        def request():
            self.execute("BEGIN")
            if self.random.random() < 0.2:
                policy = json.dumps(self.random.choice(POLICIES))
                self.execute("SELECT pgcursus.alter_topic(%s, settings => %s::jsonb)", VAULT, policy)
            else:
                set_entries(self.execute, self.random.choice(GUARDED), self.random.choice(ENTRIES))
            self.execute("COMMIT")

        self.perform(self.begin("RULES"), request)
        self.round.coverage["access rules replaced"] += 1


class SqlIntruder(Sql):
    is_steady, role = False, INTRUDER

    def step(self):
        attempt, rows = self.begin("ATTEMPT", text=self.random.choice(ATTEMPTS)), []
        # The dead-letter topic does not exist at first.
        with contextlib.suppress(psycopg.errors.InsufficientPrivilege, psycopg.errors.UndefinedObject):
            rows = self.execute(attempt.text)
        self.record(attempt, is_denied=not rows)


class Crs2Intruder(Crs2):
    pause, is_steady = 0.5, False

    def step(self):
        attempt = self.begin("ATTEMPT", text=self.random.choice(("publish", "consume")), is_denied=False)
        try:
            self.connection.publish(VAULT, "forged") if attempt.text == "publish" else self.connection.consume(VAULT)
        except crs2.BrokerError as error:
            if error.code != "NOT_AUTHORIZED_FOR_TOPIC":
                raise
            attempt.is_denied = True
        self.record(attempt)


def producers(round):
    return [Administrator(round, "administrator")]


def consumers(round):
    return [SqlIntruder(round, "sql-intruder"), Crs2Intruder(round, "crs2-intruder")]
