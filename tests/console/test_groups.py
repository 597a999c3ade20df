"""The pages of consumer groups."""

import contextlib

import pytest

import kafka_clients
from api_client import Api
from harness import sql, wait_until
from kafka_clients import Librdkafka


@pytest.fixture
def own_broker(start_broker, database):
    kafka_clients.install()
    return start_broker(database, group_initial_rebalance_delay_ms=0)


def fill(broker, topic, partitions, count):
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{topic}', partitions => {partitions})")
    records = [
        (b"key-%d" % n, b'{"to": "user%d@example.com", "template": "<b>welcome</b>"}' % n, []) for n in range(count)
    ]
    Librdkafka.write(broker.listen, topic, records, partitions=range(partitions))


def test_a_kafka_consumer_is_shown_with_its_partitions(browser, own_broker):
    browser.open(own_broker, "groups")
    browser.see("No consumer groups yet")
    browser.check_page("groups-empty")
    fill(own_broker, "orders", 12, 24)
    sql(own_broker.dsn, "SELECT count(*) FROM pgcursus.consume('invoices', 'orders', 1)")
    with contextlib.closing(Librdkafka.Member(own_broker.listen, "orders", "billing")) as member:
        wait_until(member.poll, what="records")
        member.commit()
        wait_until(lambda: Api(own_broker).get("/groups/billing/history")["partitions"], within=120, every=0.2)
        browser.open(own_broker, "groups")
        browser.see("Classic", "Stable", "SQL", "Empty")
        browser.check_page("groups")
        browser.click("billing")
        browser.see("all partitions assigned", "assignor: range", "127.0.0.1", "orders: 0–11", "the highest 8 of 12")
        browser.check_page("group")
    browser.open(own_broker, "groups/billing")
    browser.click("Delete")
    browser.click("Delete group")
    browser.see("Group billing has been deleted", "1 group")
