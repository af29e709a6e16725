"""Locks of redis-py and of python-redis-lock: never two holders at a time, whichever node fails."""

import threading
import time

import redis
import redis_lock

from . import support

names = support.settings("redis-py")
client = names["client"]


class Section:
    """Counts who is in it."""

    def __init__(self, name):
        self.name, self.inside, self.passed, self.broken, self.lock = name, 0, 0, 0, threading.Lock()

    def __enter__(self):
        with self.lock:
            self.inside += 1
            self.broken += self.inside > 1

    def __exit__(self, *_):
        with self.lock:
            self.inside -= 1
            self.passed += 1


def contend(section, acquire, end):
    """Enters the section again and again with a lock. A release may fail because it was repeated after its reply was
    lost; then the lock is free all the same."""
    while time.monotonic() < end:
        try:
            lock = acquire()
        except redis.RedisError:
            continue
        if not lock:
            continue
        with section:
            time.sleep(0.002)
        try:
            lock.release()
        except (redis.RedisError, redis_lock.NotAcquired):
            support.expect(support.FAULTS, "a release")


def of_redis_py():
    lock = client.lock("redis-py", timeout=20, sleep=0.01)
    return lock.acquire(blocking_timeout=1) and lock


def of_redis_lock():
    lock = redis_lock.Lock(client, "redis-lock", expire=20)
    return lock.acquire(timeout=1) and lock


def main():
    lock = client.lock("extended", timeout=10)
    support.expect(lock.acquire() and lock.extend(10) and client.pttl("extended") > 15_000, "a lock is extended")
    support.expect(lock.reacquire() and client.pttl("extended") <= 10_000 and lock.owned(), "a lock is renewed")
    lock.release()
    with redis_lock.Lock(client, "renewed", expire=1, auto_renewal=True):
        time.sleep(1.5)
        support.expect(redis_lock.Lock(client, "renewed").locked(), "a lock is renewed by itself")

    sections = {Section("redis-py"): of_redis_py, Section("python-redis-lock"): of_redis_lock}
    end = time.monotonic() + support.SECONDS
    threads = [threading.Thread(target=contend, args=(section, acquire, end))
               for section, acquire in sections.items() for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for section in sections:
        print("measured: lock of %s: taken %d times" % (section.name, section.passed), flush=True)
        support.expect(section.passed > 2 * support.SECONDS and not section.broken,
                     "%s: %d times there were two holders" % (section.name, section.broken))
