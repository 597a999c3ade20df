"""The overview, the page of brokers and standbys, and the diagnostics."""

import contextlib
import re
import threading

import pytest
from selenium.webdriver import ActionChains

from api_client import Api
from credentials import set_user
from deployment import port_of_dsn
from harness import Load, SqlSession, dsn_with, metric_of, run_transactions, sql, wait_until
from kafka_requests import Kafka
from server_functions import denied

pytestmark = pytest.mark.slow

PUBLISH = "SELECT pgcursus.publish_now('orders', 'k', 'v', 0)"


def tile(browser, name):
    """The value of a tile, or None."""
    return next((text.split("\n")[1] for text in browser.texts(".tiles > div") if text.startswith(name)), None)


def database_state(browser):
    cards = [text.split("\n") for text in browser.texts(".card > header")]
    return next((lines[1] for lines in cards if lines[0] == "PostgreSQL"), None)


def curve_count(browser):
    """The number of unbroken curves of the records that came in."""
    return browser.run("return document.querySelectorAll('[aria-label=\"Records per second\"] .s0 .curve').length")


def follow_remedy(browser, dsn):
    browser.click("Copy")
    sql(dsn, browser.copied())


# ---- the overview --------------------------------------------------------------------------------


def test_an_empty_overview_leads_to_the_first_topic(browser, start_broker, make_cluster):
    database = make_cluster(fsync="on").create_database()
    browser.open(start_broker(database))
    browser.see("No topics yet", "No warnings")
    browser.check_page("overview-empty")
    browser.open_dialog("Create a topic")
    browser.fill("Name", "steps\n")
    browser.see("1 partition")
    assert sql(database, "SELECT topic FROM pgcursus.topics") == [["steps"]]


def test_the_overview_shows_traffic_and_lag_and_links_to_the_details(browser, broker, client):
    client.call("CREATE", topic="clicks", partitions=2)
    client.call("REGISTER_GROUP", topic="clicks", group="warehouse")
    with Load([broker], "clicks", 2, threads=1, pause=0.1):
        browser.open(broker)
        browser.see("warehouse\tclicks")
        wait_until(lambda: curve_count(browser) and tile(browser, "Records in") != "0", what="traffic")
    browser.check_page("overview")
    ActionChains(browser.driver).move_to_element(browser.driver.find_element("css selector", ".plot svg")).perform()
    wait_until(lambda: browser.texts(".legend i"), what="the time of a point")
    links = {
        "warehouse": "warehouse",
        "clicks": "clicks",
        "All groups": "Groups",
        "All topics": "Topics",
        "Details": "Brokers",
    }
    for link, title in links.items():
        browser.click(link)
        assert browser.driver.title.lower().removeprefix("consumer ").startswith(title.lower())
        browser.driver.back()


def test_the_overview_links_to_a_queue_with_dead_letters(browser, start_broker, database):
    sql(
        database,
        f"""SELECT pgcursus.create_topic('orders', 1); SELECT pgcursus.configure_queue('mailers', topic => 'orders');
            {PUBLISH}; SELECT pgcursus.reject(receipt) FROM pgcursus.take('mailers', 'orders', 1)""",
    )
    browser.open(start_broker(database))
    browser.see("1 queue has dead letters", "mailers (1)")
    browser.driver.find_element("css selector", ".notice a[href*=queues]").click()
    assert browser.texts("h1") == ["mailers"]


def test_a_failed_connector_is_reported_once_by_the_overview_and_the_diagnostics(browser, start_broker, database):
    broker = start_broker(database)
    sql(
        database,
        f"""SELECT pgcursus.create_topic('orders', 1); {PUBLISH};
            CREATE FUNCTION fail(records pgcursus.log_record[]) RETURNS void LANGUAGE plpgsql
              AS $$ BEGIN RAISE 'out of order'; END $$;
            SELECT pgcursus.grant_connector_sink('fail');
            SELECT pgcursus.create_connector('totals', '{{"connector.class": "pgcursus.FunctionSink",
                     "topics": "orders", "function": "fail", "retry.backoff.ms": "10"}}')""",
    )
    wait_until(lambda: sql(database, "SELECT state FROM pgcursus.connectors") == [["failed"]], what="the failure")
    browser.open(broker, "diagnostics")
    browser.see("Connector totals has failed", "out of order")
    assert "No problems found" not in browser.text()
    browser.click("Overview")
    browser.see("1 connector has failed", "Records stored")
    assert sum("failed" in text for text in browser.texts(".notice")) == 1
    browser.click("totals")
    assert browser.texts("h1") == ["totals"]
    browser.click("Diagnostics")
    browser.see("Connector totals has failed")
    sql(database, "SELECT pgcursus.drop_connector('totals')")
    browser.click("Check again")
    browser.see_no("Connector totals has failed")


