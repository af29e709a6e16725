"""Celery: results, groups, chords, retries, tasks for later, remote control, and the task of a worker that dies."""

import time

import celery

from . import support

app = support.settings("Celery")["app"]
# So that the task of a dead worker comes back during the test. A worker may be killed while it holds the lock for
# restoring tasks, which would otherwise last five minutes.
app.conf.broker_transport_options.update(visibility_timeout=20 if support.FAULTS else 4, unacked_restore_interval=1,
                                         unacked_restore_throttle=1, unacked_mutex_expire=5)


@app.task(name="square")
def square(number):
    support.executed(number)
    return number * number


@app.task(name="add")
def add(*numbers):
    return sum(numbers[0] if isinstance(numbers[0], list) else numbers)


@app.task(name="third_time", bind=True, max_retries=5)
def third_time(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.retries


@app.task(name="fail")
def fail():
    raise ValueError("on purpose")


@app.task(name="slow", bind=True)
def slow(self):
    if not self.request.delivery_info["redelivered"]:
        support.executed(-1)
        time.sleep(600)
    return "redelivered"


def result(task, seconds=20):
    return task.get(timeout=seconds * support.SLOWDOWN)


def collect(task, seconds):
    try:
        return task.get(timeout=seconds)
    except celery.exceptions.TimeoutError:
        return None


def features(worker):
    support.expect(result(celery.group(add.s(each, 1) for each in range(10))()) == list(range(1, 11)), "a group")
    support.expect(result(celery.chord((add.s(each, 1) for each in range(10)), add.s())()) == 55, "a chord")
    support.expect(result(celery.chain(add.s(1, 2), add.s(3), add.s(4))()) == 10, "a chain")
    support.expect(result(third_time.delay()) == 2, "retries")
    try:
        result(celery.chord([add.s(1, 1), fail.s()], add.s())())
        support.expect(False, "a chord with a task that fails")
    except (celery.exceptions.ChordError, ValueError) as error:
        support.expect("on purpose" in str(error), "a chord's error: %r" % error)
    begun = time.time()
    later = [add.apply_async((each, 0), countdown=1) for each in range(5)]
    revoked = add.apply_async((1, 1), countdown=3)
    revoked.revoke()
    support.expect([result(task) for task in later] == list(range(5)) and time.time() - begun >= 1, "tasks for later")

    ask = app.control.inspect(timeout=5 * support.SLOWDOWN, limit=1)
    (name, answer), = ask.ping().items()
    support.expect(answer == {"ok": "pong"}, "ping: %r" % answer)
    support.expect("square" in ask.registered()[name] and ask.stats()[name]["total"]["add"] > 20, "inspect")
    try:
        result(revoked)
        support.expect(False, "a revoked task")
    except celery.exceptions.TaskRevokedError:
        pass

    task = slow.delay()
    support.wait_until(lambda: -1 in support.executions(), 20, "the slow task begins")
    worker.kill()
    support.expect(result(task, 60) == "redelivered", "the task of a dead worker")


def main():
    with support.Worker("celery", "-A", __name__, "worker", "--concurrency", "2", "-l", "WARNING") as worker:
        if not support.FAULTS:
            features(worker)
            support.forget_executions()
        support.send_and_collect("Celery", square.delay, collect, may_lose=True)
