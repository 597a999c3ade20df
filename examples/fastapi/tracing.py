"""Carries an OpenTelemetry trace from the request that enqueues a job to each attempt of that job."""

from contextlib import contextmanager

from opentelemetry import propagate, trace


@contextmanager
def around_enqueue(jobs):
    for job in jobs:
        propagate.inject(job.headers)
    yield


def around_job(job):
    parent = propagate.extract(job.headers)
    return trace.get_tracer(__name__).start_as_current_span(job.task, parent, trace.SpanKind.CONSUMER)
