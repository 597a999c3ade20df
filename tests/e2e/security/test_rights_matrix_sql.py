"""Runs every public SQL function on a topic, bucket or object store against the broker's table of rights.

Each trial creates its role and ACL entries in a transaction that is rolled back. A denial is an error, which also
undoes the statement, so it changes nothing and leaves no row in the audit log (docs/operations/security.md#audit-log).
"""

import functools
import itertools

import psycopg
import pytest

import rights_table
from fleet import Fleet
from rights_table import Entry

pytestmark = pytest.mark.slow

SECRET = "classified"
RECEIPT = "current_setting('test.receipt')"
UPLOAD = "pgcursus.object_begin('open', 'o')"

# function: (operation, arguments). "NAME" is replaced by the name of the topic, bucket or store.
CALLS = {
    "read": ("fetch", "'NAME', 0"),
    "read_text": ("fetch", "'NAME', 0"),
    "read_json": ("fetch", "'NAME', 0"),
    "records": ("fetch", "'NAME'"),
    "offset_at": ("fetch", "'NAME', 0, now()"),
    "partition_for_key": ("fetch", "'NAME', 'k'"),
    "listen": ("fetch", "'NAME'"),
    "read_snapshot": ("fetch", "'NAME-events', 'k'"),
    "read_stream": ("fetch", "'NAME-events', 'k'"),
    "consume": ("consume", "'new', 'NAME'"),
    "project": ("consume", "'new', 'NAME', 'public.ignore'"),
    "take": ("consume", "'new', 'NAME'"),
    "acknowledge": ("consume", RECEIPT),
    "release": ("consume", RECEIPT),
    "reject": ("consume", RECEIPT),
    "retry": ("consume", RECEIPT),
    "isolate": ("consume", RECEIPT),
    "postpone": ("consume", f"{RECEIPT}, '0'"),
    "redrive": ("consume", "'q', 'NAME'"),
    "discard": ("consume", "'q', 'NAME', '{1}'"),
    "job_status": ("consume", "'q', 'NAME', 1"),
    "describe_job": ("consume", "'q', 'NAME', 1"),
    "list_jobs": ("consume", "'q', 'NAME'"),
    "cancel_job": ("consume", "'q', 'NAME', 1"),
    "change_jobs": ("consume", "'q', 'NAME', 'retry', '{1}'"),
    "cancel_jobs": ("consume", "'q', 'NAME', '{1}'"),
    "run_job_now": ("consume", "'q', 'NAME', 1"),
    "configure_queue": ("consume", "'new', topic => 'NAME'"),
    "extend": ("consume", f"'1 minute', {RECEIPT}"),
    "commit_offset": ("commit_offsets", "'new', 'NAME', 0, 1"),
    "publish": ("produce", "'NAME', 'k'::text, 'v'::text"),
    "publish_now": ("produce", "'NAME', 'k'::text, 'v'::text"),
    "publish_batch": ("produce", "'NAME', '{k}'::text[], '{v}'::text[]"),
    "publish_many": ("produce", "'NAME', '{k}'::text[], '{v}'::text[]"),
    "publish_batch_now": ("produce", "'NAME', '{k}'::text[], '{v}'::text[]"),
    "append_stream": ("produce", "'NAME-events', 'new'::text, 1, 'type', 'v'::text"),
    "append_stream_batch": ("produce", "'NAME-events', 'new'::text, 1, NULL, '{v,w}'::text[]"),
    "save_snapshot": ("produce", "'NAME-events', 'k', 0, 'state'"),
    "lock_streams": ("produce", "'NAME-events', ARRAY['new']"),
    "pending_records": ("produce", "'NAME'"),
    "cancel_delayed": ("produce", "'NAME', id => 1"),
    "publish_status": ("produce", "'NAME', 1"),
    "schedule": ("produce", "'s', 'NAME', '@daily'"),
    "outbox": ("produce", "'public.source', 'NAME'"),
    "kv_get": ("read_bucket", "'NAME', 'k'"),
    "kv_history": ("read_bucket", "'NAME', 'k'"),
    "kv_changes": ("read_bucket", "'NAME'"),
    "kv_listen": ("read_bucket", "'NAME'"),
    "kv_put": ("write_bucket", "'NAME', 'k', 'v'::text"),
    "kv_delete": ("write_bucket", "'NAME', 'k'"),
    "kv_purge": ("write_bucket", "'NAME', 'k'"),
    "object_get": ("read_store", "'NAME', 'o'"),
    "object_parts": ("read_store", "'NAME', 'o'"),
    "object_put": ("write_store", "'NAME', 'o', 'v'"),
    "object_begin": ("write_store", "'NAME', 'o'"),
    "object_append": ("write_store", "current_setting('test.upload')::bigint, 'v'"),
    "object_finish": ("write_store", "current_setting('test.upload')::bigint"),
    "object_delete": ("write_store", "'NAME', 'o'"),
}
# In SQL, only the owner role and explicit grants allow these; no ACL does.
ADMINISTRATIVE_CALLS = {
    "create_topic": "'open-new'",
    "alter_topic": "'open', 9",
    "erase": "'open', 'k'::text",
    "drop_topic": "'open'",
    "reset_offset": "'workers', 'open', 0, 'earliest'",
    "create_bucket": "'open-new'",
    "drop_bucket": "'open'",
    "create_object_store": "'open-new'",
}
WITHOUT_CASE = {"drop_outbox"}  # drops triggers of the caller's table, and does not access the topic