def test_the_overview_shows_an_unsafe_setting(browser, broker):
    browser.open(broker)
    browser.see("fsync is off")


def test_a_check_that_fails_is_not_shown_as_no_problem(browser, broker):
    browser.open(broker, "nowhere")
    browser.disturb("refuse", "/checks|/connectors")
    browser.click("Overview")
    browser.see("Some checks could not run")
    assert "No warnings" not in browser.text()
    browser.click("Diagnostics")
    browser.see("Some checks could not run", "Housekeeping leader")
    assert "No problems found" not in browser.text()
    browser.restore()
    browser.see_no("Some checks could not run")


# ---- a stopped PostgreSQL ------------------------------------------------------------------------


def test_an_outage_marks_old_figures_and_leaves_a_gap_in_the_charts(browser, make_cluster, start_broker):
    cluster = make_cluster()
    broker = start_broker(cluster.create_database())
    sql(broker.dsn, "SELECT pgcursus.create_topic('orders', 1)")
    started_at = "return document.querySelector('[aria-label=Brokers] time').dateTime"
    with Load([broker], "orders", 1, threads=1, pause=0.05):
        browser.open(broker)
        wait_until(lambda: curve_count(browser) and tile(browser, "Records in") != "0", what="traffic")
    start = browser.run(started_at)
    cluster.stop()
    browser.see("PostgreSQL cannot be reached")
    browser.driver.refresh()
    browser.see("Showing old figures, as of", "Connections\n–")
    assert (tile(browser, "Records in"), database_state(browser)) == ("–", "unreachable")
    assert "–" in browser.texts("[aria-label='Largest topics'] td")[-1]
    browser.check_page("overview-outage")
    browser.click("Topics")
    browser.see("PostgreSQL is unavailable", "orders")
    browser.click("Groups")
    browser.see("PostgreSQL is unavailable")
    cluster.start()
    browser.see("No consumer groups yet")
    assert "is unavailable" not in browser.text()
    browser.click("Overview")
    wait_until(lambda: curve_count(browser) > 1, what="a gap")
    browser.see_no("Showing old figures")
    assert browser.run(started_at) == start


def test_an_outage_with_authentication_is_explained_and_keeps_the_login(browser, make_cluster, start_broker):
    cluster = make_cluster()
    dsn = cluster.create_database()
    set_user(dsn, "ann", "*", "secret")
    browser.open(start_broker(dsn, enable_sasl=True), "brokers")
    browser.log_in("ann", "secret")
    wait_until(lambda: database_state(browser) == "up", what="the card")
    cluster.stop()
    wait_until(lambda: database_state(browser) == "unreachable", what="the outage")
    browser.see("1 broker last known", "as of")
    assert "PostgreSQL is not available" not in browser.text()
    browser.check_page("brokers-outage")
    browser.driver.refresh()
    browser.see("This broker is running, but needs PostgreSQL to verify your login")
    browser.check_page("console-unavailable")
    cluster.start()
    browser.see("1 of 1 broker up", "Log out")


# ---- brokers and standbys ------------------------------------------------------------------------


