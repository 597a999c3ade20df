"""The pages of users, ACLs, quotas and the audit log."""

import contextlib

import pytest

from api_client import Api
from credentials import log_in, set_user
from harness import sql, wait_until
from kafka_requests import Kafka
from oauth_issuer import AUDIENCE, ISSUER, Issuer, Key

pytestmark = pytest.mark.slow

TOPIC, PREFIXED, READ, ALLOW = 2, 4, 3, 3  # Kafka's codes (KIP-140)
TOPIC_AUTHORIZATION_FAILED = 29


class Site:
    """A broker with authentication and the administrator ops. Every user's password is "secret"."""

    def __init__(self, browser, broker, stack):
        self.browser, self.broker, self.stack = browser, broker, stack

    def sql(self, text):
        return sql(self.broker.dsn, text)

    def add_user(self, name, permissions=""):
        set_user(self.broker.dsn, name, permissions, "secret")
        self.kafka(name)

    def open(self, path, user="ops"):
        self.browser.open(self.broker, path)
        self.browser.log_in(user, "secret")

    def kafka(self, user, password="secret", mechanism="SCRAM-SHA-256"):
        """Waits for a login, because the broker learns of a new user by a notification."""
        client = wait_until(lambda: log_in(self.broker, mechanism, user, password, Kafka), what=f"a login of {user}")
        return self.stack.enter_context(contextlib.closing(client))

    def wait_for_rejection(self, user, password):
        def is_rejected():
            client = log_in(self.broker, "SCRAM-SHA-256", user, password)
            if client:
                client.close()
            return not client

        wait_until(is_rejected, what=f"a rejected login of {user}")

    def users(self):
        rows = self.sql("SELECT principal, array_to_string(permissions, ',') FROM pgcursus_internal.users")
        return {name: set(permissions.split(",")) - {""} for name, permissions in rows}

    def acls(self):
        columns = "permission, principal, operation, resource_type, resource_name, pattern_type, host"
        return {" ".join(row) for row in self.sql(f"SELECT {columns} FROM pgcursus.list_acl_entries()")}

    def quotas(self, columns):
        return self.sql(f"SELECT principal, {columns} FROM pgcursus_internal.client_quotas ORDER BY 1")


@pytest.fixture
def site(browser, start_broker, database):
    set_user(database, "ops", "admin", "secret")
    with contextlib.ExitStack() as stack:
        yield Site(browser, start_broker(database, enable_sasl=True), stack)


def begin_acl(browser, principal, permission, operation, topic):
    browser.open_dialog("Create ACL")
    browser.fill("Principal", principal)
    browser.fill("Permission", permission)
    browser.fill("Resource name", topic)
    browser.click(operation)


# ---- users ---------------------------------------------------------------------------------------


def test_a_user_from_the_page_logs_in_with_kafka(browser, site):
    site.open("security")
    browser.open_dialog("Create user")
    browser.fill("Name", "billing")
    browser.fill("Password", "pässword")
    browser.click("topic.read")
    browser.check_page("user-dialog")
    browser.click("Create")
    browser.see("2 users", "billing\ttopic.read", "ops · you")
    browser.check_page("users")
    browser.open_dialog("Edit billing")
    browser.click("group")
    browser.click("Save")
    browser.see("Saved user billing")
    assert site.users()["billing"] == {"group", "topic.read"}
    assert site.kafka("billing", "pässword") and site.kafka("billing", "pässword", "SCRAM-SHA-512")
    browser.open_dialog("Delete billing")
    browser.check_page("user-deletion")
    browser.click("Delete")
    browser.see("Deleted user billing")
    site.wait_for_rejection("billing", "pässword")


def test_a_new_password_does_not_undo_a_revocation(browser, site):
    site.add_user("temp", "admin,group")
    site.open("security")
    browser.open_dialog("Edit temp")
    site.sql("SELECT pgcursus.set_user('temp', '{group}', NULL, NULL, true)")
    browser.click("Generate")
    browser.click("Copy")
    password = browser.copied()
    browser.click("Save")
    browser.see("Nothing was saved")
    browser.click("Save")
    browser.see("Saved user temp")
    assert site.users()["temp"] == {"group"}
    assert site.kafka("temp", password)


