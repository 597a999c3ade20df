"""The pages of work queues, jobs and schedules."""

import contextlib

import pytest
from selenium.webdriver.common.keys import Keys

import share_consumer
import srwv_wire
from credentials import set_user
from harness import DUE_TIMES_CHANGED, ROOT, sql, wait_until
from python_project import Project

pytestmark = pytest.mark.slow

FIRST_ID = 2**53 + 1  # JavaScript would round it and every second one after it
TAKE = "FROM pgcursus.take('mailers', 'mails', {})"


@pytest.fixture
def mailers(start_broker, database):
    """A broker with a queue of 40 waiting jobs, whose IDs start at FIRST_ID."""
    sql(
        database,
        f"""SELECT setval('pgcursus_internal.outbox_records_id_seq', {FIRST_ID}, false);
            SELECT pgcursus.create_topic('mails', 1);
            SELECT pgcursus.configure_queue('mailers', lease => '10 minutes', topic => 'mails');
            SELECT pgcursus.publish('mails', 'key-' || n, event_type => 'welcome', headers => '{{"trace-id": "5fe1"}}',
                     payload => jsonb_build_object('to', format('user%s@example.com', n), 'body', '<b>hello</b>'))
              FROM generate_series(0, 39) n""",
    )
    broker = start_broker(database)
    wait_until(lambda: sql(database, "SELECT sum(end_offset) FROM pgcursus.partitions") == [["40"]], what="the jobs")
    return broker


def publish(broker, task, count, topic="mails"):
    call = f"pgcursus.publish_now('{topic}', payload => '{task}-' || n, event_type => '{task}')"
    sql(broker.dsn, f"SELECT count({call}) FROM generate_series(1, {count}) n")


def reject(broker, count, topic="mails"):
    """Lets the next jobs die, and waits for their dead letters."""
    error = "'550 mailbox <user' || \"offset\" || '> is unavailable'"
    for done in range(0, count, 200):
        take = f"pgcursus.take('mailers', '{topic}', {min(count - done, 200)})"
        sql(broker.dsn, f"SELECT count(pgcursus.reject(receipt, reason => {error})) FROM {take}")
    pending = "SELECT count(*) FROM pgcursus.dead_letters WHERE dead_letter_offset IS NULL"
    wait_until(lambda: sql(broker.dsn, pending) == [["0"]], what="the dead letters")


def states(broker, *numbers):
    calls = ", ".join(f"(pgcursus.job_status('mailers', 'mails', {FIRST_ID + n})).state" for n in numbers)
    return sql(broker.dsn, f"SELECT {calls}")[0]


def tasks_in(broker, view):
    """The number of jobs of each task."""
    return {task: int(n) for task, n in sql(broker.dsn, f"SELECT event_type, count(*) FROM pgcursus.{view} GROUP BY 1")}


def select(browser, *numbers):
    for number in numbers:
        browser.click(f"Select job {FIRST_ID + number}")


def ticks(browser):
    return browser.run("return document.querySelectorAll('.jobs input:checked').length")


def confirm(browser, button, confirmation):
    browser.open_dialog(button)
    browser.click(confirmation)
    wait_until(lambda: not browser.texts("dialog[open]"), what="the end of the dialog")


def test_the_empty_pages_say_how_to_start(browser, start_broker, database):
    browser.open(start_broker(database), "queues")
    browser.see("No work queues yet")
    browser.check_page("queues-empty")
    browser.click("Schedules")
    browser.see("No schedules yet")
    browser.check_page("schedules-empty")


def test_a_list_shows_only_the_first_line_of_an_error(browser, mailers):
    error = r"E'ValueError: no address\nTraceback (most recent call last):'"
    sql(mailers.dsn, f"SELECT pgcursus.reject(receipt, reason => {error}) FROM pgcursus.take('mailers', 'mails', 1)")
    browser.open(mailers)
    browser.see("mailers (1)")
    browser.click("mailers")
    browser.see("Dead jobs", "ValueError: no address")
    browser.see_no("Traceback")


def test_dead_letters_are_on_the_overview_until_they_are_retried_or_discarded(browser, mailers):
    reject(mailers, 27)
    browser.open(mailers)
    browser.see("1 queue has dead letters", "mailers (27)")
    browser.click("mailers")
    browser.see("Dead jobs", "550 mailbox <user26> is unavailable", "<b>hello</b>")
    browser.click("Older")
    select(browser, 0)
    browser.see("1 selected")
    browser.check_page("queue-dead")
    confirm(browser, "Discard selected", "Discard 1 job")
    browser.see("1 job discarded", "Dead\n26")
    browser.click("Newer")
    select(browser, 2, 4)
    confirm(browser, "Retry selected", "Retry 2 jobs")
    browser.see("2 jobs returned to the queue", "Dead\n24")
    assert states(mailers, 0, 1, 2, 3, 4) == ["cancelled", "dead", "waiting", "dead", "waiting"]
    confirm(browser, "Retry all", "Retry 24 dead jobs")
    browser.see("24 jobs returned to the queue", "No job is dead")
    assert tasks_in(mailers, "jobs") == {"welcome": 39}
    browser.click("Waiting")
    browser.see("Waiting jobs", "retried")
    browser.click("Overview")
    browser.see("fsync is off")
    wait_until(lambda: "dead letters" not in browser.text(), what="new statistics")


