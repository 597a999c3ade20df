"""Starts the applications, gives them their input, and judges what they report."""

import contextlib
import os
import pathlib
import subprocess
import sys
import threading

import java_programs
import psycopg
from harness import BUILD, ROOT, SLOWNESS, die_with_parent, sql, wait_until
from reports import Application, CountedFlow, Flow, OrderedFlow

PROGRAMS = pathlib.Path(__file__).with_name("programs")
PARTITIONS = 2
INPUT_INTERVAL = 0.4  # seconds between two numbers
PROGRESS = 4  # the further numbers that must pass through every application
TIMEOUT = 15 * SLOWNESS  # seconds, after which a number counts as lost
# An outage that lasted much longer would end the consumers' sessions, which is not the fault of a blocked send().
SEND_TIMEOUT = 12  # seconds
JAVA_APPLICATIONS = "java-producer", "java-classic-consumer", "java-kip848-consumer", "kafka-streams"
JAVA_LOGGERS = {
    "org.apache.kafka": "info",
    "org.apache.kafka.clients.Metadata": "debug",
    "org.apache.kafka.clients.consumer.internals.ConsumerCoordinator": "debug",
    "org.apache.kafka.clients.producer.internals.TransactionManager": "debug",
}
SHOP_SCHEMA = f"""
    CREATE TABLE visits (number int PRIMARY KEY);
    CREATE TABLE sales (number text PRIMARY KEY);
    SELECT pgcursus.create_topic('sales', {PARTITIONS});
    SELECT pgcursus.outbox('sales', 'sales', payload => 'number')"""


