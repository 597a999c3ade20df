"""Each page of the console loads and shows its data. The other files use the pages' controls."""

import json
import re

import pytest

from connectors import SINK, Application
from credentials import set_user
from fleet import Fleet
from harness import ROOT, sql, wait_until
from registry_client import Registry

pytestmark = pytest.mark.gate

OBJECTS = """
SELECT pgcursus.create_topic('orders', 1), pgcursus.create_topic('mails', 1);
SELECT pgcursus.publish_now('orders', 'ann', 'apples'::text);
SELECT count(*) FROM pgcursus.consume('billing', 'orders');
SELECT pgcursus.configure_queue('mailers', topic => 'mails');
SELECT pgcursus.schedule('leap-day', 'mails', '0 0 29 feb *');
SELECT pgcursus.create_bucket('settings'), pgcursus.create_object_store('backups');
SELECT pgcursus.kv_put('settings', 'colour', 'red'), pgcursus.object_put('backups', 'notes', 'milk');
SELECT pgcursus.add_acl_entry('topic', 'reports', 'User:clerk', 'read');
SELECT pgcursus.set_client_quota('clerk', '', '{"producer_byte_rate": 1000000}');
"""

# The path of each page, and a text that it shows only when its data has arrived.
PAGES = {
    "": "mailers",
    "topics": "orders",
    "topics/orders": "billing",
    "topics/orders/configs": "retention.ms",
    "records?topic=orders": "apples",
    "groups": "billing",
    "groups/billing": "orders",
    "queues": "mailers",
    "queues/mailers": "mails",
    "queues/mailers/jobs/{job}": "welcome",
    "schedules": "leap-day",
    "schemas": "prices-value",
    "schemas/prices-value": "double",
    "buckets": "settings",
    "buckets/settings": "colour",
    "stores": "backups",
    "stores/backups": "notes",
    "connectors": "totals",
    "connectors/totals": "orders",
    "brokers": "broker-1",
    "security": "clerk",
    "security/acls": "reports",
    "security/quotas": "clerk",
    "audit": "orders",
    "diagnostics": "fsync",
}


@pytest.fixture(scope="module")
def shop(cluster, scratch):
    """A broker with one object of every kind, and the ID of its job."""
    fleet = Fleet(scratch)
    try:
        broker = fleet.start(cluster.create_database(), broker_id="broker-1")
        sql(broker.dsn, OBJECTS)
        set_user(broker.dsn, "clerk", "*", "secret")
        assert Registry(broker).register("prices-value", '"double"')[0] == 200
        application = Application(broker)
        application.define_sink()
        sink = {"connector.class": SINK, "topics": "orders", "function": f"{application.name}.store"}
        sql(broker.dsn, f"SELECT pgcursus.create_connector('totals', '{json.dumps(sink)}')")
        [[job]] = sql(broker.dsn, "SELECT pgcursus.publish('mails', payload => 'welcome'::text)")
        wait_until(lambda: sql(broker.dsn, "SELECT 1 FROM pgcursus.records WHERE topic = 'mails'"), what="the relay")
        yield broker, job
    finally:
        fleet.stop()


@pytest.mark.parametrize("path", PAGES)
def test_a_page_shows_its_data(browser, shop, path):
    broker, job = shop
    browser.open(broker, path.format(job=job))
    browser.see(PAGES[path])
    browser.see_no("Loading…")
    assert browser.logged_errors() == []


def test_every_route_has_a_page_here():
    routes = re.findall(r"(?m)^  \['(.*?)', '", (ROOT / "console/src/shell/routes.tsx").read_text())
    assert len(routes) == len(PAGES)
    for route in routes:
        assert any(re.fullmatch(route.replace("*", "[^/]+") + r"(\?.*)?", path) for path in PAGES), route