@pytest.mark.parametrize("state, verb, shown", [("dead", "Discard", 25), ("waiting", "Cancel", 40)])
def test_an_action_changes_exactly_the_ticked_jobs(browser, mailers, state, verb, shown):
    reject(mailers, 30 if state == "dead" else 0)
    browser.open(mailers, "queues/mailers?task=welcome")
    browser.click("Select all")
    assert ticks(browser) == shown + 1
    browser.click("Select all")
    assert ticks(browser) == 0
    select(browser, 10, 11, 12, 13, 11)
    assert ticks(browser) == 3
    assert all("selected" in text for text in browser.texts(".jobs header button:enabled"))
    confirm(browser, f"{verb} selected", f"{verb} 3 jobs")
    assert states(mailers, 9, 10, 11, 12, 13, 14) == [state, "cancelled", state, "cancelled", "cancelled", state]
    assert ticks(browser) == 0

    browser.see_no(str(FIRST_ID + 10))
    browser.click("Select all")
    select(browser, 20, 20)
    count = 25 if state == "dead" else 37
    confirm(browser, f"{verb} selected", f"{verb} {count} jobs")
    assert ticks(browser) == 0
    assert tasks_in(mailers, "dead_letters" if state == "dead" else "jobs") == (
        {"welcome": 2} if state == "dead" else {}
    )


@pytest.mark.parametrize("task", ["", "welcome"])
def test_a_job_that_dies_after_the_dialog_has_counted_is_not_discarded(browser, mailers, task):
    reject(mailers, 3)
    browser.open(mailers, f"queues/mailers?task={task}")
    browser.open_dialog("Discard all")
    browser.see("Discard 3 dead jobs of queue mailers?", "after this count are not included")
    reject(mailers, 2)
    browser.see("Dead\n5")  # the page behind the dialog has been reloaded
    browser.click("Discard 3")
    browser.see("3 jobs discarded.", "Dead\n2")
    assert states(mailers, 0, 1, 2, 3, 4) == ["cancelled"] * 3 + ["dead"] * 2


def test_more_dead_jobs_are_retried_than_one_request_returns(browser, mailers):
    publish(mailers, "digest", 1160)
    reject(mailers, 1200)
    browser.open(mailers, "queues/mailers")
    confirm(browser, "Retry all", "Retry 1,200 dead jobs")
    browser.see("1,200 jobs returned to the queue.", "No job is dead")
    assert tasks_in(mailers, "jobs") == {"welcome": 40, "digest": 1160}


def test_all_dead_jobs_of_one_task_are_retried_or_discarded(browser, mailers):
    for task, count in ("bill & send", 130), ("digest", 30), ("bill & send", 120):
        publish(mailers, task, count)
    reject(mailers, 320)
    browser.open(mailers, "queues/mailers")
    browser.fill("Task", "bill & send\n")
    browser.see("Dead jobs of bill & send", "250 jobs", "320\nof all tasks")
    browser.check_page("queue-task")
    confirm(browser, "Retry all", "Retry 250 jobs")
    browser.see("250 jobs returned to the queue.", "No dead job has a task with the full name “bill & send”")
    browser.fill("Task", "digest\n")
    confirm(browser, "Discard all", "Discard 30 jobs")
    assert tasks_in(mailers, "dead_letters") == {"welcome": 40}
    assert tasks_in(mailers, "jobs") == {"bill & send": 250}


def test_waiting_jobs_are_paged_and_all_of_one_task_are_cancelled(browser, mailers):
    publish(mailers, "digest", 1101)
    browser.open(mailers, "queues/mailers?task=digest")
    browser.see("1,101 jobs", "digest-100")
    assert "welcome" not in browser.text()
    browser.click("Next")
    browser.see("Page 2", "digest-101", "digest-200")
    browser.click("Previous")
    browser.see("Page 1", "digest-99")
    confirm(browser, "Cancel all", "Cancel 1,101 jobs")
    browser.see("1,101 jobs cancelled.", "No waiting job has a task with the full name “digest”")
    assert tasks_in(mailers, "jobs") == {"welcome": 40}


def test_jobs_that_another_operator_has_retried_are_no_longer_dead(browser, mailers):
    reject(mailers, 3)
    browser.open(mailers, "queues/mailers")
    browser.click("Select all")
    browser.open_dialog("Retry selected")
    sql(mailers.dsn, f"SELECT pgcursus.redrive('mailers', 'mails', '{{{FIRST_ID}, {FIRST_ID + 1}}}')")
    browser.click("Retry 3 jobs")
    browser.see("1 job returned to the queue. 2 jobs no longer dead.")
    assert "could not" not in browser.text()
    assert tasks_in(mailers, "jobs") == {"welcome": 40}


def test_a_retry_is_repeated_after_a_lost_response(browser, mailers):
    reject(mailers, 2)
    browser.open(mailers, "queues/mailers")
    browser.click("Select all")
    browser.open_dialog("Retry selected")
    browser.disturb("lose", "POST")
    browser.click("Retry 2 jobs")
    browser.see("may or may not have been made")
    browser.restore()
    browser.click("Retry 2 jobs")
    browser.see("2 jobs no longer dead.")
    assert "could not" not in browser.text()
    assert tasks_in(mailers, "jobs") == {"welcome": 40}


def test_a_response_from_before_a_change_does_not_stay_on_the_page(browser, mailers):
    reject(mailers, 2)
    browser.open(mailers, "queues/mailers")
    browser.open_dialog("Retry all")
    browser.see("Retry 2 dead jobs")
    browser.disturb("hold", "GET .*/dead-letters")
    browser.wait_until_held()
    browser.click("Retry 2 dead jobs")
    browser.see("2 jobs returned to the queue")
    browser.restore()
    browser.see("No job is dead")


def test_back_closes_a_dialog(browser, mailers):
    reject(mailers, 2)
    browser.open(mailers, "queues")
    browser.click("mailers")
    browser.open_dialog("Discard all")
    browser.see("Discard 2 dead jobs of queue mailers?")
    browser.check_page("queue-discard-all")
    browser.driver.back()
    browser.see("1 work queue")
    assert not browser.texts("dialog")
    assert states(mailers, 0, 1) == ["dead", "dead"]


