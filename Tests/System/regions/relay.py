"""usage: relay.py REGION:PORT...

Delays TCP connections on loopback, without privileges. A node of region N listens on, and connects from, 127.1.N.1. The others
know it as 127.2.N.1, where this program listens. Connections from other addresses, such as an operator's, pass unhindered.

Standard input sets the links, as for delay.c. But handshakes and acknowledgements are not delayed, a loss only stalls the stream
for the time of a retransmission, and a cut stalls it until it is healed. Connections made during a cut are closed."""

import asyncio
import collections
import contextlib
import functools
import random
import sys
import time

CHUNK_BYTES, CHUNKS_MAX = 1 << 16, 1024


class Link:
    """One direction between two regions."""

    def __init__(self):
        self.delay = self.jitter = self.loss = self.rate = self.busy_until = self.delivered = 0

    async def wait_until_healed(self):
        while self.loss == 1:
            await asyncio.sleep(0.02)

    async def receive(self, reader, chunks):
        while True:
            try:
                chunk = await reader.read(CHUNK_BYTES)
            except OSError:
                chunk = b""
            sent = time.monotonic()
            if self.rate:
                sent = self.busy_until = max(self.busy_until, sent) + len(chunk) / self.rate
            crossings = 3 if random.random() < self.loss else 1
            await chunks.put((sent + crossings * self.delay * (1 + random.uniform(-self.jitter, self.jitter)), chunk))
            if not chunk:
                return
            # Reading slightly ahead keeps the link busy, although timers are late.
            await asyncio.sleep(sent - time.monotonic() - 0.02)

    async def carry(self, reader, writer):
        chunks = asyncio.Queue(CHUNKS_MAX)
        receiving = asyncio.create_task(self.receive(reader, chunks))
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while True:
                due, chunk = await chunks.get()
                await asyncio.sleep(due - time.monotonic())
                await self.wait_until_healed()
                if not chunk:
                    break
                writer.write(chunk)
                self.delivered += len(chunk)
                await writer.drain()
        receiving.cancel()


links = collections.defaultdict(Link)
# The event loop holds its tasks only weakly.
connections = set()


async def connect(region, port, reader, writer):
    caller = writer.get_extra_info("peername")[0]
    origin = caller.split(".")[2] if caller.startswith("127.1.") else "0"
    with contextlib.closing(writer), contextlib.suppress(OSError):
        # A node redials for as long as a cut lasts, so waiting connections would pile up.
        if links[origin, region].loss == 1:
            return
        replies, requests = await asyncio.open_connection("127.1.%s.1" % region, port, local_addr=("127.2.%s.1" % origin, 0))
        await asyncio.gather(links[origin, region].carry(reader, requests), links[region, origin].carry(replies, writer))


def accept(*arguments):
    task = asyncio.create_task(connect(*arguments))
    connections.add(task)
    task.add_done_callback(connections.remove)


async def main():
    for region, port in (argument.split(":") for argument in sys.argv[1:]):
        await asyncio.start_server(functools.partial(accept, region, port), "127.2.%s.1" % region, port)
    while line := await asyncio.to_thread(sys.stdin.readline):
        origin, region, *settings = line.split()
        link = links[origin, region]
        link.delay, link.jitter, link.loss, link.rate = map(float, settings)
        print(link.delivered, flush=True)


if __name__ == "__main__":
    asyncio.run(main())
