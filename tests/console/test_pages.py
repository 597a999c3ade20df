"""Browser tests of the console. The HTTP API is tested in test_console_api.py."""

import itertools
import json
import random
import threading

import pytest

from credentials import credential
from harness import SqlSession, run_transactions, sql, wait_until
from server_functions import denied

USERS = json.dumps([{"principal": "boss", "token": "secret", "permissions": ["*"]}])


class Shop:
    """Sample workload: a steady flow of orders and two consumer groups, one of which lags."""

    def __init__(self, broker):
        self.broker, self.numbers, self.ends = broker, itertools.count(4001), threading.Event()
        with broker.client() as client:
            for topic, partitions in (("orders", 4), ("payments", 3), ("clicks", 8), ("emails", 1)):
                client.call("CREATE", topic=topic, partitions=partitions)
            client.call("REGISTER_GROUP", topic="orders", group="billing")
            client.call("REGISTER_GROUP", topic="orders", group="warehouse")
        self.thread = threading.Thread(target=self.trade)
        self.thread.start()

    def order(self):
        return json.dumps(
            {
                "id": next(self.numbers),
                "customer": {"name": random.choice(["Ada", "Grace", "Linus", "Radia"]), "country": "NL"},
                "items": [
                    {
                        "sku": f"S-{random.randrange(900)}",
                        "quantity": random.randrange(1, 4),
                        "price": random.randrange(900) / 10,
                    }
                ],
                "paid": random.random() < 0.8,
            }
        )

    def trade(self):
        # The billing group advances by reset_offset(), so that it needs no live member.
        with self.broker.client() as client, SqlSession(self.broker.dsn) as billing:
            while not self.ends.wait(0.2):
                for _ in range(random.randrange(2, 9)):
                    partition, customer = random.randrange(4), f"customer-{random.randrange(400)}"
                    client.publish("orders", self.order(), partition, key=customer)
                    client.publish(
                        "payments",
                        json.dumps({"customer": customer, "amount": random.randrange(9000) / 100}),
                        partition % 3,
                    )
                billing.run("SELECT count(*) FROM pgcursus.reset_offset('billing', 'orders', NULL, 'latest')")

    def close(self):
        self.ends.set()
        self.thread.join()


@pytest.fixture(scope="module")
def shop(shared):
    trade = Shop(shared.broker("first"))
    yield trade
    trade.close()


def test_create_a_topic_publish_browse_and_delete(browser, start_broker, database):
    browser.open(start_broker(database))
    browser.see("No topics yet", "No warnings")
    browser.check_page("overview-empty")
    browser.click("Create a topic")
    browser.fill("Name", "first steps")
    browser.click("Create")  # the browser's form validation rejects the name
    browser.fill("Name", "steps")
    browser.click("Create")
    browser.see("1 partition", "No consumer group reads this topic")
    browser.check_page("topic-empty")
    browser.open_dialog("Publish a record")
    browser.fill("Payload", '{"step": {"number": 9007199254740993}}')
    browser.fill("Key", "k")
    browser.fill("Headers", "by: hand")
    browser.click("Publish")
    browser.see("Published to partition")
    browser.click("Browse records")
    browser.click("Record 0")
    browser.see('"number": 9007199254740993\n', "by\nhand")
    browser.click("Topic steps")
    browser.click("Delete")
    browser.see("up to 1 record")
    browser.fill("Type the topic’s name", "steps")
    browser.click("Delete the topic")
    browser.see("No topics yet")
    # The page may have refreshed the topic just after its deletion.
    assert [error for error in browser.logged_errors() if not ("/topics/steps" in error and "404" in error)] == []


def test_live_tail_and_payload_search(browser, broker, shop, client):
    browser.open(broker, "records?topic=emails")
    browser.see("No records yet")
    browser.click("Live tail")
    client.publish("emails", "good morning", key="ada")
    client.publish("emails", "good evening", key="grace")
    browser.see("good morning", "good evening")
    browser.fill("Payload contains", "morning\n")
    browser.see("2 records searched")
    assert "good evening" not in browser.text()
    browser.fill("Payload contains", "noon\n")
    browser.see("No matching records")


def test_group_offsets_can_be_reset(browser, broker, shop):
    browser.open(broker)
    browser.click("Groups")
    browser.click("warehouse")
    browser.see("not committed")
    browser.click("Reset offsets")
    browser.click("latest offset")
    browser.see("reads 0 records; its current position is unknown")
    browser.click("Reset 4 partitions")
    browser.see("Offsets of warehouse have been reset")
    committed = "SELECT min(committed) FROM pgcursus.group_lag WHERE \"group\" = 'warehouse'"
    assert int(sql(broker.dsn, committed)[0][0]) > 0
    browser.click("Reset offsets")
    browser.click("earliest offset")
    browser.see("replayed")
    browser.click("Reset 4 partitions")
    wait_until(lambda: sql(broker.dsn, committed) == [["0"]], what="the first offset")


def test_diagnostics_explain_a_locked_partition(browser, broker, shop):
    with SqlSession(broker.dsn + "&application_name=shop") as idle_session:
        idle_session.run("BEGIN")
        idle_session.run("SELECT pgcursus.publish_now('clicks', 'k', 'v', 0)")
        browser.open(broker)
        browser.see("1 partition locked by a SQL session")
        browser.click("Open diagnostics")
        browser.see("(shop)", "clicks / 0", "The session is idle and has not committed")
        browser.check_page("diagnostics-locked")
        remedy = browser.run("return document.querySelector('.do code').textContent")
        assert sql(broker.dsn, remedy) == [["t"]]
        browser.see("No partition is locked by a SQL session")


