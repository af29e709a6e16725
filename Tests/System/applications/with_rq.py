"""RQ: results, retries, jobs that depend on others, a scheduled job, and a worker that dies."""

import datetime
import time

from rq import Retry, get_current_job
from rq.intermediate_queue import IntermediateQueue
from rq.results import Result

from . import support

names = support.settings("RQ")
queue = names["queue"]


class Worker(names["Worker"]):
    """Gives up on dead workers during the test."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **dict(options, maintenance_interval=1, job_monitoring_interval=1))

    def get_heartbeat_ttl(self, *arguments, **options):
        return super().get_heartbeat_ttl(*arguments, **options) - 57


def square(number):
    support.executed(number)
    return number * number


def add_results():
    return sum(job.return_value() for job in get_current_job().fetch_dependencies())


def third_time():
    left = get_current_job().retries_left
    if left > 3:
        raise ValueError("on purpose")
    return left


def fail():
    raise ValueError("on purpose")


def slow():
    if get_current_job().retries_left == 5:
        support.executed(-1)
        time.sleep(600)
    return "again"


def enqueue(function, *arguments, **options):
    return queue.enqueue(function, *arguments, retry=Retry(max=5), **options)


def outcome(job, seconds=20):
    """Asks again and again, because the client waits for no reply longer than six seconds."""
    end = time.monotonic() + seconds * support.SLOWDOWN
    while time.monotonic() < end:
        if found := job.latest_result(timeout=2):
            return found
    return None


def result(job, seconds=20):
    found = outcome(job, seconds)
    return found and found.return_value


def features(worker):
    squares = [enqueue(square, each) for each in range(10)]
    total = enqueue(add_results, depends_on=squares)
    support.expect(result(total) == 285, "a job that depends on others")
    support.expect([result(job) for job in squares] == [each * each for each in range(10)], "results")
    support.expect(result(enqueue(third_time)) == 3, "retries")
    failed = queue.enqueue(fail)
    found = outcome(failed)
    support.expect(found and found.type == Result.Type.FAILED and "on purpose" in found.exc_string, "a job's error")
    support.expect(failed.id in queue.failed_job_registry, "the registry of failed jobs")
    begun = time.time()
    later = queue.enqueue_in(datetime.timedelta(seconds=2), square, 5)  # RQ rounds down to whole seconds
    support.expect(result(later) == 25 and time.time() - begun >= 1, "a scheduled job")

    job = enqueue(slow)
    support.wait_until(lambda: -1 in support.executions(), 20, "the slow job begins")
    worker.kill()
    support.expect(result(job, 40) == "again", "the job of a dead worker")


def send(number):
    # It starts a process for each job, so jobs can be sent faster than they are done.
    support.wait_until(lambda: len(queue) < 100, 60, "the queue gets shorter")
    return enqueue(square, number)


def main():
    with support.Worker(__name__) as worker:
        if not support.FAULTS:
            features(worker)
            support.forget_executions()
        support.send_and_collect("RQ", send, result)


if __name__ == "__main__":
    # The same for jobs whose node died when a worker took them.
    IntermediateQueue.should_be_cleaned_up = lambda queue, job: time.time() - queue.get_first_seen(job).timestamp() > 5
    names["Worker"] = Worker
    names["work"]()
