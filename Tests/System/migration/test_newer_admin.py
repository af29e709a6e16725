"""HOTKEYS, CLUSTERSCAN and the filters of CLIENT, whose replies depend on the server, and newer writes in a live import."""

import random
import shlex

from ..harness import nodes, same, wait
from ..harness.keys import contents, wait_until_equal
from ..harness.marks import with_references
from ..harness.resp import Error


def cluster_pair(site, reference):
    """Clients in cluster mode: of Skein with four groups, and of the reference."""
    port = nodes.free_port()
    site.skein(1, "initial-groups 4", "redirect-port %d" % port)
    theirs = site.client(site.redis(reference, "--cluster-enabled", "yes", "--cluster-port", str(nodes.free_port())).port)
    theirs("CLUSTER ADDSLOTSRANGE 0 16383")
    wait(lambda: b"state:ok" in theirs("CLUSTER INFO"), "the reference serves")
    return site.client(port), theirs


def profile(client):
    fields = client("HOTKEYS GET")[0]
    return dict(zip(fields[::2], fields[1::2]))


@with_references("redis8")
def test_hot_keys(site, reference):
    starts = ["", "0", "x", "2 CPU", "2 NET net", "1 x", *["1 CPU " + option for option in (
        "COUNT", "COUNT 65", "DURATION 0", "SAMPLE 0", "x 1", "SLOTS 0", "SLOTS 2 1", "SLOTS 2 1 1", "SLOTS 1 16384", "SLOTS 1 1 SLOTS 1 2")]]

    def reports(client):
        yield from [client("HOTKEYS " + line) for line in ["GET", "STOP", "RESET", *["START METRICS " + start for start in starts]]]
        for options in "2 CPU NET", "1 NET COUNT 1", "1 NET SLOTS 3 15495 2 1", "1 CPU SAMPLE 3 SLOTS 1 5":
            yield [client("HOTKEYS " + line) for line in ("START METRICS " + options, "START", "RESET")]
            # MGET has an even length, because Skein rounds the shares of request and reply separately.
            client.many([["SET", "a", "x" * 100], ["SET", "b", "x" * 1000], ["GET", "a"], ["GET", "b"], ["MGET", "a", "{a}22"]] * 3)
            client("GET a")
            yield client("HOTKEYS STOP"), client("GET b"), client("HOTKEYS STOP")
            fields = profile(client)
            yield list(fields)
            yield [fields.get(name) for name in (b"tracking-active", b"sample-ratio", b"selected-slots", b"by-net-bytes")]
        yield client("HOTKEYS RESET"), client("HOTKEYS GET")
    ours, theirs = cluster_pair(site, reference)
    for pair in zip(reports(ours), reports(theirs)):
        same(*pair)