def test_the_overview_and_diagnostics_name_the_holder_of_an_old_snapshot(browser, start_broker, make_cluster):
    cluster = make_cluster(movable_clock=True)
    dsn = cluster.create_database()
    with SqlSession(dsn + "&application_name=pg_dump") as backup:
        backup.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        run_transactions(dsn, 100_000)
        cluster.clock.advance(3600)
        browser.open(start_broker(dsn))
        browser.see("(postgres, pg_dump), which is idle in transaction, has kept dead rows for")
        browser.click("Open diagnostics")
        browser.see("1 old snapshot", "Let a backup or a report finish", "No other SQL transaction is older")
        browser.check_page("diagnostics-snapshot")
        remedy = browser.run("return document.querySelector('.do code').textContent")
        assert sql(dsn, remedy) == [["t"]]
        browser.see("No old snapshots")


def test_diagnostics_say_which_check_the_server_denies(browser, broker, shop):
    with denied(broker.dsn, "TABLE pg_replication_slots"):
        browser.open(broker, "diagnostics")
        browser.see("Replication slots are unavailable", "No bloated tables")


def test_login_is_required_when_authentication_is_enabled(browser, start_broker, database):
    browser.open(start_broker(database, enable_sasl=True, sasl_users=USERS), "topics")
    browser.fill("User", "boss")
    browser.fill("Password", "wrong\n")
    browser.see("Invalid user name or password")
    browser.logged_errors()  # the rejected request
    browser.check_page("login")
    browser.fill("Password", "secret\n")
    browser.see("No topics yet", "boss")
    assert "pgcursus=" not in browser.run("return document.cookie")
    browser.click("Log out")
    browser.see("Password")


def test_editing_a_topic_keeps_the_configs_that_are_unchanged_or_hidden(browser, start_broker, database):
    broker = start_broker(database, enable_sasl=True)
    sql(
        database,
        f"""SELECT pgcursus.set_user('ann', '{{*}}', '{credential("secret")}', NULL, true);
            SELECT pgcursus.create_topic('t', 1, '{{"retention_ms": 5000, "retention_bytes": 1500000}}');
            SELECT pgcursus.add_acl_entry('topic', 't', 'User:ann', o)
              FROM unnest('{{alter,alter_configs}}'::text[]) o""",
    )

    def save(partitions):
        browser.fill("Partitions", str(partitions))
        browser.click("Save")
        browser.see(f"{partitions} partitions")
        assert sql(database, "SELECT retention_ms, retention_bytes FROM pgcursus.topics") == [["5000", "1500000"]]

    browser.open(broker, "topics/t")
    browser.fill("User", "ann")
    browser.fill("Password", "secret\n")
    browser.click("Edit")
    save(2)
    # An administrator who is restricted while the page is open still has the button. AlterConfigs would show the configs.
    sql(
        database,
        """SELECT pgcursus.add_acl_entry('topic', 't', 'User:ann', 'describe_configs', 'deny');
           SELECT pgcursus.set_user('bob', '{admin}', scram_sha256, NULL) FROM pgcursus_internal.users;
           SELECT pgcursus.set_user('ann', '{}', NULL, NULL, true)""",
    )
    browser.see("hidden")
    browser.click("Edit")
    browser.see("The other settings are hidden")
    save(3)
    browser.click("Configs")
    browser.see("The configs are hidden")


def test_a_postgresql_outage_shows_a_warning_and_cached_data(browser, make_cluster, start_broker):
    cluster = make_cluster()
    broker = start_broker(cluster.create_database())
    with broker.client() as client:
        client.call("CREATE", topic="kept", partitions=1)
    browser.open(broker)
    browser.see("Records stored")
    browser.click("Topics")
    browser.see("kept")
    cluster.stop()
    browser.see("PostgreSQL is unavailable", "kept")
    browser.click("Overview")
    browser.see("PostgreSQL cannot be reached", "Records stored")
    browser.click("Groups")
    browser.see("PostgreSQL is unavailable")
    cluster.start()
    browser.see("No consumer groups yet")
    assert "is unavailable" not in browser.text()


def test_the_menu_of_a_phone_reaches_every_page(browser, broker):
    browser.resize(400, 760)
    browser.open(broker)
    browser.see("PostgreSQL")
    assert "Diagnostics" not in browser.text()
    browser.click("More")
    browser.click("Diagnostics")
    browser.see("Housekeeping leader")
    assert "Connectors" not in browser.text()
    browser.check_page("diagnostics")


def test_an_unknown_address_is_reported(browser, broker):
    for path in ("nowhere", "topics/%E0%A4"):
        browser.open(broker, path)
        browser.see("Page not found")


def test_the_check_of_a_page_finds_faults(browser, broker):
    browser.open(broker, "nowhere")
    browser.see("Page not found")
    browser.run(
        """const button = document.querySelector('main').appendChild(document.createElement('button'));
           button.style.width = '500px';
           console.error('broken')"""
    )
    with pytest.raises(AssertionError, match="(?s)button-name.*wider than the window.*broken"):
        browser.check_page("faulty")


def test_the_overview_shows_traffic_and_lag(browser, broker, shop):
    browser.open(broker)
    browser.see("Lagging groups", "warehouse", "payments")
    browser.check_page("overview")
