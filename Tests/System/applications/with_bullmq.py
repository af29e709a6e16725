"""BullMQ for Python: results, delayed jobs, retries, events, and a worker that dies."""

import asyncio
import time

from bullmq import Job, QueueEvents, Worker

from . import support

names = support.settings("BullMQ")
queue = names["queue"]


def options(**others):
    return dict(others, connection=names["async_sentinel"].master_for("mymaster"))


async def perform(job, _):
    if job.name == "square":
        support.executed(job.data)
        return job.data * job.data
    if job.name == "third time" and job.attemptsMade == 2:
        return job.attemptsMade
    if job.name == "slow":
        if job.stalledCounter == 0:
            support.executed(-1)
            await asyncio.sleep(600)
        return "again"
    raise ValueError("on purpose")


async def work():
    # So that the job of a dead worker comes back during the test.
    await Worker("shop", perform, options(autorun=False, concurrency=4, lockDuration=3000, stalledInterval=1000,
                                          maxStalledCount=100)).run()


async def result(job, seconds=20):
    end = time.monotonic() + seconds * support.SLOWDOWN
    while time.monotonic() < end:
        if (found := await Job.fromId(queue, job.id)).finishedOn:
            return found.returnvalue
        await asyncio.sleep(0.05)
    return None


async def features(worker):
    events, seen = QueueEvents("shop", options(lastEventId="0")), []
    for name in ("delayed", "completed", "failed"):
        events.on(name, lambda event, _, name=name: seen.append((name, event["jobId"], event.get("returnvalue"))))

    squares = [await queue.add("square", each) for each in range(10)]
    support.expect([await result(job) for job in squares] == [each * each for each in range(10)], "results")
    begun = time.time()
    later = await queue.add("square", 5, {"delay": 1000})
    support.expect(await result(later) == 25 and time.time() - begun >= 1, "a delayed job")
    support.expect(await result(await queue.add("third time", None, {"attempts": 5, "backoff": 100})) == 2, "retries")
    failed = await queue.add("fail", None)
    await result(failed)
    support.expect((await Job.fromId(queue, failed.id)).failedReason == "on purpose", "a job's error")
    expected = [("completed", job.id, job.data * job.data) for job in squares + [later]]
    expected += [("delayed", later.id, None), ("failed", failed.id, None)]
    end = time.monotonic() + 20 * support.SLOWDOWN
    while set(expected) - set(seen):
        support.expect(time.monotonic() < end, "events: %r" % seen)
        await asyncio.sleep(0.05)
    await events.close()

    job = await queue.add("slow", None)
    while -1 not in support.executions():
        await asyncio.sleep(0.05)
    worker.kill()
    support.expect(await result(job, 40) == "again", "the job of a dead worker")


def main():
    with asyncio.Runner() as loop, support.Worker(__name__) as worker:
        if not support.FAULTS:
            loop.run(features(worker))
            support.forget_executions()
        support.send_and_collect("BullMQ", lambda number: loop.run(queue.add("square", number)),
                               lambda job, seconds: loop.run(result(job, seconds)))


if __name__ == "__main__":
    asyncio.run(work())