def test_hot_keys_and_permissions(site):
    port = site.skein(1, "initial-groups 4").base
    admin, user = site.client(port), site.client(port)
    admin("HOTKEYS START METRICS 2 CPU NET COUNT 2")
    # A key that becomes hot after the table has filled with heavier ones.
    admin.many([["GET", "%0200d" % n] for n in range(2040)])
    admin.many([["GET", n if n % 100 else "late"] for n in range(10000)])
    assert profile(admin)[b"by-net-bytes"][0] == b"late"
    assert profile(admin)[b"by-cpu-time-us"][1] > 0
    admin.many([["SET", "a", "x" * 100000], ["MULTI"], ["GET", "a"], ["EXEC"], ["MGET", "a", "b"]])
    first, most, second, less = profile(admin)[b"by-net-bytes"]
    assert (first, most // 1000, second, less // 1000) == (b"a", 250, b"b", 50)

    admin("ACL SETUSER u on nopass +@all %W~a ~b")
    user("AUTH u x")
    assert profile(user)[b"by-net-bytes"][::2] == [b"b"]
    for line in "SET a 1 IFNE 1", "SET a 1 IFDEQ x", "SET a 1 IFDNE x", "INCREX a":
        assert user(line)[:6] == "NOPERM", line
    assert user("SET a 1") == "OK"
    admin("HOTKEYS STOP")
    assert admin("HOTKEYS START METRICS 1 NET DURATION 1") == "OK"
    wait(lambda: not profile(admin)[b"tracking-active"], "the duration has passed")
    # No connection but the admin's was used meanwhile.
    assert b"user=u" in (idle := admin("CLIENT LIST IDLE 1")) and b"client|list" not in idle, idle


@with_references("valkey9")
def test_cluster_scan(site, reference):
    def scan(client, options, meanwhile=lambda: None):
        cursor, found = "0", []
        while cursor != b"0":
            cursor, keys = client("CLUSTERSCAN", cursor, *options.split())
            found += keys
            meanwhile()
        return sorted(found)

    def reports(client):
        client.many([words for n in range(200) for words in (["SET", n, 1], ["SADD", "{a}%d" % n, 1])])
        yield from [scan(client, options) for options in ("", "COUNT 1000", "MATCH 1*", "MATCH {a}1*", "TYPE set", "SLOT 15495", "SLOT 0", "SLOT 16383")]
        yield [client("CLUSTER", "KEYSLOT", client("CLUSTERSCAN", 0, "SLOT", slot)[0]) for slot in (0, 77, 16383)]
        yield from [client("CLUSTERSCAN " + line) for line in (
            "5", "0-{a}-x", "0-{a}", "0 SLOT -1", "0 SLOT 1 SLOT 1", "0-{a}-0 SLOT 1", "0 COUNT 0", "0 x", "other-{a}-7 COUNT 999 MATCH {a}7 SLOT 15495")]
    ours, theirs = cluster_pair(site, reference)
    for pair in zip(reports(ours), reports(theirs)):
        same(*pair)
    groups = iter(range(1, 5))

    def split():
        if group := next(groups, None):
            wait(lambda: not isinstance(ours("SKEIN.SPLIT", group), Error), "the split is accepted")
    assert scan(ours, "", split) == scan(theirs, "")


FILTERS = ["ID {0} {2} {3}", "TYPE pubsub", "TYPE primary", "USER u", "NAME c1", "NAME ''", "FLAGS N", "FLAGS eT", "FLAGS e", "LIB-NAME l",
           "LIB-VER 1", "DB 2", "CAPA r", "IP 127.0.0.1", "IP 127.0.0", "ADDR x", "LADDR 127.0.0.1:{port}"]
OTHER_FILTERS = ["IDLE 1000", "IDLE 0", "MAXAGE 1000", "MAXAGE x", "SKIPME yes", "SKIPME x", "NOT-IDLE 1", "DB 16", "NOT-DB x", "FLAGS z",
                 "NOT-CAPA z", "NOT-USER x", "NOT-TYPE x", "NOT-ID 0", "NOT-ID {1} NOT-ID {2}", "DB 1 DB 2", "NAME"]


@with_references("valkey9")
def test_client_filters(site, reference):
    def reports(port):
        admin, *others = clients = [site.client(port) for _ in range(5)]
        ids = [client.many([["CLIENT", "ID"], ["CLIENT", "SETNAME", "c%d" % at]])[0] for at, client in enumerate(clients)]
        admin("ACL SETUSER u on nopass +@all")
        for client, lines in zip(others, ["SELECT 2,CLIENT NO-EVICT on,CLIENT NO-TOUCH on", "AUTH u x,CLIENT CAPA redirect,CLIENT NO-EVICT on",
                                          "CLIENT SETINFO LIB-NAME l,SUBSCRIBE c", "SELECT 2,CLIENT SETINFO LIB-VER 1"]):
            client.many([line.split() for line in lines.split(",")])

        def listed(line):
            reply = admin("CLIENT", "LIST", *shlex.split(line.format(*ids, port=port)))
            return line, reply if isinstance(reply, Error) else sorted(word for word in reply.split() if word.startswith(b"name=c"))
        chance, filters = random.Random(1), FILTERS + ["NOT-" + line for line in FILTERS]
        yield from map(listed, filters + OTHER_FILTERS + [" ".join(chance.sample(filters, 2)) for _ in range(200)])
        for line in "DB 2 NOT-FLAGS T", "NAME c0", "ID {0} {1} {2} NOT-CAPA r", "LIB-NAME l":
            yield admin("CLIENT KILL " + line.format(*ids)), listed("")
    for pair in zip(reports(site.skein(1).base), reports(site.redis(reference).port)):
        same(*pair)


WRITES = {
    "redis8": ["INCREX n# BYINT 7 UBOUND 5 SATURATE EX 5000", "INCREX n# BYFLOAT 0.1 EX 9000 ENX", "INCREX p# EX 5000", "INCREX p# PERSIST",
               "INCREX d#", "INCREX d# PXAT 1", "SET s# a IFNE b", "SET s# bc IFDNE 0000000000000000 EX 5000", "SET s# d IFNE bc",
               *["BITOP %s %s# s# n# p#" % (name, name) for name in ("DIFF", "DIFF1", "ANDOR", "ONE")],
               "ZADD z# 5 a 6 b", "SADD t# a", "ZUNIONSTORE u# 2 z# t# AGGREGATE COUNT", "ZINTERSTORE i# 2 z# t# WEIGHTS 2 3 AGGREGATE COUNT"],
    "valkey9": ["HSETEX h# NX EX 5000 FIELDS 1 a 1", "HSETEX h# NX FIELDS 1 b 1", "HSETEX h# XX FNX FIELDS 1 c 1", "HSETEX no# XX FIELDS 1 c 1",
                "GEOADD g# 1 1 in 9 9 out", "GEOSEARCHSTORE r# g# BYPOLYGON 3 0 0 10 0 0 10"],
}


@with_references(*WRITES)
def test_live_import(site, reference):
    source, skein = site.redis(reference), site.skein(1, "initial-groups 4")
    site.tool("import", "redis://127.0.0.1:%d" % source.port, "-p", skein.base).wait_for("in sync")
    replies = site.client(source.port).many([line.replace("#", str(n)).split() for n in range(35) for line in WRITES[reference]])
    assert [reply for reply in replies if isinstance(reply, Error)] == []
    wait_until_equal(lambda: {key: value for key, value in contents(skein.base).items() if key[1] != b"skein:import"}, lambda: contents(source.port))
