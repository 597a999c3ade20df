"""A set of brokers that are stopped and checked together."""

import itertools
import signal

import harness

HOUR_MS = 3600000
# These timeouts do not expire in a test, however slow the machine is, unless the test sets them.
GENEROUS_TIMEOUTS = dict(
    append_lock_timeout_ms=HOUR_MS,
    client_request_timeout_ms=HOUR_MS,
    consumer_session_timeout_ms=HOUR_MS,
    database_connect_timeout_ms=HOUR_MS,
    database_idle_timeout_ms=HOUR_MS,
    drain_timeout_ms=HOUR_MS,  # after it, a broker exits without checking for leaks
    handshake_timeout_ms=HOUR_MS,
    ready_grace_ms=HOUR_MS,
    standby_read_timeout_ms=HOUR_MS,
    transaction_timeout_ms=HOUR_MS,
    write_timeout_ms=HOUR_MS,
)


class Fleet:
    """Starts brokers, and checks that they exit cleanly when it stops them. `defaults` are settings for all of them."""

    def __init__(self, directory, defaults=GENEROUS_TIMEOUTS):
        self.defaults = defaults
        self.directory, self.brokers, self.numbers = directory, [], itertools.count()

    def start(self, dsn, wait=True, **settings):
        log = self.directory / f"broker-{id(self):x}-{next(self.numbers)}.log"
        broker = harness.Broker(dsn, log, wait=False, **self.defaults | settings)
        self.brokers.append(broker)
        if wait:
            broker.wait_ready()
        return broker

    def stop(self):
        faults = []
        for broker in self.brokers:
            try:
                if broker.process.returncode != -signal.SIGKILL:
                    broker.stop()
            except harness.BrokerFault as fault:
                faults.append(str(fault))
            finally:
                broker.kill()
        self.brokers.clear()
        if faults:
            raise harness.BrokerFault("\n".join(faults))
