"""The management API's routes for jobs. test_cli_queues.py covers what the CLI can request."""

import pytest

import srwv_wire
from api_client import Api
from cli_command import run
from harness import sql, wait_until

pytestmark = pytest.mark.slow


def fail_jobs(broker, queue, topic, count):
    """Dead-letters new jobs, whose IDs are -1, -100001 and so on, and returns the path of their routes."""
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', 'secret') FROM generate_series(1, {count})")
    sql(broker.dsn, f"SELECT pgcursus.reject(receipt, reason => 'bad') FROM pgcursus.take('{queue}', '{topic}', 100)")
    path = f"/queues/{queue}/topics/{topic}"
    wait_until(lambda: len(Api(broker).get(f"{path}/dead-letters")["dead_letters"]) == count, what="the dead letters")
    return path


def test_invalid_ids_never_select_all_dead_letters(broker, topic, new_name):
    api, path = Api(broker), fail_jobs(broker, new_name(), topic, 2)
    for action in ("discard", "cancel", "retry"):
        for ids in (None, [], "", -1, "[-1]", {}, [None], [1.5], ["1,2"], [""], [[-1]], [2**63], [-1] * 101):
            status, response = api.post(f"{path}/{action}", {"ids": ids})
            assert (status, response["error"]) == (400, "invalid_parameter"), (action, ids)
        assert api.post(f"{path}/{action}?ids=-1", None)[0] == 400
        assert api.post(f"{path}/{action}", {"id": [-1]})[0] == 400
    for body in ({"id": -1}, {"all": False}, {"all": True, "ids": [-1]}, {"all": True, "ids": None}):
        assert api.post(f"{path}/discard", body)[0] == 400, body
    for body in ({"all": True, "page": "log:0:0"}, {"task": "x", "page": "?"}, {"all": True, "state": "done"}):
        assert api.post(f"{path}/discard", body)[0] == 400, body
    status, response = api.post(f"{path}/discard", {"ids": [-1, "-100001"]})
    assert (status, response["changed"], response["next_page"]) == (200, 2, None)


def test_a_retry_needs_the_dead_letter_topic_only_for_dead_jobs(broker, topic, new_name):
    api, path = Api(broker), fail_jobs(broker, new_name(), topic, 1)
    assert api.request("PATCH", f"/api/v1/topics/{topic}.dlq", {"auth_policy": "deny_read"})[0] < 300
    for body in {"ids": [5]}, {"ids": [-1], "state": "retrying"}, {"all": True}:
        assert api.post(f"{path}/retry", body)[0] == 200, body
    for body in {"ids": [5, -1]}, {"all": True, "state": "dead"}, {"all": True, "page": "letters:"}:
        assert api.post(f"{path}/retry", body)[0] == 403, body
    assert api.get(f"{path}/jobs/-1")["state"] == "dead"


@pytest.mark.parametrize("action", ["cancel", "discard"])
@pytest.mark.parametrize("policy, state", [("open", "appended"), ("deny_write", "duplicate")])
def test_only_a_writer_releases_an_idempotency_key(broker, topic, new_name, action, policy, state):
    def publish():
        [[job]] = sql(broker.dsn, f"SELECT pgcursus.publish('{topic}', 'k', 'v', idempotency_key => 'once')")
        status = f"SELECT state FROM pgcursus.publish_status('{topic}', {job}) WHERE state IN ('appended', 'duplicate')"
        return job, wait_until(lambda: sql(broker.dsn, status), what="the relay")[0][0]

    api, queue = Api(broker), new_name()
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}')")
    job, _ = publish()
    if action == "discard":
        sql(broker.dsn, f"SELECT pgcursus.reject(receipt) FROM pgcursus.take('{queue}', '{topic}')")
    assert api.request("PATCH", f"/api/v1/topics/{topic}", {"auth_policy": policy})[0] < 300
    assert api.post(f"/queues/{queue}/topics/{topic}/{action}", {"ids": [job]})[0] == 200
    assert api.request("PATCH", f"/api/v1/topics/{topic}", {"auth_policy": "open"})[0] < 300
    assert publish()[1] == state


def test_a_job_shows_its_dead_letter_only_to_a_reader_of_that_topic(broker, topic, new_name):
    api, path = Api(broker), fail_jobs(broker, new_name(), topic, 1)
    with srwv_wire.Client(broker.listen) as client:
        client.call("delete_records", topic=topic, before_offset=1)
    job = api.get(f"{path}/jobs/-1")
    assert (job["state"], job["error"], job["payload"], job["headers"]) == ("dead", "bad", "secret", None)
    assert api.request("PATCH", f"/api/v1/topics/{topic}.dlq", {"auth_policy": "deny_read"})[0] < 300
    job = api.get(f"{path}/jobs/-1")
    assert (job["state"], job["payload"], job["timestamp"]) == ("dead", None, None)


def test_dead_letters_are_on_the_overview_and_among_the_findings_of_the_doctor(start_broker, database):
    broker = start_broker(database)
    for number in range(1, 7):
        sql(database, f"SELECT pgcursus.create_topic('t{number}', 1)")
        fail_jobs(broker, f"q{number}", f"t{number}", number)
    queues = [{"group": f"q{n}", "dead_letters": n, "has_more_dead_letters": False} for n in (6, 5, 4, 3, 2)]
    expected = {"total_queues": 6, "queues": queues}
    wait_until(lambda: Api(broker).get("/overview").get("dead_letters") == expected, every=0.2, what="the overview")
    message = "Queues with dead letters: q1 (1), q2 (2), q3 (3), q4 (4), q5 (5) and 1 more."
    assert message in [warning["message"] for warning in Api(broker).get("/overview")["warnings"]]
    assert message in [finding["message"] for finding in Api(broker).get("/checks")["findings"]]
    sql(database, 'SELECT pgcursus.discard("group", topic, ARRAY[id]) FROM pgcursus.dead_letters')
    wait_until(lambda: Api(broker).get("/overview")["dead_letters"]["total_queues"] == 0, every=0.2)
    assert "dead_letters" not in run(broker, "doctor")[1]


def test_a_group_is_unattended_if_records_wait_and_it_has_made_no_progress(database):
    unattended = 'SELECT "group" FROM pgcursus_internal.group_lag_stats(10) WHERE is_unattended'
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    sql(database, "SELECT pgcursus.publish_now('t', payload => 'job') FROM generate_series(1, 3)")
    sql(database, "SELECT pgcursus.consume('reader', 't', max_records => 1)")
    sql(database, "SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('stopped', 't', 1)")
    sql(database, "SELECT pgcursus.take('working', 't', 1)")
    assert sql(database, unattended) == []
    sql(database, "UPDATE pgcursus_internal.offset_commits SET committed_at = now() - interval '3 minutes'")
    sql(database, "UPDATE pgcursus_internal.queue_positions SET moved_at = now() - interval '3 minutes'")
    assert sql(database, unattended) == [["reader"], ["stopped"]]