def test_a_new_password_does_not_replace_one_that_was_set_meanwhile(browser, site):
    site.add_user("temp")
    site.open("security")
    browser.open_dialog("Edit temp")
    set_user(site.broker.dsn, "temp", "", "first")
    stored = "SELECT u::text FROM pgcursus_internal.users u WHERE principal = 'temp'"
    before = site.sql(stored)
    browser.click("group")
    browser.see('User "temp" gains')
    browser.fill("New password", "second\n")
    browser.see("Nothing was saved", "may have a new password")
    assert site.sql(stored) == before
    browser.click("Save")
    browser.see("Saved user temp")
    assert site.users()["temp"] == {"group"}
    assert site.kafka("temp", "second")


def test_an_edit_does_not_create_a_deleted_user_again(browser, site):
    site.add_user("temp", "admin")
    site.open("security")
    browser.open_dialog("Edit temp")
    site.sql("SELECT pgcursus.drop_user('temp')")
    browser.fill("New password", "another\n")
    assert "temp" in wait_until(lambda: browser.texts(".complaint"), what="an error")[0]
    assert "temp" not in site.users()


def test_creating_a_user_does_not_replace_one(browser, site):
    site.open("security")
    browser.open_dialog("Create user")
    browser.fill("Name", "billing")
    site.add_user("billing", "group")
    browser.click("Create")
    browser.see("exists")
    assert site.users()["billing"] == {"group"} and site.kafka("billing")


def test_the_last_administrator_cannot_lock_everyone_out(browser, site):
    site.open("security")
    browser.open_dialog("Delete ops")
    browser.click("Delete")
    browser.see("is the last administrator")
    browser.click("Cancel")
    browser.open_dialog("Edit ops")
    browser.click("admin")
    browser.click("Save")
    browser.see("This is your own user", "is the last administrator")
    browser.check_page("last-administrator")
    assert site.users() == {"ops": {"admin"}}

    site.add_user("deputy", "admin")
    browser.click("Save")
    browser.see("You do not have access to this")
    browser.see_no("Audit log", "Diagnostics", "Create user")
    assert site.users()["ops"] == set()


def test_the_dialog_says_how_to_end_the_connections_of_a_leaked_password(browser, site):
    site.sql("SELECT pgcursus.create_topic('orders')")
    site.add_user("shop", "topic.read")
    leaked = site.kafka("shop")
    site.open("security")
    browser.open_dialog("Edit shop")
    browser.see("such as Kafka’s, stay open", "delete the user and create it again")
    browser.fill("New password", "another\n")
    browser.see("Saved user shop")
    site.wait_for_rejection("shop", "secret")
    assert leaked.read("orders") == {}

    browser.open_dialog("Delete shop")
    browser.click("Delete")
    browser.see("Deleted user shop")
    browser.open_dialog("Create user")
    browser.fill("Name", "shop")
    browser.click("topic.read")
    browser.see('User "shop" gains')
    browser.fill("Password", "another\n")
    browser.see("Created user shop")
    assert site.kafka("shop", "another").read("orders") == {}
    with contextlib.suppress(EOFError, ConnectionError):
        assert leaked.fetch("orders")["error_code"] != 0


@pytest.mark.parametrize("typed", ["team a ", "..", "team:a", "a/b?c#%41"])
def test_a_user_with_an_unusual_name_is_created_allowed_and_deleted(browser, site, typed):
    name = typed.strip()
    site.sql("SELECT pgcursus.create_topic('orders')")
    site.open("security")
    browser.open_dialog("Create user")
    browser.fill("Name", typed)
    browser.fill("Password", "secret")
    browser.click("Create")
    browser.click(f"ACLs of {name}")
    browser.see("No ACL entry matches")
    browser.open_dialog("Create ACL")
    browser.fill("Resource name", "orders")
    browser.click("read")
    browser.click("Create")
    browser.see("1 ACL entry found")
    assert site.acls() == {f"allow User:{name} read topic orders literal *"}
    client = site.kafka(name)
    wait_until(lambda: client.fetch("orders")["error_code"] == 0, what="the access")
    browser.click("Users")
    browser.open_dialog(f"Delete {name}")
    browser.click("Delete")
    browser.see("Deleted user")
    assert set(site.users()) == {"ops"}


