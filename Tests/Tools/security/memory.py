"""Whatever a connection holds counts against maxmemory-clients."""

import signal

from ..nodes import peak_resident, resident
from ..resp import encoded, info
from .support import GONE, same, trial

LARGE = b"x" * 300_000
# What a client sends to make the node hold 300 KB or more, and how many replies it gets.
HOLDINGS = {
    "tracking prefixes": (encoded("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", LARGE), 1),
    "name": (encoded("CLIENT", "SETNAME", LARGE), 1),
    "library name": (encoded("CLIENT", "SETINFO", "LIB-NAME", LARGE), 1),
    "node-local commands in MULTI": (encoded("MULTI") + encoded("CLIENT", "SETNAME", LARGE), 2),
    "short commands in MULTI": (encoded("MULTI") + encoded("GET", "k") * 5000, 5001),
    "watched keys": (encoded("WATCH", *range(6000)), 1),
    "channels": (encoded("SUBSCRIBE", *range(1000)), 1000),
    "patterns": (encoded("PSUBSCRIBE", "[a]" * 9000), 1),
    "last blocking command": (encoded("BLPOP", *["k"] * 6000, 0.001), 1),
    "arguments of an unfinished command": (encoded("PING") + b"*20001\r\n" + b"$0\r\n\r\n" * 20000, 1),
}
UNFINISHED = b"*9\r\n" + b"$16000\r\n%s\r\n" % (b"x" * 16000) * 8
# What each client of a burst sends, and its login.
BURSTS = {
    "no login": (UNFINISHED, []),
    "protocol error": (b"*x\r\n" + UNFINISHED, []),
    "QUIT": (b"QUIT\r\n" + UNFINISHED, []),
    "long arguments": (UNFINISHED, ["secret"]),
    "many arguments": (b"*20001\r\n" + b"$0\r\n\r\n" * 20000, ["secret"]),
    "replies after a write": (b"SET k 1\r\nGET long\r\n", ["secret"]),
    "replies from the log": (b"SET k 1\r\nGET long\r\nSET k 2\r\n", ["secret"]),
    "replies after a lease read": (b"GET k\r\nCOMMAND\r\n", ["secret"]),
    "replies before QUIT": (b"COMMAND\r\nQUIT\r\n", ["secret"]),
}


@trial
def everything_counts(site):
    node, = site.cluster(1, "maxmemory-clients 1mb")
    uncounted = []
    for name, (request, replies) in HOLDINGS.items():
        before, clients = info(node.port, "stats")["evicted_clients"], [node.client() for _ in range(5)]
        for client in clients:
            try:
                client.send(request)
                for _ in range(replies):
                    client.reply()
            except GONE:
                pass
        node.client().ok("SET", "a round trip", "through the log")
        if info(node.port, "stats")["evicted_clients"] == before:
            uncounted.append(name)
        for client in clients:
            client.close()
    same(uncounted, [], "not counted")


@trial
def large_requests_leave_no_buffers(site):
    node, = site.cluster(1, "maxmemory-clients 20mb")
    before, clients = resident(node.process.pid), [node.client() for _ in range(40)]
    for number, client in enumerate(clients):
        client.send(encoded("SELECT", b"x" * 4_000_000) + b"*" * (number % 2))
        same(client.reply()[:4], b"-ERR")
    growth = (resident(node.process.pid) - before) >> 20
    assert growth < 50, "%d MB more" % growth
    return "%d MB more" % growth


@trial
def one_byte_keeps_no_buffer(site):
    node, = site.cluster(1, "maxmemory-clients 20mb")
    before, clients = resident(node.process.pid), [node.client() for _ in range(300)]
    for client in clients:
        client.send(encoded("SELECT", b"x" * 240_000) + b"*")
        same(client.reply()[:4], b"-ERR")
    growth = (resident(node.process.pid) - before) >> 20
    assert growth < 30, "%d MB more" % growth
    return "%d MB more" % growth


@trial
def burst_within_one_turn(site):
    """After a stall, one turn reads from all connections. The limits must hold before its end, when they are closed."""
    growth = {}
    for number, (name, (request, login)) in enumerate(BURSTS.items()):
        node = site.node("n%d" % number, "requirepass secret", "auth-timeout 600", "maxmemory-clients 10mb").start().ready()
        node.client("secret").ok("SET", "long", "x" * 300_000)
        clients = [node.client(*login) for _ in range(600)]
        clients[-1]("PING")  # all have been accepted
        before = peak_resident(node.process.pid)
        node.process.send_signal(signal.SIGSTOP)
        sent = sum(client.socket.send(request) for client in clients)
        node.process.send_signal(signal.SIGCONT)
        assert sent > 40 << 20 or sent == len(clients) * len(request), "the kernel buffered only %d bytes" % sent
        node.client("secret").ok("SET", "a round trip", "through the log")
        growth[name] = (peak_resident(node.process.pid) - before) >> 20
        node.kill()
        for client in clients:
            client.close()
    assert max(growth.values()) < 40, "MB more: %s" % growth
    return "MB more: %s" % growth
