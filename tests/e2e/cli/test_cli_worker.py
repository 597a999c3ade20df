"""`consume -g` as a worker: an offset is committed only after its record has been processed."""

import json
import resource
import signal
import subprocess

import pytest

from cli_command import ENVIRONMENT, EXIT_TIMEOUT, command_line, run
from harness import wait_until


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
    problems = ""
    for files in range(4, 9):  # one of these limits allows the connection but not the record's file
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
    assert "cannot buffer the record for --exec" in problems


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
