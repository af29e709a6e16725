"""A permission is needed for as long as data flows: every kind of stream ends when its user loses it."""

import concurrent.futures
import signal
import time

from ..harness import SLOWDOWN, ConnectionLost, wait
from ..harness.resp import encoded, is_error
from .support import fields

EVERYTHING = "reset", "on", ">x", "~*", "&*", "+@all"


def opened_by(*commands):
    def open_stream(connect):
        client = connect()
        for words in commands:
            assert not is_error(reply := client(*words.split())), (words, reply)
        return client
    return open_stream


def blocked_in(command):
    def open_stream(connect):
        client = connect()
        client.send(encoded(*command.split()))
        return client
    return open_stream


def redirected(connect):
    """Returns the connection that receives the invalidations."""
    target, source = opened_by("HELLO 3")(connect), connect()
    source.ok("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", target("CLIENT", "ID")[1:])
    target.source = source
    return target


def redirecting(connect):
    target = redirected(connect)
    source, target.source = target.source, None
    source.target = target
    return source


def watch(connect):
    client = connect()
    client.send(encoded("SKEIN.CHANGES", "quiet:", "AFTER", client("SKEIN.CHANGES", "quiet:")[1][0][1:], "BLOCK", 60000))
    return client


def replica(*command, then=b""):
    def open_stream(connect):
        client = opened_by("REPLCONF capa eof")(connect)
        client.send(encoded(*command))
        while not (line := client.line()).startswith(b"$EOF:"):
            assert not is_error(line), line
        client.send(then)
        client.is_raw = True
        return client
    return open_stream


def download(connect):
    """A backup is read piece by piece."""
    client = connect()
    index = fields(client("SKEIN.SNAPSHOT", "TAKE", 1))["index"][1:]
    taken = wait(lambda: (found := fields(client("SKEIN.SNAPSHOT", "TAKE", 1, index)))["snapshot-bytes"] != b":0" and found,
                 "there is a snapshot")
    client.poll = "SKEIN.SNAPSHOT", "READ", 1, taken["snapshot-index"][1:], taken["snapshot-term"][1:], 0, 16
    assert client(*client.poll)[:1] == b"$"
    return client


# How each kind is opened, and the rules that each take it away.
STREAMS = {
    "channel": (opened_by("SUBSCRIBE news"), "resetchannels", "-subscribe"),
    "pattern": (opened_by("PSUBSCRIBE news.*"), "resetchannels", "-psubscribe"),
    "shard-channel": (opened_by("SSUBSCRIBE news"), "resetchannels", "-ssubscribe"),
    "keyspace-events": (opened_by("PSUBSCRIBE __keyspace@0__:*"), "resetchannels", "-@pubsub"),
    "monitor": (opened_by("MONITOR"), "-monitor", "-@admin"),
    "tracking": (opened_by("HELLO 3", "CLIENT TRACKING ON", "GET key"), "resetkeys", "-client|tracking"),
    "broadcast": (opened_by("HELLO 3", "CLIENT TRACKING ON BCAST PREFIX k"), "resetkeys", "-client"),
    "redirect-source": (redirecting, "resetkeys", "-client|tracking"),
    "redirect-target": (redirected, "resetkeys", "resetkeys %W~*"),
    "watch": (watch, "resetkeys", "-skein.changes"),
    "psync": (replica("PSYNC", "?", -1), "resetkeys", "-psync"),
    "sync-and-reset": (replica("SYNC", then=b"RESET\r\n"), "resetkeys", "-sync"),
    "pop": (blocked_in("BLPOP a 0"), "resetkeys", "-blpop"),
    "cross-group-pop": (blocked_in("BLPOP a b c d 0"), "resetkeys", "-@blocking"),
    "xread": (blocked_in("XREAD BLOCK 0 STREAMS s $"), "resetkeys", "-xread"),
    "wait": (blocked_in("WAIT 9 0"), "-wait", "-@all"),
    "backup": (download, "resetkeys", "-skein.snapshot"),
}


def ends_at(client, deadline):
    """When the connection was closed or its command refused; None if that did not happen in time."""
    try:
        while (left := deadline - time.monotonic()) > 0:
            client.socket.settimeout(left)
            if hasattr(client, "is_raw"):
                client.receive_more()
                continue
            reply = client(*client.poll) if hasattr(client, "poll") else client.reply()
            if is_error(reply):
                return time.monotonic()
            time.sleep(0.02 * hasattr(client, "poll"))
    except ConnectionLost as error:
        return None if "no reply" in str(error) else time.monotonic()


def open_all(admin, node):
    """Each kind has a user of its own."""
    for name in STREAMS:
        admin.ok("ACL", "SETUSER", name, *EVERYTHING)
    return {name: stream[0](lambda: node.client(name, "x")) for name, stream in STREAMS.items()}


def ends(clients, seconds):
    deadline = time.monotonic() + seconds
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        return dict(zip(clients, pool.map(lambda client: ends_at(client, deadline), clients.values())))


def survivors(clients, seconds):
    return [name for name, end in ends(clients, seconds).items() if end is None]