def test_brokers_and_a_synchronous_standby_are_listed(browser, pair, start_broker):
    dsn = pair.create_database()
    first = start_broker(dsn, broker_id="first")
    second = start_broker(dsn, broker_id="second")
    browser.open(first)
    browser.click("Brokers")
    browser.see("2 of 2 brokers up, 1 standby", "first · this broker", second.listen, "streaming\tsynchronous")
    with second.client() as client:
        client.call("CREATE", topic="traffic", partitions=1)

        def shows_the_traffic_of_the_second_broker():
            client.publish("traffic", "record", acks="all")
            client.consume("traffic")
            found = Api(first).get("/overview")
            idle, busy = (
                [row.get(name) for name in ("clients", "records_in", "records_out")] for row in found["brokers"]
            )
            return idle == [0, 0, 0] and all(busy) and found["history"]["records_out"][-1] == busy[2]

        wait_until(shows_the_traffic_of_the_second_broker, every=0.2)
        browser.see(f"{second.listen}\tup\t{Api(first).get('/session')['version']}\t1\t")
        browser.check_page("brokers")
    second.kill()
    browser.see("1 of 2 brokers up", "down")


def test_standby_reads_and_their_fallbacks_are_shown(browser, pair, start_broker):
    dsn = pair.create_database()
    broker = start_broker(dsn, read_from_standbys=True, standby_read_timeout_ms=600000, tail_cache_bytes=0)
    browser.open(broker)
    browser.click("Brokers")
    standby = f"127.0.0.1:{port_of_dsn(pair.standby.dsn)}"
    browser.see(f"{standby}\tready")
    with broker.client() as client:
        client.call("CREATE", topic="replayed", partitions=1)
        client.publish("replayed", "early", acks="all")
        served = f'pgcursus_standby_reads_total{{standby="{standby}",result="served"}}'
        wait_until(lambda: client.consume("replayed").records and metric_of(broker, served), what="a read")
        sql(pair.standby.dsn, "SELECT pg_wal_replay_pause()")
        wait_until(lambda: sql(pair.standby.dsn, "SELECT pg_get_wal_replay_pause_state()") == [["paused"]])
        client.publish("replayed", "late", acks="all")
        wait_until(lambda: client.consume_all("replayed") and broker.metric("pgcursus_standby_lag_records"), what="lag")
    browser.see("Where reads went", "Standby behind: ")
    browser.check_page("standby-reads")


# ---- diagnostics ---------------------------------------------------------------------------------


def test_diagnostics_explain_a_locked_partition(browser, start_broker, database):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('orders', 1)")
    waiter = threading.Thread(target=sql, args=(database, PUBLISH))
    with SqlSession(dsn_with(database, application_name="shop")) as idle_session:
        idle_session.run(f"BEGIN; {PUBLISH}")
        waiter.start()
        wait_until(lambda: Api(broker).get("/blockers")["waits"], what="the wait")
        browser.open(broker)
        browser.see("1 partition locked by a SQL session, 1 session waiting for a lock")
        browser.click("Open diagnostics")
        browser.see("(shop)", "orders / 0", "The session is idle and has not committed", "run as the role postgres")
        browser.check_page("diagnostics-locked")
        follow_remedy(browser, database)
        waiter.join()
        browser.see("No partition is locked by a SQL session")
        wait_until(lambda: not browser.texts(".badge"), what="the end of the menu's badge")
    assert sql(database, "SELECT end_offset FROM pgcursus.partitions") == [["1"]]


def test_diagnostics_show_a_session_that_consumes_for_a_group_that_it_has_created(browser, start_broker, database):
    broker = start_broker(database)
    sql(database, f"SELECT pgcursus.create_topic('orders', 1); {PUBLISH}; SELECT pgcursus.consume('old', 'orders', 0)")
    with SqlSession(dsn_with(database, application_name="shop")) as new, SqlSession(database) as old:
        old.run("BEGIN; SELECT FROM pgcursus.consume('old', 'orders')")
        new.run("BEGIN; SELECT FROM pgcursus.consume('new', 'orders')")
        browser.open(broker, "diagnostics")
        browser.see("1 partition and 1 new group locked by a SQL session", "a group that it has created")
        old.run("COMMIT")
        browser.see_no("1 partition")
        assert "No partition is locked" not in browser.text()
        follow_remedy(browser, database)
        browser.see("No partition is locked by a SQL session")
    assert sql(database, 'SELECT "group" FROM pgcursus.groups') == [["old"]]


