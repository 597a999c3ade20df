"""The pages of work queues, jobs and schedules."""

import contextlib

import pytest

import share_consumer
from harness import DUE_TIMES_CHANGED, sql, wait_until

FIRST_ID = 2**53 + 1  # JavaScript would round it and every second one after it
TAKE = "FROM pgcursus.take('mailers', 'mails', {})"

# The next page polls only when `poll()` is called. While `held` is a list, responses to GET wait in it.
HOLD_POLLS = """
const send = fetch;
window.setInterval = (tick) => { window.poll = tick; };
window.fetch = async (url, options) => {
  const response = await send(url, options);
  if (window.held && options.method === 'GET') await new Promise((release) => held.push(release));
  return response;
};
"""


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


def reject(broker, count):
    error = "'550 mailbox <user' || \"offset\" || '> is unavailable'"
    sql(broker.dsn, f"SELECT pgcursus.reject(receipt, reason => {error}) {TAKE.format(count)}")
    letters = "SELECT count(*) FROM pgcursus.dead_letters WHERE dead_letter_offset IS NOT NULL"
    wait_until(lambda: sql(broker.dsn, letters) == [[str(count)]], what="the dead letters")


def states(broker, *numbers):
    calls = ", ".join(f"(pgcursus.job_status('mailers', 'mails', {FIRST_ID + n})).state" for n in numbers)
    return sql(broker.dsn, f"SELECT {calls}")[0]


def select(browser, label):
    script = "return document.querySelector(`input[aria-label='${arguments[0]}']`)"
    wait_until(lambda: browser.run(script, label), what=label).click()


def confirm(browser, button, confirmation):
    browser.open_dialog(button)
    browser.click(confirmation)


def test_the_empty_pages_say_how_to_start(browser, start_broker, database):
    broker = start_broker(database)
    browser.open(broker, "queues")
    browser.see("No work queues yet")
    browser.check_page("queues-empty")
    browser.click("Schedules")
    browser.see("No schedules yet")
    browser.check_page("schedules-empty")


def test_dead_letters_are_on_the_overview_until_they_are_retried_or_discarded(browser, mailers):
    reject(mailers, 27)
    browser.open(mailers)
    browser.see("1 queue has dead letters", "mailers (27)")
    assert "No warnings" not in browser.text()
    browser.check_page("overview-dead-letters")
    browser.click("mailers")
    browser.see("Dead jobs", "550 mailbox <user26> is unavailable", "<b>hello</b>")
    browser.click("Older")
    browser.see("550 mailbox <user0> is unavailable")
    select(browser, f"Select job {FIRST_ID}")
    browser.see("1 selected")
    browser.check_page("queue-dead")
    browser.open_dialog("Discard selected")
    browser.check_page("queue-discard")
    browser.click("Discard 1 job")
    browser.see("1 job discarded", "Dead\n26")
    browser.click("Newest")
    for number in (2, 4):
        select(browser, f"Select job {FIRST_ID + number}")
    confirm(browser, "Retry selected", "Retry 2 jobs")
    browser.see("2 jobs returned to the queue", "Dead\n24")
    assert states(mailers, 0, 1, 2, 3, 4) == ["cancelled", "dead", "waiting", "dead", "waiting"]
    confirm(browser, "Retry all", "Retry all dead jobs")
    browser.see("24 jobs returned to the queue", "No job is dead")
    reject(mailers, 2)
    confirm(browser, "Discard all", "Discard all dead jobs")
    browser.see("2 jobs discarded", "No job is dead")
    browser.click("Waiting")
    browser.see("Waiting jobs", "retried")
    browser.click("Offsets")
    browser.see("Start offset", "Consumer lag\n37")
    browser.click("Overview")
    browser.see("No warnings")


def test_a_change_during_a_poll_is_shown_without_waiting_for_the_next_poll(browser, mailers):
    reject(mailers, 2)
    browser.open(mailers)
    browser.run(HOLD_POLLS)
    browser.click("mailers")
    browser.see("Dead\n2")
    browser.run("window.held = []; window.poll()")
    wait_until(lambda: browser.run("return held.length"), what="the poll's response")
    confirm(browser, "Retry all", "Retry all dead jobs")
    browser.see("2 jobs returned to the queue")
    browser.run("held.forEach((release) => release()); window.held = null")
    browser.see("No job is dead")


def test_jobs_are_filtered_by_state_and_can_be_retried_and_cancelled(browser, mailers):
    dsn = mailers.dsn
    sql(dsn, f"SELECT pgcursus.retry(receipt, '1 hour', 'SMTP timeout') {TAKE.format(3)}")
    sql(dsn, "SELECT pgcursus.publish('mails', 'k', 'reminder', deliver_at => now() + '3 hours')")
    member = share_consumer.Member(mailers, "mailers", "mails")
    with contextlib.closing(member.connection):
        assert share_consumer.set_config(member.connection, "mailers", "share.session.timeout.ms", "600000") == 0
        member.heartbeat()
        assert len(member.fetch(max_records=2, share_acquire_mode=1)) == 2
        browser.open(mailers, "queues")
        browser.see("mailers\tmails\t1\t35\t2\t3\t0")
        browser.check_page("queues")
        browser.click("mailers")
        browser.see("Retrying jobs", "SMTP timeout", "retry in")
        browser.check_page("queue-retrying")
        browser.click("Running")
        browser.see("Running jobs", f"{member.id}\t1\tlease ends in")
        browser.check_page("queue-running")
        browser.click("Retrying")
        select(browser, f"Select job {FIRST_ID}")
        confirm(browser, "Retry selected", "Retry 1 job")
        browser.see("1 job can be retried now", "\tdue", "Retrying\n3", "Waiting\n35")

        select(browser, "Select all")
        assert sql(dsn, f"SELECT id {TAKE.format(1)}") == [[str(FIRST_ID)]]
        confirm(browser, "Cancel selected", "Cancel 3 jobs")
        browser.see("2 jobs cancelled. 1 job already running or settled.", "No job is retrying")
        assert states(mailers, 0, 1, 2) == ["running", "cancelled", "cancelled"]

    browser.click("Scheduled")
    browser.see("reminder\tdue in 3 hours")
    browser.check_page("queue-scheduled")
    select(browser, "Select all")
    confirm(browser, "Cancel selected", "Cancel 1 job")
    browser.see("Scheduled\n0", "No job is scheduled")


