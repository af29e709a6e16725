"""What a node does for the front end: permissions, tokens, waiting for events, and ports."""

import json
import re
import socket
import time

from ..harness import TOOL, run, wait
from ..harness.resp import info
from .commands import ALL, Tenant, plain, start
from .support import split_keys, tenant_group


def user(node, name, rules):
    node.client().ok("ACL", "SETUSER", name, "on", ">pw", *rules.split())
    return node.client(name, "pw")


def get(key, end=""):
    return "RANGE", key, end, 0, 0, ""


def put(key, lease=0, flags=""):
    return "PUT", key, "v", lease, flags


def test_permissions(site):
    node, = start(site, 1)
    for name in "t", "tt", "other":
        Tenant(node.client(), name).ok("GRANT", 7, 600)
    rules = "+skein.etcd -@admin ~etcd:t:a* ~etcd:t:b* %R~etcd:t:r* %W~etcd:t:w* ~etcd:t:one ~etcd:t:g?* (+@read ~etcd:t:c*) (+get ~*)"
    tenant = Tenant(user(node, "app", rules), "t")
    assert tenant("RIGHTS") == [[b"a", b"d", b"one", b"one\0", b"r", b"s"], [b"a", b"c", b"one", b"one\0", b"w", b"x"]]
    assert Tenant(node.client())("RIGHTS") == [[b"\0", b"\0"]] * 2
    assert plain(tenant.client("SKEIN.ETCD", "LIST")) == [b"t"]
    for words in [("READ", 0, 2, 0, *get("a", "d"), *get("one")), ("WRITE", 1, 1, 0, "r", "", "MOD", "=", 0, *put("w")),
                  ("WRITE", "WITHIN", 1, "a", "c", 0, 1, 0, *put("a", 7)), ("WAIT", "WITHIN", 1, "a", "d", 1, 0, "p", 0), ("STATUS",)]:
        tenant.ok(*words)
    for words in [("READ", 0, 1, 0, *get("a", "d\0")), ("READ", 0, 1, 0, *get("a", "\0")), ("READ", 0, 1, 0, *get("one1")),
                  ("READ", 0, 1, 0, *get("gg")), ("READ", 1, 0, 0, "w", "", "VALUE", "=", "v"), ("WRITE", 0, 1, 0, *put("c")),
                  ("WRITE", 0, 1, 0, *put("w", flags="p")), ("DELETE", 0, 1, 0, "DEL", "w", "", "p"), ("WRITE", 0, 1, 0, *put("a", 7)),
                  ("WAIT", 1, 0, "", 0), ("EVENTS", "WITHIN", 1, *ALL, 1, 0, ""), ("REVOKE", 7), ("TTL", 7, "k"), ("LEASES",),
                  ("COMPACT", 2), ("DROP", 3), ("WRITE", 0, 0, 1, "TXN", 0, 0, 1, *put("r"))]:
        assert "NOPERM" in tenant(*words), words
    assert b"etcd:t:r" in plain(node.client()("ACL", "LOG", 1))[0]
    assert b"etcd:t:z" in node.client()("ACL", "DRYRUN", "app", "SKEIN.ETCD", "READ", "t", 0, 1, 0, *get("z"))
    session = plain(tenant.client("SKEIN.SESSION", "OPEN"))
    once = [plain(tenant.client("SKEIN.ONCE", session, 1, "SKEIN.ETCD", "WRITE", "t", 0, 1, 0, *put(key))) for key in "zaa"]
    assert "NOPERM" in once[0] and once[1][0] == once[2][0] == tenant.revision(), once

    outsider = Tenant(tenant.client, "tt")
    assert outsider("RIGHTS") == [[], []]
    for words in ("READ", 0, 0, 0), ("EVENTS", "WITHIN", 0, 1, 0, ""), ("REVOKE", "WITHIN", 0, 7), ("READ", 0, 1, 0, *get("b", "a")):
        assert "NOPERM" in outsider(*words), words
    assert "NOPERM" in Tenant(user(node, "reader", "+@all %R~etcd:*"), "tt")("REVOKE", "WITHIN", 0, 7)


