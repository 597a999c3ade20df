"""The alert rules under promtool, and the dashboard's queries on a Prometheus server that scrapes two installations."""

import contextlib
import json
import math
import re
import subprocess
import textwrap
import urllib.parse
import urllib.request

import pytest
import yaml

import tiering
from certificates import CertificateAuthority
from deployment import Process
from fleet import Fleet
from harness import SLOWNESS, free_port, sql, wait_until
from kafka_requests import Kafka
from monitoring import ALERT_TESTS, ALERTS, DASHBOARD, GUIDE, LABEL, QUERIES, RULES

pytestmark = pytest.mark.platform

# ---- alerts --------------------------------------------------------------------------------------

# The cases of one installation without the label. The tests below repeat them next to a second installation.
CASES = [case for case in yaml.safe_load(ALERT_TESTS.read_text())["tests"] if LABEL not in str(case)]
CASES_WITH_SERIES = [case for case in CASES if case["input_series"]]


def promtool(*arguments):
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, timeout=60 * SLOWNESS)
    assert done.returncode == 0, (done.stdout + done.stderr)[:6000]


def run_cases(cases, directory):
    tests = yaml.safe_load(ALERT_TESTS.read_text()) | {"rule_files": [str(ALERTS)], "tests": cases}
    (directory / "cases.yaml").write_text(json.dumps(tests))
    promtool("test", "rules", directory / "cases.yaml")


def series_of(case, installation, values=None):
    """The case's series with the label, and optionally with other values."""
    return [
        {"series": each["series"].replace("{", f'{{{LABEL}="{installation}", '), "values": values or each["values"]}
        for each in case["input_series"]
    ]


def test_the_rules_pass_their_cases():
    promtool("check", "config", ALERTS.with_name("prometheus.yml"))
    promtool("test", "rules", ALERT_TESTS)


def test_every_alert_has_a_case_in_which_it_fires():
    fired = {
        check["alertname"] for case in CASES_WITH_SERIES for check in case["alert_rule_test"] if check["exp_alerts"]
    }
    assert {rule["alert"] for rule in RULES} - fired == set()


def test_equal_installations_have_separate_alerts_that_name_them(tmp_path):
    def alerts_of(check, installation):
        return [
            {
                "exp_labels": alert["exp_labels"] | {LABEL: installation},
                "exp_annotations": {"summary": f"{installation}: {alert['exp_annotations']['summary']}"},
            }
            for alert in check["exp_alerts"]
        ]

    def doubled(case):
        checks = [
            check | {"exp_alerts": alerts_of(check, "one") + alerts_of(check, "two")}
            for check in case["alert_rule_test"]
        ]
        return case | {"input_series": series_of(case, "one") + series_of(case, "two"), "alert_rule_test": checks}

    run_cases([doubled(case) for case in CASES_WITH_SERIES], tmp_path)


@pytest.mark.parametrize("values", ["0x99", "1x99", "1e15x99", "0+1e12x99"])
def test_another_installation_neither_silences_nor_raises_an_alert(tmp_path, values):
    """The other installation has the same brokers, groups and topics, and these values in all series."""

    def own_alerts(check):
        labels = [alert["exp_labels"] | {LABEL: "own"} for alert in check["exp_alerts"]]
        texts = [", ".join(f'{name}="{value}"' for name, value in each.items()) for each in labels]
        firing = f'ALERTS{{alertname="{check["alertname"]}", alertstate="firing", {LABEL}!="other"}}'
        return {
            "expr": f"count without (alertname, alertstate) ({firing})",
            "eval_time": check["eval_time"],
            "exp_samples": [{"labels": f"{{{text}}}", "value": 1} for text in texts],
        }

    def with_neighbor(case):
        return {
            "interval": case["interval"],
            "input_series": series_of(case, "own") + series_of(case, "other", values),
            "promql_expr_test": [own_alerts(check) for check in case["alert_rule_test"]],
        }

    run_cases([with_neighbor(case) for case in CASES_WITH_SERIES], tmp_path)