class Workload(contextlib.ExitStack):
    """All applications: those of the brokers once for each route of the installation, and those of the database `dsn`.

    The judge records a problem once, and then no longer waits for what depends on it. One failure therefore hides no
    other. An application's report and log are NAME.report and NAME.log in `directory`.
    """

    def __init__(self, directory, installation, dsn):
        super().__init__()
        self.directory, self.installation, self.dsn = directory, installation, dsn
        self.applications, self.flows = {}, []
        self._writers, self._senders, self._members = [], [], []  # have input, have a send(), are in a group
        self._problems, self._rebalances = [], []  # (application or flow, text), since the last check()
        self._input_count, self._input_lock = 0, threading.Lock()
        path = [PROGRAMS, ROOT / "tests/support", ROOT / "client/python"]
        self._environment = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, path)), "DATABASE_URL": dsn}

    # ---- starting

    def start(self):
        shop = self._start_shop()
        for route in self.installation.routes:
            self._start_clients(route, shop)
        self._wait_until(lambda: all(member.has_joined or member.has_failed for member in self._members))
        stopping = threading.Event()
        feeder = threading.Thread(target=self._feed, args=[stopping], daemon=True)
        feeder.start()
        self.callback(feeder.join)
        self.callback(stopping.set)
        self.wait_for_progress()
        self._rebalances.clear()

    def _start_shop(self):
        sql(self.dsn, SHOP_SCHEMA)
        library = sys.executable, "-B", "-m", "pgcursus"
        subprocess.run([*library, "setup", "shop_tasks"], env=self._environment, check=True, capture_output=True)
        worker = *library, "worker", "shop_tasks"
        # As in a rolling deployment, the bad workers are there first, and so become the polling leaders.
        self._start("old-worker", [*worker, "--queues=invoices"], SHOP_RELEASE="old")
        self._start("broken-worker", [*worker, "--queues=mails"], SHOP_RELEASE="broken")
        self._wait_for_workers("old-worker", "broken-worker")
        healthy = self._start("healthy-worker", worker)
        self._wait_for_workers("healthy-worker")
        shop = self._start_python("shop", "shop.py")
        self._writers.append(shop)
        self.flows += [Flow("invoices", shop, healthy), Flow("mails", shop, healthy)]
        return shop

    def _wait_for_workers(self, *names):
        logs = [self.directory / f"{name}.log" for name in names]
        wait_until(lambda: all("worker started" in log.read_text() for log in logs), what=f"the start of {names}")

    def _start_clients(self, route, shop):
        connection = self.installation.routes[route], self.installation.authority.certificate
        topics = [f"{route}-{name}" for name in ("orders", "counts", "copies", "clicks", "prices", "payments")]
        orders, counts, copies, clicks, prices, payments = topics
        for topic in topics:
            settings = '{"cleanup.policy": "compact"}' if topic == prices else "{}"
            sql(self.dsn, f"SELECT pgcursus.create_topic('{topic}', {PARTITIONS}, '{settings}')")

        def start_librdkafka(name, program, *its_topics):
            name = f"{route}-librdkafka-{name}"
            return self._start_python(name, "librdkafka_clients.py", program, name, *connection, *its_topics)

        java, classic, kip848, streams = self._start_java(route, connection)
        idempotent = start_librdkafka("idempotent", "idempotent", clicks)
        compacted = start_librdkafka("compacted", "idempotent", prices)
        transactional = start_librdkafka("transactional", "transactional", payments)
        consumer = start_librdkafka("consumer", "consumer", counts, copies, clicks, prices, payments, "sales")
        name = f"{route}-crs2-loop"
        example = BUILD / "observed-example", name, name, orders, copies
        loop = self._start(name, example, PGCURSUS_BROKER=connection[0], PGCURSUS_TLS_CA=connection[1])
        self._writers += [java, idempotent, compacted, transactional]
        self._senders += [java, idempotent, compacted]
        self._members += [classic, kip848, streams, consumer, loop]
        self.flows += [
            OrderedFlow(orders, java, classic),
            OrderedFlow(orders, java, kip848),
            CountedFlow(counts, java, streams, consumer),
            OrderedFlow(copies, java, loop, consumer),
            OrderedFlow(clicks, idempotent, consumer),
            OrderedFlow(prices, compacted, consumer),
            OrderedFlow(payments, transactional, consumer),
            OrderedFlow("sales", shop, consumer),
        ]

    def _start_java(self, route, connection):
        logging = ["showDateTime=true", "dateTimeFormat=HH:mm:ss.SSS"]
        logging += [f"log.{logger}={level}" for logger, level in JAVA_LOGGERS.items()]
        options = [*java_programs.QUICK_START, *(f"-Dorg.slf4j.simpleLogger.{setting}" for setting in logging)]
        command = java_programs.command("Applications", self.directory, route, *connection, options=options)
        process = self._spawn(f"{route}-java", command, subprocess.DEVNULL)
        return [self._add(f"{route}-{name}", process) for name in JAVA_APPLICATIONS]

    def _start_python(self, name, file, *arguments):
        return self._start(name, [sys.executable, "-B", PROGRAMS / file, *arguments])

    def _start(self, name, command, **environment):
        with open(self.directory / f"{name}.report", "ab") as report:
            return self._add(name, self._spawn(name, command, report, **environment))

    def _spawn(self, name, command, output, **environment):
        with open(self.directory / f"{name}.log", "wb") as log:
            streams = dict(stdin=subprocess.PIPE, stdout=output, stderr=log, bufsize=0)
            process = subprocess.Popen(
                command, env=self._environment | environment, preexec_fn=die_with_parent, **streams
            )
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def _add(self, name, process):
        report_path = self.directory / f"{name}.report"
        report_path.touch()
        self.applications[name] = Application(name, report_path, process)
        return self.applications[name]

    # ---- input

    def _feed(self, stopping):
        while not stopping.wait(INPUT_INTERVAL):
            with self._input_lock:
                for writer in self._writers:
                    with contextlib.suppress(BrokenPipeError):  # _read_reports() notices the exit
                        writer.process.stdin.write(b"%d\n" % self._input_count)
                self._input_count += 1

    @contextlib.contextmanager
    def without_traffic(self):
        """Pauses the input, and waits until all of it has been processed. Yields the count of the numbers."""
        with self._input_lock:
            self._wait_for_numbers(self._input_count)
            yield self._input_count

    # ---- waiting

    def _wait_until(self, condition, within=TIMEOUT):
        """Gives up silently, because the caller knows which application is late."""

        def is_true():
            self._read_reports()
            return condition()

        with contextlib.suppress(AssertionError):
            wait_until(is_true, within, every=0.2)

    def wait_for_progress(self):
        """Waits until all input so far, and some more, has passed through every application."""
        self._wait_for_numbers(self._input_count + PROGRESS)

    def _wait_for_numbers(self, count):
        numbers = set(range(count))

        def late_writers():
            return [each for each in self._writers if not each.has_failed and numbers - each.acknowledged]

        def late_flows():
            return [flow for flow in self.flows if flow.is_intact() and numbers - flow.numbers]

        self._wait_until(lambda: not late_writers() and not late_flows())
        if late_flows():
            self._find_dead_letters()
        for writer in late_writers():
            self._fail(writer, f"has no acknowledgement for {sorted(numbers - writer.acknowledged)[:20]}")
        for flow in late_flows():
            self._note_wrong_result(flow, f"{sorted(numbers - flow.numbers)[:20]} did not arrive")

    def wait_for_sends(self):
        """Waits until further calls of send() have returned. During an outage, this shows that it blocks no caller."""
        last = self._input_count + PROGRESS

        def blocked():
            return [sender for sender in self._senders if not sender.has_failed and last not in sender.sent]

        self._wait_until(lambda: not blocked(), SEND_TIMEOUT)
        self._problems += [(sender.name, "is blocked in send()") for sender in blocked()]

    def wait_for_partition(self, topics, partition):
        """Waits until every reader of the topics has received a record from the partition."""

        def late_flows():
            flows = [flow for flow in self.flows if flow.topic in topics and flow.is_intact()]
            return [flow for flow in flows if partition not in flow.last_offsets]

        self._wait_until(lambda: not late_flows())
        self._problems += [(flow.name, f"does not use partition {partition}") for flow in late_flows()]

    # ---- judging

    def check(self, is_rebalance_expected=False):
        """Waits for progress, and fails if any application has had a problem since the previous call."""
        self.wait_for_progress()
        self._find_dead_letters()
        problems = self._problems + ([] if is_rebalance_expected else self._rebalances)
        self._problems, self._rebalances = [], []
        lines = [f"{name}: {text}" for name, text in sorted(problems)]
        assert not lines, "\n".join([*lines, f"The reports and logs are in {self.directory}."])

    @contextlib.contextmanager
    def excusing_rebootstraps(self, route):
        """A Java client that loses its connection to the only address that it knows may bootstrap again (KIP-899).

        It then forgets its topics, and its group rebalances. That also happens with Apache Kafka 4 behind a proxy: 20
        cuts of the connections of two Streams applications and a consumer caused 12 rebalances.
        """
        log = self.directory / f"{route}-java.log"
        start = log.stat().st_size
        yield
        lines = [line for line in log.read_bytes()[start:].decode().splitlines() if "Rebootstrapping with [" in line]
        excused = {name for name in self.applications if any(f"clientId={name}" in line for line in lines)}
        self._rebalances = [(name, text) for name, text in self._rebalances if name not in excused]

    def _read_reports(self):
        for application in self.applications.values():
            status = application.process.poll()
            for time, kind, text in application.new_lines():
                self._read_line(application, time, kind, text)
            if status is not None:
                self._fail(application, f"exited with status {status}: {self._last_error(application)}")

    def _read_line(self, application, time, kind, text):
        if kind == "sent":
            application.sent.add(int(text))
        elif kind == "acknowledged":
            application.acknowledged.add(int(text))
        elif kind == "completed":
            queue, number = text.split()
            self._flow_of(application, queue).numbers.add(int(number))
        elif kind == "received":
            topic, partition, offset, value = text.split(" ", 3)
            flow = self._flow_of(application, topic)
            if flow.is_redelivery(int(partition), int(offset)):  # which only a rebalance justifies
                self._rebalances.append((application.name, f"{time} received again: {text}"))
            elif fault := flow.receive(int(partition), int(offset), value):
                self._note_wrong_result(flow, f"{time} {fault}")
        elif kind == "rebalanced":
            application.has_joined = True
            self._rebalances.append((application.name, f"{time} rebalanced: {text}"))
        elif kind == "failed":
            self._fail(application, f"{time} failed {text}")
        elif kind != "recovered":
            raise ValueError(f"{application.name} has reported {kind} {text}")

    def _flow_of(self, reader, topic):
        [flow] = [flow for flow in self.flows if flow.reader is reader and flow.topic == topic]
        return flow

    def _last_error(self, application):
        """The last line of its log that is not one of librdkafka's."""
        log = self.directory / f"{application.name}.log"
        lines = log.read_text(errors="replace").splitlines() if log.exists() else []
        return next((line for line in reversed(lines) if not line.startswith("%")), "")

    def _find_dead_letters(self):
        with psycopg.connect(self.dsn) as db:
            query = (
                "SELECT topic, count(*), split_part(min(error), E'\\n', 1) FROM pgcursus.dead_letters GROUP BY topic"
            )
            for queue, count, error in db.execute(query):
                flow = self._flow_of(self.applications["healthy-worker"], queue)
                self._note_wrong_result(flow, f"{count} dead letters: {error}")

    def _fail(self, application, text):
        if not application.has_failed:
            application.has_failed = True
            self._problems.append((application.name, text))

    def _note_wrong_result(self, flow, text):
        if not flow.is_wrong:
            flow.is_wrong = True
            self._problems.append((flow.name, f"{flow.topic}: {text}"))

    def check_final_results(self):
        """Every application still runs, and every result and both of the shop's tables have exactly the input."""
        with self.without_traffic() as count:
            failed = [name for name, application in self.applications.items() if application.has_failed]
            wrong = [flow.name for flow in self.flows if flow.is_wrong or flow.numbers != set(range(count))]
            assert not failed and not wrong, f"failed: {failed}; wrong results: {wrong}"
            for table in "visits", "sales":
                rows = sql(self.dsn, f"SELECT number::int FROM {table} ORDER BY 1")
                assert rows == [[str(number)] for number in range(count)], f"{table} has other rows than the input"
        self.check()
