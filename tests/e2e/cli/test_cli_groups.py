"""The CLI as a consumer group member and as a worker, and the `group` commands."""

import json
import resource
import signal
import socketserver
import subprocess
import threading
import types

import pytest

import crs2client as crs2
from cli_command import ENVIRONMENT, EXIT_TIMEOUT, command_line, run
from crs2_consumer import Consumer, fill, remove_records
from harness import SLOWNESS, sql, wait_until

pytestmark = pytest.mark.gate


@pytest.fixture
def member(broker, start):
    """member(group, topic) runs `consume -g` in the background."""
    return lambda group, topic: start(broker.listen, "consume", topic, "-g", group)


def lines(member):
    return member.out.read_text().splitlines()


def members_of(client, group):
    return client.call("GROUP_STATUS", group=group).json["members"] if group in client.call("LIST_GROUPS").text else []


def test_group_names_that_contain_commas_are_listed_intact(broker, client, topic, new_name):
    stem = new_name()
    names = [f"{stem}{end}" for end in ("", ",b", ",b,d", ",c")]
    for name in names:
        client.call("REGISTER_GROUP", group=name, topic=topic)
    status, out, _ = run(broker, "group", "list")
    assert status == 0 and [line for line in out.splitlines() if stem in line] == names


def test_consuming_as_a_member_commits_the_printed_records(broker, client, topic, new_name):
    group = new_name()
    run(broker, "produce", topic, data=b"".join(b"%d\n" % n for n in range(10)))
    status, out, errors = run(broker, "consume", topic, "-g", group, "-n", 4)
    assert (status, out) == (0, "0\n1\n2\n3\n"), errors
    assert "joined" in errors
    assert client.call("FETCH_OFFSET", topic=topic, partition=0, group=group).ok_fields["offset"] == "4"
    assert client.call("GROUP_STATUS", group=group).json["member_count"] == 0, "the member leaves on exit"
    assert run(broker, "-q", "consume", topic, "-g", group, "-e")[:2] == (0, "4\n5\n6\n7\n8\n9\n")
    assert run(broker, "consume", topic, "-g", group, "-e")[:2] == (0, "")
    assert run(broker, "consume", topic, "-g", new_name(), "-o", "latest", "-e")[:2] == (0, "")
    assert run(broker, "consume", topic, "-g", group, "-p", 0)[0] == 2
    assert run(broker, "consume", "no-such-topic", "-g", group)[0] == 1


@pytest.mark.slow
def test_members_rebalance_when_one_joins_or_leaves(broker, client, make_topic, member, new_name):
    topic, group = make_topic(partitions=4), new_name()
    first = member(group, topic)
    wait_until(lambda: len(members_of(client, group)) == 1, within=10 * SLOWNESS, what="the first member")
    for number in range(8):
        client.publish(topic, b"a%d" % number, number % 4)
    wait_until(lambda: len(lines(first)) == 8, within=15 * SLOWNESS, what="the first records")
    second = member(group, topic)
    wait_until(lambda: len(members_of(client, group)) == 2, within=10 * SLOWNESS, what="the second member")
    # The first member sees the rebalance at its next heartbeat. Until then it may print records that it cannot commit.
    wait_until(
        lambda: first.errors.read_text().count("rebalanced") == 1,
        within=10 * SLOWNESS,
        what="the rebalance after the join",
    )
    for number in range(8):
        client.publish(topic, b"b%d" % number, number % 4)
    wait_until(lambda: len(lines(first)) + len(lines(second)) >= 16, within=15 * SLOWNESS, what="all records")
    assert sorted(lines(first) + lines(second)) == sorted(
        [f"a{n}" for n in range(8)] + [f"b{n}" for n in range(8)]
    ), "each record is printed once"
    assert len(lines(second)) == 4
    assert second.end()[0] == 0
    wait_until(lambda: len(members_of(client, group)) == 1, within=10 * SLOWNESS, what="the departure")
    wait_until(
        lambda: first.errors.read_text().count("rebalanced") == 2,
        within=10 * SLOWNESS,
        what="the rebalance after the leave",
    )
    for number in range(4):
        client.publish(topic, b"c%d" % number, number)
    wait_until(lambda: len(lines(first)) == 8 + 4 + 4, within=15 * SLOWNESS, what="the records of all partitions")
    first.process.send_signal(signal.SIGINT)
    status, errors = first.end(terminate=False)
    assert status == 0 and "rebalanced" in errors
    offsets = [client.call("FETCH_OFFSET", topic=topic, partition=p, group=group).ok_fields["offset"] for p in range(4)]
    assert offsets == ["5"] * 4


