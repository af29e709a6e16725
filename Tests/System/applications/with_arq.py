"""arq: results, deferred and unique jobs, retries, aborted jobs, and a worker that dies."""

import asyncio
import time

import redis
from arq import Retry, create_pool
from arq.jobs import Job, JobStatus, ResultNotFound

from . import support

names = support.settings("arq")


async def square(_, number):
    support.executed(number)
    return number * number


async def third_time(context):
    if context["job_try"] < 3:
        raise Retry(defer=0.1)
    return context["job_try"]


async def slow(context):
    if context["job_try"] == 1:
        support.executed(-1)
        await asyncio.sleep(600)
    return context["job_try"]


class Settings:
    functions = [square, third_time, slow]
    redis_settings = names["redis_settings"]
    poll_delay, job_timeout, max_tries, allow_abort_jobs = 0.1, 5, 100, True


async def result(job, seconds=20):
    return await job.result(seconds * support.SLOWDOWN, poll_delay=0.05)


async def features(pool, worker):
    support.expect(await result(await pool.enqueue_job("third_time")) == 3, "retries")
    begun = time.time()
    job = await pool.enqueue_job("square", 5, _defer_by=1, _job_id="once")
    support.expect(await pool.enqueue_job("square", 6, _job_id="once") is None, "a job with the id of another")
    support.expect(await result(job) == 25 and time.time() - begun >= 1, "a deferred job")
    job = await pool.enqueue_job("slow")
    while -1 not in support.executions():
        await asyncio.sleep(0.05)
    support.expect(await job.abort(timeout=10), "an aborted job")
    support.forget_executions()
    job = await pool.enqueue_job("slow")
    while -1 not in support.executions():
        await asyncio.sleep(0.05)
    worker.kill()
    support.expect(await result(job, 40) == 2, "the job of a dead worker")


def main():
    with asyncio.Runner() as loop:
        send_all(loop)


def send_all(loop):
    def repeat(work):
        """arq leaves it to the application to try again. With an id of its own, a job is not queued twice."""
        while True:
            try:
                return loop.run(work())
            except (redis.ConnectionError, redis.TimeoutError, redis.WatchError):
                time.sleep(0.1)

    pool = loop.run(create_pool(names["redis_settings"]))

    def send(number):
        async def work():
            # If the connection ends, enqueue_job returns None as if there was such a job already.
            job = Job("square%d" % number, pool)
            while await job.status() is JobStatus.not_found:
                await pool.enqueue_job("square", number, _job_id=job.job_id)
            return job
        return repeat(work)

    def collect(job, seconds):
        try:
            return repeat(lambda: job.result(seconds, poll_delay=0.05))
        except (ResultNotFound, asyncio.TimeoutError):
            return None

    with support.Worker("arq", __name__ + ".Settings") as worker:
        if not support.FAULTS:
            loop.run(features(pool, worker))
            support.forget_executions()
        support.send_and_collect("arq", send, collect)
