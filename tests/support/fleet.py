"""A set of brokers that are stopped and checked together."""

import itertools
import signal

import harness


class Fleet:
    """Starts brokers, and checks that they exit cleanly when it stops them."""

    def __init__(self, directory):
        self.directory, self.brokers, self.numbers = directory, [], itertools.count()

    def start(self, dsn, **settings):
        log = self.directory / f"broker-{id(self):x}-{next(self.numbers)}.log"
        broker = harness.Broker(dsn, log, wait=False, **{k: v for k, v in settings.items() if k != "wait"})
        self.brokers.append(broker)
        if settings.get("wait", True):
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