def test_jobs_and_dead_letters_are_filtered_by_task(browser, mailers):
    publish = (
        "SELECT pgcursus.publish_now('mails', payload => '{}' || n, event_type => '{}') FROM generate_series(1, {}) n"
    )
    sql(mailers.dsn, publish.format("invoice-", "bill & send", 3))
    reject(mailers, 42)
    sql(mailers.dsn, publish.format("digest-", "digest", 101))
    browser.open(mailers, "queues/mailers")
    browser.see("Dead jobs", "welcome", "Retry all")
    browser.fill("Task", "bill & send\n")
    browser.see("Dead jobs of bill & send", "invoice-1", "invoice-2")
    assert "welcome" not in browser.text() and "Retry all" not in browser.text()
    browser.check_page("queue-task")
    select(browser, "Select all")
    confirm(browser, "Discard selected", "Discard 2 jobs")
    browser.see("No job of this task is dead", "Dead\n40")
    browser.click("Waiting")
    browser.see("Waiting jobs of bill & send", "invoice-3")
    assert "digest" not in browser.text()
    browser.fill("Task", "digest\n")
    browser.see("digest-100")
    browser.click("Next")
    browser.see("Waiting jobs of digest", "digest-101", "First")


def test_a_job_is_found_by_its_id(browser, mailers):
    reject(mailers, 3)
    sql(mailers.dsn, "SELECT pgcursus.publish_now('mails', NULL, '\\x00ff'::bytea)")
    browser.open(mailers, "queues/mailers")
    browser.fill("Job ID", f"{FIRST_ID + 2}\n")
    browser.see(f"Job {FIRST_ID + 2}", "550 mailbox <user2>", '"user2@example.com"', "key-2", "trace-id", "welcome")
    browser.check_page("job")
    confirm(browser, "Retry job", "Retry 1 job")
    browser.see("since it was retried")
    assert states(mailers, 1, 2) == ["dead", "waiting"]

    browser.click("mailers")
    browser.fill("Job ID", "-4000001\n")  # offset 40
    browser.see("Job -4000001", "00 ff")
    confirm(browser, "Cancel job", "Cancel 1 job")
    browser.see("State\ncancelled")
    browser.click("mailers")
    browser.fill("Job ID", "7\n")
    browser.see('Topic "mails" has no job 7.')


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
    browser.see("Resumed queue mailers")
    assert sql(mailers.dsn, f"SELECT count(*) {TAKE.format(1)}") == [["1"]]


def test_schedules_are_shown_with_their_runs_and_errors(browser, mailers):
    sql(
        mailers.dsn,
        f"""SELECT pgcursus.schedule('report', 'mails', '@yearly', 'Europe/Lisbon', 'sales'),
                  pgcursus.schedule('orphan', 'mails', '@yearly');
           UPDATE pgcursus_internal.schedule_definitions
              SET next_run_at = next_run_at - interval '1 year', due_at = now(),
                  roles = CASE name WHEN 'orphan' THEN '{{dropped}}' ELSE roles END;
           {DUE_TIMES_CHANGED}""",
    )
    outcomes = "SELECT count(error), count(last_id), max(error) FROM pgcursus.schedules"
    wait_until(lambda: sql(mailers.dsn, outcomes)[0][:2] == ["1", "1"], what="the runs")
    browser.open(mailers, "schedules")
    browser.see("2 schedules", "@yearly\nEurope/Lisbon", " late", "failing " + sql(mailers.dsn, outcomes)[0][2])
    browser.check_page("schedules")
    browser.open(mailers, "queues/mailers?state=dead")
    browser.see("report", "orphan")
    browser.check_page("queue-schedules")
    browser.run("document.querySelector('table[aria-label=Schedules] a').click()")
    browser.see("sales", "cursus-schedule\nreport")


def test_deleting_a_queue_or_its_topic_names_the_jobs(browser, mailers):
    browser.open(mailers, "topics/mails")
    browser.click("Delete")
    browser.see('Queue "mailers" loses 40 jobs of topic "mails": 40 waiting.')
    browser.open(mailers, "groups/mailers")
    browser.click("Delete")
    browser.see("40 waiting", "Delete it anyway")
    browser.check_page("queue-deletion")
    browser.run("document.querySelector('[name=force]').click()")
    browser.click("Delete queue")
    browser.see("Queue mailers has been deleted")