def test_every_stream_ends(site):
    members = site.cluster(3, "initial-groups 4", "notify-keyspace-events KA", "request-timeout 60000")
    admin, node, slowest, missed = members[0].client(), members[2], 0, []
    admin.ok("MSET", "key", 1, "a{1}", 1, "b{2}", 1, "c{3}", 1)
    for way in "first rule", "second rule", "off", "deleted":
        clients = open_all(admin, node)
        if way == "first rule":
            for name in STREAMS:
                admin.ok("ACL", "SETUSER", name, "-lolwut", ">another")
            assert survivors(clients, 0.3) == list(STREAMS), "streams that are still permitted"
        for name, (_, first, second) in STREAMS.items():
            rules = {"first rule": first, "second rule": second}.get(way, way).split()
            started = time.monotonic()
            assert not is_error(admin("ACL", "DELUSER", name) if way == "deleted" else admin("ACL", "SETUSER", name, *rules))
            if end := ends_at(clients[name], started + SLOWDOWN):
                slowest = max(slowest, end - started)
            else:
                missed.append((name, way))
    # The last node is cut off, so it cannot know what the others revoke.
    staleness = 3 * SLOWDOWN
    admin.ok("CONFIG", "SET", "acl-max-staleness", int(staleness))
    clients = open_all(admin, node)
    assert survivors(clients, 0.3) == list(STREAMS), "streams on a node that reaches a majority"
    for other in members[:2]:
        other.process.send_signal(signal.SIGSTOP)
    started = time.monotonic()
    ended = ends(clients, staleness + 0.5 * SLOWDOWN)
    for other in members[:2]:
        other.process.send_signal(signal.SIGCONT)
    assert missed + [(name, "cut off") for name, end in ended.items() if end is None] == [], "streams that went on"
    print("%d kinds; at most %d ms with a majority, %.2f s of %d s without" % (
        len(STREAMS), slowest * 1000, max(ended.values()) - started, staleness))


def test_disabled_user_opens_no_stream(site):
    node, = site.cluster(1)
    admin = node.client()
    admin.ok("ACL", "SETUSER", "app", *EVERYTHING)
    client = node.client("app", "x")
    for words in "MULTI", "CLIENT TRACKING ON":
        client(*words.split())
    admin.ok("ACL", "SETUSER", "app", "off")
    assert client("EXEC")[1][0][:7] == b"-NOPERM"
    for words in ("SUBSCRIBE a", "MONITOR", "PSYNC ? -1", "CLIENT TRACKING ON", "SKEIN.CHANGES a", "BLPOP a 1", "SKEIN.SNAPSHOT TAKE 1",
                  "SKEIN.ARCHIVE STATE", "SKEIN.ASK ALL SKEIN.ARCHIVE STATE"):
        assert client(*words.split())[:7] == b"-NOPERM", words
    client.ok("SET", "as", "in Redis")


def test_tracking_after_another_login(site):
    node, = site.cluster(1, "tracking-max-staleness 60000")
    admin = node.client()
    admin.ok("ACL", "SETUSER", "little", "on", ">x", "~mine:*", "+@all")
    client = opened_by("HELLO 3", "CLIENT TRACKING ON", "GET secret", "AUTH little x")(node.client)
    admin.ok("SET", "secret", 1)
    assert client.reply()[1][1] == client("GET", "mine:missing"), "all keys are invalidated, and none is named"


def test_stale_reads_of_a_node_that_is_cut_off(site):
    members = site.cluster(3, "request-timeout %d" % (1000 * SLOWDOWN))
    admin, node = members[0].client(), members[2]
    wait(lambda: admin("ACL", "SETUSER", "app", *EVERYTHING) == b"+OK", "the user exists")
    wait(lambda: admin("SET", "key", "value") == b"+OK", "there is a leader")
    for staleness in 0, 600:
        wait(lambda: admin("CONFIG", "SET", "acl-max-staleness", staleness) == b"+OK", "the nodes are together")
        wait(lambda: fields(node.client()("CONFIG", "GET", "acl-max-staleness"))["acl-max-staleness"] == b"$%d" % staleness, "all know")
        anybody, eventual, bounded = clients = node.client(), node.client("app", "x"), node.client("app", "x")
        for client, level in zip(clients, (["EVENTUAL"], ["EVENTUAL"], ["BOUNDED", 600_000])):
            client.ok("SKEIN.CONSISTENCY", *level)
            wait(lambda: client("GET", "key") == b"$value", "the replica has the key")
        for other in members[:2]:
            other.process.send_signal(signal.SIGSTOP)
        time.sleep(1.5 * SLOWDOWN)
        for client in clients:
            client.send(encoded("GET", "key"))
        replies = [client.reply().split()[0] for client in clients]
        for other in members[:2]:
            other.process.send_signal(signal.SIGCONT)
        assert replies == [b"$value"] + [b"$value" if staleness else b"-CLUSTERDOWN"] * 2, staleness


def test_no_redirect_to_another_user(site):
    node, = site.cluster(1)
    victim = node.client()
    victim.ok("ACL", "SETUSER", "app", *EVERYTHING)
    assert is_error(node.client("app", "x")("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", victim("CLIENT", "ID")[1:]))