def test_a_queue_with_two_topics_opens_at_its_dead_jobs(browser, mailers):
    sql(mailers.dsn, "SELECT pgcursus.create_topic('texts', 1), pgcursus.configure_queue('mailers', topic => 'texts')")
    publish(mailers, "text", 3, "texts")
    reject(mailers, 3, "texts")
    browser.open(mailers)
    browser.click("mailers")
    browser.see("Dead\n3", "text-3", "texts (3 dead)")
    browser.fill("Topic", "mails")
    browser.see("Waiting\n40", "Waiting jobs")
    browser.fill("Topic", "texts")
    confirm(browser, "Retry all", "Retry 3 dead jobs")
    assert tasks_in(mailers, "jobs") == {"welcome": 40, "text": 3}


def test_jobs_are_listed_by_state_and_can_be_retried_and_cancelled(browser, mailers):
    dsn = mailers.dsn
    sql(dsn, f"SELECT pgcursus.retry(receipt, '84 minutes 50 seconds', 'SMTP timeout') {TAKE.format(3)}")
    sql(dsn, "SELECT pgcursus.publish('mails', 'k', 'reminder', deliver_at => now() + '3 hours 30 minutes')")
    sql(dsn, f"SELECT count(*) {TAKE.format(2)}")
    browser.open(mailers, "queues")
    browser.see("mails\t1\t35\t2\t3\t0")
    browser.check_page("queues")
    browser.click("mailers")
    browser.see("Retrying jobs", "SMTP timeout", "retry in 1 hour 2")
    browser.check_page("queue-retrying")
    select(browser, 0)
    confirm(browser, "Retry selected", "Retry 1 job")
    browser.see("1 job can be retried now", "\tdue", "Retrying\n3", "Waiting\n35")

    browser.click("Select all")
    assert sql(dsn, f"SELECT id {TAKE.format(1)}") == [[str(FIRST_ID)]]
    confirm(browser, "Cancel selected", "Cancel 3 jobs")
    browser.see("2 jobs cancelled. 1 job already running or settled.", "No job is retrying")
    assert states(mailers, 0, 1, 2) == ["running", "cancelled", "cancelled"]

    browser.click("Scheduled")
    browser.see("reminder\tdue in 3 hours")
    browser.click("Select all")
    confirm(browser, "Cancel selected", "Cancel 1 job")
    browser.see("Scheduled\n0", "No job is scheduled")
    assert states(mailers, 40) == ["cancelled"]


def test_a_kafka_share_consumer_is_a_member_that_holds_jobs(browser, mailers):
    from confluent_kafka import ShareConsumer

    settings = {"bootstrap.servers": mailers.listen, "group.id": "mailers", "client.id": "mailer-1"}
    with contextlib.closing(ShareConsumer(settings | {"share.acknowledgement.mode": "explicit"})) as consumer:
        consumer.subscribe(["mails"])
        held = len(wait_until(lambda: consumer.poll(0.2), what="jobs"))
        [[member]] = sql(mailers.dsn, "SELECT member FROM pgcursus.members")
        browser.open(mailers, "queues/mailers")
        browser.see(f"Running\n{held}", "Running jobs", f"{member}\t1\tlease ends in", "mailer-1", "mails: 0")
        assert not browser.texts(".jobs button")
        browser.check_page("queue-running")
        browser.click("Offsets")
        browser.open_dialog("Delete")
        browser.see('Queue "mailers" has 1 worker.', f"{held} running")


def test_a_reset_revokes_the_leases_of_a_share_consumer(browser, mailers):
    member = share_consumer.Member(mailers, "mailers", "mails")
    with contextlib.closing(member.connection):
        assert share_consumer.set_config(member.connection, "mailers", "share.session.timeout.ms", "600000") == 0
        assert len(member.heartbeat().fetch(max_records=2, share_acquire_mode=1)) == 2
        browser.open(mailers, "groups/mailers")
        browser.open_dialog("Reset offsets")
        browser.click("earliest offset")
        browser.click("The queue has 1 member and 2 running jobs. Revoke all leases.")
        browser.click("Reset 1 partition")
        browser.see("have been reset")
        assert states(mailers, 0, 1) == ["waiting", "waiting"]


def test_a_job_that_a_reset_runs_again_is_no_longer_dead(browser, mailers):
    reject(mailers, 1)
    sql(mailers.dsn, f"SELECT pgcursus.cancel_job('mailers', 'mails', {FIRST_ID} + n) FROM generate_series(1, 3) n")
    work = f"SELECT sum(pgcursus.acknowledge(receipt)) {TAKE.format(100)}"
    assert sql(mailers.dsn, work) == [["36"]]
    browser.open(mailers, "groups/mailers")
    browser.open_dialog("Reset offsets")
    browser.click("earliest offset")
    browser.see("replayed")
    [preview] = browser.texts("dialog td:last-child")
    browser.click("Reset 1 partition")
    browser.see("have been reset")
    assert preview == f"up to {sql(mailers.dsn, work)[0][0]} jobs replayed"
    browser.click("Jobs")
    browser.see("Dead\n0")
    assert states(mailers, 0, 1) == ["completed", "cancelled"]
    assert tasks_in(mailers, "dead_letters") == {}


def test_the_dialogs_say_what_a_reset_does_to_retried_and_discarded_jobs(browser, mailers):
    def reset(target, *texts):
        browser.open(mailers, "groups/mailers")
        browser.open_dialog("Reset offsets")
        browser.click(target)
        browser.see(*texts)
        browser.click("Reset 1 partition")
        browser.see("have been reset")

    reject(mailers, 3)
    sql(mailers.dsn, f"SELECT pgcursus.redrive('mailers', 'mails', ids => '{{{FIRST_ID}}}')")
    browser.open(mailers, "queues/mailers?state=dead")
    select(browser, 1)
    browser.open_dialog("Discard selected")
    browser.see("runs again only if the queue’s offsets are reset")
    browser.click("Discard 1 job")
    browser.see("1 job discarded")
    assert states(mailers, 0, 1, 2) == ["waiting", "cancelled", "dead"]
    reset("latest offset", "retried from the dead list become dead again")
    assert states(mailers, 0, 1, 2) == ["dead", "cancelled", "dead"]
    reset("earliest offset", "completed, dead and discarded")
    assert states(mailers, 0, 1, 2) == ["waiting"] * 3
    assert tasks_in(mailers, "dead_letters") == {}