def test_a_long_list_of_users_says_what_it_lacks(browser, site):
    site.sql(
        """SELECT pgcursus.set_user('user' || n, '{}', scram_sha256, NULL)
             FROM pgcursus_internal.users, generate_series(100, 310) n"""
    )
    site.open("security")
    browser.see("Showing 200 of 212")
    browser.fill("Find a user", "USER310")
    browser.see("1 user found", "user310\tACLs only")
    browser.fill("Find a user", "nobody")
    browser.see("No user matches “nobody”")


# ---- ACLs ----------------------------------------------------------------------------------------


def test_acls_are_shared_with_kafka(browser, site):
    entry = dict(resource_type=TOPIC, resource_name="shop-", resource_pattern_type=PREFIXED, operation=READ)
    site.kafka("ops").call(
        "create_acls", 3, creations=[dict(entry, principal="User:<b>x", host="*", permission_type=ALLOW)]
    )
    site.open("security/acls")
    browser.see("<b>x\ttopic shop- prefix\tallow read", "no effect there is no such user")
    browser.open_dialog("Create ACL")
    browser.fill("Principal", "role:audit")
    browser.click("write")  # which a cluster does not have
    browser.fill("Resource type", "cluster")
    browser.fill("Host", "10.0.0.0/8")
    browser.click("describe")
    browser.click("Create")
    browser.see("2 ACL entries", "allow describe from 10.0.0.0/8")
    browser.check_page("acls")
    browser.fill("Resource type", "cluster")
    browser.see("1 ACL entry found", "role:audit")
    browser.fill("Resource type", "any")
    browser.fill("Applies to", "shop-orders")
    browser.open_dialog("Delete allow User:<b>x")
    browser.click("Delete")
    browser.see("No ACL entry matches")
    assert site.acls() == {"allow User:role:audit describe cluster kafka-cluster literal 10.0.0.0/8"}


def test_entries_are_created_for_each_type_of_resource(browser, site):
    site.add_user("shop")
    site.open("security/acls")
    cases = [
        ("topic", "alter configs", "prefixed"),
        ("group", "read", "prefixed"),
        ("transactional id", "write", "literal"),
        ("user", "create tokens", "literal"),
        ("delegation token", "describe", "literal"),
    ]
    for kind, operation, pattern in cases:
        browser.open_dialog("Create ACL")
        browser.fill("Principal", "shop")
        browser.fill("Resource type", kind)
        browser.fill("Resource name", "x")
        browser.fill("Pattern", pattern)
        browser.click(operation)
        browser.click("Create")
        browser.see("Created 1 ACL entry")
    assert site.acls() == {
        f"allow User:shop {operation.replace(' ', '_')} {kind.replace(' ', '_')} x {pattern} *"
        for kind, operation, pattern in cases
    }


def test_a_deny_entry_names_who_else_loses_access_and_can_keep_it(browser, site):
    site.sql("SELECT pgcursus.create_topic('shared')")
    site.add_user("intern", "topic.read,topic.write")
    site.add_user("shop", "topic.read,topic.write")
    site.open("security/acls")
    begin_acl(browser, "intern", "deny", "write", "shared")
    browser.see('User "shop" loses write, read and describe on topic "shared".')
    browser.check_page("acl-losses")
    site.add_user("late", "topic.read")
    browser.click("Create")
    browser.see("Nothing was changed, because the effect is now a different one", 'User "late" loses')
    assert site.acls() == set()
    browser.click("Keep this access")
    browser.see("That creates 4 further entries")
    browser.click("Create")
    browser.see("Created ")
    intern, shop = site.kafka("intern"), site.kafka("shop")
    wait_until(lambda: intern.produce("shared", "no")[0] == TOPIC_AUTHORIZATION_FAILED, what="the denial")
    assert shop.produce("shared", "yes")[0] == 0
    assert all("yes" in client.read("shared").values() for client in (intern, shop, site.kafka("late")))


