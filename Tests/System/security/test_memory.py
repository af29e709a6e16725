"""Whatever a connection holds counts against maxmemory-clients."""

import contextlib
import signal

from ..harness import GONE, wait
from ..harness.nodes import peak_resident, resident
from ..harness.resp import encoded, info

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


def test_everything_counts(site):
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
    assert uncounted == [], "not counted"


def test_large_requests_leave_no_buffers(site):
    node, = site.cluster(1, "maxmemory-clients 20mb")
    before, clients = resident(node.process.pid), [node.client() for _ in range(40)]
    for number, client in enumerate(clients):
        client.send(encoded("SELECT", b"x" * 4_000_000) + b"*" * (number % 2))
        assert client.reply()[:4] == b"-ERR"
    growth = (resident(node.process.pid) - before) >> 20
    assert growth < 50, "%d MB more" % growth
    print("%d MB more" % growth)


def test_one_byte_keeps_no_buffer(site):
    node, = site.cluster(1, "maxmemory-clients 20mb")
    before, clients = resident(node.process.pid), [node.client() for _ in range(300)]
    for client in clients:
        client.send(encoded("SELECT", b"x" * 240_000) + b"*")
        assert client.reply()[:4] == b"-ERR"
    growth = (resident(node.process.pid) - before) >> 20
    assert growth < 30, "%d MB more" % growth
    print("%d MB more" % growth)


def test_burst_within_one_turn(site):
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
    # The limit, plus the minimum budget for the replies of one entry, which are copied once.
    assert max(growth.values()) < 50, "MB more: %s" % growth
    print("MB more: %s" % growth)


def check_peaks(nodes, before):
    """Every node must have applied the log, and stayed small."""
    for node in nodes:
        client = node.client()
        client.ok("SET", "{v}done", 1)
        client.ok("SKEIN.CONSISTENCY", "EVENTUAL")
        wait(lambda: client("EXISTS", "{v}done") == b":1", "the replica has caught up")
    growth = [(peak_resident(node.process.pid) - peak) >> 20 for node, peak in zip(nodes, before)]
    assert max(growth) < 130, "MB more: %s" % growth
    return "MB more: %s" % growth


def peaks(nodes):
    return [peak_resident(node.process.pid) for node in nodes]


def flood(nodes, request):
    """Two clients of each node ask for hundreds of megabytes, and read nothing."""
    nodes[0].client().ok("SET", "v", "x" * 60_000)
    before = peaks(nodes)
    for node in nodes:
        clients = [node.client() for _ in range(2)]
        for client in clients:
            with contextlib.suppress(*GONE):
                client.send(request)
        counters = "evicted_clients", "client_output_buffer_limit_disconnections"
        wait(lambda: sum(int(info(node.port, "stats")[name]) for name in counters) >= 2, "both clients are closed", 60)
    return check_peaks(nodes, before)


def test_replies_to_writes(site):
    print(flood(site.cluster(3, "maxmemory-clients 10mb"), b"GETEX v\r\n" * 1500))


def test_replies_to_nodes_without_a_replica(site):
    print(flood(site.cluster(2, "maxmemory-clients 10mb", "replication-factor 1"), b"GETEX v\r\n" * 1500))


def test_reads_between_writes(site):
    nodes = site.cluster(1, "maxmemory-clients 10mb", "initial-groups 1")
    print(flood(nodes, b"SET k 1\r\n" + b"GET v\r\n" * 2000 + b"SET k 2\r\n"))


def test_backpressure_is_lifted_within_the_limit(site):
    """A client that reads nothing may have eight times more output after each pause: 64 MiB, then 512."""
    node, = site.cluster(1, "maxmemory-clients 70mb")
    client = node.client()
    client.ok("SET", "v", LARGE * 3)
    before = peaks([node])
    client.send(b"GET v\r\n" * 600)
    wait(lambda: info(node.port, "stats")["evicted_clients"] == "1", "the client is evicted")
    print(check_peaks([node], before))


def test_node_local_replies_in_a_transaction(site):
    node, = site.cluster(1, "maxmemory-clients 10mb")
    before, subscriber = peaks([node]), node.client()
    subscriber("SUBSCRIBE", "channel")
    for first in b"TIME", b"INCR n":
        client = node.client()
        client.ok("CLIENT", "SETNAME", LARGE)
        client.send(b"MULTI\r\n%s\r\n%sPUBLISH channel last\r\nEXEC\r\n" % (first, b"CLIENT GETNAME\r\n" * 600))
        assert client.is_closed(10)
        assert subscriber.reply()[1][2] == b"$last"
    print(check_peaks([node], before))


def test_one_message_to_many_subscribers(site):
    node, = site.cluster(1, "maxmemory-clients 10mb")
    subscribers = [node.client() for _ in range(200)]
    for subscriber in subscribers:
        subscriber("SUBSCRIBE", "channel")
    before = peaks([node])
    assert node.client()("PUBLISH", "channel", LARGE * 3) == b":200"
    print(check_peaks([node], before))
