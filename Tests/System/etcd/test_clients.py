"""etcdctl, etcd3gw and aetcd, unmodified."""

import asyncio
import json
import re
import signal

from ..harness import background, run, wait
from .client import TIMEOUT, prefix
from .support import etcdctl, leader

TRANSACTION = 'value("b") = "3"\nmod("a") > "0"\n\nput c 4\nget a\n\ndel b\n\n'
COMMANDS = """put a 1; put a 2 --prev-kv; put b 3; put b --ignore-value; put x --ignore-value; put b 3 --ignore-lease; get a; get a c
get a --rev 2; get a --rev 99; get a --from-key --limit 1; get a --prefix --keys-only; get a z --order DESCEND --sort-by MODIFY
get a --consistency s --print-value-only; get a z --count-only -w fields; txn; del a --prev-kv; txn; compaction 4 --physical; compaction 4
get a --rev 3; watch a --rev 2; del a --from-key; put a 1 --lease 77; lease timetolive 77; lease revoke 77; lease keep-alive 77
lease list; alarm list; alarm disarm; lock name echo inside"""


def prints(process, text, count=1):
    wait(lambda: process.output().count(text) >= count, "%s prints %r" % (process.args[4:], text), 40)


def test_etcdctl_prints_the_same(site):
    servers = site.cluster(1) + site.reference()
    for command in re.split("; |\n", COMMANDS):
        # Without the client's log, and the cluster's identity.
        ours, theirs = (re.sub(r'(?m)^(\{"level"|"ClusterID"|"MemberID"|"RaftTerm").*\n', "",
                               each.etcdctl(*command.split(), code=None, stdin=TRANSACTION)) for each in servers)
        assert "Usage" not in theirs, theirs
        assert ours == theirs, command


def test_etcdctl_streams(site):
    node, = site.cluster(1)
    client = node.grpc()
    start = lambda name, *words: site.spawn(name, *etcdctl(node.url()), *words)
    watcher = start("watch", "watch", "key", "--prefix", "--prev-kv", "--rev", 1)
    lease = node.etcdctl("lease", "grant", 15).split()[1]
    keeper = start("keeper", "lease", "keep-alive", lease)
    node.etcdctl("put", "key", "value", "--lease", lease)
    assert re.search(r"TTL\(15s\), remaining\(\d+s\), attached keys\(\[key\]\)", node.etcdctl("lease", "timetolive", lease, "--keys"))
    assert node.etcdctl("lease", "list").split() == ["found", "1", "leases", lease]

    # etcdctl locks by itself, and must exclude the clients of the Lock service.
    holder = start("holder", "lock", "--ttl", 60, "mutex")
    prints(holder, "mutex/")
    waiter = background(client.call, "Lock", name=b"mutex", lease=client.grant(600))
    wait(lambda: len(client.contents(**prefix("mutex/"))) == 2, "the service waits")
    last = start("last", "lock", "--ttl", 60, "mutex", "echo", "inside")
    wait(lambda: len(client.contents(**prefix("mutex/"))) == 3, "etcdctl waits")
    assert not waiter.done()
    holder.send_signal(signal.SIGINT)
    key = waiter.result(TIMEOUT).key
    assert last.output() == ""
    client.call("Unlock", key=key)
    prints(last, "inside")

    listener, first = start("listener", "elect", "--listen", "vote"), start("first", "elect", "vote", "one")
    prints(listener, "one")
    prints(first, "one")
    second = start("second", "elect", "vote", "two")
    wait(lambda: len(client.contents(**prefix("vote/"))) == 2, "the second candidate waits")
    assert (second.output(), client.call("Leader", name=b"vote").kv.value) == ("", b"one")
    first.send_signal(signal.SIGINT)
    prints(second, "two")
    prints(listener, "two")

    copy = site.reference()[0]
    start("mirror", "make-mirror", "--prefix", "key", copy.url())
    mirrored = copy.grpc()
    wait(lambda: mirrored.get("key") == b"value", "the key is mirrored")
    prints(keeper, "keepalived with TTL(15)", 2)
    node.etcdctl("lease", "revoke", lease)
    prints(watcher, "PUT\nkey\nvalue\nDELETE\nkey\nvalue\nkey\n")
    wait(lambda: mirrored.get("key") is None, "the deletion is mirrored")