def test_group_list_describe_and_offsets_print_tables(broker, client, make_topic, new_name):
    group = new_name()
    a, b = f"{group}-a", f"{group}-b"  # the tables are in order of name
    client.call("CREATE", topic=a, partitions=2)
    client.call("CREATE", topic=b, partitions=1)
    client.call("REGISTER_GROUP", group=group, topics=f"{a},{b}")
    out = run(broker, "group", "describe", group)[1]
    assert "Empty" in out and "0001" not in out
    joined = client.call("JOIN_GROUP", group=group, member="m").ok_fields
    for number in range(5):
        client.publish(a, b"x")
    client.call("COMMIT_OFFSET", topic=a, partition=0, offset=2, group=group, member=joined["member"], generation=1)
    assert group in run(broker, "group", "list")[1].splitlines()
    status, out, _ = run(broker, "group", "offsets", group)
    rows = [line.split() for line in out.splitlines()]
    assert status == 0
    assert rows == [
        ["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER"],
        [a, "0", "2", "5", "3", joined["member"]],
        [a, "1", "-", "0", "0", joined["member"]],
        [b, "0", "-", "0", "0", joined["member"]],
    ]
    assert len(run(broker, "group", "offsets", group, b)[1].splitlines()) == 2
    status, out, _ = run(broker, "group", "describe", group)
    assert status == 0 and f"{a}:0,1" in out and f"{b}:0" in out and joined["member"] in out and "Stable" in out
    assert run(broker, "group", "offsets", group, make_topic())[0] == 1
    assert run(broker, "group", "describe", "nope")[0] == 1
    assert 'invalid group type "kafka"' in run(broker, "group", "list", "--type", "kafka")[2]


def test_seek_resets_offsets_and_delete_requires_an_empty_group(broker, client, topic, new_name, member):
    group = new_name()
    for number in range(3):
        client.publish(topic, f"{number}")
    running = member(group, topic)
    wait_until(lambda: "3" in run(broker, "group", "offsets", group)[1].split()[8:9], every=0.2, what="the commit")

    def seek(*options):
        return run(broker, "group", "seek", group, topic, *options)

    status, out, _ = seek("--to", "1", "--dry-run")
    assert (status, out.splitlines()[1].split()) == (0, [topic, "0", "3", "1", "3", "2", "0"])
    status, out, errors = seek("--to", "1")
    assert (status, out) == (1, "") and "has active members" in errors
    assert seek("--to", "soon")[0] == 2
    assert seek("--to", "1", "-p", "0", "--force")[0] == 0
    wait_until(lambda: lines(running) == ["0", "1", "2", "1", "2"], within=20 * SLOWNESS, what="the replayed records")
    delete = ("group", "delete", group)
    status, _, errors = run(broker, *delete)
    assert status == 1 and f'group "{group}" has active members' in errors
    assert running.end()[0] == 0
    assert run(broker, *delete)[:2] == (0, f"Deleted group {group}.\n")
    assert f'group "{group}" does not exist' in run(broker, *delete)[2]