def test_deleting_a_queue_names_its_python_worker_its_jobs_and_its_schedules(browser, mailers, tmp_path):
    with contextlib.closing(Project(tmp_path).connect_to(mailers.dsn)) as project:
        project.environment["PYTHONPATH"] = str(ROOT / "client/python")
        project.append(
            "tasks.py",
            """
            import pgcursus

            ops = pgcursus.Queue("ops", backoff=600)

            @ops.task()
            def fail():
                raise OSError("disk full")
            """,
        )
        project.run("-m", "pgcursus", "setup", "tasks")
        sql(mailers.dsn, "SELECT pgcursus.schedule('nightly', 'ops', '@yearly')")
        project.start("-m", "pgcursus", "worker", "tasks")
        job = project.publish("tasks.fail", queue="ops")
        project.wait_for(job, "retrying", "ops")
        browser.open(mailers, "groups/ops")
        browser.open_dialog("Delete")
        browser.see('Queue "ops" has 1 worker.', "1 retrying", 'Schedule "nightly" continues to publish')
        assert browser.texts("dialog button:disabled") == ["Delete queue"]
        browser.click("Cancel")
        assert "disk full" in project.wait_for(job, "retrying", "ops")


def test_a_job_is_found_by_its_id(browser, mailers):
    reject(mailers, 3)
    sql(mailers.dsn, "SELECT pgcursus.publish_now('mails', NULL, '\\x00ff'::bytea)")
    browser.open(mailers, "queues/mailers")
    browser.fill("Job ID", f" {FIRST_ID + 2}")
    browser.click("Find job")
    browser.see(f"Job {FIRST_ID + 2}", "550 mailbox <user2>", '"user2@example.com"', "key-2", "trace-id", "welcome")
    browser.see("State\ndead", "Failed\n")
    browser.check_page("job")
    confirm(browser, "Retry job", "Retry 1 job")
    browser.see("since it was retried")
    assert states(mailers, 1, 2) == ["dead", "waiting"]

    browser.click("mailers")
    browser.click(str(FIRST_ID + 1))
    confirm(browser, "Discard job", "Discard 1 job")
    browser.see("State\ndiscarded")
    assert tasks_in(mailers, "dead_letters") == {"welcome": 1}

    browser.click("mailers")
    browser.fill("Job ID", "-4000001\n")  # offset 40
    browser.see("Job -4000001", "00 ff")
    confirm(browser, "Cancel job", "Cancel 1 job")
    browser.see("State\ncancelled")


def test_a_job_links_to_its_record_and_to_its_dead_letter(browser, mailers):
    reject(mailers, 3)
    browser.open(mailers, "queues/mailers")
    browser.see("<user2>")
    browser.run("document.querySelector('.jobs a time').click()")
    browser.see("mails.dlq", "key-2")
    assert "key-1" not in browser.text()
    browser.open(mailers, f"queues/mailers/jobs/{FIRST_ID + 39}")
    browser.click("0 / 39")
    browser.see("Topic mails", "key-39")
    assert "key-38" not in browser.text()


def test_a_mistyped_job_id_leads_back_to_the_queue(browser, mailers):
    browser.open(mailers, "queues/mailers")
    browser.fill("Job ID", "9999999999999999999\n")
    browser.see("“9999999999999999999” is not a job ID")
    browser.fill("Job ID", "7\n")
    browser.see("Queue mailers has no job 7.")
    browser.click("mailers")
    browser.see("Waiting jobs")
    browser.open(mailers, "queues/mailers/jobs/9999999999999999999")
    browser.see("is not a job ID")
    assert "Retrying automatically" not in browser.text()


def test_a_queue_can_be_paused_and_resumed(browser, mailers):
    sql(mailers.dsn, "SELECT pgcursus.configure_queue('mailers', ordered => true)")
    browser.open(mailers, "queues/mailers")
    confirm(browser, "Pause", "Pause the queue")
    browser.see("This queue is paused")
    browser.check_page("queue-paused")
    assert sql(mailers.dsn, f"SELECT count(*) {TAKE.format(1)}") == [["0"]]
    browser.click("Queues")
    browser.see("mailers paused ordered")
    browser.click("mailers")
    confirm(browser, "Resume", "Resume the queue")
    assert sql(mailers.dsn, f"SELECT count(*) {TAKE.format(1)}") == [["1"]]


def test_the_running_jobs_of_a_queue_can_be_limited(browser, mailers):
    stored = """SELECT coalesce(max_running, -1) FROM pgcursus.queue_configs WHERE "group" = 'mailers'"""
    browser.open(mailers, "queues/mailers")
    browser.see("Max running jobs\nno limit")
    for text, shown in ("3", "3"), ("", "no limit"):
        browser.click("Limit")
        browser.fill("Max running jobs", text)
        browser.check_page("queue-limit")
        browser.click("Save the limits")
        browser.see(f"Max running jobs\n{shown}")
        assert sql(mailers.dsn, stored) == [[text or "-1"]]


def test_the_running_jobs_of_each_key_can_be_limited(browser, mailers):
    stored = "SELECT max_running, coalesce(max_running_per_key, -1) FROM pgcursus.queue_configs"
    browser.open(mailers, "queues/mailers")
    browser.see("Max running jobs per key\nno limit", "History\nnone", "Partitions\n1 in mails")
    for text, shown in ("2", "2"), ("", "no limit"):
        browser.open_dialog("Limit")
        sql(mailers.dsn, "SELECT pgcursus.configure_queue('mailers', max_running => 7)")  # a field that stays unchanged
        browser.fill("Max running jobs per key", text)
        browser.click("Save the limits")
        browser.see(f"Max running jobs per key\n{shown}")
        assert ("limit 2 per key" in browser.text()) == bool(text)
        assert sql(mailers.dsn, stored) == [["7", text or "-1"]]


