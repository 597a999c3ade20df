"""Jobs that block, exit, hang and exhaust memory, in a random mix with healthy ones. SEED repeats the choices."""

import collections
import os
import random

import pytest

from harness import SLOWNESS, wait_until

pytestmark = pytest.mark.slow

FAULTS = ["raise", "exit", "exit at once", "segfault", "killed", "frozen", "block", "exhaust memory"]
COROUTINE_FAULTS = [*FAULTS, "hang", "ignore cancellation"]


def test_every_healthy_job_completes_and_every_other_becomes_a_dead_letter(app):
    seed = int(os.environ.get("SEED", random.randrange(2**32)))
    print("seed", seed)
    choices = random.Random(seed)
    plan = [("faulty_function", {"how": how}) for how in choices.sample(FAULTS, 4)]
    plan += [("faulty_coroutine", {"how": how}) for how in choices.sample(COROUTINE_FAULTS, 6)]
    plan += [(choices.choice(["faulty_function", "faulty_coroutine"]), {"how": "kill the worker"})]
    plan += [("healthy_function", {})] * 8 + [("healthy_coroutine", {})] * 20 + [("healthy_blocker", {})]
    choices.shuffle(plan)
    expected = {}
    for number, (task, arguments) in enumerate(plan):
        job = app.enqueue(task, name=str(number), seconds=choices.choice([0, 0.1, 0.4]), **arguments)
        expected[job] = "dead" if arguments else "completed"
        print(job, task, arguments)
    options = [f"--lease={SLOWNESS / 2}", f"--concurrency={choices.choice([3, 8, 40])}"]

    def restart_until_settled():
        if not app.workers or app.workers[-1].poll() is not None:
            app.start(*options, module="random_tasks")
        return app.value("SELECT count(*) = 0 FROM pgcursus.jobs WHERE topic = %s", app.queue)

    wait_until(restart_until_settled, 120 * SLOWNESS, every=0.5)
    assert {job: app.status(job) for job in expected} == expected
    repeated = [start for start, count in collections.Counter(app.started()).items() if count > 1]
    assert repeated == [], "every start is counted"
    assert max(attempt for _, attempt in app.started()) <= 8
