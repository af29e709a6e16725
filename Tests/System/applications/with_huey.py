"""Huey: results, pipelines, retries, tasks for later, periodic tasks, locks."""

import time

from huey import crontab
from huey.exceptions import HueyException, TaskException

from . import support

huey = support.settings("Huey")["huey"]


@huey.task(retries=20, retry_delay=1)
def square(number):
    support.executed(number)
    return number * number


@huey.task(retries=3, context=True)
def second_time(task=None):
    if task.retries == 3:
        raise ValueError("on purpose")
    return task.retries


@huey.task()
def alone():
    with huey.lock_task("lock"):
        time.sleep(0.5)
        return "alone"


@huey.periodic_task(crontab())
def every_minute():
    huey.storage.conn.incr("huey:minutes")


def result(task, seconds=20):
    try:
        return task.get(blocking=True, timeout=seconds * support.SLOWDOWN)
    except (HueyException, TaskException):
        return None


def features():
    support.expect(result(huey.enqueue(square.s(2).then(square))) == [4, 16], "a pipeline")
    task = second_time()
    # Until the task is tried again, its result is the error.
    support.wait_until(lambda: task.reset() or result(task, 1) == 2, 20, "retries")
    begun = time.time()
    later, revoked = square.schedule((5,), delay=1), square.schedule((6,), delay=1)
    revoked.revoke()
    support.expect(result(later) == 25 and time.time() - begun >= 1, "a task for later")
    both = [alone(), alone()]
    support.expect({result(task, 3) for task in both} == {None, "alone"}, "a lock")
    support.expect(6 not in support.executions(), "a revoked task")
    support.expect(huey.storage.conn.get("huey:minutes") == b"1", "a periodic task")


def main():
    with support.Worker("huey.bin.huey_consumer", __name__ + ".huey", "--workers", "4", "--quiet"):
        if not support.FAULTS:
            features()
            support.forget_executions()
        support.send_and_collect("Huey", square, result, may_lose=True)
