"""Tenants in backups, recoveries, encrypted directories and value stores."""

import json
import random

from ..harness import TOOL, run, wait
from ..harness.resp import info
from ..security.support import files
from .commands import Tenant, plain, start
from .support import split_keys, tenant_group

NAMES = ["a", "b", "c", "d", "default"]
MARKER = b"MARKER-7d01c3be"


def fill(node):
    """Returns each tenant's revision and pairs. The first two then have groups of their own, and the others may be on their way."""
    state = {}
    for name in NAMES:
        tenant = Tenant(node.client(), name)
        tenant.ok("GRANT", 7, 600)
        if name in NAMES[:2]:
            tenant_group(node, name)
        for number in range(6):
            tenant.put("k%d" % (number % 4), name * number, lease=7 * (number % 2))
        state[name] = tenant.revision(), tenant.pairs()
    return state


def save(node):
    node.client().ok("SAVE")


def check_raised(node, state):
    """Starts a restored node. Returns the new revisions, which a replay of the log must not raise again."""
    revisions = {}
    client = node.start().ready().client()
    assert plain(client("SKEIN.ETCD", "LIST")) == [name.encode() for name in NAMES]
    for name, (old, pairs) in state.items():
        tenant = Tenant(client, name)
        assert old + 10 ** 9 <= tenant.revision() < 10 ** 14, (name, tenant.revision())
        assert tenant.pairs() == pairs, name
        assert "compacted" in tenant("READ", 0, 1, 0, "RANGE", "k0", "", old, 0, "")
        *_, oldest, events = tenant.ok("WAIT", old + 1, 0, "", 10000)
        assert oldest > old + 1 and not events, (oldest, events)
        assert tenant.ok("TTL", 7, "k")[3:] == [600, [b"k1", b"k3"]]
        revisions[name] = tenant.put("after", "")
    node.kill()
    client = node.start().ready().client()
    assert {name: Tenant(client, name).revision() for name in NAMES} == revisions
    return revisions


def test_restore(site):
    """Each restore of one backup begins above what the one before has handed out."""
    old, = start(site, 1, "initial-groups 2")
    state = fill(old)
    old.client().ok("SET", "key", 1)
    run(TOOL, "backup", site.path("backups"), "-p", old.port)
    assert "21 keys" in run(TOOL, "backup", "verify", site.path("backups"))
    assert ": 1 key" in run(TOOL, "export", site.path("dump.rdb"), "--from", site.path("backups"))
    old.stop()
    run(TOOL, "check", old.dir)
    revisions = dict.fromkeys(NAMES, 0)
    for options in ("--groups", 1), ("--groups", 3), ():
        new = site.node("new", "etcd-port 0")
        new.write()
        run(TOOL, "restore", site.path("backups"), "--config", new.file, *options)
        before, revisions = revisions, check_raised(new, state)
        assert all(revisions[name] > before[name] for name in NAMES), (before, revisions)
    joined = site.node("joined", "etcd-port 0", "join 127.0.0.1:%d" % new.port).start()
    for name in NAMES:
        wait(lambda: "revision=%d," % revisions[name] in info(joined.port, "etcd").get("etcd_tenant_" + name, ""), "a new replica agrees", 60)


def test_recover(site):
    """One group has a snapshot and a split in its log."""
    first, second, third = members = start(site, 3, "initial-groups 2")
    save(first)
    state = fill(first)
    split_keys(first)
    for name, (revision, _) in state.items():
        wait(lambda: "revision=%d," % revision in info(first.port, "etcd").get("etcd_tenant_" + name, ""), "n1 has all writes")
    for node in members:
        node.kill()
    run(TOOL, "recover", first.dir, "--force")
    run(TOOL, "recover", second.dir, third.dir, "--into", site.path("merged"), "--force")
    second.dir = site.path("merged")
    for node in first, second:
        node.lines[-1] = "join yes"
        check_raised(node, state)