def attempt(broker, outcome, count=1):
    sql(broker.dsn, f"SELECT pgcursus.{outcome} {TAKE.format(count)}")


def test_a_job_that_failed_twice_and_then_succeeded_is_found_by_its_key(browser, mailers):
    sql(mailers.dsn, "SELECT pgcursus.configure_queue('mailers', history => '7 days')")
    attempt(mailers, r"retry(receipt, '0', E'<i>Timeout</i> after 5 s\nTraceback: line 7')")
    attempt(mailers, "retry(receipt, '0', '421 try again later')")
    attempt(mailers, """acknowledge(receipt, result => '{"message_id": 9007199254740993, "note": "<u>sent</u>"}')""")
    attempt(mailers, "acknowledge(receipt)", 39)
    publish(mailers, "digest", 20)
    attempt(mailers, "acknowledge(receipt)", 20)
    browser.open(mailers, "queues/mailers")
    browser.click("History")
    browser.see("Ended attempts", "History\n7 days", "digest")
    browser.click("Older")
    browser.see("Page 2", "421 try again later")
    browser.check_page("queue-history")
    browser.fill("Key", "key-0\n")
    browser.see("Ended attempts with the key “key-0”")
    wait_until(lambda: browser.texts("td.outcome") == ["completed", "failed", "failed"], what="the key's attempts")
    browser.click(str(FIRST_ID))
    browser.see("State\ncompleted", "9007199254740993", "<u>sent</u>")
    assert browser.texts("td.outcome") == ["failed", "failed", "completed"] and "Traceback" not in browser.text()
    browser.click("<i>Timeout</i> after 5 s")
    browser.see("Traceback: line 7")
    browser.check_page("job-history")

    with srwv_wire.Client(mailers.listen) as client:
        client.call("delete_records", topic="mails", before_offset=40)
    browser.open(mailers, f"queues/mailers/jobs/{FIRST_ID}")
    browser.see("The record is no longer stored.", "421 try again later", "<u>sent</u>", "welcome")
    browser.click("key-0")
    browser.see("Ended attempts with the key “key-0”", "421 try again later")


def test_a_job_says_what_its_page_lacks(browser, mailers):
    for page in f"/jobs/{FIRST_ID}", "?state=history":
        browser.open(mailers, f"queues/mailers{page}")
        browser.see("keeps no history", "configure_queue('mailers', history => '7 days')")
    browser.check_page("queue-no-history")
    sql(mailers.dsn, "SELECT pgcursus.configure_queue('mailers', history => '7 days', max_attempts => 200)")
    sql(mailers.dsn, f"SELECT pgcursus.retry(receipt, '0') {TAKE.format(1)};" * 100)
    attempt(mailers, "acknowledge(receipt, result => to_jsonb(repeat('x', 70000)))")
    browser.open(mailers, f"queues/mailers/jobs/{FIRST_ID}")
    browser.see("Showing 100 of 101.", "The result is truncated.")


@pytest.mark.parametrize("state, verb", [("dead", "Discard"), ("waiting", "Cancel")])
def test_an_action_on_all_jobs_of_a_key_leaves_other_keys(browser, mailers, state, verb):
    reject(mailers, 40 if state == "dead" else 0)
    browser.open(mailers, "queues/mailers")
    browser.fill("Key", "key-1\n")
    browser.see("jobs with the key “key-1”", "1 job", "of all keys")
    confirm(browser, f"{verb} all", f"{verb} 1 job")
    browser.see(f"There are no {state} jobs with the key “key-1”.")
    assert states(mailers, 0, 1, 10) == [state, "cancelled", state]


def test_the_retry_policy_is_exact(browser, mailers):
    sql(mailers.dsn, "SELECT pgcursus.configure_queue('mailers', backoff => '90 s', max_backoff => '80 minutes')")
    browser.open(mailers, "queues/mailers")
    browser.see("Backoff\n1 minute 30 seconds", "Max backoff\n1 hour 20 minutes")


def test_a_long_list_of_queues_says_what_it_lacks_and_is_searched(browser, mailers):
    sql(
        mailers.dsn,
        """SELECT pgcursus.create_topic('idle', 1);
           SELECT count(pgcursus.configure_queue('team-' || n, topic => 'idle')) FROM generate_series(100, 309) n""",
    )
    browser.open(mailers, "queues")
    browser.see("211 work queues", "Showing 200 of 211", "mailers")
    browser.fill("Find a queue", "nothing")
    browser.see("No queue matches “nothing”")
    browser.fill("Find a queue", "team-309")
    browser.see("1 work queue found")


def test_a_job_is_found_in_another_topic_of_the_queue(browser, mailers):
    sql(mailers.dsn, "SELECT pgcursus.create_topic('texts', 1), pgcursus.configure_queue('mailers', topic => 'texts')")
    browser.open(mailers, "queues/mailers?topic=texts")
    browser.fill("Job ID", f"{FIRST_ID + 2}\n")
    browser.see("On mails", "user2@example.com")
    confirm(browser, "Cancel job", "Cancel 1 job")
    assert states(mailers, 2) == ["cancelled"]


def test_a_limit_is_shown_wherever_a_pause_is(browser, mailers):
    sql(mailers.dsn, "SELECT pgcursus.configure_queue('mailers', max_running => 2)")
    assert sql(mailers.dsn, f"SELECT count(*) {TAKE.format(5)}") == [["2"]]
    browser.open(mailers, "queues")
    browser.see("mailers limit 2")
    browser.click("Overview")
    browser.click("mailers")
    browser.see("limit 2", "This queue has reached its limit of 2 running jobs.")
    browser.click("Offsets")
    browser.see("Start offset", "limit 2")


