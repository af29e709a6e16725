"""Fast load generators, which count replies instead of parsing them."""

import contextlib
import selectors
import socket
import sys
import threading
import time

from .resp import connect, encode, reply_timeout, table

BATCH = 500


def load(port, commands, window=20):
    """Sends encoded commands in pipelines, as fast as they are answered. Every reply must be one line."""
    client = connect(port)
    answered = threading.Semaphore(window)
    sent, lines, done, refusals = [0], [0], threading.Event(), []

    def drain():
        batches = 0
        while not (done.is_set() and lines[0] == sent[0]):
            data = client.recv(1 << 20)
            if not data or b"-" in data:
                refusals.append(data[max(0, data.find(b"-")):][:200])
                # This ends the sender, wherever it waits.
                client.shutdown(socket.SHUT_RDWR)
                return answered.release(window)
            lines[0] += data.count(b"\n")
            while batches < lines[0] // BATCH:
                batches += 1
                answered.release()

    reader = threading.Thread(target=drain)
    reader.start()
    batch = []
    with client, contextlib.suppress(ConnectionError):
        for command in commands:
            batch.append(command)
            if len(batch) == BATCH:
                sent[0] += BATCH
                answered.acquire()
                client.sendall(b"".join(batch))
                batch = []
        sent[0] += len(batch) + 1
        done.set()
        # One more command, whose reply tells the reader that this is the end.
        client.sendall(b"".join(batch) + encode([b"SET", b"key:000000000000", b"x" * 64]))
        reader.join()
    if refusals or lines != sent:
        sys.exit("the server refused: %r" % refusals)


def numbered(first, last, *words):
    """The same command with consecutive 12-digit numbers in place of its one `@`."""
    before, after = placed(words)
    return (before + b"%012d" % number + after for number in range(first, last))


def placed(words):
    mark = b"@" * 12
    before, after = encode([word.replace(b"@", mark) for word in words]).split(mark)
    return before, after


def random_values(count, size, chance):
    """SETs of the keys big:0 and so on to incompressible values of `size` bytes."""
    before, after = placed([b"SET", b"big:@", b"$" * size])
    head, tail = after.split(b"$" * size)
    return (before + b"%012d" % number + head + chance.randbytes(size) + tail for number in range(count))


def strings(first, last, *more):
    return numbered(first, last, b"SET", b"key:@", b"x" * 64, *more)


class Clients(threading.Thread):
    """Clients that each repeat `request` and wait for its reply, spread over `ports`, in one thread. For what
    redis-benchmark cannot send. To be cheap it parses nothing: a reply ends after `lines` lines, or with an error or a
    null array. Leaving the `with` block waits for the replies in flight; then `replies` and `errors` are complete."""

    def __init__(self, ports, count, request, lines):
        super().__init__(daemon=True)
        self.request, self.lines, self.replies, self.errors, self.is_stopping = request, lines, [], [], False
        self.selector = selectors.DefaultSelector()
        for number in range(count):
            self.selector.register(connect(ports[number % len(ports)]), selectors.EVENT_READ, bytearray())

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.is_stopping = True
        self.join()

    def run(self):
        for key in self.selector.get_map().values():
            key.fileobj.sendall(self.request)
        while self.selector.get_map():
            ready = self.selector.select(reply_timeout)
            for key, _ in ready:
                try:
                    self.receive(key.fileobj, key.data)
                except OSError as error:
                    self.close(key.fileobj, str(error))
            if not ready:
                for key in list(self.selector.get_map().values()):
                    self.close(key.fileobj, "no reply within %g s" % reply_timeout)
        self.selector.close()

    def receive(self, client, reply):
        data = client.recv(1 << 16)
        if not data:
            return self.close(client, "the server closed the connection")
        reply += data
        if not reply.endswith(b"\n"):
            return
        if reply.startswith(b"-") or b"\n-" in reply:
            self.errors.append(reply[reply.index(b"-"):].decode().strip())
        elif reply.count(b"\n") >= self.lines or reply.endswith(b"*-1\r\n"):
            self.replies.append(bytes(reply))
        else:
            return
        reply.clear()
        if self.is_stopping:
            self.close(client)
        else:
            client.sendall(self.request)

    def close(self, client, *errors):
        self.errors += errors
        self.selector.unregister(client)
        client.close()


def settle(port, count, seconds):
    """Waits until the cluster has `count` nodes, and no replica or leader has moved for `seconds`. Returns the number of
    replicas on each node."""
    layout, since, end = None, time.monotonic(), time.monotonic() + 600
    while layout is None or time.monotonic() - since < seconds:
        if time.monotonic() > end:
            sys.exit("the cluster does not settle on %d nodes: %s" % (count, layout))
        time.sleep(min(1, seconds / 2))
        groups = table(port, "SKEIN.GROUPS")
        now = (len(table(port, "SKEIN.NODES")), [(group["nodes"], group["state"], group["leader"]) for group in groups])
        if now != layout or now[0] < count or any(group["state"] != "settled" for group in groups):
            layout, since = now, time.monotonic()
    return [sum(str(node) in group[0].split(",") for group in layout[1]) for node in range(1, count + 1)]
