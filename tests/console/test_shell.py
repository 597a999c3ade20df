"""The frame around the pages: logins, the menu, the loader, dialogs and the other shared parts."""

import json

import pytest
from selenium.webdriver import ActionChains
from selenium.webdriver.common.keys import Keys

from certificates import CertificateAuthority
from credentials import set_user
from deployment import Process, listening_socket
from harness import sql, wait_until

pytestmark = pytest.mark.slow

LOGIN_ENDED = "Your login has ended"


@pytest.fixture
def secure(start_broker, database):
    """A broker with authentication, and the administrators ann and bob."""
    for name in "ann", "bob":
        set_user(database, name, "*", "secret")
    return start_broker(database, enable_sasl=True)


def topics(broker):
    return [name for [name] in sql(broker.dsn, "SELECT topic FROM pgcursus.topics ORDER BY 1")]


def logins(broker):
    return [name for [name] in sql(broker.dsn, "SELECT principal FROM pgcursus_internal.console_sessions")]


def press(browser, *keys):
    ActionChains(browser.driver).send_keys(*keys).perform()


def tab_to(browser, name):
    """Presses Tab until the focus is on the control with this name."""
    for _ in range(60):
        if browser.driver.switch_to.active_element.accessible_name.startswith(name):
            return
        press(browser, Keys.TAB)
    pytest.fail(f"Tab does not reach {name!r}")


def speed_up(browser):
    """Makes the timers that the page starts from now on 20 times as fast."""
    browser.run("const real = setTimeout; window.setTimeout = (action, ms) => real(action, ms / 20)")


def pass_seconds(browser, seconds):
    """Waits for a timer of the page, which fires after all that were due earlier."""
    browser.driver.execute_async_script("setTimeout(arguments[1], arguments[0] * 1000)", seconds)


# ---- logins --------------------------------------------------------------------------------------


def test_a_user_logs_in_and_out(browser, start_broker, database):
    users = json.dumps([{"principal": "boss", "token": "secret", "permissions": ["*"]}])
    broker = start_broker(database, enable_sasl=True, sasl_users=users)
    browser.open(broker, "security")
    browser.fill("User", "boss")
    browser.fill("Password", "wrong\n")
    browser.see("Invalid user name or password")
    browser.check_page("login")
    browser.log_in("boss", "secret")
    browser.see("boss · you", "in sasl_users")
    assert "pgcursus=" not in browser.run("return document.cookie")
    browser.click("Log out")
    browser.see("Create users with")
    assert logins(broker) == []


def test_a_user_with_only_acl_entries_gets_a_menu_that_works(browser, secure):
    set_user(secure.dsn, "billing", "", "secret")
    browser.open(secure)
    browser.log_in("billing", "secret")
    browser.see("No access yet")
    browser.check_page("no-access")
    sql(
        secure.dsn,
        """SELECT pgcursus.create_topic('invoices'), pgcursus.create_topic('hr');
           SELECT pgcursus.add_acl_entry('topic', 'invoices', 'User:billing', o) FROM unnest('{read,write}'::text[]) o""",
    )
    browser.driver.refresh()
    browser.see("invoices")
    assert "hr" not in browser.text().split()
    entries = browser.texts("#menu a")
    assert not {"Overview", "Brokers", "Security", "Audit log", "Diagnostics"} & set(entries)
    for entry in entries:
        browser.click(entry)
        browser.see_no("Loading…")
        assert browser.texts("h1") and "You do not have access" not in browser.text(), entry
    assert sql(secure.dsn, "SELECT operation FROM pgcursus.audit_log WHERE outcome = 'denied'") == []


def expire_login_in_a_dialog(browser, broker):
    browser.open(broker, "topics")
    browser.log_in("ann", "secret")
    browser.open_dialog("Create a topic")
    browser.fill("Name", "draft")
    sql(broker.dsn, "DELETE FROM pgcursus_internal.console_sessions")
    browser.click("Create")
    browser.see(LOGIN_ENDED)


def test_the_text_of_a_dialog_survives_an_expired_login(browser, secure):
    expire_login_in_a_dialog(browser, secure)
    browser.check_page("expired-login")
    for _ in range(3):
        press(browser, Keys.ESCAPE)
        browser.see(LOGIN_ENDED)
    assert topics(secure) == []
    browser.fill("Password", "secret\n")
    browser.see_no(LOGIN_ENDED)
    assert browser.texts("dialog h2") == ["Create a topic"]
    browser.click("Create")
    wait_until(lambda: topics(secure) == ["draft"], what="the topic")


def test_another_user_does_not_inherit_the_dialog_of_an_expired_login(browser, secure):
    expire_login_in_a_dialog(browser, secure)
    browser.log_in("bob", "secret")
    browser.see("No topics yet")
    assert browser.texts("#current-user") == ["bob"] and browser.texts("dialog") == []
    assert topics(secure) == []