def test_the_way_back_from_a_job_leads_to_its_page_of_the_list(browser, mailers):
    publish(mailers, "welcome", 20)
    reject(mailers, 60)
    browser.open(mailers, "queues/mailers?task=welcome")
    for page in 2, 3:
        browser.click("Older")
        browser.see(f"Page {page}")
    browser.click(str(FIRST_ID + 1))
    browser.see("State\ndead")
    browser.driver.back()
    browser.see("Page 3")
    browser.click(str(FIRST_ID + 2))
    confirm(browser, "Discard job", "Discard 1 job")
    browser.click("mailers")
    browser.see("Dead jobs of welcome", "Page 3")
    assert states(mailers, 1, 2) == ["dead", "cancelled"]
    browser.fill("Task", "")
    browser.see("Page 1")


def test_a_part_of_a_task_name_leads_to_the_task(browser, mailers):
    publish(mailers, "tasks.alpha", 3)
    reject(mailers, 43)
    browser.open(mailers, "queues/mailers?task=alpha")
    browser.see("No dead job has a task with the full name “alpha”. There are dead jobs of tasks.alpha.")
    options = "return [...document.querySelector('input[list]').list.options].map((option) => option.value)"
    assert browser.run(options) == ["tasks.alpha", "welcome"]
    browser.click("tasks.alpha")
    confirm(browser, "Discard all", "Discard 3 jobs")
    assert tasks_in(mailers, "dead_letters") == {"welcome": 40}
    browser.open(mailers, "queues/mailers")
    browser.click("welcome")  # the label of a row
    browser.see("Dead jobs of welcome")


@pytest.mark.parametrize("verb", ["Retry", "Discard"])
def test_the_click_that_applies_a_typed_task_also_opens_the_dialog(browser, mailers, verb):
    publish(mailers, "digest", 3)
    reject(mailers, 43)
    browser.open(mailers, "queues/mailers")
    browser.see("Dead jobs", "digest-3")
    browser.fill("Task", "digest")
    confirm(browser, f"{verb} all", f"{verb} 3 jobs")
    assert tasks_in(mailers, "dead_letters") == {"welcome": 40}


def test_cancelling_a_cancelled_job_reports_no_change(browser, mailers):
    browser.open(mailers, "queues/mailers")
    select(browser, 0)
    sql(mailers.dsn, f"SELECT pgcursus.cancel_job('mailers', 'mails', {FIRST_ID})")
    confirm(browser, "Cancel selected", "Cancel 1 job")
    browser.see("0 jobs cancelled.")
    assert sql(mailers.dsn, "SELECT count(*) FROM pgcursus.audit_log WHERE operation = 'cancel_job'") == [["0"]]


@pytest.mark.parametrize("place", ["list", "task", "job"])
def test_an_old_selection_does_not_retry_a_job_that_has_died_again(browser, mailers, place):
    reject(mailers, 1)
    browser.open(mailers, f"queues/mailers/jobs/{FIRST_ID}" if place == "job" else "queues/mailers?task=welcome")
    if place == "list":
        select(browser, 0)
    browser.open_dialog({"list": "Retry selected", "task": "Retry all", "job": "Retry job"}[place])
    browser.see("Retry 1 job")
    sql(mailers.dsn, "SELECT pgcursus.redrive('mailers', 'mails')")
    reject(mailers, 1)
    assert states(mailers, 0) == ["dead"]
    browser.click("Retry 1 job")
    browser.see("0 jobs returned to the queue. 1 job died again")
    assert states(mailers, 0) == ["dead"]


def test_a_postponed_job_is_run_now(browser, mailers):
    sql(mailers.dsn, f"SELECT pgcursus.postpone(receipt, '1 hour') {TAKE.format(3)}")
    sql(
        mailers.dsn,
        "SELECT pgcursus.publish('mails', event_type => 'welcome', payload => 'x', deliver_at => now() + '1 day')",
    )
    browser.open(mailers, "queues/mailers?state=scheduled&task=welcome")
    select(browser, 0, 40)
    confirm(browser, "Run selected now", "Run 2 jobs now")
    browser.see("1 job can run now. 1 job not postponed.")
    browser.click(str(FIRST_ID + 1))
    confirm(browser, "Run job now", "Run 1 job now")
    assert states(mailers, 0, 1, 2) == ["waiting", "waiting", "scheduled"]
    browser.click("mailers")
    confirm(browser, "Run all now", "Run 1 job now")
    assert states(mailers, 2, 40) == ["waiting", "scheduled"]
    browser.see_no("Run all now")


def test_the_focus_stays_in_the_list_after_an_action(browser, mailers):
    browser.open(mailers, "queues/mailers")
    select(browser, 0)
    browser.open_dialog("Cancel selected")
    browser.driver.find_element("css selector", "dialog button.main").send_keys(Keys.ENTER)
    browser.see("1 job cancelled.", "Waiting\n39")
    assert browser.run("return document.activeElement.matches('.jobs *')")
    assert states(mailers, 0) == ["cancelled"]


def test_a_queue_is_not_deleted_with_more_jobs_than_were_shown(browser, mailers):
    browser.open(mailers, "groups/mailers")
    browser.open_dialog("Delete")
    browser.click("Delete it anyway")
    browser.disturb("hold", "/effects/")
    publish(mailers, "late", 1)
    browser.click("Delete queue")
    browser.see("Nothing was changed", "loses 41 jobs")
    assert tasks_in(mailers, "jobs") == {"welcome": 40, "late": 1}
    browser.click("Include whatever arrives")
    browser.click("Delete queue")
    browser.see("Deleted queue mailers")
    assert sql(mailers.dsn, "SELECT count(*) FROM pgcursus.groups") == [["0"]]


def test_a_job_that_starts_after_the_preview_of_a_reset_is_interrupted_only_after_a_confirmation(browser, mailers):
    browser.open(mailers, "groups/mailers")
    browser.open_dialog("Reset offsets")
    browser.click("earliest offset")
    browser.see("unchanged")
    browser.disturb("hold", "POST .*/offsets")
    browser.wait_until_held()
    browser.restore(releases=False)
    sql(mailers.dsn, f"SELECT count(*) {TAKE.format(1)}")
    browser.click("Reset 1 partition")
    browser.see('queue "mailers" has 1 running job', "Revoke all leases")
    assert states(mailers, 0) == ["running"]
    browser.restore()
    browser.see("up to 1 job replayed, including 1 running")
    browser.click("The queue has 1 running job")
    browser.click("Reset 1 partition")
    browser.see("have been reset")
    assert states(mailers, 0) == ["waiting"]


