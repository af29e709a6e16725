"""BullMQ workers whose jobs each add another one, and print a byte. The arguments are the concurrency, and the nodes' ports."""

import asyncio
import os
import sys

from bullmq import Job, Queue, Worker


async def work(port: int, concurrency: int, filled: asyncio.Barrier) -> None:
    options = {"connection": "redis://127.0.0.1:%d" % port}
    queue = Queue("growth", options)

    async def perform(job: Job, _: str) -> None:
        await queue.add("job", job.data, {"removeOnComplete": True})
        os.write(1, b".")

    for number in range(concurrency + 2):
        await queue.add("job", number, {"removeOnComplete": True})
    await filled.wait()
    await Worker("growth", perform, options | {"autorun": False, "concurrency": concurrency}).run()


async def main(concurrency: int, *ports: int) -> None:
    filled = asyncio.Barrier(len(ports))
    await asyncio.gather(*(work(port, len(range(at, concurrency, len(ports))), filled) for at, port in enumerate(ports)))


if __name__ == "__main__":
    asyncio.run(main(*map(int, sys.argv[1:])))