def test_diagnostics_count_an_idle_group_once(browser, start_broker, make_cluster):
    cluster = make_cluster(movable_clock=True)
    dsn = cluster.create_database()
    sql(dsn, f"SELECT pgcursus.create_topic('orders', 1); SELECT pgcursus.consume('idle', 'orders', 0); {PUBLISH}")
    cluster.clock.advance(1200)
    browser.open(start_broker(dsn), "diagnostics")
    browser.see("no active consumer: idle on topic orders")
    assert browser.text().count("idle on topic orders") == 1
    assert sql(dsn, "SELECT lag FROM pgcursus.group_lag") == [["1"]]


@pytest.mark.parametrize("error_ms", [-3_600_000, 3_600_000])
def test_diagnostics_do_not_depend_on_the_clock_of_the_browser(browser, start_broker, database, error_ms):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('orders', 1)")
    browser.open(broker, "diagnostics")
    browser.run("const now = Date.now, error = arguments[0]; Date.now = () => now() + error", error_ms)
    with SqlSession(database) as holder:
        holder.run(f"BEGIN; {PUBLISH}")
        [age] = wait_until(lambda: re.findall(r"orders / 0 for (.*)\.", browser.text()), what="the lock")
        assert age != "0 seconds" and "hour" not in age


def test_diagnostics_give_no_all_clear_for_sessions_that_they_cannot_see(browser, make_cluster, start_broker):
    dsn = make_cluster().create_database()
    broker = start_broker(dsn)
    sql(dsn, "SELECT pgcursus.create_topic('orders', 1); REVOKE pg_read_all_stats FROM pgcursus_owner")
    with SqlSession(dsn) as holder:
        holder.run(f"BEGIN; {PUBLISH}")
        browser.open(broker)
        browser.see("Cannot tell whether the sessions of other roles hold locks")
        browser.click("Open diagnostics")
        browser.see("Cannot tell whether a SQL session locks a partition", "Some checks could not run")
        assert "No partition is locked" not in browser.text() and "insufficient privilege" not in browser.text()
        browser.check_page("diagnostics-unknown")


def test_the_overview_and_diagnostics_name_the_holder_of_an_old_snapshot(browser, start_broker, make_cluster):
    cluster = make_cluster(movable_clock=True)
    dsn = cluster.create_database()
    with SqlSession(dsn_with(dsn, application_name="pg_dump")) as backup:
        backup.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        run_transactions(dsn, 100_000)
        cluster.clock.advance(3600)
        browser.open(start_broker(dsn))
        browser.see("(postgres, pg_dump), which is idle in transaction, has kept dead rows for")
        browser.click("Open diagnostics")
        browser.see("1 old snapshot", "Let a backup or a report finish", "No other SQL transaction is older")
        follow_remedy(browser, dsn)
        browser.see("No old snapshots")


def test_diagnostics_show_an_open_transaction_and_an_abandoned_slot(browser, start_broker, make_cluster):
    dsn = make_cluster().create_database()
    broker = start_broker(dsn)
    sql(
        dsn,
        "SELECT pgcursus.create_topic('orders', 1); SELECT pg_create_physical_replication_slot('abandoned', true);"
        + "SELECT pg_logical_emit_message(false, 'test', 'x'), pg_switch_wal();" * 6,
    )
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        fields = dict(kafka.init_producer("import"), transactional_id="import")
        fields["topics"] = [{"name": "orders", "partitions": [0]}]
        kafka.call("add_partitions_to_txn", 3, **{f"v3_and_below_{name}": value for name, value in fields.items()})
    browser.open(broker, "diagnostics")
    browser.see("import has been open for", "the broker aborts it in", "abandoned retains")
    browser.check_page("diagnostics-slot")
    follow_remedy(browser, dsn)
    browser.see("No inactive replication slots")
    browser.see_no("Checking…")
    assert "abandoned" not in browser.text()


def test_diagnostics_say_which_check_the_server_denies(browser, broker):
    with denied(broker.dsn, "TABLE pg_replication_slots"):
        browser.open(broker, "diagnostics")
        browser.see("Replication slots are unavailable", "No bloated tables")


def test_every_control_is_used(controls):
    controls.check("cluster/*.tsx")