def test_the_jobs_of_a_share_consumer_are_limited_paused_and_deleted(browser, mailers):
    member = share_consumer.Member(mailers, "mailers", "mails")
    with contextlib.closing(member.connection):
        assert share_consumer.set_config(member.connection, "mailers", "share.session.timeout.ms", "600000") == 0
        browser.open(mailers, "queues/mailers?state=waiting")
        browser.open_dialog("Limit")
        browser.fill("Max running jobs", "2\n")
        browser.see("limit 2")
        select(browser, 0, 5)
        assert len(member.heartbeat().fetch(max_records=5, share_acquire_mode=1)) == 2
        confirm(browser, "Cancel selected", "Cancel 2 jobs")
        browser.see("1 job cancelled. 1 job already running", "reached its limit", "mails: 0")
        assert states(mailers, 0, 5) == ["running", "cancelled"]
        [[name]] = sql(mailers.dsn, "SELECT member FROM pgcursus.members")
        browser.fill("Job ID", f"{FIRST_ID}\n")
        browser.see("State\nrunning", f"Member\n{name}")
        assert not browser.texts(".head button")
        browser.click("mailers")
        confirm(browser, "Pause", "Pause the queue")
        browser.click("Offsets")
        browser.see("Workers\n1", "paused")
        browser.open_dialog("Delete")
        browser.see('Queue "mailers" has 1 worker.', "2 running", "A Kafka share consumer starts a new queue.")
        browser.click("Delete it anyway")
        browser.click("Delete queue")
        browser.see("Deleted queue mailers")
        assert sql(mailers.dsn, "SELECT count(*) FROM pgcursus.members") == [["0"]]


def run_schedules(broker):
    """Makes the yearly schedules run now. The role of the one named orphan is gone."""
    sql(
        broker.dsn,
        f"""UPDATE pgcursus_internal.schedule_definitions
               SET next_run_at = next_run_at - interval '1 year', due_at = now(),
                   roles = CASE name WHEN 'orphan' THEN '{{dropped}}' ELSE roles END;
            {DUE_TIMES_CHANGED}""",
    )
    pending = "SELECT count(*) FROM pgcursus.schedules WHERE error IS NULL AND last_id IS NULL"
    wait_until(lambda: sql(broker.dsn, pending) == [["0"]], what="the runs")


def test_schedules_are_shown_with_their_runs_and_errors_also_on_a_phone(browser, mailers):
    sql(
        mailers.dsn,
        """SELECT pgcursus.schedule('report', 'mails', '@yearly', 'Europe/Lisbon', 'sales'),
                  pgcursus.schedule('orphan', 'mails', '@yearly')""",
    )
    run_schedules(mailers)
    [[error]] = sql(mailers.dsn, "SELECT max(error) FROM pgcursus.schedules")
    browser.open(mailers, "schedules")
    browser.see("2 schedules", "@yearly\nEurope/Lisbon", " late", f"failing {error}")
    browser.check_page("schedules")
    browser.open(mailers, "queues/mailers?state=dead")
    browser.see("report", "orphan")
    browser.check_page("queue-schedules")
    browser.resize(360, 700)
    box = "document.querySelector('table[aria-label=Schedules]').parentNode"
    assert browser.run(f"return {box}.scrollWidth <= {box}.clientWidth")
    assert len(browser.texts("table[aria-label=Schedules] a")) == 1
    browser.run(f"{box}.querySelector('a').click()")
    browser.see("sales", "cursus-schedule\nreport")


def test_the_list_of_schedules_leads_to_the_last_job_in_each_queue(browser, mailers):
    sql(mailers.dsn, "SELECT pgcursus.schedule('report', 'mails', '@yearly', payload => 'sales'::text)")
    run_schedules(mailers)
    [[job]] = sql(mailers.dsn, "SELECT last_id FROM pgcursus.schedules")
    browser.open(mailers, "schedules")
    browser.see("1 schedule")
    browser.driver.find_element("css selector", "table a time").click()
    browser.see(f"Job {job}", "sales")
    sql(mailers.dsn, "SELECT pgcursus.configure_queue('archive', topic => 'mails')")
    browser.open(mailers, "schedules")
    browser.see("in archive, mailers")
    browser.click("archive")
    confirm(browser, "Cancel job", "Cancel 1 job")
    calls = [f"(pgcursus.job_status('{queue}', 'mails', {job})).state" for queue in ("archive", "mailers")]
    assert sql(mailers.dsn, f"SELECT {', '.join(calls)}") == [["cancelled", "waiting"]]


def test_a_schedule_that_has_moved_to_another_topic_has_no_link_to_its_last_job(browser, mailers):
    sql(mailers.dsn, "SELECT pgcursus.create_topic('old', 1), pgcursus.schedule('report', 'old', '@yearly')")
    run_schedules(mailers)
    sql(mailers.dsn, "SELECT pgcursus.schedule('report', 'mails', '@yearly')")
    browser.open(mailers, "queues/mailers")
    browser.see("report")
    assert not browser.texts("table[aria-label=Schedules] a")


def test_a_failing_schedule_is_late_from_its_first_second(browser, mailers):
    sql(
        mailers.dsn,
        """SELECT pgcursus.schedule('report', 'mails', '@yearly');
           UPDATE pgcursus_internal.schedule_definitions SET next_run_at = now(), error = 'permission denied'""",
    )
    browser.open(mailers, "schedules")
    browser.see("failing permission denied")
    assert " late" in browser.text()


