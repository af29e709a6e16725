"""Dramatiq: results, groups, pipelines, retries, delays, dead letters, rate limits, and a worker that dies."""

import time

import dramatiq
from dramatiq.rate_limits import ConcurrentRateLimiter
from dramatiq.rate_limits.backends import RedisBackend
from dramatiq.results import ResultFailure, ResultTimeout

from . import support

names = support.settings("Dramatiq")
broker, client = names["broker"], names["client"]
# So that the messages of a dead worker come back during the test.
broker.heartbeat_timeout, broker.maintenance_chance = 3000, 1_000_000


@dramatiq.actor(store_results=True, min_backoff=100, max_backoff=1000)
def square(number):
    support.executed(number)
    return number * number


@dramatiq.actor(store_results=True, min_backoff=50, max_backoff=100, max_retries=5)
def third_time():
    tries = client.incr("dramatiq:tries")
    if tries < 3:
        raise ValueError("on purpose")
    return tries


@dramatiq.actor(store_results=True, max_retries=0)
def fail():
    raise ValueError("on purpose")


@dramatiq.actor(store_results=True)
def slow():
    if client.incr("dramatiq:slow") == 1:
        time.sleep(600)
    return "again"


def result(message, seconds=20):
    """Asks again and again, because the client waits for no reply longer than six seconds."""
    end = time.monotonic() + seconds * support.SLOWDOWN
    while True:
        try:
            return message.get_result(block=True, timeout=2000)
        except ResultTimeout:
            if time.monotonic() > end:
                return None


def features(worker):
    group = dramatiq.group(square.message(each) for each in range(10)).run()
    support.expect([result(message) for message in group.children] == [each * each for each in range(10)], "a group")
    support.expect(result((square.message(2) | square.message()).run().messages[-1]) == 16, "a pipeline")
    support.expect(result(third_time.send()) == 3, "retries")
    begun = time.time()
    support.expect(result(square.send_with_options(args=(5,), delay=1000)) == 25 and time.time() - begun >= 1, "a delay")
    try:
        result(fail.send())
        support.expect(False, "a task that fails")
    except ResultFailure as error:
        support.expect("on purpose" in str(error), "a task's error: %r" % error)
    support.wait_until(lambda: client.zcard("dramatiq:default.XQ") == 1, 10, "a dead letter")

    limiter = ConcurrentRateLimiter(RedisBackend(client=client), "dramatiq-limit", limit=2)
    with limiter.acquire(), limiter.acquire(), limiter.acquire(raise_on_failure=False) as third:
        support.expect(not third, "a rate limit")

    message = slow.send()
    support.wait_until(lambda: client.get("dramatiq:slow") == b"1", 20, "the slow task begins")
    worker.kill()
    support.expect(result(message, 40) == "again", "the task of a dead worker")


def main():
    with support.Worker("dramatiq", __name__, "--processes", "1", "--threads", "4") as worker:
        if not support.FAULTS:
            features(worker)
            support.forget_executions()

        def collect(message, seconds):
            found = result(message, 10)
            if found is None and support.FAULTS:
                # The reply to a fetch was lost. The messages come back when the worker has ended.
                worker.kill()
                found = result(message, seconds)
            return found

        support.send_and_collect("Dramatiq", square.send, collect)