def test_encrypted_and_larger_than_memory(site):
    """Half of the history comes back from a snapshot, and half from the log."""
    limit, count = 4 << 20, 400
    key = site.secret("data.key")

    def value(number):
        return MARKER + random.Random(number).randbytes(50000)

    def verify(node):
        tenant = Tenant(node.client())
        assert [pair[1] for pair in tenant.pairs()] == [value(number) for number in range(count // 2, count)]
        wait(lambda: int(info(node.port, "memory")["used_memory_etcd"]) <= limit, "the values are spilled")
        assert int(info(node.port, "storage")["cold_bytes"]) > limit
        return tenant

    def verify_loads(node):
        """Reads all pairs and events. Returns False if values went to disk meanwhile: a read that has already waited for
        others loads those itself. Otherwise no load may have blocked."""
        before = info(node.port, "storage")
        tenant = verify(node)
        position, values = [2, 0], []
        while len(values) < count:
            _, _, *position, _, events = tenant.ok("WAIT", *position, "", 1000)
            values += [pair[1] for pair, _ in events]
        assert values == [value(number) for number in range(count)]
        after = info(node.port, "storage")
        if before["storage_buffer_bytes"] != "0" or before["storage_spills"] != after["storage_spills"]:
            return False
        assert after["storage_blocking_loads"] == before["storage_blocking_loads"], "blocking loads"
        assert int(after["storage_loads"]) - int(before["storage_loads"]) > count, (before, after)
        return True

    for engine in "rocksdb", "sqlite":
        lines = "storage-engine " + engine, "maxmemory %d" % limit, "encryption-key-file " + key, "auto-split no", "wal-max-size 64mb"
        node, = start(site, 1, *lines)
        tenant = Tenant(node.client())
        for number in range(count):
            tenant.put(MARKER + b"%03d" % (number % (count // 2)), value(number))
            if number == count // 2:
                save(node)
        verify(node)
        node.kill()
        assert [path for path, content in files(node.dir).items() if MARKER in content] == [], "plaintext"
        node.start().ready()
        assert any(verify_loads(node) for _ in range(100)), "spilling does not end"

        run(TOOL, "backup", site.path(engine), "-p", node.port, "--encryption-key-file", key)
        node.kill()
        new = site.node("new", "etcd-port 0", *lines)
        new.write()
        run(TOOL, "restore", site.path(engine), "--config", new.file, "--groups", 2)
        verify(new.start().ready())
        new.kill()


def test_recover_without_a_tenant(site):
    """Its group was on other nodes. It comes back empty, but repeats no revision."""
    members = start(site, 2, "replication-factor 1")
    state = fill(members[0])
    held = lambda node: {name[len("etcd_tenant_"):] for name in info(node.port, "etcd") if name.startswith("etcd_tenant_")}
    wait(lambda: len(held(members[0]) | held(members[1])) == 5, "each tenant is on some node")
    wait(lambda: sorted(len(held(each)) for each in members) == [2, 3] and all(
        line["group"] != 1 for line in json.loads(run(TOOL, "etcd", "list", "-o", "json", "-p", members[0].port))["tenants"]), "the tenants are spread", 90)
    node = next(each for each in members if info(each.port, "replication")["role"] == "master")
    kept = held(node)
    for each in members:
        each.kill()
    run(TOOL, "recover", node.dir, "--into", site.path("merged"), "--without-lost-slots", "--force")
    node.dir, node.lines[-1] = site.path("merged"), "join yes"
    for _ in range(2):
        client = node.start().ready().client()
        for name, (_, pairs) in state.items():
            tenant = Tenant(client, name)
            assert tenant.pairs() == (pairs if name in kept else [])
            assert tenant.revision() > 10 ** 9 and tenant.ok("WAIT", 8, 0, "", 1000)[-2] > 8, "an old watch is not compacted"
        client.ok("SAVE")
        node.kill()
    client = node.start().ready().client()
    assert all(Tenant(client, name).put("new", "") > 10 ** 9 for name in NAMES)