def test_etcdctl_maintenance(site):
    members = site.cluster(3)
    node = members[0]
    ask = lambda *words: json.loads(node.etcdctl(*words, "-w", "json"))
    revision = ask("put", "key", "value")["header"]["revision"]
    described = wait(lambda: len(found := ask("member", "list")["members"]) == 3 and found, "all are listed")
    listed = {each["name"]: each for each in described}
    assert {name: each["clientURLs"] for name, each in listed.items()} == {each.name: [each.url()] for each in members}
    assert [each["health"] for each in ask("endpoint", "health", "--cluster")] == [True] * 3
    statuses = [each["Status"] for each in ask("endpoint", "status", "--cluster")]
    assert {each["header"]["member_id"] for each in statuses} == {each["ID"] for each in listed.values()}
    assert {(each["header"]["cluster_id"], each["header"]["revision"]) for each in statuses} == {(statuses[0]["header"]["cluster_id"], revision)}
    assert all(each["dbSize"] and each["raftIndex"] and each["raftTerm"] for each in statuses), statuses
    hashes = lambda *words: {each["HashKV"]["hash"] for each in ask("endpoint", "hashkv", "--cluster", *words)}
    before = hashes()
    node.etcdctl("put", "key", "other")
    assert len(before) == 1 and before != hashes()
    assert hashes("--rev", revision) == before
    node.etcdctl("defrag")
    assert "Snapshot saved" in node.etcdctl("snapshot", "save", site.path("snapshot"))
    target = members[members.index(leader(members)) - 1]
    move = lambda: run(*etcdctl(*(each.url() for each in members)), "move-leader", "%x" % listed[target.name]["ID"], code=None)
    wait(lambda: "Leadership transferred" in move() and leader(members) is target, "the leadership is transferred")
    for command, hint in ("user add someone:secret", "ACL"), ("role list", "ACL"), ("auth enable", "ACL"), ("member remove 1", "skein"):
        output = node.etcdctl(*command.split(), code=1)
        assert "Unimplemented" in output and hint in output, output
    client = node.json()
    assert json.loads(client.request("GET", "/version")[1])["etcdserver"] == "3.6.0"
    assert [client.request("GET", path)[0] for path in ("/livez", "/readyz", "/v2/keys")] == [200, 200, 404]
    assert node.grpc().channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=TIMEOUT) == b"\x08\x01", "SERVING"


def test_etcd3gw(site):
    import etcd3gw as library
    node, = site.cluster(1)
    client = library.client("127.0.0.1", node.etcd, timeout=TIMEOUT)
    client.session.trust_env = False
    assert client.status()["leader"] == client.members()[0]["ID"]
    events, cancel = client.watch_prefix("key/", start_revision=1)
    site.cleanup.callback(cancel)
    assert ([client.create("key/a", "1"), client.create("key/a", "2"), client.replace("key/a", "2", "3"), client.replace("key/a", "1", "4")]
            == [True, False, False, True])
    lease, large = client.lease(600), b"x" * 200_000
    client.put("key/b", large, lease)
    assert (lease.keys(), lease.refresh()) == ([b"key/b"], 600)
    assert 500 < lease.ttl() <= 600
    assert [value for value, _ in client.get_prefix("key/", sort_order="descend")] == [large, b"4"]
    lease.revoke()
    assert [client.get("key/b"), client.delete_prefix("key/"), client.delete("key/a")] == [[], True, False]
    assert [background(next, events).result(TIMEOUT)["kv"].get("value") for _ in range(5)] == [b"1", b"4", large, None, None]
    with client.lock("lock", ttl=600) as lock:
        assert lock.is_acquired() and not client.lock("lock").acquire()
    assert client.lock("lock").acquire()


def test_aetcd(site):
    import aetcd as library
    node, = site.cluster(1, "requirepass secret")
    login = {} if site.is_self_test else {"username": "default", "password": "secret"}

    async def use():
        async with library.Client("127.0.0.1", node.etcd, options={"grpc.enable_http_proxy": 0}, **login) as client:
            assert [member.name async for member in client.members()] == [(await client.status()).leader.name]
            watch = await client.watch_prefix(b"key/")
            lease = await client.lease(600)
            await client.put(b"key/a", b"1")
            await client.put(b"key/b", b"2", lease=lease)
            assert [await client.replace(b"key/a", b"1", b"3") for _ in range(2)] == [True, False]
            assert [pair.value for pair in await client.get_prefix(b"key/")] == [b"3", b"2"]
            assert ((await lease.refresh()).TTL, list(await lease.keys())) == (600, [b"key/b"])
            await lease.revoke()
            assert (await client.delete_prefix(b"key/")).deleted == 1
            events = aiter(watch)
            assert [(await anext(events)).kv.value for _ in range(5)] == [b"1", b"2", b"3", b"", b""]
            await watch.cancel()
            await client.compact(3)
            async with client.lock(b"lock", ttl=600) as lock:
                assert await lock.is_acquired() and not await client.lock(b"lock").acquire(timeout=0)
            assert [alarm async for alarm in client.list_alarms()] == []
    asyncio.run(asyncio.wait_for(use(), 2 * TIMEOUT))
