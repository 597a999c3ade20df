"""The Python jobs of steady_load.py."""

import logging
import os
import time

import pgcursus

logging.disable(logging.INFO)
queue = pgcursus.Queue("steady-jobs")


@queue.task()
def report(number):
    time.sleep(0.12)  # longer than the interval between jobs, so that one is always running
    os.write(1, f"{number} {pgcursus.current_job().attempt}\n".encode())