def test_seek_moves_all_topics_or_none(broker, client, make_topic, new_name):
    a, b, group = *sorted([make_topic(), make_topic()]), new_name()
    client.call("REGISTER_GROUP", group=group, topics=f"{a},{b}")
    for topic in (a, a, b):
        client.publish(topic, b"x")

    def offsets():
        return [line.split()[2] for line in run(broker, "group", "offsets", group)[1].splitlines()[1:]]

    status, _, errors = run(broker, "group", "seek", group, "--to", "2")
    assert (status, offsets()) == (1, ["-", "-"]) and "out of range" in errors
    assert (run(broker, "group", "seek", group, "--to", "latest")[0], offsets()) == (0, ["2", "1"])


@pytest.mark.slow
def test_group_list_reads_all_pages(start_broker, database):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('t')")
    sql(database, "SELECT pgcursus.commit_offset('g' || n, 't', 0, 0) FROM generate_series(1000, 2001) n")
    assert run(broker, "group", "list")[1].split() == [f"g{n}" for n in range(1000, 2002)]


# ---- workers commit an offset only after its record has been processed -----------------------------


@pytest.fixture
def jobs(broker, topic, new_name):
    """A topic with the jobs 0 to 9, and a group that has committed nothing."""
    assert run(broker, "produce", topic, data=b"".join(b"%d\n" % n for n in range(10)))[0] == 0
    return topic, new_name()


def committed(client, topic, group):
    return int(client.call("FETCH_OFFSET", topic=topic, partition=0, group=group).ok_fields["offset"])


def worker(broker, jobs, *options, **more):
    topic, group = jobs
    return subprocess.Popen(
        command_line(broker.listen, "consume", topic, "-g", group, *options), env=ENVIRONMENT, **more
    )


def test_records_not_yet_read_from_the_pipe_are_not_committed(broker, client, jobs):
    process = worker(broker, jobs, "-e", stdout=subprocess.PIPE, bufsize=0)
    assert process.stdout.read(4) == b"0\n1\n"
    wait_until(lambda: committed(client, *jobs) == 2, what="the commit of the records read")
    process.stdout.close()
    assert process.wait(EXIT_TIMEOUT) == 0
    assert committed(client, *jobs) == 2
    process = worker(broker, jobs, "-e", stdout=subprocess.PIPE, bufsize=0)
    assert process.stdout.read(100) == b"2\n3\n4\n5\n6\n7\n8\n9\n"
    assert process.wait(EXIT_TIMEOUT) == 0, "the worker exits once all records are read"
    assert committed(client, *jobs) == 10