def test_next_runs_have_the_offset_of_their_own_side_of_daylight_saving_time(browser, mailers):
    # New York has changed to daylight saving time on 20 March, and Berlin has not.
    sql(
        mailers.dsn,
        """SELECT pgcursus.schedule(month, 'mails', '30 6 20 ' || month || ' *', 'America/New_York')
             FROM unnest('{feb,mar,apr}'::text[]) month""",
    )
    with browser.time_zone("Europe/Berlin"):
        browser.open(mailers, "schedules")
        browser.see("3 schedules")
        shown = {row.split()[0]: row for row in browser.texts("tbody tr")}
    for month, time in ("feb", "12:30:00 UTC+01:00"), ("mar", "11:30:00 UTC+01:00"), ("apr", "12:30:00 UTC+02:00"):
        assert time in shown[month]


@pytest.fixture
def log_in_with(browser, mailers, start_broker):
    """Opens the queue, which has 3 dead jobs, as a user with these ACL entries, each "TYPE NAME OPERATION"."""

    def log_in(*entries, permissions=""):
        reject(mailers, 3)
        set_user(mailers.dsn, "ann", permissions, "password")
        for kind, name, operation in map(str.split, entries):
            sql(mailers.dsn, f"SELECT pgcursus.add_acl_entry('{kind}', '{name}', 'User:ann', '{operation}')")
        broker = start_broker(mailers.dsn, enable_sasl=True)
        browser.open(broker, "queues/mailers")
        browser.log_in("ann", "password")
        return broker

    return log_in


def test_a_user_who_may_only_describe_a_queue_gets_its_counts(browser, log_in_with):
    log_in_with("group mailers describe", "topic mails describe")
    browser.see("Waiting\n37", "Seeing jobs needs read access")
    assert not browser.texts("main button")


def test_a_user_who_may_not_read_dead_letters_gets_only_the_buttons_of_other_jobs(browser, mailers, log_in_with):
    log_in_with("group mailers read", "topic mails read")
    browser.see("Dead\n3", 'Read access to the dead-letter topic "mails.dlq" is denied.')
    assert not browser.texts(".head button, .jobs header button")
    browser.click("Waiting")
    select(browser, 5)
    confirm(browser, "Cancel selected", "Cancel 1 job")
    assert states(mailers, 5) == ["cancelled"]
    browser.fill("Job ID", f"{FIRST_ID}\n")
    browser.see("State\ndead")
    assert not browser.texts(".head button")


def test_a_user_with_only_acl_entries_settles_dead_jobs_and_pauses_the_queue(browser, mailers, log_in_with):
    log_in_with("group mailers read", "group mailers alter_configs", "topic mails read", "topic mails.dlq read")
    select(browser, 0)
    confirm(browser, "Discard selected", "Discard 1 job")
    confirm(browser, "Retry all", "Retry 2 dead jobs")
    confirm(browser, "Pause", "Pause the queue")
    assert states(mailers, 0, 1, 2) == ["cancelled", "waiting", "waiting"]
    assert sql(mailers.dsn, f"SELECT count(*) {TAKE.format(1)}") == [["0"]]


def test_every_button_works_for_a_user_who_may_read_topics_and_use_groups(browser, mailers, log_in_with):
    sql(mailers.dsn, "SELECT pgcursus.schedule('report', 'mails', '@yearly')")
    log_in_with(permissions="topic.read,group")
    select(browser, 0)
    confirm(browser, "Discard selected", "Discard 1 job")
    confirm(browser, "Retry all", "Retry 2 dead jobs")
    assert states(mailers, 0, 1, 2) == ["cancelled", "waiting", "waiting"]
    browser.see("report")
    assert browser.texts(".head button") == []
    for page, text in ("Queues", "1 work queue"), ("Schedules", "1 schedule"), ("Groups", "1 group"):
        browser.click(page)
        browser.see(text)
    browser.click("mailers")
    browser.click("Offsets")
    browser.open_dialog("Delete")
    assert browser.texts(".head button") == ["Delete"]
    browser.click("Delete it anyway")
    browser.click("Delete queue")
    browser.see("Deleted queue mailers")
    assert sql(mailers.dsn, "SELECT count(*) FROM pgcursus.groups") == [["0"]]
    assert not [error for error in browser.logged_errors() if "403" in error]


def test_a_user_with_only_acl_entries_sees_nothing_of_other_topics_and_queues(browser, mailers, log_in_with):
    sql(
        mailers.dsn,
        """SELECT pgcursus.create_topic(t, 1), pgcursus.configure_queue('mailers', topic => t) FROM unnest('{described,secret}'::text[]) t;
           SELECT pgcursus.configure_queue('spies', topic => 'mails'), pgcursus.schedule('report', 'mails', '@yearly')""",
    )
    publish(mailers, "spy", 7, "secret")
    run_schedules(mailers)
    broker = log_in_with("group mailers read", "topic mails read", "topic described describe")
    browser.see("Waiting\n38")
    assert "secret" not in browser.text()
    browser.open(broker, f"queues/mailers/jobs/{FIRST_ID + 5}")
    confirm(browser, "Cancel job", "Cancel 1 job")  # it has passed the topic that the user may only describe
    assert states(mailers, 5) == ["cancelled"]
    browser.open(broker, "groups/mailers")
    browser.see("Consumer lag\n37")
    browser.open(broker, "schedules")
    browser.see("1 schedule")
    assert "spies" not in browser.text() and browser.texts("table a time")


def test_a_user_who_may_alter_the_configs_of_a_queue_sets_its_limit(browser, mailers, log_in_with):
    log_in_with("group mailers describe", "group mailers alter_configs", "topic mails describe")
    browser.open_dialog("Limit")
    browser.fill("Max running jobs", "3\n")
    browser.see("limit 3")
    assert sql(mailers.dsn, "SELECT max_running FROM pgcursus.queue_configs") == [["3"]]


def test_every_control_is_used(controls):
    controls.check("queues/*.tsx")