def test_logs_show_keys_and_no_values(site):
    node, = start(site, 1, "audit-log-file " + site.path("audit"), "audit-commands write", "slowlog-log-slower-than 0")
    monitor, client = node.client(), node.client()
    monitor.ok("MONITOR")
    tenant, imported = Tenant(client), Tenant(client, "imported")
    tenant.ok("WRITE", "WITHIN", 1, *ALL, 1, 1, 1, "c", "", "VALUE", "=", "HIDDEN", "DEL", "a", "b", "", "TXN", 0, 9, 0,
              *(word for number in range(9) for word in ("PUT", "shown%d" % number, "HIDDEN", 0, "")))
    tenant("WRITE", 0, 1, 0, "PUTT", "k", "HIDDEN", 0, "")
    imported.ok("IMPORT", 1, "BEGIN")
    imported.ok("IMPORT", 1, "LOAD", "k", "HIDDEN", 2, 2, 1, 0, "l", "HIDDEN", 3, 3, 1, 0)
    client("SKEIN.PROXY", "HIDDEN", "BEARER", "HIDDEN")
    tenant.ok("CONFIGURE", "QUOTA", 1 << 20)
    texts = [repr(monitor.raw(b"")), repr(client("SLOWLOG", "GET", -1))]
    node.stop()
    with open(site.path("audit")) as file:
        texts.append(file.read())
    for text in texts:
        assert "shown0" in text and "HIDDEN" not in text, text
    lines = [json.loads(line) for line in texts[-1].splitlines()]
    assert lines[1]["keys"][:2] == ["etcd:default:a..b", "etcd:default:shown0"]
    assert (lines[-2]["event"], lines[-2]["args"]) == ("admin", ["CONFIGURE", "default", "QUOTA", "1048576"])


def test_a_tenant_is_no_redis_key(site):
    node, = start(site, 1)
    client, cache = node.client(), node.client()
    cache("HELLO", 3)
    cache.ok("CLIENT", "TRACKING", "ON")
    cache("GET", "default")
    client("SKEIN.HOTKEYS")
    client.ok("WATCH", "default")
    tenant = Tenant(node.client())
    for _ in range(100):
        tenant.put("k", "v")
    assert "default" not in repr(client("SKEIN.HOTKEYS"))
    assert cache.raw(b"") == b" [open]", "invalidations"
    client.ok("MULTI")
    client("DBSIZE")
    assert plain(client("EXEC")) == [0]
    client.ok("FLUSHALL")
    client("SKEIN.IMPORT", "BEGIN")
    client.ok("CONFIG", "SET", "import-mode", "yes")
    assert b"READONLY" in client("SET", "k", "v")
    tenant.ok("GRANT", 7, 2)
    assert tenant.put("leased", "v", 7) == 102
    wait(lambda: len(tenant.pairs()) == 1, "the lease expires during the import")


def test_waiting(site):
    """On the leader, on followers and on a node without a replica."""
    members = start(site, 4, "replication-factor 3")
    user(members[0], "app", "+skein.etcd ~etcd:a:*")
    writer, waiters = Tenant(members[0].client(), "a"), [Tenant(node.client("app", "pw"), "a") for node in members]

    def replies(action=lambda: None):
        """Returns the replies to waits that begin before the action and a write, and the seconds from the write to the last."""
        for waiter in waiters:
            waiter.send("WAIT", writer.revision() + 1, 0, "", 600000)
        action()
        writer.put("k", "v")
        written = time.monotonic()
        return [waiter.reply() for waiter in waiters], time.monotonic() - written

    def delay(*action):
        got, seconds = replies(*action)
        assert [[pair[3] for pair, _ in reply[5]] for reply in got] == [[writer.revision()]] * 4
        return seconds

    median = sorted(delay() for _ in range(21))[10]
    assert median < 0.1, "only a timer wakes the clients: %f s" % median
    assert sum("etcd_tenant_a" in info(node.port, "etcd") for node in members) == 3, "replicas"
    for waiter in waiters:
        began = time.monotonic()
        assert waiter.ok("WAIT", 1000, 0, "", 100)[5] == []
        assert time.monotonic() - began >= 0.1
        assert "ERR" in waiter("WAIT", 1, 0, "", 2 ** 63 - 1)
    delay(lambda: split_keys(members[0]))
    leading = "group=%d,leads=1" % tenant_group(next(node for node in members if "etcd_tenant_a" in info(node.port, "etcd")), "a")
    holder = wait(lambda: next((node for node in members if leading in info(node.port, "etcd").get("etcd_tenant_a", "")), None),
                  "the new group has the tenant")
    delay(lambda: run(TOOL, "node", "drain", holder.name, "-p", holder.port))
    for rules in ["resetkeys"], ["allkeys", "off"]:
        got, _ = replies(lambda: writer.client.ok("ACL", "SETUSER", "app", *rules))
        assert all("NOPERM" in reply for reply in got), got
        writer.client.ok("ACL", "SETUSER", "app", "allkeys")
    print("the last of four nodes replies %.1f ms after the write" % (1000 * median))


