"""Whatever a connection holds counts against maxmemory-clients."""

from ..nodes import resident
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