# ---- dashboard -----------------------------------------------------------------------------------

# The queries that the traffic raises above 0.
ACTIVE_QUERIES = [
    ("Bytes delivered", "{{instance}}"),
    ("Dead letters", "{{group}}"),
    ("Errors", "all"),
    ("Records delivered", "{{instance}}"),
    ("Records of publish()", "relayed"),
    ("Storage limit", "used"),
    ("Work queues", "{{group}} waiting"),
]


class Installation:
    """Brokers with TLS, a storage limit and tiered storage. Its topics and groups begin with its name."""

    def __init__(self, name, dsn, fleet, broker_count, limit, ca, bucket):
        self.name, self.dsn, self.limit = name, dsn, limit
        certificate, key = ca.issue(name)
        settings = dict(
            tls_cert_path=certificate, tls_key_path=key, max_storage_bytes=limit, remote_delete_delay_ms=1000
        )
        self.brokers = []
        for _ in range(broker_count):
            listeners = [
                dict(name=kind, address=f"127.0.0.1:{free_port()}", tls=kind == "tls") for kind in ("tcp", "tls")
            ]
            self.brokers.append(
                fleet.start(
                    dsn, listeners=json.dumps(listeners), **settings, **bucket.direct_settings, **tiering.PROMPT
                )
            )
        tiering.create_topic(dsn, f"{name}-history")
        tiering.fill(dsn, f"{name}-history", 10)
        tiering.wait_offloaded(dsn, f"{name}-history")
        sql(
            dsn,
            f"""SELECT pgcursus.create_topic('{name}-orders', 1), pgcursus.create_topic('{name}-jobs', 1);
                SELECT pgcursus.commit_offset('{name}-billing', '{name}-orders', 0, 0);
                SELECT pgcursus.configure_queue('{name}-workers', topic => '{name}-jobs');
                SELECT pgcursus.schedule('yearly', '{name}-jobs', '@yearly')""",
        )

    def publish(self):
        sql(self.dsn, f"SELECT pgcursus.publish('{self.name}-jobs', 'key', 'job') FROM generate_series(1, 3)")

    def send_traffic(self):
        for broker in self.brokers:
            with contextlib.closing(Kafka(broker.listen)) as client:
                error, offset = client.produce(f"{self.name}-orders", "order")
                assert error == 0 and client.read(f"{self.name}-orders", offset)
                assert client.read(f"{self.name}-history")
                assert client.produce("missing", "order")[0] != 0
        self.publish()
        sql(self.dsn, f"SELECT pgcursus.reject(receipt) FROM pgcursus.take('{self.name}-workers', '{self.name}-jobs')")


class Prometheus(Process):
    """Scrapes the installations with the guide's configuration, and evaluates the alerts."""

    def __init__(self, directory, installations):
        config = yaml.safe_load(textwrap.dedent(re.search(r"(?m)^    scrape_configs:\n(?:    .*\n)+", GUIDE).group()))
        [job] = config["scrape_configs"]
        for group in job["static_configs"]:
            group["targets"] = [broker.http for broker in installations[group["labels"][LABEL]].brokers]
        # An installation without the label.
        job["static_configs"].append({"targets": [broker.http for broker in installations["staging"].brokers]})
        config |= {"global": {"scrape_interval": "2s", "evaluation_interval": "2s"}, "rule_files": [str(ALERTS)]}
        (directory / "prometheus.yml").write_text(yaml.safe_dump(config))
        self.address = f"127.0.0.1:{free_port()}"
        options = "--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={self.address}"
        super().__init__(["prometheus", *options], directory / "prometheus.log", cwd=directory)

    def get(self, path, **arguments):
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(arguments)}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30 * SLOWNESS) as response:
            return json.load(response)["data"]

    def is_ready(self):
        self.check()
        with contextlib.suppress(OSError):
            return self.query("up")

    def query(self, expression, installation=""):
        """Returns (labels, value) for each series that has a number. Replaces the variables as Grafana does."""
        for name, value in {"$installation": installation, "$instance": ".*", "$__rate_interval": "1m"}.items():
            expression = expression.replace(name, value)
        results = [(each["metric"], float(each["value"][1])) for each in self.get("query", query=expression)["result"]]
        return [(labels, value) for labels, value in results if not math.isnan(value)]

    def total(self, title, legend, installation):
        """The sum of a panel's series, or None if there are none."""
        results = self.query(QUERIES[title, legend], installation)
        return sum(value for _, value in results) if results else None


