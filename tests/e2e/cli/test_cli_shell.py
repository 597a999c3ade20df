"""CLI contexts, shell completion, `top` and `cluster`."""

import contextlib
import json
import os
import subprocess

import pytest

import kafka_wire
from cli_command import EXIT_TIMEOUT, GENEROUS_TIMEOUT, completions
from harness import CLI, SqlSession, wait_until

pytestmark = pytest.mark.gate


@pytest.fixture
def shell(broker, tmp_path):
    """shell("topic", "list", NAME=value) runs the CLI with a private home directory and no default options."""
    kept = {k: v for k, v in os.environ.items() if not k.startswith(("PGCURSUS_", "XDG_"))} | {"HOME": str(tmp_path)}

    def run(*arguments, **environment):
        timeout = () if arguments[0] in ("context", "completion") else GENEROUS_TIMEOUT
        command = [CLI, *timeout, *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=EXIT_TIMEOUT, env=kept | environment)
        return done.returncode, done.stdout, done.stderr

    run.environment = kept
    return run


def test_context_list_hides_the_database_password(shell):
    for database in "host=db password=hush", "postgresql://ann:hush@db/x", "postgresql://db?password=hush", "=hush":
        assert shell("context", "add", "secret", "--database", database)[0] == 0
        status, output, _ = shell("context", "list")
        assert status == 0 and "***" in output and "hush" not in output


def test_a_context_with_an_unknown_key_is_rejected(shell, broker, tmp_path):
    file = tmp_path / ".config/pgcursus/contexts.json"
    file.parent.mkdir(parents=True)
    file.write_text(json.dumps({"current": "old", "contexts": {"old": {"broker": broker.listen, "token": "secret"}}}))
    status, _, errors = shell("ping")
    assert status == 2 and f'unknown key "token" in context old of {file}. Did you mean password?' in errors
    assert shell("context", "remove", "old")[0] == 0


def test_a_context_stores_a_broker_address_and_credentials(shell, broker, second_broker, tmp_path):
    (tmp_path / "token").write_text("secret\n")
    assert shell("context", "add", "here", "-b", broker.listen)[0] == 0
    assert (
        shell(
            "context",
            "add",
            "there",
            "-b",
            second_broker.listen,
            "--user",
            "ann",
            "--password-file",
            f"{tmp_path}/token",
        )[0]
        == 0
    )
    file = tmp_path / ".config/pgcursus/contexts.json"
    assert file.stat().st_mode & 0o777 == 0o600 and "secret" not in file.read_text()
    rows = [json.loads(line) for line in shell("context", "list", "--json")[1].splitlines()]
    assert [(row["context"], row["in_use"], row["user"]) for row in rows] == [
        ("here", True, ""),
        ("there", False, "ann"),
    ]

    def address(*options, **environment):
        return json.loads(shell(*options, "ping", "--json", **environment)[1])["broker"]

    assert address() == broker.listen
    assert address(PGCURSUS_BROKER=second_broker.listen) == second_broker.listen
    assert shell("context", "use", "there")[0] == 0
    assert "invalid user name or password" in shell("ping")[2], "the context supplies the user"
    assert (
        address("-b", second_broker.listen) == second_broker.listen
    ), "an explicit address does not use the context's user"
    assert address("--context", "here") == broker.listen
    assert "context her does not exist. Did you mean here?" in shell("--context", "her", "ping")[2]
    assert shell("context", "remove", "here", "there")[0] == 0 and shell("context", "list", "--json")[1] == ""


def test_shell_completion_offers_commands_options_topics_and_groups(shell, broker, topic, client, new_name):
    group = new_name()
    client.call("REGISTER_GROUP", group=group, topic=topic)

    def complete(*words):
        return completions(broker, *words)

    assert complete("to") == ["topic", "top"]
    assert complete("topic", "de") == ["describe", "delete"]
    assert complete("topic", "describe", "--js") == ["--json"]
    assert complete("consume", topic, "--ex") == ["--exec", "--exit-at-end"]
    assert complete("consume", topic[:-1]) == [topic]
    assert complete("consume", topic, "-g", group[:-1]) == [group]
    assert complete("group", "offsets", group, topic[:-1]) == [topic]
    assert complete("-b", broker.listen, "topic", "describe", topic[:-1]) == [topic]
    script = 'PATH={}:$PATH; source <(pgcursus completion bash); COMP_LINE="pgcursus -b {} consume {}"; COMP_POINT=${{#COMP_LINE}}; '
    bash = ["bash", "-c", script.format(CLI.parent, broker.listen, topic[:-1]) + '_pgcursus; echo "${COMPREPLY[@]}"']
    assert wait_until(lambda: subprocess.check_output(bash, text=True, env=shell.environment).split()) == [topic]


@pytest.mark.slow
def test_top_and_cluster_report_brokers_topics_and_lock_holders(shell, broker, shared, topic, client):
    client.publish(topic, "x")
    options = ["-b", broker.listen, "--json"]

    def shows_all_connections():
        seen = json.loads(shell(*options, "top", "--once", "--interval-ms", "100")[1])
        assert {"topic": topic, "partitions": 1, "published": 1, "rate": 0} in seen["topics"]
        return any(
            target["address"] == broker.listen and target["alive"] and target["db_connections"] >= 4
            for target in seen["brokers"]
        )

    wait_until(shows_all_connections, what="the broker's connections to PostgreSQL")
    with SqlSession(shared.dsn) as session:
        session.run(f"BEGIN; SELECT pgcursus.publish_now('{topic}', NULL, 'x'); SELECT pg_sleep(1.1)")
        status, out, errors = shell(*options, "cluster")
        session.run("ROLLBACK")
    assert status == 1 and "psql has held the lock on partition 0" in errors
    assert json.loads(out.splitlines()[0])["alive"]


@pytest.mark.slow
def test_names_that_other_clients_chose_cannot_control_the_terminal_or_the_shell(start_broker, database, shell):
    broker = start_broker(database)
    escapes, command = "a\x1b]0;title\x07\x9b2J", "b$(touch x) ;id"
    assert shell("-b", broker.listen, "topic", "create", "t")[0] == 0
    with contextlib.closing(kafka_wire.Client(broker.listen)) as kafka:
        for group in escapes, command:
            joining = dict(group_id=group, member_id=escapes * 2, subscribed_topic_names=["t"])
            assert kafka.call("share_group_heartbeat", 1, **joining)["error_code"] == 0
    for words in (
        ["group", "list"],
        ["group", "list", "-l"],
        ["group", "offsets", escapes],
        ["group", "describe", escapes + "x"],
        ["top", "--once"],
    ):
        text = "".join(shell(*words, PGCURSUS_BROKER=broker.listen)[1:])
        assert text and not set(text) & set("\x1b\x07\x9b"), words
    script = f"""PATH={CLI.parent}:$PATH; source <(pgcursus completion bash)
        COMP_LINE="pgcursus -b {broker.listen} group describe b"; COMP_POINT=${{#COMP_LINE}}
        _pgcursus; eval "printf '[%s]' ${{COMPREPLY[0]}}" """
    options = dict(capture_output=True, text=True, env=shell.environment, cwd=shell.environment["HOME"])
    # Completion gives up on a slow broker.
    assert wait_until(lambda: subprocess.run(["bash", "-c", script], **options).stdout.strip("[]")) == command
