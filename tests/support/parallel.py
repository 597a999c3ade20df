"""Runs requests concurrently on several connections."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor


def on_connections(brokers, count, work):
    """Calls work(client, index) at the same time on `count` connections, which alternate between the brokers.

    Returns the results by index, or raises the first exception.
    """
    gate = threading.Barrier(count)

    def run(client, index):
        gate.wait(120)
        return work(client, index)

    with contextlib.ExitStack() as stack, ThreadPoolExecutor(count) as pool:
        clients = [stack.enter_context(brokers[index % len(brokers)].client()) for index in range(count)]
        return list(pool.map(run, clients, range(count)))
