"""The pages of connectors."""

import json

import pytest

import cli_command
from connectors import SINK, SOURCE, STORE, Application
from credentials import set_user
from harness import sql, wait_until

pytestmark = pytest.mark.slow


@pytest.fixture
def application(start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('orders', 1)")
    return Application(start_broker(database))


@pytest.fixture
def totals(application):
    """The application, with a running sink named totals."""
    application.define_sink()
    sql(application.dsn, f"SELECT pgcursus.create_connector('totals', '{json.dumps(sink_config(application))}')")
    return application


def sink_config(application):
    required = {"connector.class": SINK, "topics": "orders", "function": f"{application.name}.store"}
    return required | {"retry.backoff.ms": "0"}


def lines(config):
    return "\n".join(f"{name}={value}" for name, value in config.items())


def stored(application, column):
    return [value for [value] in sql(application.dsn, f"SELECT {column} FROM pgcursus.connectors")]


def config_of(application):
    return json.loads(stored(application, "config")[0])


def alter(application, changes):
    sql(application.dsn, f"SELECT pgcursus.alter_connector('totals', '{json.dumps(config_of(application) | changes)}')")


def edit(browser, application, changes):
    browser.open(application.broker, "connectors/totals")
    browser.open_dialog("Edit")
    browser.paste("Configs", lines(sink_config(application) | changes))


def test_a_sink_is_created_repaired_paused_and_deleted(browser, application):
    application.define_sink(f"INSERT INTO missing VALUES (1); {STORE}")
    application.publish("orders", "a", "b", "c")
    config = lines(sink_config(application))
    browser.open(application.broker, "connectors")
    browser.see("No connectors yet")
    browser.open_dialog("Create a connector")
    browser.fill("Name", "totals")
    browser.fill("Type", "sink")
    for line, error in ("colour", "expected NAME=VALUE"), ("topics=t", "is set twice"), ("colour=red", '"colour"'):
        browser.paste("Configs", f"{config}\n{line}")
        browser.click("Create")
        browser.see(error)
    browser.check_page("connector-creation")
    browser.paste("Configs", config)
    browser.click("Create")
    browser.see("The connector has stopped", 'relation "missing" does not exist', "connect-totals")
    browser.check_page("connector")
    browser.click("Connectors")
    browser.see("1 connector, 1 failed")
    browser.check_page("connectors")

    application.run("CREATE TABLE missing (n int)")
    browser.click("totals")
    browser.click("Restart")
    browser.see("Records moved\n3")
    assert application.received() == ["a", "b", "c"]
    browser.click("Pause")
    browser.see("paused")
    assert stored(application, "state") == ["paused"]
    browser.click("Resume")
    browser.see("running")
    assert stored(application, "state") == ["running"]
    browser.click("connect-totals")
    browser.see("Consumer lag\n0")
    browser.driver.back()
    browser.open_dialog("Delete")
    browser.fill("Type the connector’s name", "totals\n")
    browser.see("No connectors yet")
    assert stored(application, "name") == []


def test_changing_the_type_keeps_the_typed_configs(browser, application):
    application.run("SELECT pgcursus.grant_connector_source('mails'); INSERT INTO mails (body) VALUES ('hello')")
    config = {"table": f"{application.name}.mails", "topic": "orders", "payload.column": "body"}
    browser.open(application.broker, "connectors")
    browser.open_dialog("Create a connector")
    browser.fill("Configs", lines({"connector.class": SOURCE} | config))
    browser.fill("Type", "sink")
    browser.see("grant_connector_sink")
    browser.fill("Type", "source")
    browser.fill("Name", " mails \n")
    browser.click("I understand")
    browser.click("Create")
    browser.see("source connector", "Records moved\n1")
    assert stored(application, "name") == ["mails"]
    assert config_of(application) == {"connector.class": SOURCE} | config
    assert application.payloads("orders") == ["hello"]


@pytest.fixture
def customers(application):
    """The config of a source whose table has 50 rows, and a column that it does not publish."""
    application.run("""CREATE TABLE customers (id serial PRIMARY KEY, name text, email text);
           INSERT INTO customers (name, email) SELECT 'name ' || n, n || '@example.com' FROM generate_series(1, 50) n;
           SELECT pgcursus.grant_connector_source('customers')""")
    table = f"{application.name}.customers"
    return {"connector.class": SOURCE, "table": table, "topic": "orders", "key.column": "id", "payload.column": "name"}


def count_customers(application):
    return int(application.run("SELECT count(*) FROM customers")[0][0])


def submit_source(browser, application, config):
    browser.open(application.broker, "connectors")
    browser.open_dialog("Create a connector")
    browser.fill("Name", "in")
    browser.paste("Configs", lines(config))
    browser.click("Create")


def test_a_source_deletes_no_more_rows_than_the_user_has_confirmed(browser, application, customers):
    submit_source(browser, application, customers)
    browser.see("deletes the 50 rows", "not published, so their values are lost: email.")
    browser.check_page("connector-effects")
    assert browser.texts("dialog button:disabled") == ["Create"]
    assert stored(application, "name") == []

    application.run("INSERT INTO customers (name) VALUES ('late')")
    browser.click("I understand")
    browser.click("Create")
    browser.see("Nothing was saved, because the table has changed", "deletes the 51 rows")
    assert browser.texts("dialog button:disabled") == ["Create"]
    assert (stored(application, "name"), count_customers(application)) == ([], 51)

    application.run("INSERT INTO customers (name) VALUES ('later')")
    browser.click("I understand")
    browser.click("Continue even if")
    browser.click("Create")
    browser.see("Records moved\n52")
    assert count_customers(application) == 0


def test_a_confirmation_does_not_outlast_its_configs(browser, application, customers):
    application.run("SELECT pgcursus.grant_connector_source('mails')")
    submit_source(
        browser, application, {"connector.class": SOURCE, "table": f"{application.name}.mails", "topic": "orders"}
    )
    browser.see("is empty now")
    browser.click("I understand")
    browser.paste("Configs", lines(customers))
    browser.click("Create")
    browser.see("deletes the 50 rows")
    assert (stored(application, "name"), count_customers(application)) == ([], 50)


def test_an_edit_that_empties_another_table_needs_a_confirmation(browser, application, customers):
    application.run("SELECT pgcursus.grant_connector_source('mails')")
    config = {"connector.class": SOURCE, "table": f"{application.name}.mails", "topic": "orders"}
    sql(application.dsn, f"SELECT pgcursus.create_connector('in', '{json.dumps(config)}')")
    browser.open(application.broker, "connectors/in")
    browser.open_dialog("Edit")
    browser.paste("Configs", lines(customers))
    browser.click("Save")
    browser.see("deletes the 50 rows")
    assert config_of(application) == config
    browser.click("I understand")
    browser.click("Save")
    browser.see("Records moved\n50")
    assert count_customers(application) == 0


def test_the_command_line_deletes_no_more_rows_than_it_is_allowed(application, customers):
    def create(*options):
        words = [f"{name}={value}" for name, value in customers.items()]
        code, output, errors = cli_command.run(application.broker, "connector", "create", "in", *words, *options)
        assert "deletes the 50 rows" in output + errors and "lost: email." in output + errors
        return code

    assert [create("--dry-run"), create("--max-rows", "49")] == [0, 1]
    assert (stored(application, "name"), count_customers(application)) == ([], 50)
    assert create("--max-rows", "50") == 0
    wait_until(lambda: count_customers(application) == 0, what="an empty table")


def test_a_failed_source_names_its_row(browser, application, customers):
    application.run("UPDATE customers SET name = repeat('x', 128000) WHERE id = 17")
    sql(application.dsn, """SELECT pgcursus.alter_topic('orders', settings => '{"max.message.bytes": "100000"}')""")
    config = customers | {"retry.backoff.ms": "0"}
    sql(application.dsn, f"SELECT pgcursus.create_connector('in', '{json.dumps(config)}')")
    browser.open(application.broker, "connectors/in")
    browser.see("The connector has stopped", "row (id)=(17): record size")
    assert application.run("SELECT min(id) FROM customers") == [["17"]]


def test_a_refused_creation_is_audited_as_a_creation(browser, totals):
    browser.open(totals.broker, "connectors")
    browser.open_dialog("Create a connector")
    browser.fill("Name", "totals")
    browser.paste("Configs", lines(sink_config(totals) | {"colour": "red"}))
    browser.click("Create")
    browser.see('"colour"')
    refused = "SELECT operation, object_name FROM pgcursus.audit_log WHERE outcome = 'rejected'"
    assert wait_until(lambda: sql(totals.dsn, refused), what="the event") == [["create_connector", "totals"]]


def test_two_editors_keep_each_others_configs(browser, totals):
    edit(browser, totals, {"timeout.ms": "5000"})
    alter(totals, {"batch.size": "10"})
    browser.click("Save")
    browser.see("Saved connector totals", "batch.size\n10", "timeout.ms\n5000")
    assert config_of(totals) == sink_config(totals) | {"batch.size": "10", "timeout.ms": "5000"}

    browser.open_dialog("Edit")
    browser.paste("Configs", lines(sink_config(totals) | {"batch.size": "10"}))
    browser.click("Save")
    browser.see_no("timeout.ms")
    assert config_of(totals) == sink_config(totals) | {"batch.size": "10"}


def test_two_editors_of_one_config_are_told_of_the_conflict(browser, totals):
    edit(browser, totals, {"batch.size": "7"})
    alter(totals, {"batch.size": "10"})
    browser.click("Save")
    browser.see("Nothing was saved", "batch.size is now “10”")
    browser.check_page("connector-conflict")
    assert config_of(totals)["batch.size"] == "10"
    browser.click("Save")
    browser.see("Saved connector totals")
    assert config_of(totals)["batch.size"] == "7"


def test_an_edit_does_not_create_a_deleted_connector_again(browser, totals):
    edit(browser, totals, {"batch.size": "7"})
    sql(totals.dsn, "SELECT pgcursus.drop_connector('totals')")
    browser.click("Save")
    assert wait_until(lambda: browser.texts("dialog .complaint")) == ['Connector "totals" does not exist.']
    assert stored(totals, "name") == []


def test_a_pause_whose_response_is_lost_is_reported_and_shown(browser, totals):
    browser.open(totals.broker, "connectors/totals")
    browser.disturb("lose", "POST")
    browser.click("Pause")
    browser.see("may or may not have been made", "paused", "Resume")
    assert stored(totals, "state") == ["paused"]


def test_a_user_with_only_acl_entries_gets_the_buttons_that_work(browser, totals, start_broker):
    set_user(totals.dsn, "ann", "", "password")
    allow = "SELECT pgcursus.add_acl_entry('cluster', 'kafka-cluster', 'User:ann', '{}')"
    sql(totals.dsn, allow.format("describe_configs"))
    browser.open(start_broker(totals.dsn, enable_sasl=True), "connectors")
    browser.log_in("ann", "password")
    browser.see("1 connector")
    assert not browser.texts("main button")
    browser.click("totals")
    browser.see("Data flow")
    assert not browser.texts("main button")

    sql(totals.dsn, allow.format("alter"))
    browser.driver.refresh()
    browser.click("Pause")
    browser.see("paused")
    browser.open_dialog("Edit")
    browser.paste("Configs", lines(sink_config(totals) | {"batch.size": "7"}))
    browser.click("Save")
    browser.see("batch.size\n7")
    browser.open_dialog("Delete")
    browser.fill("Type the connector’s name", "totals\n")
    browser.see("No connectors yet", "Create a connector")
    assert stored(totals, "name") == []


def test_every_control_is_used(controls):
    controls.check("connectors/*.tsx")