@pytest.fixture(scope="module")
def connection(cluster, scratch):
    fleet, dsn = Fleet(scratch), cluster.create_database()
    policies = {"open": {}, "closed": dict(auth_policy="acl", read_acl="role:reads,p", write_acl="role:writes,p")}
    with fleet.start(dsn).client() as client:
        for name, policy in policies.items():
            client.call("CREATE", topic=name, partitions=1)
            client.call("CREATE", topic=f"{name}-events", partitions=1, event_sourcing=True)
            client.publish(name, f'"{SECRET}"')
            event = dict(key="k", version=1, message=SECRET, event_id="e", producerId="p", seqNum=1)
            client.call("APPEND_STREAM", topic=f"{name}-events", **event)
            for topic in (name, f"{name}-events"):
                client.call("CREATE", topic=topic, **policy)
    fleet.stop()
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute(
            f"""CREATE FUNCTION public.ignore(pgcursus.log_record) RETURNS int LANGUAGE sql RETURN 0;
                CREATE TABLE public.source (id int PRIMARY KEY);
                SELECT pgcursus.create_bucket('open'), pgcursus.create_object_store('open');
                SELECT pgcursus.kv_put('open', 'k', '{SECRET}'::text), pgcursus.object_put('open', 'o', '{SECRET}')"""
        )
        yield connection


def attempt(connection, call, name="open", role="tester", is_member=True, requires_acls=False, entries=(), via="role"):
    """Makes the call as a new role. Returns whether it was allowed; any error but a denial is raised.

    With `via="function"`, the session is a superuser's and calls a SECURITY DEFINER function of the role.
    """
    with connection.transaction(force_rollback=True):
        [[owner]] = connection.execute("SELECT nspowner::regrole::text FROM pg_namespace WHERE nspname = 'pgcursus'")
        groups = ", ".join(owner.removesuffix("owner") + kind for kind in ("reader", "writer"))
        connection.execute(f"CREATE ROLE {role}" + (f" IN ROLE {groups}" if is_member else ""))
        connection.execute(f"ALTER TABLE public.source OWNER TO {role}")
        if RECEIPT in call or "'q'" in call:
            connection.execute(f"SELECT set_config('test.receipt', receipt, true) FROM pgcursus.take('q', '{name}')")
        if "test.upload" in call:
            connection.execute(f"SELECT set_config('test.upload', {UPLOAD}::text, true)")
        if requires_acls:
            connection.execute(
                "UPDATE pgcursus_internal.cluster_settings SET requires_authentication = true, requires_acls = true"
            )
        rights_table.add_entries(connection, [(f"role:{role}", entry) for entry in entries])
        statement = "SELECT count(*) FROM pgcursus." + call.replace("NAME", name)
        if via == "role":
            connection.execute(f"SET LOCAL ROLE {role}")
        else:
            connection.execute(
                f"CREATE FUNCTION public.f() RETURNS bigint LANGUAGE sql SECURITY DEFINER AS $${statement}$$;"
                f"ALTER FUNCTION public.f OWNER TO {role}"
            )
            statement = "SELECT public.f()"
        try:
            connection.execute(statement)
        except psycopg.errors.InsufficientPrivilege as error:
            assert SECRET not in str(error)
            return False
        return True


def test_every_public_function_on_a_topic_has_a_case(connection):
    functions = connection.execute(
        "SELECT proname FROM pg_proc WHERE pronamespace = 'pgcursus'::regnamespace"
        " AND proargnames[1:pronargs] && '{topic,receipt,receipts,bucket,store,upload}'"
    )
    assert {name for [name] in functions} == {*CALLS, *ADMINISTRATIVE_CALLS, *WITHOUT_CASE}


def entry_for(right, call):
    if right["resource"] == "group":
        return Entry("group", "new" if "'new'" in call else "q", "literal", right["acl_operation"])
    name = right["acl_name_prefix"] + ("open-events" if "-events" in call else "open")
    return Entry("topic", name, "literal", right["acl_operation"])


@pytest.mark.parametrize("via", ["role", "function"])
@pytest.mark.parametrize("function", CALLS)
def test_a_function_needs_exactly_the_right_in_the_table(connection, function, via):
    operation, arguments = CALLS[function]
    call, rights = f"{function}({arguments})", rights_table.operations()[operation]["rights"]
    is_allowed = functools.partial(attempt, connection, call, via=via)
    needed = [entry_for(right, call) for right in rights]
    if (function, via) == ("pending_records", "function"):  # the records may be the other role's
        reads = [entry._replace(operation="read") for entry in needed]
        assert [is_allowed(entries=entries) for entries in (needed, reads, needed + reads)] == [False, False, True]
        return

    assert not is_allowed(is_member=False, entries=needed)
    assert is_allowed()
    for right, literal in zip(rights, needed):
        rest = [entry for entry in needed if entry != literal]
        prefixed = literal._replace(name=literal.name[:-1] or literal.name, pattern="prefixed")
        for entries in ([], [prefixed._replace(name="other")]):
            assert not is_allowed(requires_acls=True, entries=rest + entries)
        for entry in (literal, prefixed):
            assert is_allowed(requires_acls=True, entries=rest + [entry])
        others = [literal._replace(operation=other) for other in rights_table.other_acl_operations(literal.operation)]
        denied = [literal._replace(operation="all"), prefixed._replace(permission="deny")]
        for entries, requires_acls in itertools.product((others, denied), (False, True)):
            assert not is_allowed(requires_acls=requires_acls, entries=rest + entries)
        if right["resource"] == "topic":
            for role in ("reads", "writes", "tester"):
                assert is_allowed("closed", role) == (role == right["policy"] + "s"), role


@pytest.mark.parametrize("function", ADMINISTRATIVE_CALLS)
def test_no_acl_grants_an_administrative_function(connection, function):
    entries = [Entry(resource, "*", "literal", "all") for resource in ("topic", "group", "cluster")]
    assert not attempt(connection, f"{function}({ADMINISTRATIVE_CALLS[function]})", entries=entries)