def test_a_login_in_another_tab_changes_the_user_at_once(browser, secure):
    browser.open(secure)
    browser.run("const set = setTimeout; window.setTimeout = (run, ms, ...rest) => ms < 5000 && set(run, ms, ...rest)")
    browser.log_in("ann", "secret")  # from now on, this tab does not poll its session
    browser.see("ann")
    browser.disturb("refuse", r"^GET /api/v1/(?!session)")  # nor does another request tell it of the logout
    first = browser.driver.current_window_handle
    browser.driver.switch_to.new_window("window")
    try:
        browser.open(secure)
        browser.click("Log out")
        browser.log_in("bob", "secret")
        browser.see("bob")
    finally:
        browser.driver.close()
        browser.driver.switch_to.window(first)
    wait_until(lambda: browser.texts("#current-user") == ["bob"], what="the new user")
    assert logins(secure) == ["bob"]


def test_a_failed_logout_says_so_and_can_be_repeated_on_a_phone(browser, secure):
    browser.resize(400, 760)
    browser.open(secure)
    browser.log_in("ann", "secret")
    browser.see("ann")
    browser.disturb("refuse", "^DELETE")
    browser.click("Log out")
    browser.see("You may still be logged in")
    assert logins(secure) == ["ann"]
    browser.restore()
    browser.click("Log out")
    browser.see("Create users with")
    assert logins(secure) == []


def test_two_brokers_behind_a_proxy_with_tls_share_a_login(browser, start_broker, database, tmp_path):
    set_user(database, "ann", "*", "secret")
    bundle = tmp_path / "proxy.pem"
    bundle.write_text("".join(path.read_text() for path in CertificateAuthority(tmp_path).issue("localhost")))
    with listening_socket() as sock:
        url = f"https://localhost:{sock.getsockname()[1]}"
        first, second = (start_broker(database, enable_sasl=True, console_url=url) for _ in range(2))
        config = tmp_path / "haproxy.cfg"
        config.write_text(
            f"""listen console
                  mode http
                  bind fd@{sock.fileno()} ssl crt {bundle}
                  option forwardfor
                  balance roundrobin
                  option redispatch 1
                  server first {first.http}
                  server second {second.http}\n"""
        )
        with Process(["haproxy", "-db", "-f", config], tmp_path / "haproxy.log", pass_fds=[sock.fileno()]):
            browser.driver.get(url)
            browser.log_in("ann", "secret")
            assert [cookie["secure"] for cookie in browser.driver.get_cookies()] == [True]
            browser.open_dialog("Create a topic")
            browser.fill("Name", "orders\n")
            browser.see("1 partition")
            first.stop()
            browser.click("Security")
            browser.open_dialog("Create user")
            browser.fill("Name", "shop")
            browser.click("topic.read")
            browser.see('User "shop" gains read and describe on topic "orders"')
            browser.click("Create")
            browser.see("2 users")
            assert topics(second) == ["orders"]
            second.stop()
            browser.click("Topics")
            browser.see("HTTP status 503", "Retrying automatically")


# ---- the menu and addresses ----------------------------------------------------------------------


def test_the_menu_of_a_phone_reaches_every_page(browser, broker):
    browser.resize(400, 760)
    browser.open(broker)
    browser.see("PostgreSQL")
    assert len(browser.texts("#menu a")) == 4
    browser.click("More")
    entries = browser.texts("#menu a")
    assert len(entries) == 12
    browser.check_page("menu")
    browser.resize(400, 760)
    for entry in entries:
        browser.driver.find_element("link text", entry).click()
        assert browser.run("return document.querySelector('#menu [aria-current] span').textContent") == entry
        assert len(browser.texts("#menu a")) == 4
        browser.click("More")
    browser.click("pgcursus")
    assert browser.texts("h1") == ["Overview"]


def test_the_theme_is_remembered(browser, broker):
    theme = "return getComputedStyle(document.documentElement).colorScheme"
    browser.open(broker)
    browser.click("Toggle dark mode")
    browser.driver.refresh()
    assert browser.run(theme) == "dark"
    browser.click("Toggle dark mode")
    assert browser.run(theme) == "light"
    browser.run("localStorage.clear()")


def test_an_unknown_address_is_reported(browser, broker):
    for path in ("nowhere", "topics/%E0%A4"):
        browser.open(broker, path)
        browser.see("Page not found")


def test_the_check_of_a_page_finds_faults(browser, broker):
    browser.open(broker, "nowhere")
    browser.see("Page not found")
    browser.run("document.querySelector('main').appendChild(document.createElement('button')).style.width = '500px'")
    with pytest.raises(AssertionError, match="(?s)button-name.*wider than the window"):
        browser.check_page("faulty")