def test_a_worker_acknowledges_each_record(broker, client, jobs):
    process = worker(broker, jobs, "--ack", "--json", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    for number in range(3):
        assert json.loads(process.stdout.readline())["payload"] == str(number)
    process.stdin.write(b"\n\n")
    process.stdin.flush()
    wait_until(lambda: committed(client, *jobs) == 2, what="the commit of the acknowledged records")
    process.stdin.close()
    process.stdout.read()
    assert process.wait(EXIT_TIMEOUT) == 0
    assert committed(client, *jobs) == 2


def test_exec_commits_successful_records_and_stops_at_a_failure(broker, client, jobs):
    topic, group = jobs
    command = 'read n; echo "$PGCURSUS_PARTITION/$PGCURSUS_OFFSET=$n"; test $n != 4'
    status, out, errors = run(broker, "consume", topic, "-g", group, "--attempts", 2, "--exec", command)
    assert (status, out.split()) == (1, ["0/0=0", "0/1=1", "0/2=2", "0/3=3", "0/4=4", "0/4=4"])
    assert f"the command failed for partition 0, offset 4 of {topic} (exit status 1), 2 times" in errors
    assert committed(client, *jobs) == 4
    status, out, _ = run(broker, "consume", topic, "-g", group, "-e", "--exec", "cat")
    assert (status, out.split()) == (0, ["4", "5", "6", "7", "8", "9"])
    assert committed(client, *jobs) == 10


@pytest.mark.slow
def test_a_record_is_not_committed_if_its_command_cannot_start(broker, client, jobs):
    problems, expected = "", "cannot buffer the record for --exec"
    # One of these limits allows the connections but not the record's file. Which opens first can vary.
    for files in [*range(4, 9)] * 4:
        if expected in problems:
            break
        process = worker(
            broker,
            jobs,
            "--retry-ms",
            "100",
            "--attempts",
            "1",
            "--exec",
            "exit 1",
            stderr=subprocess.PIPE,
            preexec_fn=lambda files=files: resource.setrlimit(resource.RLIMIT_NOFILE, (files, files)),
        )
        problems += process.communicate(timeout=EXIT_TIMEOUT)[1].decode()
        assert committed(client, *jobs) == 0
    assert expected in problems


def test_sigterm_waits_for_the_running_command(broker, client, jobs, tmp_path):
    process = worker(
        broker, jobs, "--exec", f"touch {tmp_path}/begun; until test -e {tmp_path}/go; do sleep 0.01; done"
    )
    wait_until((tmp_path / "begun").exists, what="the command")
    process.send_signal(signal.SIGTERM)
    assert committed(client, *jobs) == 0
    (tmp_path / "go").touch()
    assert process.wait(EXIT_TIMEOUT) == 0
    assert committed(client, *jobs) == 1


@pytest.mark.slow
def test_a_worker_blocked_on_its_output_keeps_its_membership(broker, client, topic, new_name):
    """The worker sends heartbeats while the pipe is full."""
    group = new_name()
    run(broker, "produce", topic, data=b"%0100d\n" % 1 * 5000)
    process = worker(broker, (topic, group), stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def last_heartbeat():
        return client.call("GROUP_STATUS", group=group).json["members"][0]["last_heartbeat"]

    assert process.stdout.readline()
    joined = last_heartbeat()
    wait_until(lambda: last_heartbeat() != joined, what="a heartbeat")
    process.terminate()
    process.stdout.close()
    assert process.stderr.read().count(b"joined") == 1 and process.wait(EXIT_TIMEOUT) == 0
    process.stderr.close()


def test_a_member_reads_all_of_its_partitions(broker, make_topic, new_name):
    topic = make_topic(partitions=3)
    with broker.client() as client:
        for partition in range(3):
            client.publish(topic, str(partition), partition)
    status, out, errors = run(broker, "consume", topic, "-g", new_name(), "-e")
    assert (status, sorted(out.split())) == (0, ["0", "1", "2"]), errors


@pytest.mark.parametrize("assigned", ["[0;1]", "[0,1", "[0,]", "[0 x]", ""])
def test_an_assignment_that_cannot_be_parsed_is_an_error(broker, topic, assigned):
    class Relay(socketserver.StreamRequestHandler):
        def handle(self):
            with broker.client(handshake=False) as upstream:
                while header := self.rfile.read(crs2.HEADER.size):
                    *_, length, _, _ = crs2.HEADER.unpack(header)
                    upstream.send_raw(header + self.rfile.read(length))
                    frame = upstream.recv()
                    payload = frame.payload.replace(b"assignments=[0]", f"assignments={assigned}".encode())
                    self.wfile.write(
                        crs2.encode_frame(frame.kind, frame.command, frame.status, frame.request_id, payload)
                    )

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        relay = types.SimpleNamespace(listen="%s:%d" % server.server_address)
        status, _, errors = run(relay, "consume", topic, "-g", topic, "-e")
        server.shutdown()
    assert status == 2 and "no valid assignment" in errors


def test_a_member_that_retention_has_passed_reports_the_gap_and_resumes(broker, client, topic):
    fill(client, topic, 5)
    earlier = Consumer(client, topic, topic)
    earlier.commit(0, 1)
    client.call("LEAVE_GROUP", **earlier.fields())
    remove_records(broker, topic, 3)
    status, out, errors = run(broker, "consume", topic, "-g", topic, "-e")
    assert (status, len(out.split())) == (0, 2), errors
    assert "records 1 to 2 were deleted" in errors
    assert client.call("FETCH_OFFSET", topic=topic, partition=0, group=topic).text == "OK offset=5"