def test_a_first_entry_without_authentication_names_the_anonymous_clients(browser, start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('orders')")
    browser.open(start_broker(database), "security")
    browser.see("No users yet", "Authentication is disabled")
    browser.check_page("users-empty")
    browser.click("ACLs")
    begin_acl(browser, "billing", "allow", "read", "orders")
    browser.see("A client without a login loses write, read")
    browser.click("Keep this access")
    browser.click("Create")
    browser.see("ANONYMOUS\ttopic orders\tallow all", "billing\ttopic orders\tallow read")


def test_pasted_spaces_do_not_disable_a_deny_entry(browser, site):
    site.add_user("intern")
    site.sql("SELECT pgcursus.create_topic('metering'), pgcursus.add_acl_entry('topic', 'metering', 'User:*', 'read')")
    site.open("security/acls")
    begin_acl(browser, "intern ", "deny", "read", " metering ")
    browser.click("Create")
    browser.see("Created 1 ACL entry")
    intern = site.kafka("intern")
    wait_until(lambda: intern.fetch("metering")["error_code"] == TOPIC_AUTHORIZATION_FAILED, what="the denial")
    browser.fill("Principal", "intern ")
    browser.see("found", "intern\ttopic metering\tdeny read")


def test_an_entry_for_an_administrator_or_an_unknown_user_is_marked(browser, site):
    site.add_user("ann", "admin")
    site.open("security/acls")
    begin_acl(browser, "anne", "deny", "all", "payroll")
    browser.see("has no effect on anne, because there is no such user")
    browser.fill("Principal", "ann")
    browser.see("has no effect on ann, because the user is an administrator")
    browser.click("Create")
    browser.see("ann\ttopic payroll", "no effect the user is an administrator")


def test_an_entry_that_exists_or_is_gone_is_reported_as_such(browser, site):
    site.open("security/acls")
    begin_acl(browser, "shop", "allow", "read", "orders")
    site.sql("SELECT pgcursus.add_acl_entry('topic', 'orders', 'User:shop', 'read')")
    browser.click("Create")
    browser.see("1 ACL entry already existed")
    assert "Created" not in browser.text()
    browser.open_dialog("Delete allow User:shop")
    site.sql("SELECT pgcursus.drop_acl_entry('topic', 'orders', 'User:shop', 'read')")
    browser.click("Delete")
    browser.see("The ACL entry no longer exists", "No ACL entries yet")


def test_a_user_with_entries_for_the_cluster_gets_the_buttons_that_work(browser, site):
    allow = "SELECT pgcursus.add_acl_entry('cluster', 'kafka-cluster', 'User:audit', '{}');".format
    site.add_user("audit")
    site.sql(allow("describe") + allow("describe_configs"))
    site.sql("""SELECT pgcursus.set_client_quota('shop', '', '{"max_topics": 1}')""")
    site.open("", "audit")
    browser.click("Security")
    browser.see("2 ACL entries")
    assert browser.texts(".tabs a") == ["ACLs", "Quotas"] and browser.texts("main button") == []
    browser.click("Quotas")
    browser.see("1 quota")
    assert browser.texts("main button") == []

    site.sql(allow("alter") + allow("alter_configs"))
    browser.driver.refresh()
    browser.open_dialog("Edit user shop")
    browser.fill("Topics", "2\n")
    browser.see("Topics 2")
    browser.click("ACLs")
    begin_acl(browser, "shop", "allow", "read", "orders")
    browser.click("Create")
    browser.see("5 ACL entries")
    assert site.sql("SELECT operation FROM pgcursus.audit_log WHERE outcome = 'denied'") == []


# ---- the effects of a change ---------------------------------------------------------------------


def may(site, user, topic):
    """What a new connection of the user can do, as "r", "w", both or neither."""
    client = site.kafka(user)
    codes = {"r": client.fetch(topic)["error_code"], "w": client.produce(topic, "x")[0]}
    return "".join(letter for letter, code in codes.items() if code != TOPIC_AUTHORIZATION_FAILED)


def test_a_deny_entry_on_a_prefix_warns_about_future_topics_and_keeps_them(browser, site):
    site.add_user("intern", "topic.read,topic.write")
    site.add_user("shop", "topic.read,topic.write")
    site.add_user("hr")
    site.sql(
        """SELECT pgcursus.create_topic('hr.payroll'), pgcursus.add_acl_entry('topic', 'hr.payroll', 'User:hr', 'read')"""
    )
    site.open("security/acls")
    begin_acl(browser, "intern", "deny", "read", "hr.")
    browser.fill("Pattern", "prefixed")
    browser.see('User "shop" loses write, read and describe on future topics that begin with "hr.".')
    browser.click("Keep this access")
    browser.see('User "intern" loses read on future topics that begin with "hr.".', "further entries")
    assert 'User "shop"' not in browser.text()
    browser.check_page("acl-keeping")
    browser.click("Create")
    browser.see("Created ")
    assert "allow User:shop read topic hr. prefixed *" in site.acls()
    site.sql("SELECT pgcursus.create_topic('hr.leave')")
    assert [may(site, user, "hr.leave") for user in ("shop", "intern", "hr")] == ["rw", "w", ""]
    assert [may(site, user, "hr.payroll") for user in ("shop", "intern", "hr")] == ["", "", "r"]


def test_unticking_the_last_permission_leaves_a_user_nothing(browser, site):
    site.add_user("intern", "topic.read")
    site.sql("SELECT pgcursus.create_topic('orders'), pgcursus.add_acl_entry('topic', 'orders', 'User:intern', 'all')")
    site.open("security")
    browser.open_dialog("Edit intern")
    browser.click("topic.read")
    browser.see('User "intern" loses read')
    assert "gains" not in browser.text()
    browser.click("Save")
    browser.see("intern\tno access")
    assert may(site, "intern", "orders") == ""

    browser.open_dialog("Edit intern")
    browser.click("acl: ACL entries need no permission")
    browser.click("permissions: entries count only within them")
    browser.see_no("gains")
    browser.click("acl: ACL entries need no permission")
    browser.see('User "intern" gains write, read')
    browser.click("Save")
    browser.see("intern\tACLs only")
    assert site.sql("SELECT kind FROM pgcursus_internal.users WHERE principal = 'intern'") == [["acl"]]
    assert may(site, "intern", "orders") == "rw"


def test_a_permission_takes_nothing_from_an_acl_user(browser, site):
    site.add_user("billing")
    site.sql(
        "SELECT pgcursus.create_topic('orders'), pgcursus.add_acl_entry('topic', 'orders', 'User:billing', 'read')"
    )
    site.open("security")
    browser.open_dialog("Edit billing")
    browser.click("group")
    browser.click("Save")
    browser.see("billing\tgroup and ACLs")
    assert site.users()["billing"] == {"group"} and may(site, "billing", "orders") == "r"


def test_deleting_the_last_entry_names_who_gains_access_and_a_new_user_what_it_inherits(browser, site):
    site.add_user("intern", "topic.read")
    site.sql("SELECT pgcursus.create_topic('payroll'), pgcursus.add_acl_entry('topic', 'payroll', 'User:hr', 'read')")
    site.open("security")
    browser.open_dialog("Create user")
    browser.fill("Name", "hr")
    browser.see('User "hr" gains read and describe on topic "payroll".')
    browser.click("Cancel")
    browser.click("ACLs")
    browser.open_dialog("Delete allow User:hr")
    browser.see('User "intern" gains read and describe on topic "payroll".')
    browser.check_page("acl-deletion")
    assert may(site, "intern", "payroll") == ""
    browser.click("Delete")
    browser.see("No ACL entries yet")
    assert may(site, "intern", "payroll") == "r"


def test_an_allow_entry_beyond_the_permissions_is_marked(browser, site):
    site.add_user("team2", "group")
    site.open("security/acls")
    begin_acl(browser, "team2", "allow", "read", "orders")
    browser.see("The entry for read has no effect on team2, because the user lacks the permission topic.read.")
    browser.click("Create")
    browser.see("no effect the user lacks the permission topic.read")
    browser.check_page("acl-without-effect")
    assert may(site, "team2", "orders") == ""
    site.sql("SELECT pgcursus.set_user('team2', '{group,topic.read}', NULL, NULL, true)")
    wait_until(lambda: may(site, "team2", "orders") == "r", what="the permission")
    browser.driver.refresh()
    browser.see("allow read")
    assert "no effect" not in browser.text()


def test_with_oauth_an_entry_needs_no_user_and_deleting_a_user_shows_what_its_tokens_gain(
    browser, start_broker, database
):
    key = Key("p256")
    set_user(database, "ops", "*", "secret")
    set_user(database, "billing", "topic.read", "secret")
    sql(
        database,
        "SELECT pgcursus.create_topic('orders'), pgcursus.add_acl_entry('topic', 'orders', 'User:billing', 'write')",
    )
    with Issuer([key]) as issuer, contextlib.ExitStack() as stack:
        oauth = {"jwks_endpoint_url": f"{issuer.url}/jwks", "expected_issuer": ISSUER, "expected_audience": AUDIENCE}
        broker = start_broker(database, enable_sasl=True, **{f"sasl_oauthbearer_{k}": v for k, v in oauth.items()})

        def rights_of_token(name):
            return Api(broker, Authorization=f"Bearer {key.token(sub=name)}").get("/rights", topic="orders")[
                "operations"
            ]

        Site(browser, broker, stack).open("security/acls")
        begin_acl(browser, "reports", "allow", "read", "orders")
        browser.see('User "reports" gains read and describe on topic "orders".')
        assert "no effect on" not in browser.text()
        browser.click("Create")
        browser.see("Created 1 ACL entry")
        assert "fetch" in rights_of_token("reports") and "produce" not in rights_of_token("billing")
        browser.click("Users")
        browser.open_dialog("Delete billing")
        browser.see('User "billing" gains write')
        browser.click("Delete")
        browser.see("Deleted user billing")
        assert "produce" in rights_of_token("billing")


def test_the_audit_log_tells_the_changes_of_a_user_apart(browser, site):
    site.add_user("temp", "group")
    site.sql("SELECT pgcursus.set_user('temp', '{admin}', NULL, NULL, true)")
    set_user(site.broker.dsn, "temp", "admin", "another")
    site.open("security")
    browser.open_dialog("Create user")
    browser.fill("Name", "temp")
    browser.click("Create")
    browser.see("exists")
    browser.click("Cancel")
    refused = "SELECT operation FROM pgcursus.audit_log WHERE outcome = 'rejected'"
    assert wait_until(lambda: site.sql(refused), what="the refusal's event") == [["create_user"]]
    browser.click("Audit log")
    browser.see("temp: granted admin; revoked group", "temp: new password")


def test_an_administrator_without_other_permissions_learns_why_pages_are_missing(browser, site):
    site.open("")
    browser.see("1 user", "Those pages need the permission topic.read")


def test_a_second_quota_for_a_user_and_one_for_a_role_are_refused(browser, site):
    site.sql("""SELECT pgcursus.set_client_quota('shop', '', '{"max_topics": 1}')""")
    site.open("security/quotas")
    browser.open_dialog("Set quota")
    browser.fill("User", "shop")
    browser.fill("Topics", "2\n")
    browser.see("user shop has a quota")
    browser.fill("User", "role:app\n")
    browser.see("quotas do not apply to database roles")
    assert site.quotas("max_topics") == [["shop", "1"]]


# ---- quotas --------------------------------------------------------------------------------------


def test_quotas_are_set_edited_and_deleted(browser, site):
    site.open("security/quotas")
    browser.see("No quotas yet")
    browser.open_dialog("Set quota")
    browser.fill("User", "billing\n")
    browser.see("There is no user billing", "Enter at least one rate or maximum")
    browser.fill("Produce", "fast\n")
    browser.see("“fast” is not a value such as")
    browser.fill("Produce", "1.5 MB")
    browser.fill("Topics", "20")
    browser.check_page("quota-dialog")
    browser.click("Save")
    browser.see("Saved the quota of user billing")
    browser.open_dialog("Set quota")
    browser.fill("User", "*")
    browser.fill("Client ID", "batch")
    browser.fill("Fetch", "52428800")
    browser.fill("Requests", "100\n")
    browser.see("2 quotas", "Produce 1.5 MB/s", "Topics 20", "Fetch 50 MiB/s", "Requests 100/s")
    browser.check_page("quotas")
    browser.open_dialog("Edit user billing")
    browser.fill("Topics", "0\n")
    browser.see("Topics 0")
    browser.open_dialog("Delete user * with client ID batch")
    browser.see("This removes 2 limits")
    browser.click("Delete")
    browser.see("1 quota")
    assert site.quotas("producer_byte_rate, max_topics") == [["billing", "1500000", "0"]]
    site.sql("SELECT pgcursus.set_quota_config(false, '{}')")
    browser.driver.refresh()
    browser.see("Quotas are suspended")


def test_the_user_of_a_quota_is_trimmed_and_has_no_prefix(browser, site):
    site.open("security/quotas")
    for typed, field in ("shop ", "Topics"), ("User:store", "Groups"):
        browser.open_dialog("Set quota")
        browser.fill("User", typed)
        browser.fill(field, "5\n")
        browser.see(f"{field} 5")
    assert site.quotas("max_topics, max_groups") == [["shop", "5", ""], ["store", "", "5"]]


def test_an_edit_of_a_quota_keeps_or_reports_the_changes_of_others(browser, site):
    set_quota = "SELECT pgcursus.set_client_quota('shop', '', '{}')".format
    site.sql(set_quota('{"max_topics": 1, "max_groups": 1}'))
    site.open("security/quotas")
    browser.open_dialog("Edit user shop")
    site.sql(set_quota('{"max_topics": 2, "max_groups": 2}'))
    browser.fill("Topics", "3\n")
    browser.see("Nothing was saved", "Topics is now “2”")
    assert site.quotas("max_topics, max_groups") == [["shop", "2", "2"]]
    browser.click("Save")
    browser.see("Topics 3")
    assert site.quotas("max_topics, max_groups") == [["shop", "3", "2"]]

    browser.open_dialog("Edit user shop")
    site.sql(set_quota('{"max_topics": null, "max_groups": null}'))
    browser.fill("Topics", "4\n")
    browser.see("The quota was deleted in the meantime")
    assert site.quotas("max_topics") == []


# ---- the audit log -------------------------------------------------------------------------------


def test_the_audit_log_tells_opposite_changes_apart(browser, site):
    site.sql(
        """SELECT pgcursus.set_client_quota('shop', '', '{"producer_byte_rate": 1000}');
           SELECT pgcursus.add_acl_entry('topic', 'shared', 'User:intern', 'read');
           SELECT pgcursus.add_acl_entry('topic', 'shared', 'User:intern', 'write', 'deny')"""
    )
    site.open("security/quotas")
    browser.open_dialog("Delete user shop")
    browser.click("Delete")
    browser.see("No quotas yet")
    browser.click("Audit log")
    browser.see("shop: all limits removed", "127.0.0.1 http")
    browser.click("set_quota")
    browser.see("Database user")
    browser.check_page("audit")
    browser.fill("Search", "intern")
    browser.see_no("set_quota")
    browser.see("shared: allow User:intern read", "shared: deny User:intern write")


def test_the_audit_log_shows_the_principal_and_whole_words_on_a_phone(browser, site):
    site.sql("SELECT pgcursus.create_object_store('backups')")
    [[operation, principal]] = site.sql(
        "SELECT operation, principal FROM pgcursus.audit_log WHERE object_name = 'backups'"
    )
    site.open("audit")
    browser.resize(340, 760)
    browser.see(operation)
    assert any(operation in row and principal in row for row in browser.texts("tbody tr"))
    assert browser.run(
        "return [...document.querySelectorAll('summary strong')].every((n) => n.getClientRects().length == 1)"
    )


def test_the_audit_log_pages_and_keeps_its_filters_in_the_address(browser, site):
    site.sql("""SELECT pgcursus.set_client_quota('u' || n, '', '{"max_topics": 1}') FROM generate_series(1, 60) n""")
    site.open("audit")
    browser.fill("Search", "set_quota")
    browser.see_no("127.0.0.1 http")
    browser.click("Older")
    browser.see("Page 2", "quota u10")
    assert "quota u11" not in browser.text()
    browser.fill("Search", "login")
    browser.fill("Principal", "ops")
    browser.fill("Outcome", "ok")
    assert browser.driver.current_url.endswith("audit?search=login&principal=ops&outcome=ok")
    browser.driver.refresh()
    assert len(wait_until(lambda: browser.texts("tbody tr"), what="the events")) == 1
    browser.fill("Outcome", "denied")
    browser.see("No events found")


def test_every_control_is_used(controls):
    controls.check("security/*.tsx")