def test_a_topic_is_created_filled_and_deleted_by_keyboard_alone(browser, secure):
    browser.open(secure, "topics")
    browser.see("Create users with")
    press(browser, "ann", Keys.TAB, "secret", Keys.ENTER)
    browser.see("No topics yet")
    tab_to(browser, "Skip to content")
    press(browser, Keys.ENTER)
    assert browser.driver.switch_to.active_element.tag_name == "main"
    tab_to(browser, "Create a topic")
    press(browser, Keys.ENTER, "mistake", Keys.ESCAPE)
    wait_until(lambda: not browser.texts("dialog"), what="the end of the dialog")
    press(browser, Keys.ENTER, "typed", Keys.ENTER)  # the focus has returned to the button
    browser.see("Publish a record")
    tab_to(browser, "Publish a record")
    press(browser, Keys.ENTER)
    tab_to(browser, "Payload")
    press(browser, "by hand")
    tab_to(browser, "Key")
    press(browser, "k", Keys.ENTER)
    browser.see("Published to partition")
    assert sql(secure.dsn, "SELECT pgcursus.text_of(payload) FROM pgcursus.read('typed', 0, 0)") == [["by hand"]]
    tab_to(browser, "Delete")
    press(browser, Keys.ENTER)
    browser.see("1 record")
    tab_to(browser, "Type the topic’s name")
    press(browser, "typed", Keys.ENTER)
    browser.see("No topics yet")
    assert topics(secure) == []


# ---- the loader ----------------------------------------------------------------------------------


def test_a_late_response_to_an_earlier_question_is_discarded(browser, broker, make_topic):
    earlier, later = make_topic(), make_topic()
    browser.open(broker, "topics")
    browser.see(earlier, later)
    browser.disturb("hold", f"search={earlier}")
    browser.paste("Find a topic", earlier)
    browser.wait_until_held()
    assert later not in browser.text()
    browser.paste("Find a topic", later)
    browser.see(later)
    browser.restore()
    pass_seconds(browser, 0.2)
    assert later in browser.text() and earlier not in browser.text()


def test_one_poll_runs_at_a_time_and_a_slow_one_is_reported(browser, broker, make_topic):
    browser.open(broker, "nowhere")
    speed_up(browser)
    old = make_topic()
    browser.click("Topics")
    browser.see(old)
    browser.disturb("stall", "/topics")
    browser.wait_until_held()
    pass_seconds(browser, 30)
    browser.see("The broker is slow to respond", "Showing old data, as of", old)
    assert browser.run("return network.held.length") == 1
    new = make_topic()
    browser.restore(releases=False)
    browser.click("Try again")
    browser.see(new)
    browser.see_no("slow to respond")


def test_an_error_stays_beside_the_old_data_until_a_retry_succeeds(browser, broker, make_topic):
    browser.open(broker, "nowhere")
    speed_up(browser)
    old = make_topic()
    browser.click("Topics")
    browser.see(old)
    browser.disturb("refuse", "/topics")
    notice = "The broker is not responding", "Showing old data, as of", "Retrying automatically"
    browser.see(*notice)
    new, sent = make_topic(), len(browser.requests("/topics"))
    wait_until(lambda: len(browser.requests("/topics")) > sent + 2, what="retries")
    browser.check_page("old-data")
    browser.run("network.rules = [['/topics', 'hold']]")
    browser.wait_until_held()
    assert all(text in browser.text() for text in (*notice, old)) and new not in browser.text()
    browser.restore()
    browser.see(new)
    browser.see_no(*notice)


def test_a_denial_is_not_repeated(browser, secure):
    set_user(secure.dsn, "shop", "topic.read", "secret")
    browser.open(secure, "audit")
    speed_up(browser)
    browser.log_in("shop", "secret")
    browser.see("You do not have access to this")
    sent = browser.requests("/audit-events")
    pass_seconds(browser, 30)
    assert browser.requests("/audit-events") == sent and len(sent) == 1
    assert "Retrying" not in browser.text()
    browser.check_page("denied")
    denials = "SELECT sum(occurrences) FROM pgcursus.audit_log WHERE outcome = 'denied'"
    wait_until(lambda: sql(secure.dsn, denials) == [["1"]], what="one denial in the audit log")


# ---- dialogs and other parts ---------------------------------------------------------------------


def test_back_closes_a_dialog(browser, broker, topic):
    browser.open(broker, "topics")
    browser.click(topic)
    browser.open_dialog("Delete")
    browser.fill("Type the topic’s name", topic)
    browser.driver.back()
    browser.see_no(f"Delete {topic}?")
    browser.driver.forward()
    browser.see("Browse records")
    assert browser.texts("dialog") == [] and topic in topics(broker)


