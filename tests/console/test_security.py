"""The pages of users, ACLs, quotas and the audit log."""

import contextlib
import json

import pytest

from credentials import log_in
from harness import sql

ROOT = {"principal": "root", "password": "secret", "permissions": ["*"]}
ANY, TOPIC, LITERAL, PREFIXED, READ, DENY, ALLOW = 1, 2, 3, 4, 3, 2, 3  # Kafka's codes (KIP-140)


@pytest.fixture
def secure(browser, start_broker, database):
    """A broker with authentication, at which the browser has logged in."""
    broker = start_broker(database, enable_sasl=True, sasl_users=json.dumps([ROOT]))
    browser.open(broker)
    browser.fill("User", "root")
    browser.fill("Password", "secret")
    browser.click("Log in")
    return broker


@pytest.fixture
def kafka(secure):
    with contextlib.closing(log_in(secure, "PLAIN", "root", "secret")) as client:
        yield client


def test_a_user_from_the_page_logs_in_with_kafka(browser, secure):
    browser.click("Security")
    browser.click("Create user")
    browser.fill("Name", "billing")
    browser.fill("Password", "pässword")
    browser.run("document.querySelector('[value=\"topic.read\"]').click()")
    browser.check_page("user-dialog")
    browser.click("Create")
    browser.see("2 users", "billing\ttopic.read", "in sasl_users")
    browser.check_page("users")
    browser.click("Edit billing")
    browser.run("document.querySelector('[value=group]').click()")
    browser.click("Save")
    browser.see("billing\tgroup topic.read")
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        log_in(secure, mechanism, "billing", "pässword").close()
    browser.click("Delete billing")
    browser.click("Delete")
    browser.see("1 user")
    assert log_in(secure, "PLAIN", "billing", "pässword") is None


def test_acls_are_shared_with_kafka_and_appear_in_the_audit_log(browser, secure, kafka):
    read = dict(resource_type=TOPIC, operation=READ)
    grant = dict(resource_name="shop-", resource_pattern_type=PREFIXED, principal="User:shop", host="*")
    denial = dict(resource_name="salaries", resource_pattern_type=LITERAL, principal="User:<b>x", host="10.0.0.0/8")
    kafka.call(
        "create_acls",
        3,
        creations=[dict(read, **grant, permission_type=ALLOW), dict(read, **denial, permission_type=DENY)],
    )
    browser.click("Security")
    browser.click("ACLs")
    browser.see("2 ACL entries", "shop\ttopic shop- prefix\tallow read", "<b>x\ttopic salaries\tdeny read\t10.0.0.0/8")
    browser.click("Create ACL")
    browser.fill("Principal", "ops")
    browser.check_page("acl-dialog")
    browser.fill("Resource type", "cluster")
    browser.run("document.querySelector('[value=describe]').click()")
    browser.click("Create")
    browser.see("3 ACL entries")
    browser.check_page("acls")
    browser.fill("Applies to", "shop-orders")
    browser.see("1 ACL entry found")
    browser.click("Delete allow User:shop")
    browser.click("Delete")
    browser.see("No ACL entry matches")
    names = dict(resource_name_filter=None, principal_filter=None, host_filter=None)
    codes = dict(resource_type_filter=ANY, pattern_type_filter=ANY, operation=ANY, permission_type=ANY)
    remaining = kafka.call("describe_acls", 3, **names, **codes)["resources"]
    assert {resource["resource_name"] for resource in remaining} == {"kafka-cluster", "salaries"}

    browser.click("Audit log")
    browser.see("delete_acl acl shop-", "127.0.0.1 kafka", "127.0.0.1 http")
    browser.run("document.querySelector('summary').click()")
    browser.check_page("audit")
    sql(secure.dsn, "SELECT pgcursus.set_client_quota('u' || n, '', '{}') FROM generate_series(1, 60) n")
    browser.fill("Search", "set_quota")
    browser.see("quota u60")
    browser.click("Older")
    browser.see("quota u10")
    assert "quota u11" not in browser.text()
    browser.fill("Outcome", "denied")
    browser.see("No events found")


def test_quotas_are_set_edited_and_deleted(browser, start_broker, database):
    browser.open(start_broker(database), "security")
    browser.see("No users yet", "Authentication is disabled")
    browser.check_page("users-empty")
    browser.click("Quotas")
    browser.see("No quotas yet")
    sql(database, """SELECT pgcursus.set_client_quota('*', 'batch', '{"consumer_byte_rate": 52428800}')""")
    browser.click("Set quota")
    browser.fill("User", "billing")
    browser.fill("Produce", "1048576")
    browser.fill("Topics", "20")
    browser.check_page("quota-dialog")
    browser.click("Save")
    browser.see("2 quotas", "Produce 1 MiB/s", "Topics 20", "Fetch 50 MiB/s")
    browser.check_page("quotas")
    browser.click("Edit user billing")
    browser.fill("Topics", "0")
    browser.click("Save")
    browser.see("Topics 0")
    browser.click("Delete user * with client ID batch")
    browser.click("Delete")
    browser.see("1 quota")
    stored = sql(database, "SELECT principal, producer_byte_rate, max_topics FROM pgcursus_internal.client_quotas")
    assert stored == [["billing", "1048576", "0"]]


def test_a_first_acl_entry_names_who_loses_access(browser, start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('orders')")
    browser.open(start_broker(database), "security/acls")
    browser.click("Create ACL")
    browser.fill("Principal", "billing")
    browser.fill("Resource name", "orders")
    browser.run("document.querySelector('[value=read]').click()")
    browser.click("Create")
    browser.see("Nothing was created yet", "ANONYMOUS: all on orders")
    browser.check_page("acl-losses")
    browser.run("document.querySelector('[name=keep_access]').click()")
    browser.click("Create")
    browser.see("ANONYMOUS\ttopic orders\tallow all", "billing\ttopic orders\tallow read")
