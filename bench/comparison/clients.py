"""The load: Kafka's performance tools, run by Driver.java, and the records that they send."""

import concurrent.futures
import itertools
import json
import pathlib
import random
import re
import statistics
import subprocess
import threading
import uuid

import harness
import java_programs

TIMEOUT_SECONDS = 300
# The tool picks payloads at random. With this many, a batch rarely has duplicates that would compress too well.
PAYLOAD_COUNT = 20_000


def order_event(generator, number):
    """Returns about 330 bytes of JSON, with the usual mix of repeated names, enumerations and random identifiers."""
    pick, between = generator.choice, generator.randrange
    event = {
        "event_id": str(uuid.UUID(int=generator.getrandbits(128), version=4)),
        "type": pick(["order.created", "order.paid", "order.shipped", "order.cancelled"]),
        "time": f"2025-03-14T09:{between(60):02}:{between(60):02}.{between(1000):03}Z",
        "order_id": 48_000_000 + number,
        "customer": {"id": between(1_000_000), "country": pick(["US", "DE", "GB", "FR", "JP", "BR", "IN"])},
        "items": [
            {"sku": f"SKU-{between(20_000):05}", "quantity": between(1, 5), "price": between(199, 20_000) / 100}
            for _ in range(between(1, 4))
        ],
        "currency": pick(["USD", "EUR", "GBP"]),
        "channel": pick(["web", "ios", "android"]),
        "payment": pick(["card", "invoice", "wallet"]),
    }
    return json.dumps(event, separators=(",", ":"))


def find_number(pattern, output):
    found = re.search(pattern, output)
    if not found:
        raise RuntimeError(f"no match for {pattern!r} in the tool's output:\n{output[:3000]}")
    return float(found[1])


class Clients:
    """One JVM for all clients. Use it as a context manager. The load methods return futures of their results."""

    def __init__(self, directory):
        generator = random.Random(0)
        self.payloads = [order_event(generator, number) for number in range(PAYLOAD_COUNT)]
        self.payload_file = directory / "payloads.jsonl"
        self.payload_file.write_text("\n".join(self.payloads))
        self.log_path = directory / "clients.log"
        self.ids, self.pending = itertools.count(), {}

    def __enter__(self):
        source = pathlib.Path(__file__).with_name("Driver.java")
        options = ("-Xms2g", "-Xmx2g", "-XX:+UseParallelGC", "-Duser.language=en", "-Duser.country=US")
        with open(self.log_path, "w") as log:
            self.process = subprocess.Popen(
                java_programs.command(source, options=options),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                preexec_fn=harness.die_with_parent,
            )
        threading.Thread(target=self._read_responses, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def _read_responses(self):
        for line in self.process.stdout:
            request_id, status, output = line.replace("\t", "\n").split("\n", 2)
            future, parse = self.pending.pop(request_id)
            try:
                if status != "ok":
                    raise RuntimeError(output)
                future.set_result(parse(output))
            except RuntimeError as error:
                future.set_exception(error)
        for future, _ in self.pending.values():
            future.set_exception(RuntimeError(f"the clients' JVM exited:\n{self.log_path.read_text()[-3000:]}"))

    def _start(self, parse, *request):
        request_id, future = str(next(self.ids)), concurrent.futures.Future()
        self.pending[request_id] = future, parse
        print(request_id, *request, sep="\t", file=self.process.stdin, flush=True)
        return future

    def produce(self, address, topic, records, settings, rate=-1):
        """Runs ProducerPerformance. `settings` are producer configs, and `rate` is in records per second."""

        def parse(output):
            total = re.search(rf"(?m)^{records} records sent, ([\d.]+) records/sec.*99th", output)
            if not total or find_number(r"producer-metrics:record-error-total:.*: (\S+)", output):
                raise RuntimeError(f"the producer did not send {records} records:\n{output[:3000]}")
            return {
                "records_per_second": float(total[1]),
                "client_bytes": find_number(r"producer-metrics:outgoing-byte-total:.*: (\S+)", output) / records,
            }

        arguments = ["--bootstrap-server", address, "--topic", topic, "--num-records", records, "--print-metrics"]
        arguments += ["--throughput", rate, "--payload-file", self.payload_file]
        properties = [f"{name}={value}" for name, value in settings.items()]
        return self._start(parse, "produce", *arguments, "--command-property", *properties)

    def consume(self, address, topic, records, group):
        """Runs ConsumerPerformance from the start of the topic. Its rate excludes the time to join the group."""

        def parse(output):
            columns = re.search(r"(?m)^\d{4}-.*", output)
            if not columns or int(columns[0].split(", ")[4]) != records:
                raise RuntimeError(f"the consumer did not receive {records} records:\n{output[:3000]}")
            return {
                "records_per_second": float(columns[0].split(", ")[9]),
                "client_bytes": find_number(r"consumer-metrics:incoming-byte-total:.*: (\S+)", output) / records,
            }

        arguments = ["--bootstrap-server", address, "--topic", topic, "--num-records", records, "--print-metrics"]
        arguments += ["--group", group, "--timeout", TIMEOUT_SECONDS * 1000]
        arguments += ["--command-property", "isolation.level=read_committed"]
        return self._start(parse, "consume", *arguments)

    def probe(self, address, topic, rate):
        """Sends single records until stop_probe(), and returns their end-to-end latency."""

        def parse(output):
            latencies = sorted(int(word) / 1000 for word in output.split())
            return {"p50_ms": statistics.median(latencies), "p99_ms": latencies[len(latencies) * 99 // 100]}

        return self._start(parse, "probe", address, topic, rate, self.payloads[0])

    def stop_probe(self):
        self._start(str, "stop-probe").result(TIMEOUT_SECONDS)