def test_a_deletion_needs_the_name_and_the_preview(browser, broker, topic):
    browser.open(broker, f"topics/{topic}")
    browser.disturb("refuse", "/effects/")
    browser.open_dialog("Delete")
    browser.fill("Type the topic’s name", f"{topic}\n")
    browser.see("The broker is not responding")
    browser.fill("Type the topic’s name", "another")
    browser.restore()
    browser.see_no("The broker is not responding")
    browser.fill("Type the topic’s name", "another\n")
    assert browser.requests("^DELETE") == []
    browser.fill("Type the topic’s name", topic)
    browser.click("Delete the topic")
    browser.see(f"Deleted topic {topic}")
    assert topic not in topics(broker)


@pytest.mark.parametrize("kind", ["topic", "bucket"])
def test_a_deletion_removes_no_more_than_it_has_shown_unless_the_user_includes_that(browser, broker, new_name, kind):
    name = new_name()
    add = {"topic": f"publish_now('{name}', payload => 'x')", "bucket": f"kv_put('{name}', random()::text, 'x')"}[kind]
    count = f"SELECT count(*) FROM pgcursus.{'records' if kind == 'topic' else 'kv'} WHERE {kind} = '{name}'"
    sql(broker.dsn, f"SELECT pgcursus.create_{kind}('{name}'); SELECT pgcursus.{add}")
    browser.open(broker, f"{kind}s/{name}")
    wait_until(lambda: "Delete" in browser.texts(".head button"), what="the button")  # and not "Deleted keys"
    browser.open_dialog("Delete")
    browser.see(f'"{name}" loses')
    browser.disturb("hold", "/effects/")
    sql(broker.dsn, f"SELECT pgcursus.{add}")
    browser.fill(f"Type the {kind}’s name", f"{name}\n")
    browser.see("Nothing was changed")
    assert sql(broker.dsn, count) == [["2"]]
    browser.restore()
    browser.see_no(" 1 record", " 1 key")
    browser.click("Include whatever arrives")
    sql(broker.dsn, f"SELECT pgcursus.{add}")
    browser.click(f"Delete the {kind}")
    browser.see(f"Deleted {kind} {name}")
    assert sql(broker.dsn, count) == [["0"]]


def test_a_dialog_says_that_a_change_with_a_lost_response_may_have_been_made(browser, broker, new_name):
    name = new_name()
    browser.open(broker, "topics")
    browser.open_dialog("Create a topic")
    browser.disturb("lose", "^POST")
    browser.fill("Name", f"{name}\n")
    browser.see("may or may not have been made")
    browser.click("Cancel")
    browser.see(name)
    assert name in topics(broker)


def test_a_slow_change_is_sent_once_and_reported_after_its_dialog_has_closed(browser, broker, new_name):
    name = new_name()
    browser.open(broker, "topics")
    browser.open_dialog("Create a topic")
    browser.disturb("hold", "^POST")
    browser.fill("Name", f"{name}\n\n")
    browser.wait_until_held()
    browser.click("Close")
    browser.open_dialog("Create a topic")
    browser.restore()
    browser.see(f"Created topic {name}")
    assert len(browser.requests("^POST")) == 1 and browser.texts("dialog")
    assert browser.driver.current_url.endswith("/topics")


def test_a_json_value_is_folded_and_copied(browser, broker):
    value = '{"a": {"b": {"c": {"deep": 9007199254740993}}}}'
    sql(broker.dsn, f"SELECT pgcursus.create_bucket('trees'); SELECT pgcursus.kv_put('trees', 'k', '{value}')")
    browser.open(broker, "buckets/trees?key=k")
    browser.click('"c"')
    browser.see('"deep": 9007199254740993')
    browser.click("Copy")
    assert browser.copied() == value
    browser.click('"a"')
    browser.see_no('"deep"')


def test_links_lead_between_pages_and_sections(browser, broker, client, topic):
    client.call("REGISTER_GROUP", topic=topic, group="linked")
    browser.open(broker, "groups/linked")
    browser.click(topic)
    browser.click("Configs")
    browser.see("retention.ms")
    browser.driver.find_element("css selector", ".crumb a").click()
    assert browser.texts("h1") == ["Topics"]


def test_a_pager_goes_forward_and_back(browser, broker):
    quotas = """SELECT pgcursus.set_client_quota('u' || n, '', '{"max_topics": 1}') FROM generate_series(1, 60) n"""
    sql(broker.dsn, quotas)
    browser.open(broker, "audit?search=set_quota")
    browser.click("Older")
    browser.see("Page 2", "quota u10")
    browser.click("Newer")
    browser.see("Page 1", "quota u60")


def test_every_control_is_used(controls):
    controls.check("shell/*.tsx", "parts/*.tsx")