def test_stale_reads_without_a_majority(site):
    """They are served, but never from a state older than the node's last start."""
    first, second, third = start(site, 3)
    revision = Tenant(first.client()).put("k", "v")
    wait(lambda: "revision=2," in info(first.port, "etcd").get("etcd_tenant_default", ""), "n1 has the write")

    def read():
        client = wait(first.client, "n1 listens")
        client.ok("CONFIG", "SET", "request-timeout", 1000)
        client.ok("SKEIN.CONSISTENCY", "EVENTUAL")
        return Tenant(client)("STATUS")

    second.kill()
    third.kill()
    assert read()[0] == revision
    first.kill()
    first.start()
    second.start()
    assert wait(lambda: isinstance(reply := read(), list) and reply, "n1 serves")[0] == revision


def proxy(node, *words, client=None):
    """Sends SKEIN.PROXY as the node's front end would."""
    with open("/proc/%d/environ" % node.pids()[1]) as file:
        secret = re.search("SKEIN_GATEWAY_TOKEN=(\\w+)", file.read())[1]
    return plain((client or node.client())("SKEIN.PROXY", secret, *words))


def test_tokens(site):
    first, second = site.cluster(2, "cluster-secret-file " + site.secret())
    unrelated, = site.cluster(1, "cluster-secret-file " + site.path("cluster.secret"))
    token, foreign = (proxy(node, "TOKEN", client=user(node, "app", "+@all")) for node in (first, unrelated))
    user(first, "root", "+@all ~*")
    assert "NOAUTH" in proxy(first, "TOKEN")
    second.kill()
    bearer = second.restart().client()
    bearer.ok("SKEIN.STRICT")
    name, milliseconds = proxy(second, "BEARER", token, client=bearer)
    assert name == plain(bearer("ACL", "WHOAMI")) == b"app" and 3_000_000 < milliseconds <= 3_600_000
    who, expiry, signature = token.decode().split(".")
    for parts in (b"root".hex(), expiry, signature), (who, expiry + "0", signature), (who, expiry, ""), (who, str(-2 ** 63), ""), (foreign.decode(),):
        assert "WRONGPASS" in proxy(second, "BEARER", ".".join(parts)), parts
    for rule, is_valid in (">second", True), ("off", False), ("on", True), ("<pw", False):
        first.client().ok("ACL", "SETUSER", "app", rule)
        assert ("WRONGPASS" not in proxy(second, "BEARER", token)) == is_valid, rule
    assert bearer.is_closed()


def test_ports_come_and_go(site):
    first, second, third = start(site, 3)
    client = first.client()
    for value in "a", "A %d" % first.etcd, "a 0", "a %d" % first.port, "a 2 b 2":
        assert client("CONFIG", "SET", "etcd-tenant", value).startswith(b"-ERR"), value
    with socket.create_server(("127.0.0.1", first.etcd2)):
        client.ok("CONFIG", "SET", "etcd-tenant", "busy %d a %d" % (first.etcd2, first.etcd))
        processes = first.serves_etcd().pids()
    first.serves_etcd(first.etcd2)
    client.ok("CONFIG", "SET", "etcd-tenant", "a %d b %d" % (first.etcd, first.etcd3))
    assert first.serves_etcd(first.etcd3).pids() == processes
    client.ok("CONFIG", "REWRITE")
    first.stop()
    first.start("--etcd-tenant", "c", str(first.etcd4), keep_file=True).ready().serves_etcd(first.etcd4)
    assert [tenant[0] for tenant in proxy(first, "ETCD")[3]] == [b"a", b"b", b"c"]
    second.client().ok("CONFIG", "SET", "etcd-tenant", "b %d" % second.etcd)
    urls = [first.url(first.etcd3).encode(), second.url().encode()]
    wait(lambda: [member[3] for member in proxy(first, "MEMBERS", "b")] == urls, "the nodes that serve b are its members")
    second.kill()
    third.kill()
    assert [member[3] for member in proxy(first, "MEMBERS", "b")] == [*urls, b"http://127.0.0.1:%d" % third.peer_port]
    wait(lambda: proxy(first, "ETCD")[3][0][3] == 0, "no leader is reported")
    first.client().ok("CONFIG", "SET", "etcd-tenant", "")
    wait(lambda: not run("pgrep", "-P", first.process.pid, code=None), "the front end has ended")
