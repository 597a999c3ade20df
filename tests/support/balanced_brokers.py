"""Fixtures for several brokers behind HAProxy."""

import pytest

from deployment import BEHIND_HAPROXY, HAProxy


def port_of(address):
    return int(address.rpartition(":")[2])


class BalancedBrokers:
    """Three brokers on one database. Each keeps its ports across restarts."""

    def __init__(self, start_broker, dsn):
        self.start_broker, self.dsn = start_broker, dsn
        self.brokers = [start_broker(dsn, **BEHIND_HAPROXY) for _ in range(3)]
        with self.brokers[0].client() as client:
            client.call("CREATE", topic="t", partitions=3)

    def ports(self):
        return [(port_of(broker.listen), port_of(broker.http)) for broker in self.brokers]

    def restart(self, number):
        old = self.brokers[number]
        self.brokers[number] = self.start_broker(self.dsn, listen=old.listen, http=old.http, **BEHIND_HAPROXY)


@pytest.fixture
def balanced(start_broker, database):
    return BalancedBrokers(start_broker, database)


@pytest.fixture
def haproxy(balanced, scratch):
    with HAProxy(balanced.ports(), scratch) as proxy:
        yield proxy
        proxy.check()