def eventually(condition, what="a query's result"):
    return wait_until(condition, 20 * SLOWNESS, every=0.5, what=what)


@pytest.fixture
def installations(cluster, tmp_path, object_store):
    fleet, ca = Fleet(tmp_path), CertificateAuthority(tmp_path)
    with contextlib.ExitStack() as stack:

        def start(name, broker_count, limit):
            bucket = stack.enter_context(contextlib.closing(object_store.new_bucket()))
            return Installation(name, cluster.create_database(), fleet, broker_count, limit, ca, bucket)

        stack.callback(fleet.stop)
        yield {"production": start("production", 2, 10 << 30), "staging": start("staging", 1, 400 << 30)}


@pytest.fixture
def prometheus(installations, tmp_path):
    with Prometheus(tmp_path, installations) as server:
        eventually(server.is_ready)
        yield server


def test_every_panel_has_data_of_the_selected_installation_only(installations, prometheus):
    selections = installations | {"": installations["staging"]}

    def without_data():
        for installation in installations.values():
            installation.send_traffic()
        return [
            (name, key) for name in selections for key, query in QUERIES.items() if not prometheus.query(query, name)
        ]

    with contextlib.suppress(AssertionError):  # the next assertion lists the panels
        eventually(lambda: not without_data())
    assert without_data() == []
    assert [key for key, query in QUERIES.items() if prometheus.query(query, "unknown")] == []
    for name, installation in selections.items():
        addresses = {broker.http for broker in installation.brokers}
        for key, query in QUERIES.items():
            for labels, _ in prometheus.query(query, name):
                assert labels.get(LABEL, name) == name and labels.get("instance") in addresses | {None}, key
                assert all(
                    labels[kind].startswith(installation.name) for kind in labels.keys() & {"topic", "group"}
                ), key
                assert set(re.findall(r"{{(\w+)}}", key[1])) <= labels.keys(), f"the legend of {key} lacks a label"
        eventually(lambda: prometheus.total("Versions", "{{version}}", name) == len(addresses))
        assert prometheus.total("Storage limit", "limit", name) == installation.limit
        assert prometheus.total("Schedules", "all", name) == 1
        for key in ACTIVE_QUERIES:
            eventually(lambda: installation.send_traffic() or prometheus.total(*key, name), what=f"{key} above 0")

    variables = {each["name"]: each["query"] for each in DASHBOARD["templating"]["list"]}
    selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variables["installation"]).groups()
    assert prometheus.get(f"label/{label}/values", **{"match[]": selector}) == ["production", "staging"]


def test_records_of_publish_count_as_appended_and_errors_are_zero(installations, prometheus):
    def appended(name):
        return prometheus.total("Records appended", "{{instance}}", name)

    eventually(lambda: appended("production") == appended("staging") == 0)
    eventually(lambda: installations["production"].publish() or appended("production") > 0)
    assert appended("staging") == 0
    assert prometheus.total("Errors", "all", "production") == 0
    assert prometheus.total("Records delivered", "{{instance}}", "production") == 0


def test_an_installation_is_down_although_another_is_up(installations, prometheus):
    eventually(lambda: prometheus.query("sum(up) == 4"))
    for broker in installations["production"].brokers:
        broker.stop()

    def down():
        return [labels.get(LABEL) for labels, _ in prometheus.query('ALERTS{alertname="PgcursusAllDown"}')]

    eventually(lambda: "production" in down())
    eventually(lambda: down() == ["production"])
